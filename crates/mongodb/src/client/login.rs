//! Authenticates a new connection, with a password (SCRAM) or a client certificate (X.509).

use super::codes::MECHANISM_UNAVAILABLE;
use super::connection::Connection;
use super::fault::{self, Failure};
use super::fields;
use super::scram::{KeyCache, Scram};
use crate::options::{self, Mechanism, Options};
use base64::prelude::{BASE64_STANDARD, Engine};
use bson::raw::cstr;
use bson::spec::BinarySubtype;
use bson::{RawBinaryRef, RawDocument, RawDocumentBuf, rawdoc};
use ipc_mutex_backend::options::Credentials;
use ipc_mutex_backend::url::Server;
use ipc_mutex_core::error::{Error, Kind, Result};

pub struct Login {
    credentials: Credentials,
    source: String,
    mechanism: Option<Mechanism>,
}

impl Login {
    /// Fetches the current credentials, which may have changed since the last login. `source_from_dns` is the `authSource` of a TXT record.
    pub async fn new(server: &Server, source_from_dns: Option<&str>) -> Result<Self> {
        Ok(Self {
            credentials: server.credentials.current(server.options.connect_timeout).await?,
            source: options::auth_source(server, source_from_dns).to_owned(),
            mechanism: Options::of(&server.options).mechanism,
        })
    }

    /// The user, as `<database>.<name>`, for whom the handshake should ask which SCRAM mechanisms the server offers.
    /// `None` if there is no user, or if the URL sets `authMechanism`.
    pub fn user_to_negotiate(&self) -> Option<String> {
        let user = self.credentials.user.as_ref().filter(|_| self.mechanism.is_none())?;
        Some(format!("{}.{user}", self.source))
    }

    /// Logs in on `connection`. A password uses the mechanism `negotiated`, unless the URL sets one. This has no timeout, so the caller must set one.
    pub async fn run(&self, connection: &mut Connection, negotiated: Mechanism, keys: &KeyCache) -> Result<()> {
        let refuse = |what| Err(fault::at(&connection.host, Kind::Auth, what));
        let outcome = match (self.mechanism, &self.credentials.user, &self.credentials.password) {
            (None, None, None) => Ok(()),
            (Some(Mechanism::X509), _, Some(_)) => return refuse("takes no password with MONGODB-X509"),
            (Some(Mechanism::X509), _, None) => self.with_certificate(connection).await,
            (chosen, Some(user), Some(password)) => {
                self.with_password(connection, chosen.unwrap_or(negotiated), user, password.reveal(), keys)
                    .await
            }
            _ => return refuse("needs both a user and a password for a login"),
        };
        outcome.map_err(|Failure { error, code, .. }| {
            let what = match code.filter(|_| error.kind != Kind::Connect) {
                None => return error,
                Some(MECHANISM_UNAVAILABLE) if self.mechanism.is_some() => {
                    "does not offer this authMechanism for the user".to_owned()
                }
                _ if self.mechanism == Some(Mechanism::X509) => "has no user for the client's certificate".to_owned(),
                _ => format!("refused the user or password for authSource {:?}", self.source),
            };
            Error {
                cause: error.cause,
                ..fault::at(&connection.host, Kind::Auth, &what)
            }
        })
    }

    async fn with_certificate(&self, connection: &mut Connection) -> Result<(), Failure> {
        let mut command = rawdoc! { "authenticate": 1, "mechanism": Mechanism::X509.name() };
        if let Some(user) = &self.credentials.user {
            command.append(cstr!("user"), user.as_str());
        }
        connection.run(&self.source, command).await.map(drop)
    }

    async fn with_password(
        &self,
        connection: &mut Connection,
        mechanism: Mechanism,
        user: &str,
        password: &str,
        keys: &KeyCache,
    ) -> Result<(), Failure> {
        let host = connection.host.clone();
        let refuse = |what| fault::at(&host, Kind::Auth, what);
        let scram = Scram::new(mechanism, user, password, nonce()?).map_err(refuse)?;
        let start = rawdoc! { "saslStart": 1, "mechanism": mechanism.name(), "autoAuthorize": 1, "options": { "skipEmptyExchange": true } };
        let challenge = self.send(connection, start, &scram.first_message()).await?;
        let proof = scram.prove(payload(&challenge), keys).await.map_err(refuse)?;
        let conversation = fields::value(&challenge, "conversationId").ok_or_else(|| fault::unexpected(&host))?;
        let next = rawdoc! { "saslContinue": 1, "conversationId": conversation };
        let mut reply = self.send(connection, next.clone(), &proof.message).await?;
        proof.verify_server(payload(&reply)).map_err(refuse)?;
        // A server that ignores `skipEmptyExchange` expects one more, empty message before it reports `done`.
        if !fields::flag(&reply, "done") {
            reply = self.send(connection, next, "").await?;
        }
        match fields::flag(&reply, "done") {
            true => Ok(()),
            false => Err(refuse("did not finish the login").into()),
        }
    }

    async fn send(
        &self,
        connection: &mut Connection,
        mut command: RawDocumentBuf,
        message: &str,
    ) -> Result<RawDocumentBuf, Failure> {
        let (subtype, bytes) = (BinarySubtype::Generic, message.as_bytes());
        command.append(cstr!("payload"), RawBinaryRef { subtype, bytes });
        connection.run(&self.source, command).await
    }
}

fn payload(reply: &RawDocument) -> &str {
    let binary = reply.get_binary("payload").ok();
    binary
        .and_then(|binary| str::from_utf8(binary.bytes).ok())
        .unwrap_or_default()
}

fn nonce() -> Result<String> {
    let mut bytes = [0; 24];
    getrandom::fill(&mut bytes)
        .map_err(|cause| Error::new(Kind::Auth, "the system has no random numbers for a login").because(cause))?;
    Ok(BASE64_STANDARD.encode(bytes))
}
