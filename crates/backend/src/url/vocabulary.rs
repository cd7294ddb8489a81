//! Whether the name of another client's parameter is about TLS or a login.
//! The name is split into words first, because a search for substrings would find `auth` in `author`, and `tls` in `ttlSeconds`.

/// These count at either end of any word: `sslcrl`, `dbpassword`.
const STEMS: &str = "ssl tls https certificate x509 pkcs keystore truststore cipher encrypt secure security verif \
    password passwd passphrase secret credential authenticat authoriz unauthorized sasl gss krb kerberos";
/// These count as any word of a name: `vault_token`, but not `tokenizer`.
const WORDS: &str = "auth oauth pass pwd token username apikey cert crt crl pem pfx jks p12 psk ca";
/// These count only as the whole name: `client_key`, but not `cache_key`.
const NAMES: &str =
    "user login key keystore truststore peer trust authority sni servername scheme channelbinding checkhostname";

/// What may be joined to the start and to the end of one of the [`WORDS`] or [`NAMES`].
const BEFORE: &str = "access account acl api auth basic bearer ca client consul database db etcd key master pg private public \
    redis require root sentinel server session trusted use user";
const AFTER: &str = "bundle data dir file id key method mode name path reqs s type";

pub(super) fn is_about_protection(name: &str) -> bool {
    let words = words(name);
    let has_stem = |word: &str| {
        STEMS
            .split(' ')
            .any(|stem| word.starts_with(stem) || word.ends_with(stem))
    };
    words.split(' ').any(|word| has_stem(word) || is_among(WORDS, word)) || is_among(NAMES, &words.replace(' ', ""))
}

fn is_among(terms: &str, text: &str) -> bool {
    let fits = |list: &str, part: &str| part.is_empty() || list.split(' ').any(|listed| listed == part);
    terms
        .split(' ')
        .filter_map(|term| text.split_once(term))
        .any(|(before, after)| fits(BEFORE, before) && fits(AFTER, after))
}

/// In lower case, with a space for each separator and at each hump of camel case.
fn words(name: &str) -> String {
    let (mut words, mut follows_lower) = (String::new(), false);
    for char in name.chars() {
        if follows_lower && char.is_uppercase() {
            words.push(' ');
        }
        words.push(if char.is_alphanumeric() {
            char.to_ascii_lowercase()
        } else {
            ' '
        });
        follows_lower = char.is_lowercase();
    }
    words
}
