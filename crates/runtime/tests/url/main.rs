mod authority;
mod properties;
mod query;
mod resolve;
mod sentinel;

use ipc_mutex_backend::options::{Credentials, RemoteOptions, Tls};
use ipc_mutex_backend::url::{self, *};
use ipc_mutex_consul::{self as consul, options::Options as ConsulOptions};
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::fuzz::fuzz;
use ipc_mutex_etcd as etcd;
use ipc_mutex_postgres::{self as pgsql, options::Options as PgsqlOptions};
use ipc_mutex_redis::{self as redis, options::Options as RedisOptions};
use ipc_mutex_runtime::stores::schemes;

/// With the checks that a user's URL passes first.
fn parse(text: &str) -> Result<Parsed> {
    typed::check(schemes(), text)?;
    url::parse(schemes(), text)
}

fn remote_of(text: &str) -> Remote {
    match parse(text).unwrap_or_else(|error| panic!("{text}: {error}")).target {
        Target::Remote(remote) => remote,
        other => panic!("{text} gives {other:?}"),
    }
}

fn options_of(text: &str) -> RemoteOptions {
    remote_of(text).server.options
}

fn refusal(text: &str) -> Error {
    let error = parse(text).expect_err(text);
    assert_eq!(error.kind, Kind::InvalidUrl, "{text}");
    error
}

#[test]
fn local_models_take_the_id_after_the_colon() {
    let spm = parse("spm:foo").unwrap();
    assert_eq!(spm.target, Target::Spm { id: "foo".into() });
    assert!(spm.unknown_parameters.is_empty());
    let id = "A-1-b".into();
    assert_eq!(parse("mpm:A-1-b").unwrap().target, Target::Mpm { id });
}

#[test]
fn locks_of_a_machine_may_name_their_folder() {
    let lpm = |id: &str, dir: Option<&str>| Target::Lpm {
        id: id.into(),
        dir: dir.map(Into::into),
    };
    assert_eq!(parse("lpm:foo").unwrap().target, lpm("foo", None));
    assert_eq!(parse("lpm:foo?dir=/a%20b").unwrap().target, lpm("foo", Some("/a b")));
    assert_eq!(parse("lpm:foo?dri=/a").unwrap().unknown_parameters, ["dri"]);
    for query in ["dir=", "dir=a/b", "dir=./a", "dir=/a&dir=/a", "dir=/a%00"] {
        assert_eq!(refusal(&format!("lpm:foo?{query}")).kind, Kind::InvalidUrl, "{query}");
    }
}

#[test]
fn local_ids_are_refused_in_the_words_of_1x() {
    for text in ["spm:", "mpm:", "lpm:", "lpm:?dir=/a"] {
        assert_eq!(refusal(text).message, "no mutex id given");
    }
    for id in ["1x", "-a", "a_b", "a b", "ä", "a\0", "a.b", "//a", "a?x=1", "a\n"] {
        for model in ["spm", "mpm"] {
            let message = refusal(&format!("{model}:{id}")).message;
            assert_eq!(message, "invalid mutex id given", "{id:?}");
        }
    }
    for (text, given) in [
        ("lpm:order_42", "\"order_42\""),
        ("spm://joe:hunter2@db/a", "\"***@db/a\""),
    ] {
        let cause = refusal(text).cause.unwrap();
        assert!(cause.contains(given) && cause.contains("LockManager"), "{cause}");
    }
    let error = refusal(&format!("spm:{}", "a".repeat(10_240)));
    assert_eq!(error.message, "invalid mutex id given");
    assert!(error.cause.unwrap().starts_with("10240 bytes"));
}

#[test]
fn an_unknown_scheme_is_quoted_in_the_words_of_1x() {
    let strategy = |text: &str| format!("unknown implementation strategy \"{text}\"");
    for text in [
        "",
        "foo",
        "foo:bar",
        "spm",
        "rpm:",
        "lpmx:foo",
        "http://localhost:8080/x",
        "rpm+foo://[::1]:1/id",
        "42",
    ] {
        let error = refusal(text);
        assert_eq!(error.message, strategy(text));
        assert!(error.cause.unwrap().contains("rpm+redis://"));
    }
    assert_eq!(refusal("a\0b").message, strategy("a\\0b"));
    let long = refusal(&format!("foo:{}", "x".repeat(10_240)));
    assert!(long.message.len() < 200 && long.message.ends_with("x…\""), "{long}");
}

#[test]
fn a_secret_is_masked_however_malformed_the_url_is() {
    let cases = [
        ("foo://u:hunter2@host/id", "foo://u:***@host/id"),
        ("foo://:hunter2@host/id", "foo://:***@host/id"),
        ("foo://hunter2@host/id", "foo://***@host/id"),
        ("foo://u:hun/ter2@host/id", "foo://u:***@host/id"),
        ("foo://u:hun@ter2@host/id", "foo://u:***@host/id"),
        ("foo://u:hun#te?r2@host", "foo://***?***"),
        ("foo://u:hun://ter2@host", "foo://u:***@host"),
        ("x:hunter2@host:6379/id", "x:***@host:6379/id"),
        ("hunter2@host", "***@host"),
        ("re dis://hunter2@host", "***@host"),
        ("foo://u:hunter2", "foo://u:***"),
        ("foo://u:hunter2/id", "foo://u:***"),
        ("foo://u:hunt/er2", "foo://u:***"),
        ("foo://u:#hunter2", "foo://u:***"),
        ("re dis://u:hunter2", "re dis:***"),
        ("foo://h/id?password=hun@ter2", "foo://h/id?***"),
        ("foo://u:hun?te=r2@host", "foo://***?***"),
        ("foo://u:@hunter2?@host", "foo://***?***"),
        ("foo://u:]hunter2?@host", "foo://***?***"),
        ("foo://u:]hunter2", "foo://u:***"),
        ("foo://h/id?password=hun&ter2", "foo://h/id?password=***&***"),
        ("foo://h/id?password=hunter2&ttl=5", "foo://h/id?password=***&ttl=5"),
        ("foo://h/id?key=hunter2", "foo://h/id?key=***"),
        ("host=db password=hun@ter2", "***"),
        ("foo://db,password=hunter2", "foo://***"),
        ("db:6379,password=hunter2,ssl=True", "***"),
        ("foo://h/0,password=hunter2", "foo://h/0,password=***"),
        ("foo://h/0?ttl=1;password=hunter2", "foo://h/0?ttl=1;password=***"),
        ("foo://h/0?user=a?password=hunter2", "foo://h/0?user=a?password=***"),
        (r#"{"host":"h","password":"hunter2"}"#, "***"),
        (r#"{"user":"a@b","password":"hunter2"}"#, "***"),
        ("db:5432:app:user:hunter2", "***"),
        ("foo://h:6379,password=a@hunter2", "foo://***"),
        ("foo%3A%2F%2Fx%3Ahunter2%40h", "foo%3A***"),
    ];
    for (text, shown) in cases {
        assert_eq!(
            refusal(text).message,
            format!("unknown implementation strategy \"{shown}\"")
        );
    }
}

#[test]
fn remote_urls_have_defaults_for_everything_but_host_and_id() {
    for (prefix, port, database) in [
        ("rpm+redis", 6379, None),
        ("rpm+pgsql", 5432, Some("template1")),
        ("rpm+pgsql+table", 5432, Some("postgres")),
        ("rpm+consul", 8500, None),
        ("rpm+etcd", 2379, None),
    ] {
        let remote = remote_of(&format!("{prefix}://db.example/my_lock"));
        assert_eq!(remote.id, "my_lock");
        assert_eq!(remote.server.scheme.prefix, prefix);
        let host = "db.example".to_owned();
        assert_eq!(remote.server.addresses, [Address { host, port }]);
        assert_eq!(remote.server.credentials, Credentials::default());
        assert_eq!(remote.server.options, RemoteOptions::default());
        assert_eq!(remote.server.database.as_deref(), database);
    }
}

#[test]
fn the_id_is_the_first_segment_as_it_stands() {
    for (path, id) in [
        ("/a%20b", "a%20b"),
        ("/a/b", "a"),
        ("/a/", "a"),
        ("/{a}.b:c@d", "{a}.b:c@d"),
        ("/a#b", "a"),
    ] {
        assert_eq!(remote_of(&format!("rpm+redis://h{path}")).id, id);
    }
}

#[test]
fn what_follows_the_id_is_ignored_and_told() {
    let ignored = |text: &str| parse(text).unwrap().ignored_path;
    assert_eq!(ignored("rpm+redis://h/orders/1?ttl=5"), "/1");
    assert_eq!(ignored("rpm+etcd://h/0/name/x"), "/name/x");
    assert_eq!(ignored("rpm+redis://h/build#1"), "#1");
    assert_eq!(ignored("rpm+redis://h/build#step=1"), "***");
    assert_eq!(ignored("rpm+pgsql://h/db/build?ttl=5#1"), "#1");
    assert_eq!(ignored("rpm+redis://h/a/b?ttl=5#c"), "/b#c");
    for text in ["rpm+redis://h/a", "rpm+redis://h/a/", "rpm+pgsql://h/db/a", "spm:a"] {
        assert_eq!(ignored(text), "", "{text}");
    }
}

#[test]
fn what_asks_for_protection_is_never_among_what_is_ignored() {
    for rest in [
        "build#1?tls=true",
        "build?ttl=5#&tls=true",
        "build&tls=true",
        "build,ssl=True,abortConnect=False",
        "build&ca=ca.pem",
        "build/&tls=true",
        "build?application_name=app?tls=true",
        "build?user=app?ca=ca.pem",
        "build?foo=1;sslmode=require",
        "build;ttl=5;tls=true",
        "build?%74ls=yes",
        "build?ttl=5&%20%20ca=",
        "build?ttl=5&+gssencmode=require",
    ] {
        for prefix in ["rpm+redis://h", "rpm+pgsql://h/db"] {
            refusal(&format!("{prefix}/{rest}"));
        }
    }
    assert_eq!(options_of("rpm+redis://h/x?%74ls=true&+ttl=5").tls, Tls::Verify);
}

#[test]
fn half_a_password_is_no_lock_and_no_parameter() {
    for text in [
        "rpm+redis://x:12/hunter2@h/id",
        "rpm+redis://x:12/hunter2@h:6379/id",
        "rpm+redis://x:/hunter2@h/id",
        "rpm+redis://x/hunter2@h/id",
        "rpm+redis://x/hunter2@h",
        "rpm+redis://x?hunter2@h/id",
        "rpm+redis://x#hunter2@h/id",
        "rpm+pgsql://u/hunter2@h/id",
        "rpm+pgsql://u:12/hunter2@h/id",
        "rpm+pgsql://u:12/hunter2@h/db/id",
        "rpm+redis://x:12/a#hunter2@h/id",
        "rpm+redis://x:12/a?hunter2@h/id",
        "rpm+redis://x:p@ss/hunter2@h/id",
        "rpm+redis://:p@hunter2/a@h:6379/id",
        "rpm+pgsql://u:p@ss/hunter2@h/id",
        "rpm+etcd://u:p@ss/a#hunter2@h/id",
    ] {
        let error = refusal(text);
        assert!(!format!("{error:?}").contains("hunter2"), "{error:?}");
        assert!(error.message.contains("percent-encoded"), "{text}: {error:?}");
    }
    assert_eq!(remote_of("rpm+redis://[::1]:6379/a@b").id, "a@b");
    assert_eq!(remote_of("rpm+redis://x:1@h:6379/a@b/c").id, "a@b");
    assert_eq!(remote_of("rpm+redis://h:6379/a@b/c").id, "a@b");
    assert_eq!(remote_of("rpm+redis://@h/a@b/c").id, "a@b");
    assert_eq!(remote_of("rpm+redis://x:1@h/a@b").id, "a@b");
}

#[test]
fn a_password_in_the_path_is_no_lock_and_is_not_quoted() {
    let list = parse("rpm+redis://x:a@h:6379/a,rpm+redis://x:hunter2@h:6380/a").unwrap();
    assert_eq!(list.ignored_path, "***@h:6380/a");
    for path in [
        "a/;password=hunter2",
        "a;Password=hunter2",
        "a&pwd=hunter2",
        "a/b;user=c;token=hunter2",
    ] {
        let error = refusal(&format!("rpm+redis://h/{path}"));
        assert!(!format!("{error:?}").contains("hunter2"), "{error:?}");
    }
}

#[test]
fn a_url_of_another_library_is_told_what_it_would_be_here() {
    for (text, meant) in [
        ("RPM+redis://h/x", "rpm+redis://"),
        ("rpm+rediss://h/x", "rpm+redis:// with tls=true"),
        ("rpm+valkey://h/x", "rpm+redis://"),
        ("pgsql://u:hunter2@h/x", "rpm+pgsql://"),
        ("rpm+PostgreSQL://h/x", "rpm+pgsql://"),
        ("etcd3://h/x", "rpm+etcd://"),
    ] {
        let error = refusal(text);
        let shown = text.replace("hunter2", "***");
        assert_eq!(error.message, format!("unknown implementation strategy \"{shown}\""));
        assert!(error.cause.unwrap().contains(&format!("did you mean {meant}?")));
    }
}

#[test]
fn the_path_of_pgsql_may_begin_with_a_database() {
    let remote = remote_of("rpm+pgsql://u:p@h:1/my%20db/lock");
    assert_eq!(remote.server.database.as_deref(), Some("my db"));
    assert_eq!(remote.id, "lock");
    for path in ["/a/b/c", "/a/", "/a//b", "//a"] {
        let error = refusal(&format!("rpm+pgsql://h{path}"));
        assert_eq!(error.message, "invalid pathname in URL", "{path}");
    }
    assert_eq!(
        remote_of("rpm+pgsql://h/my%2Fdb/lock").server.database.as_deref(),
        Some("my/db")
    );
    let error = refusal("rpm+pgsql://h/%FF/lock");
    assert!(error.message.starts_with("invalid database in URL"));
}

#[test]
fn a_wrong_path_is_refused_in_the_words_of_1x() {
    for prefix in schemes().iter().map(|scheme| scheme.prefix) {
        for rest in ["", "//", "//h", "//h:1", "//h?ttl=10", "//h#x", "//u:p@h"] {
            assert_eq!(refusal(&format!("{prefix}:{rest}")).message, "missing pathname in URL");
        }
        for rest in ["//h/", "//h//a", "foo", "//h/a b", "//h/ä", "//h/a\0b", "//h/a\tb"] {
            assert_eq!(
                refusal(&format!("{prefix}:{rest}")).message,
                "invalid pathname in URL",
                "{rest:?}"
            );
        }
    }
}

#[test]
fn a_url_has_a_greatest_length() {
    let error = refusal(&format!("rpm+redis://h/{}", "x".repeat(10_240)));
    assert!(error.message.starts_with("URL too long: 10254 bytes"), "{error}");
}

#[test]
fn whatever_stands_in_a_url_it_is_read_or_refused() {
    fuzz(include_str!("../../../testing/corpus/url.txt"), 3000, |text| {
        let text = String::from_utf8_lossy(text);
        let _ = mask(&text);
        let standard = text.replace("rpm+pgsql", "postgres").replace("rpm+", "");
        for (text, role) in [
            (&*text, Role::Either),
            (&standard, Role::Namespace),
            (&standard, Role::ConnectionString),
        ] {
            if let Err(error) = resolve(schemes(), text, role, Variables("PGUSER=me")) {
                assert_eq!(error.kind, Kind::InvalidUrl);
            }
        }
    });
}
