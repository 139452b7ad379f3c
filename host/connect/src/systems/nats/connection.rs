//! A connection to NATS that fails with its cause, where the library would reconnect in silence.

use std::{fmt::Display, future::IntoFuture, time::Duration};

use async_nats::{
    ConnectError, ConnectErrorKind, ConnectOptions, Event, ServerAddr, ServerError,
    jetstream::{self, ErrorCode, context::GetStreamErrorKind, stream::Stream},
};
use serde::Deserialize;
use tokio::sync::watch;

use crate::{
    config::{Secret, Tls, one_or_more},
    context::Context,
    error::{Error, Result},
};

/// The keys that source and sink share.
#[derive(Debug, Deserialize)]
pub struct ServerConfig {
    #[serde(deserialize_with = "one_or_more")]
    url: Vec<String>,
    /// The stream that the connector reads or writes.
    pub stream: String,
    /// The key-value bucket with the positions of sources and the cursors of sinks.
    #[serde(default = "default_bucket")]
    pub bucket: String,
    credentials: Option<Secret>,
    nkey: Option<Secret>,
    token: Option<Secret>,
    user: Option<String>,
    password: Option<Secret>,
    tls: Option<Tls>,
}

fn default_bucket() -> String {
    "stead-connect".into()
}

impl ServerConfig {
    fn addresses(&self) -> Result<Vec<ServerAddr>> {
        let parse = |url: &String| match url.parse::<ServerAddr>() {
            Ok(address) if !url.contains('@') => Ok(address),
            // The URL may contain a password.
            _ => Err(Error::config("nats: `url` must be nats://HOST:PORT or tls://HOST:PORT")
                .hint("a login goes into `user` and `password`, `token`, `nkey` or `credentials`")),
        };
        self.url.iter().map(parse).collect()
    }

    fn login(&self) -> Result<ConnectOptions> {
        let options = ConnectOptions::new();
        match (&self.credentials, &self.nkey, &self.token, &self.user, &self.password) {
            (None, None, None, None, None) => Ok(options),
            // The library's pattern needs the line break that `Secret` removes.
            (Some(credentials), None, None, None, None) => {
                options.credentials(&format!("{}\n", credentials.read()?)).map_err(|_| {
                    Error::config("nats: `credentials` has no user JWT with its seed")
                        .hint(r#"write credentials = { file = "user.creds" }"#)
                })
            }
            (None, Some(seed), None, None, None) => Ok(options.nkey(seed.read()?)),
            (None, None, Some(token), None, None) => Ok(options.token(token.read()?)),
            (None, None, None, Some(user), Some(password)) => {
                Ok(options.user_and_password(user.clone(), password.read()?))
            }
            _ => Err(Error::config(
                "nats: set one of `credentials`, `nkey`, `token`, or `user` with `password`",
            )),
        }
    }
}

/// A connection that is useless after its first failure.
pub struct Connection {
    /// The JetStream API.
    pub jetstream: jetstream::Context,
    /// How long the server may take to respond.
    pub timeout: Duration,
    /// Names the server in messages.
    server: String,
    failure: watch::Receiver<Option<Error>>,
}

impl Connection {
    /// Connects and logs in.
    pub async fn open(config: &ServerConfig, context: &Context) -> Result<Self> {
        let addresses = config.addresses()?;
        let hosts =
            addresses.iter().map(|address| format!("{}:{}", address.host(), address.port()));
        let server = format!("NATS at {}", hosts.collect::<Vec<_>>().join(", "));
        let (failure_sender, failure) = watch::channel(None);
        let mut options = report_failure(config.login()?, server.clone(), failure_sender)
            .name(format!("stead-connect {}", context.name))
            .connection_timeout(context.timeout / u32::try_from(addresses.len()).unwrap_or(1))
            .request_timeout(Some(context.timeout))
            // One attempt for each server. Without a limit, the library's task outlives its client.
            .max_reconnects(addresses.len());
        if let Some(tls) = &config.tls {
            options = options.require_tls(true).tls_client_config(tls.client_config()?);
        }
        let client =
            options.connect(addresses).await.map_err(|error| connect_error(&server, &error))?;
        let mut jetstream = jetstream::new(client);
        jetstream.set_timeout(context.timeout);
        Ok(Self { jetstream, timeout: context.timeout, server, failure })
    }

    /// Awaits an operation, unless the connection fails first.
    pub async fn watch<F: IntoFuture>(&self, operation: F) -> Result<F::Output> {
        let mut failure = self.failure.clone();
        let failed = async {
            let error =
                failure.wait_for(Option::is_some).await.ok().and_then(|error| error.clone());
            error.unwrap_or_else(|| self.error("keep the connection", "it is closed"))
        };
        tokio::select! {
            biased;
            error = failed => Err(error),
            output = operation.into_future() => Ok(output),
        }
    }

    /// Awaits an operation all of whose errors are transient.
    pub async fn call<T, E: Display>(
        &self,
        action: &str,
        operation: impl IntoFuture<Output = Result<T, E>>,
    ) -> Result<T> {
        self.watch(operation).await?.map_err(|error| self.error(action, error))
    }

    /// A transient error that names the server.
    pub fn error(&self, action: impl Display, cause: impl Display) -> Error {
        Error::transient(format!("{}: could not {action}: {cause}", self.server))
    }

    /// Looks up a stream that must exist.
    pub async fn stream(&self, name: &str) -> Result<Stream> {
        self.find_stream(name).await?.ok_or_else(|| {
            Error::not_found(format!("{} has no stream {name:?}", self.server))
                .hint("`nats stream add` creates a stream")
        })
    }

    /// Looks up a stream.
    pub async fn find_stream(&self, name: &str) -> Result<Option<Stream>> {
        let error = match self.watch(self.jetstream.get_stream(name)).await? {
            Ok(stream) => return Ok(Some(stream)),
            Err(error) => error,
        };
        match error.kind() {
            GetStreamErrorKind::JetStream(cause) if cause.kind() == ErrorCode::STREAM_NOT_FOUND => {
                Ok(None)
            }
            GetStreamErrorKind::EmptyName | GetStreamErrorKind::InvalidStreamName => {
                Err(Error::config(format!("nats: {name:?} can't be the name of a stream")))
            }
            GetStreamErrorKind::JetStream(_) | GetStreamErrorKind::Request => {
                Err(self.error(format!("ask JetStream for the stream {name}"), error))
            }
        }
    }
}

impl Display for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.server)
    }
}

/// Sends the connection's first failure. A request without permission gets no response, only such an event.
fn report_failure(
    options: ConnectOptions,
    server: String,
    sender: watch::Sender<Option<Error>>,
) -> ConnectOptions {
    options.event_callback(move |event| {
        if let Some(error) = failure_of(&server, &event) {
            sender.send_modify(|failure| _ = failure.get_or_insert(error));
        }
        std::future::ready(())
    })
}

fn failure_of(server: &str, event: &Event) -> Option<Error> {
    match event {
        Event::ServerError(ServerError::Other(text))
            if text.to_lowercase().contains("permissions violation") =>
        {
            Some(Error::unauthorized(format!("{server} refuses a subject: {text}")))
        }
        Event::ServerError(error) => Some(Error::transient(format!("{server} reports: {error}"))),
        Event::Disconnected | Event::Closed => {
            Some(Error::transient(format!("the connection to {server} is lost")))
        }
        // The reader notices messages that the library has dropped.
        Event::SlowConsumer(_) => None,
        Event::Connected | Event::LameDuckMode | Event::Draining | Event::ClientError(_) => None,
    }
}

fn connect_error(server: &str, error: &ConnectError) -> Error {
    match error.kind() {
        ConnectErrorKind::AuthorizationViolation => {
            Error::unauthorized(format!("{server} refuses the login"))
                .hint("check `user` and `password`, `token`, `nkey` or `credentials`")
        }
        ConnectErrorKind::Authentication => {
            Error::config("nats: the seed in `nkey` or `credentials` is invalid")
        }
        _ => Error::transient(format!("could not connect to {server}: {error}")),
    }
}
