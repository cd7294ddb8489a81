//! The client's side of SCRAM (RFC 5802), the protocol of a login with a password.
//!
//! Unlike in the RFC, the user name is not normalized, and SCRAM-SHA-1 uses an MD5 digest of user and password as the password.

use crate::options::Mechanism;
use base64::prelude::{BASE64_STANDARD, Engine};
use ipc_mutex_backend::secret::Secret;
use md5::{Digest, Md5};
use ring::{digest, hmac, pbkdf2};
use std::num::NonZeroU32;
use std::ops::RangeInclusive;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

/// The PBKDF2 iteration counts that a server may demand.
/// A lower count would help a fake server to guess the password from the client's proof. A higher count would occupy a thread for a long time.
const ITERATIONS: RangeInclusive<u32> = 4096..=5_000_000;

/// Why a login has failed, worded as the rest of an error message that begins with "MongoDB at host".
pub type Objection = &'static str;

pub struct Scram {
    mechanism: Mechanism,
    password: Secret,
    nonce: String,
    /// The client's first message without the header `n,,`. The RFC calls this `client-first-message-bare`.
    greeting: String,
}

/// The client's final message, and the data that verifies the signature in the server's answer.
pub struct Proof {
    pub message: String,
    server_key: hmac::Key,
    transcript: String,
}

impl Scram {
    pub fn new(mechanism: Mechanism, user: &str, password: &str, nonce: String) -> Result<Self, Objection> {
        let password = match mechanism {
            Mechanism::ScramSha1 => {
                let digest = Md5::digest(format!("{user}:mongo:{password}"));
                format!("{:032x}", u128::from_be_bytes(digest.into()))
            }
            // SASLprep's own error is discarded, because it would quote a character of the password.
            _ => stringprep::saslprep(password)
                .map_err(|_| "takes no password with a character that SASLprep forbids")?
                .into_owned(),
        };
        let greeting = format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"));
        Ok(Self {
            mechanism,
            password: Secret::new(password),
            nonce,
            greeting,
        })
    }

    pub fn first_message(&self) -> String {
        format!("n,,{}", self.greeting)
    }

    /// The server's nonce, and how to derive the key. `None` if the challenge is malformed or unsafe.
    pub fn read_challenge<'a>(&self, challenge: &'a str) -> Option<(&'a str, Derivation)> {
        let mut fields = challenge.split(',');
        let mut next = |name: &str| fields.next()?.strip_prefix(name);
        let nonce = next("r=").filter(|nonce| nonce.starts_with(&self.nonce))?;
        let derivation = Derivation {
            mechanism: self.mechanism,
            password: self.password.clone(),
            salt: BASE64_STANDARD.decode(next("s=")?).ok()?,
            iterations: next("i=")?.parse().ok()?,
        };
        ITERATIONS
            .contains(&derivation.iterations.get())
            .then_some((nonce, derivation))
    }

    pub async fn prove(&self, challenge: &str, cache: &KeyCache) -> Result<Proof, Objection> {
        let (nonce, derivation) = self
            .read_challenge(challenge)
            .ok_or("sent a SCRAM challenge with an invalid nonce, salt or iteration count")?;
        let salted = cache
            .get(derivation)
            .await
            .ok_or("got no login, because the process ends")?;
        let algorithm = salted.algorithm();
        let unproven = format!("c=biws,r={nonce}");
        let transcript = format!("{},{challenge},{unproven}", self.greeting);
        let client_key = hmac::sign(&salted, b"Client Key");
        let stored_key = digest::digest(algorithm.digest_algorithm(), client_key.as_ref());
        let signature = hmac::sign(&hmac::Key::new(algorithm, stored_key.as_ref()), transcript.as_bytes());
        let proof = Vec::from_iter(
            client_key
                .as_ref()
                .iter()
                .zip(signature.as_ref())
                .map(|(key, mask)| key ^ mask),
        );
        Ok(Proof {
            message: format!("{unproven},p={}", BASE64_STANDARD.encode(proof)),
            server_key: hmac::Key::new(algorithm, hmac::sign(&salted, b"Server Key").as_ref()),
            transcript,
        })
    }
}

impl Proof {
    pub fn verify_server(&self, answer: &str) -> Result<(), Objection> {
        let signature = answer.split(',').next().and_then(|field| field.strip_prefix("v="));
        let signature = signature
            .and_then(|text| BASE64_STANDARD.decode(text).ok())
            .unwrap_or_default();
        hmac::verify(&self.server_key, self.transcript.as_bytes(), &signature)
            .map_err(|_| "sent a wrong signature, so it does not know the password")
    }
}

/// The inputs from which PBKDF2 derives SCRAM's salted password. Equal inputs give the same result, so `KeyCache` compares them.
#[derive(Clone, PartialEq, Eq)]
pub struct Derivation {
    mechanism: Mechanism,
    password: Secret,
    salt: Vec<u8>,
    iterations: NonZeroU32,
}

impl Derivation {
    fn run(&self) -> hmac::Key {
        let (function, algorithm) = match self.mechanism {
            Mechanism::ScramSha1 => (pbkdf2::PBKDF2_HMAC_SHA1, hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
            _ => (pbkdf2::PBKDF2_HMAC_SHA256, hmac::HMAC_SHA256),
        };
        let mut salted = vec![0; algorithm.digest_algorithm().output_len()];
        pbkdf2::derive(
            function,
            self.iterations,
            &self.salt,
            self.password.reveal().as_bytes(),
            &mut salted,
        );
        hmac::Key::new(algorithm, &salted)
    }
}

/// Caches the salted password of the last login, because deriving it is slow.
/// The derivation runs on another thread. The calling thread renews the leases of the locks on all servers, and must not block.
#[derive(Default)]
pub struct KeyCache(Mutex<Option<(Derivation, hmac::Key)>>);

impl KeyCache {
    async fn get(&self, derivation: Derivation) -> Option<hmac::Key> {
        let mut last = self.0.lock().await;
        if last.as_ref().is_none_or(|(known, _)| *known != derivation) {
            *last = spawn_blocking(move || (derivation.clone(), derivation.run()))
                .await
                .ok();
        }
        last.as_ref().map(|(_, key)| key.clone())
    }
}
