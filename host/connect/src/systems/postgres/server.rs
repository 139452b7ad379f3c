//! Where the server is, how to reach it, and what its errors mean for a connector.

use std::{fmt, io, path::PathBuf, time::Duration};

use serde::Deserialize;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpStream, UnixStream},
};
use tokio_postgres::{
    config::{Host, SslMode},
    tls::{MakeTlsConnect, TlsConnect},
};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::{
    config::{Secret, Tls},
    context::Context,
    error::{Error, Result},
};

const DEFAULT_PORT: u16 = 5432;

/// The keys that the source and the sink share.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ServerConfig {
    url: Secret,
    password: Option<Secret>,
    tls: Option<Tls>,
    /// The schema of the connector's own tables.
    #[serde(default = "default_state_schema")]
    state_schema: String,
}

fn default_state_schema() -> String {
    "stead_state".into()
}

/// A byte stream to the server.
pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send + Sync + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + Sync + 'static> Socket for S {}

/// The settings of a connection, with its secrets.
#[derive(Clone)]
pub struct Server {
    /// User, password, database and session options. TLS is required or disabled.
    pub login: tokio_postgres::Config,
    /// How long the server may take to respond, and the connector may be silent.
    pub timeout: Duration,
    /// The schema of the connector's own tables, unquoted.
    pub state_schema: String,
    address: Address,
    tls: MakeRustlsConnect,
}

#[derive(Clone)]
enum Address {
    Tcp(String, u16),
    Unix(PathBuf),
}

impl Server {
    /// Reads the secrets and certificates.
    pub fn new(config: &ServerConfig, context: &Context) -> Result<Self> {
        let (mut login, address) = parse_url(&config.url.read()?)?;
        if let Some(password) = &config.password {
            login.password(password.read()?);
        }
        let has_tls = config.tls.is_some() || login.get_ssl_mode() == SslMode::Require;
        login.ssl_mode(if has_tls { SslMode::Require } else { SslMode::Disable });
        login.application_name(format!("stead-connect {}", context.name));
        let tls = MakeRustlsConnect::new(config.tls.clone().unwrap_or_default().client_config()?);
        let state_schema = config.state_schema.clone();
        Ok(Self { login, timeout: context.timeout, state_schema, address, tls })
    }

    /// Opens a socket, without TLS.
    pub async fn socket(&self) -> Result<Box<dyn Socket>> {
        let connect = async {
            io::Result::<Box<dyn Socket>>::Ok(match &self.address {
                Address::Unix(path) => Box::new(UnixStream::connect(path).await?),
                Address::Tcp(host, port) => {
                    let socket = TcpStream::connect((host.as_str(), *port)).await?;
                    socket.set_nodelay(true)?;
                    Box::new(socket)
                }
            })
        };
        self.in_time(connect).await?.map_err(|error| self.lost(error))
    }

    /// The TLS handshake, which verifies the certificate and the host's name.
    pub fn tls(&self) -> <MakeRustlsConnect as MakeTlsConnect<Box<dyn Socket>>>::TlsConnect {
        let host = match &self.address {
            Address::Tcp(host, _) => host,
            Address::Unix(_) => "localhost",
        };
        let Ok(tls) =
            MakeTlsConnect::<Box<dyn Socket>>::make_tls_connect(&mut self.tls.clone(), host);
        tls
    }

    /// Starts TLS on a socket whose server has agreed to it.
    pub async fn encrypt(&self, socket: Box<dyn Socket>) -> Result<Box<dyn Socket>> {
        Ok(Box::new(self.tls().connect(socket).await.map_err(|error| self.lost(error))?))
    }

    /// Waits for a response.
    pub async fn in_time<T>(&self, response: impl Future<Output = T>) -> Result<T> {
        tokio::time::timeout(self.timeout, response).await.map_err(|_| self.silent())
    }

    /// The error for a server that doesn't respond.
    pub fn silent(&self) -> Error {
        self.lost(format!("no response within {}", humantime::format_duration(self.timeout)))
    }

    /// The error for a connection that can't be used any more.
    pub fn lost(&self, cause: impl fmt::Display) -> Error {
        Error::transient(format!("{self}: {cause}"))
    }

    /// The error for an `ErrorResponse` with this SQLSTATE.
    pub fn refusal(&self, code: &str, message: &str, hint: Option<&str>) -> Error {
        let message = format!("{self}: {message}");
        let error = match (code, code.get(..2).unwrap_or_default()) {
            ("42501", _) | (_, "28") => Error::unauthorized(message),
            ("3D000" | "3F000" | "42P01" | "42704", _) => Error::not_found(message),
            // The slot is in use.
            ("55006", _) => Error::fenced(message),
            ("55000", _) | (_, "0A" | "22" | "23" | "42") => Error::fatal(message),
            _ => Error::transient(message),
        };
        hint.into_iter().fold(error, Error::hint)
    }

    /// The error for a failed request.
    pub fn failure(&self, error: &tokio_postgres::Error) -> Error {
        if let Some(refusal) = error.as_db_error() {
            return self.refusal(refusal.code().code(), refusal.message(), refusal.hint());
        }
        match std::error::Error::source(error).map(ToString::to_string) {
            Some(cause) if cause == "password missing" => self.missing_password(),
            Some(cause) => self.lost(format!("{error}: {cause}")),
            None => self.lost(error),
        }
    }

    /// The error for a server that asks for a password in vain.
    pub fn missing_password(&self) -> Error {
        Error::unauthorized(format!("{self} asks for a password"))
            .hint(r#"set `password = { file = "PATH" }` or `password = { env = "VARIABLE" }`"#)
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.address {
            Address::Tcp(host, port) => write!(f, "PostgreSQL at {host}:{port}"),
            Address::Unix(path) => write!(f, "PostgreSQL at {}", path.display()),
        }
    }
}

fn parse_url(url: &str) -> Result<(tokio_postgres::Config, Address)> {
    // The parser's error is left out, since it may quote a part of the password.
    let invalid = || {
        Error::config("`url` must have the form postgresql://USER@HOST:PORT/DATABASE, with one host")
            .hint("files for TLS belong into `tls`, and a password with special characters into `password`")
    };
    // Here, `require` verifies as much as libpq's `verify-full`.
    let url = url.replace("sslmode=verify-full", "sslmode=require");
    let login: tokio_postgres::Config = url.parse().map_err(|_| invalid())?;
    let port = login.get_ports().first().copied().unwrap_or(DEFAULT_PORT);
    let address = match (login.get_user(), login.get_hosts(), login.get_hostaddrs()) {
        (Some(_), [Host::Tcp(host)], []) if !host.contains('@') => Address::Tcp(host.clone(), port),
        (Some(_), [Host::Unix(path)], []) => Address::Unix(path.join(format!(".s.PGSQL.{port}"))),
        _ => return Err(invalid()),
    };
    Ok((login, address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_url_is_refused_without_quoting_it() {
        let urls = [
            "postgresql://a:b@secret@localhost/d",
            "postgresql://a@localhost/d?secret=1",
            "postgresql://a:secret@one,two/d",
            "postgresql://localhost/secret",
            "secret",
        ];
        for url in urls {
            let error = parse_url(url).err().expect(url);
            assert!(!format!("{error:?}").contains("secret"), "{error:?}");
        }
    }
}
