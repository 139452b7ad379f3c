//! A connection in replication mode, which tokio-postgres doesn't have.

use std::{io, time::Duration};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use postgres_protocol::{
    authentication::{
        md5_hash,
        sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256},
    },
    escape::escape_identifier,
    message::{
        backend::{COPY_DATA_TAG, DataRowBody, ErrorResponseBody, Header, Message},
        frontend,
    },
};
use stead_terminal::ExitCode;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::Instant,
};
use tokio_postgres::{
    config::{self, SslMode},
    fallible_iterator::FallibleIterator as _,
    types::PgLsn,
};

use crate::{
    error::{Error, ErrorKind, Result},
    systems::postgres::server::{Server, Socket},
};

/// Bounds a message, and so the old and the new row of a change together.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// What is kept of a larger message: enough for its kind and its table.
const HEAD_BYTES: usize = 64;
/// The tag and the length of a message.
const HEADER_BYTES: usize = 5;
const READ_BYTES: usize = 128 << 10;
const COPY_BOTH_RESPONSE_TAG: u8 = b'W';
/// The start of PostgreSQL's clock, 2000-01-01, since 1970.
const CLOCK_START: Duration = Duration::from_secs(946_684_800);

/// A connection to a WAL sender.
pub struct Replication {
    server: Server,
    socket: Box<dyn Socket>,
    input: BytesMut,
    /// The rest of an oversized message.
    bytes_to_skip: usize,
}

/// A message of the replication stream.
pub enum StreamData {
    Whole(Bytes),
    /// The first bytes of a message that exceeds [`MESSAGE_BYTES_MAX`].
    Oversized(Bytes),
}

enum Incoming {
    Data(StreamData),
    StreamStarted,
    Other(Message),
}

impl Replication {
    /// Connects and logs in.
    pub async fn connect(server: &Server) -> Result<Self> {
        if server.login.get_channel_binding() == config::ChannelBinding::Require {
            return Err(Error::config("a source can't use `channel_binding=require`").hint(
                "remove it from `url`; with TLS, the server's certificate is always verified",
            ));
        }
        let socket = server.in_time(negotiate_tls(server, server.socket().await?)).await??;
        let mut connection =
            Self { server: server.clone(), socket, input: BytesMut::new(), bytes_to_skip: 0 };
        server.in_time(connection.log_in()).await?.map_err(|error| match error.kind {
            // The same login has opened a connection for SQL.
            ErrorKind::Fatal(ExitCode::Unauthorized) => {
                let user = escape_identifier(server.login.get_user().unwrap_or_default());
                error.hint(format!("an administrator can run `alter role {user} replication`"))
            }
            _ => error,
        })?;
        Ok(connection)
    }

    /// Runs SQL or a replication command, and returns its last row. Null is an empty text.
    pub async fn query(&mut self, sql: &str) -> Result<Vec<String>> {
        self.server.clone().in_time(self.slow_query(sql)).await?
    }

    /// Like [`Self::query`], without a time limit.
    pub async fn slow_query(&mut self, sql: &str) -> Result<Vec<String>> {
        self.send(|out| frontend::query(sql, out)).await?;
        let mut row = Vec::new();
        loop {
            match self.receive().await? {
                Incoming::Other(Message::DataRow(body)) => {
                    row = texts(&body).map_err(|error| self.server.lost(error))?;
                }
                Incoming::Other(Message::ReadyForQuery(_)) | Incoming::StreamStarted => {
                    return Ok(row);
                }
                Incoming::Other(_) | Incoming::Data(_) => {}
            }
        }
    }

    /// Takes the slot, and asks for the transactions that commit from `position` on.
    pub async fn start(&mut self, slot: &str, publication: &str, position: PgLsn) -> Result<()> {
        // Replication commands have no escapes with backslashes.
        let publication = escape_identifier(publication).replace('\'', "''");
        let command = format!(
            "START_REPLICATION SLOT {} LOGICAL {position} \
             (proto_version '1', publication_names '{publication}')",
            escape_identifier(slot)
        );
        self.query(&command).await.map(drop)
    }

    /// The next message of the stream, if one arrives by the deadline.
    pub async fn next(&mut self, deadline: Instant) -> Result<Option<StreamData>> {
        loop {
            match self.buffered()? {
                Some(Incoming::Data(data)) => return Ok(Some(data)),
                Some(Incoming::Other(Message::CopyDone | Message::CommandComplete(_))) => {
                    return Err(self.server.lost("the server has ended the replication"));
                }
                Some(Incoming::Other(_) | Incoming::StreamStarted) => {}
                None => match tokio::time::timeout_at(deadline, self.fill()).await {
                    Ok(filled) => filled?,
                    Err(_) => return Ok(None),
                },
            }
        }
    }

    /// Tells the server that the connector is alive, and needs nothing before `position` any more.
    pub async fn confirm(&mut self, position: PgLsn, wants_reply: bool) -> Result<()> {
        let clock = (std::time::UNIX_EPOCH + CLOCK_START).elapsed().unwrap_or_default();
        let mut status = vec![b'r'];
        for _written_flushed_applied in 0..3 {
            status.put_u64(position.into());
        }
        status.put_u64(u64::try_from(clock.as_micros()).unwrap_or_default());
        status.put_u8(wants_reply.into());
        self.send(|out| frontend::CopyData::new(status.as_slice()).map(|data| data.write(out)))
            .await
    }

    async fn log_in(&mut self) -> Result<()> {
        let login = self.server.login.clone();
        let user = login.get_user().unwrap_or_default();
        let parameters = [
            ("user", user),
            ("database", login.get_dbname().unwrap_or(user)),
            ("replication", "database"),
            ("client_encoding", "UTF8"),
            ("application_name", login.get_application_name().unwrap_or_default()),
            ("options", login.get_options().unwrap_or_default()),
        ];
        self.send(|out| frontend::startup_message(parameters, out)).await?;
        let password = login.get_password().ok_or_else(|| self.server.missing_password());
        loop {
            let Incoming::Other(message) = self.receive().await? else { continue };
            let response = match message {
                Message::ReadyForQuery(_) => return Ok(()),
                Message::AuthenticationSasl(_) => {
                    self.exchange_scram(password.clone()?).await?;
                    continue;
                }
                Message::AuthenticationCleartextPassword => password.clone()?.to_vec(),
                Message::AuthenticationMd5Password(body) => {
                    md5_hash(user.as_bytes(), password.clone()?, body.salt()).into_bytes()
                }
                _ => continue,
            };
            self.send(|out| frontend::password_message(&response, out)).await?;
        }
    }

    async fn exchange_scram(&mut self, password: &[u8]) -> Result<()> {
        let mut scram = ScramSha256::new(password, ChannelBinding::unsupported());
        self.send(|out| frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), out))
            .await?;
        let Incoming::Other(Message::AuthenticationSaslContinue(body)) = self.receive().await?
        else {
            return Err(self.server.lost("the server has broken off the SCRAM exchange"));
        };
        scram.update(body.data()).map_err(|error| self.server.lost(error))?;
        self.send(|out| frontend::sasl_response(scram.message(), out)).await?;
        let Incoming::Other(Message::AuthenticationSaslFinal(body)) = self.receive().await? else {
            return Err(self.server.lost("the server has not proven that it knows the password"));
        };
        scram.finish(body.data()).map_err(|error| self.server.lost(error))
    }

    async fn send(&mut self, encode: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Result<()> {
        let mut out = BytesMut::new();
        encode(&mut out).map_err(Error::config)?;
        let write = async {
            self.socket.write_all(&out).await?;
            self.socket.flush().await
        };
        self.server.in_time(write).await?.map_err(|error| self.server.lost(error))
    }

    async fn receive(&mut self) -> Result<Incoming> {
        loop {
            match self.buffered()? {
                Some(message) => return Ok(message),
                None => self.fill().await?,
            }
        }
    }

    /// Cancelling this loses nothing.
    async fn fill(&mut self) -> Result<()> {
        self.input.reserve(READ_BYTES);
        match self.socket.read_buf(&mut self.input).await {
            Ok(0) => Err(self.server.lost("the server has closed the replication connection")),
            Ok(_) => Ok(()),
            Err(error) => Err(self.server.lost(error)),
        }
    }

    /// Takes a message out of the input. An `ErrorResponse` is an error.
    fn buffered(&mut self) -> Result<Option<Incoming>> {
        let skipped = self.bytes_to_skip.min(self.input.len());
        self.input.advance(skipped);
        self.bytes_to_skip -= skipped;
        let header = Header::parse(&self.input).map_err(|error| self.server.lost(error))?;
        let Some(header) = header else { return Ok(None) };
        let length = 1 + header.len().unsigned_abs() as usize;
        let kept = if length > MESSAGE_BYTES_MAX { HEAD_BYTES } else { length };
        if self.input.len() < kept {
            return Ok(None);
        }
        self.bytes_to_skip = length - kept;
        let mut frame = self.input.split_to(kept);
        Ok(Some(match header.tag() {
            COPY_BOTH_RESPONSE_TAG => Incoming::StreamStarted,
            COPY_DATA_TAG => {
                let kind = if kept < length { StreamData::Oversized } else { StreamData::Whole };
                Incoming::Data(kind(frame.split_off(HEADER_BYTES).freeze()))
            }
            _ if kept < length => return Err(self.server.lost("a message is too large")),
            _ => match Message::parse(&mut frame).map_err(|error| self.server.lost(error))? {
                Some(Message::ErrorResponse(body)) => return Err(self.refusal(&body)),
                Some(message) => Incoming::Other(message),
                None => return Err(self.server.lost("a message is incomplete")),
            },
        }))
    }

    fn refusal(&self, body: &ErrorResponseBody) -> Error {
        let field = |kind: u8| {
            let field = body.fields().find(|field| Ok(field.type_() == kind)).ok()??;
            Some(String::from_utf8_lossy(field.value_bytes()).into_owned())
        };
        let (code, message) = (field(b'C').unwrap_or_default(), field(b'M').unwrap_or_default());
        self.server.refusal(&code, &message, field(b'H').as_deref())
    }
}

async fn negotiate_tls(server: &Server, mut socket: Box<dyn Socket>) -> Result<Box<dyn Socket>> {
    if server.login.get_ssl_mode() == SslMode::Disable {
        return Ok(socket);
    }
    let mut request = BytesMut::new();
    frontend::ssl_request(&mut request);
    socket.write_all(&request).await.map_err(|error| server.lost(error))?;
    match socket.read_u8().await.map_err(|error| server.lost(error))? {
        b'S' => server.encrypt(socket).await,
        _ => Err(server.lost("the server does not support TLS")),
    }
}

fn texts(row: &DataRowBody) -> io::Result<Vec<String>> {
    let text = |range: Option<_>| {
        let bytes: Option<&[u8]> =
            range.and_then(|range: std::ops::Range<usize>| row.buffer().get(range));
        Ok(String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned())
    };
    row.ranges().map(text).collect()
}
