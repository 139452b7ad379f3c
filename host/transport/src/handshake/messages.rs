//! The handshake's messages.
//!
//! The client sends a hello. The server responds with a welcome or a refusal. Each message is
//! a header of 18 bytes and a body. The header's layout is the same in all protocol versions;
//! numbers are little-endian:
//!
//! | bytes | hello | response |
//! |---|---|---|
//! | 0..8 | `STEADhlo` | `STEADans` |
//! | 8..10 | oldest supported version | 1 for a welcome, 2 for a refusal |
//! | 10..12 | newest supported version | version of the connection, or zero |
//! | 12..14 | length of the body | length of the body |
//! | 14..18 | CRC-32C of header and body | CRC-32C of header and body |
//!
//! Bodies are encoded with postcard. Later versions may append fields; older ones ignore them.
//! A node with a region appends a [`RegionInfo`] to its hello and to its welcome.

use std::io;

use bytes::{Buf, BufMut};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use stead_model::{ClusterId, NodeId, Region};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::{DisconnectReason, ProtocolVersions, Refusal, RefusalReason};

const HEADER_BYTES: usize = 18;
const BODY_BYTES_MAX: usize = 1_024;
const REFUSAL_MESSAGE_BYTES_MAX: usize = 512;

const HELLO: [u8; 8] = *b"STEADhlo";
const RESPONSE: [u8; 8] = *b"STEADans";
const WELCOME: u16 = 1;
const REFUSAL: u16 = 2;
/// The bit for LZ4 among the methods of compression.
const LZ4: u8 = 1;

/// Why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    #[error("the connection failed: {0}")]
    Io(#[from] io::Error),
    #[error("the handshake was not one of Stead")]
    UnknownProtocol,
    #[error("the handshake announced {0} bytes; the limit is {BODY_BYTES_MAX}")]
    TooLong(usize),
    #[error("the handshake's checksum is wrong")]
    Checksum,
    #[error("the handshake can't be decoded: {0}")]
    Encoding(#[from] postcard::Error),
    #[error("the handshake has a response of unknown kind {0}")]
    UnknownKind(u16),
    #[error("{0}")]
    Refused(Refusal),
    #[error("the handshake timed out")]
    Timeout,
    #[error("fault injection: this node is cut off from the client")]
    Blocked,
}

impl From<HandshakeError> for DisconnectReason {
    fn from(error: HandshakeError) -> Self {
        match error {
            HandshakeError::Io(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Self::Closed
            }
            HandshakeError::Io(error) => Self::Io(error.to_string()),
            HandshakeError::Refused(refusal) => Self::Refused(refusal),
            error => Self::ProtocolError(error.to_string()),
        }
    }
}

/// A message with a correct checksum, of which the body is still encoded.
struct RawMessage {
    first: u16,
    second: u16,
    body: Vec<u8>,
}

impl RawMessage {
    async fn read(
        magic: [u8; 8],
        from: &mut (impl AsyncRead + Unpin),
    ) -> Result<Self, HandshakeError> {
        let mut header = [0; HEADER_BYTES];
        from.read_exact(&mut header).await?;
        let (covered, checksum) = header.split_at(HEADER_BYTES - 4);
        let (found, mut fields) = covered.split_at(magic.len());
        if found != magic {
            return Err(HandshakeError::UnknownProtocol);
        }
        let (first, second) = (fields.get_u16_le(), fields.get_u16_le());
        let length = usize::from(fields.get_u16_le());
        if length > BODY_BYTES_MAX {
            return Err(HandshakeError::TooLong(length));
        }
        let mut body = vec![0; length];
        from.read_exact(&mut body).await?;
        if checksum != crc32c::crc32c_append(crc32c::crc32c(covered), &body).to_le_bytes() {
            return Err(HandshakeError::Checksum);
        }
        Ok(Self { first, second, body })
    }

    fn encode(
        magic: [u8; 8],
        [first, second]: [u16; 2],
        body: &impl Serialize,
        info: &RegionInfo,
    ) -> Vec<u8> {
        let body = match &info.region {
            Some(region) => {
                postcard::to_stdvec(&(body, region.as_str(), if info.compresses { LZ4 } else { 0 }))
            }
            None => postcard::to_stdvec(body),
        };
        let body = body.expect("plain data can be encoded");
        let length = u16::try_from(body.len()).expect("all fields of a body are short");
        let mut bytes = Vec::with_capacity(HEADER_BYTES + body.len());
        bytes.put_slice(&magic);
        bytes.put_u16_le(first);
        bytes.put_u16_le(second);
        bytes.put_u16_le(length);
        bytes.put_u32_le(crc32c::crc32c_append(crc32c::crc32c(&bytes), &body));
        bytes.put_slice(&body);
        bytes
    }

    /// Decodes the body's known fields.
    fn decode<T: DeserializeOwned>(&self) -> Result<(T, RegionInfo), HandshakeError> {
        let (body, rest) = postcard::take_from_bytes(&self.body)?;
        let info = match postcard::take_from_bytes::<(&str, u8)>(rest) {
            Ok(((region, methods), _later_fields)) => {
                RegionInfo { region: region.parse().ok(), compresses: methods & LZ4 != 0 }
            }
            Err(_) => RegionInfo::default(),
        };
        Ok((body, info))
    }
}

/// What a node with a region adds to its message: the region's name, and a bit for each method of compression.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RegionInfo {
    pub(crate) region: Option<Region>,
    /// In a hello, whether the client can compress. In a welcome, whether both directions are compressed.
    pub(crate) compresses: bool,
}

/// The client's message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Hello {
    pub(crate) protocol: ProtocolVersions,
    pub(crate) cluster: ClusterId,
    /// The client.
    pub(crate) node: NodeId,
    /// The epoch of the client's process.
    pub(crate) epoch: u64,
    /// The server that the client wants to reach.
    pub(crate) server: NodeId,
    /// The [code](crate::Channel::code) of the channel.
    pub(crate) channel: u8,
    /// The connection's number among those of the client's process.
    pub(crate) connection: u64,
    /// The largest response that the client accepts.
    pub(crate) payload_bytes_max: u32,
    pub(crate) info: RegionInfo,
}

#[derive(Serialize, Deserialize)]
struct HelloBody {
    cluster: u128,
    node: u128,
    epoch: u64,
    server: u128,
    channel: u8,
    connection: u64,
    payload_bytes_max: u32,
}

impl Hello {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let body = HelloBody {
            cluster: self.cluster.get(),
            node: self.node.get(),
            epoch: self.epoch,
            server: self.server.get(),
            channel: self.channel,
            connection: self.connection,
            payload_bytes_max: self.payload_bytes_max,
        };
        RawMessage::encode(HELLO, [self.protocol.min, self.protocol.max], &body, &self.info)
    }

    pub(crate) async fn read(from: &mut (impl AsyncRead + Unpin)) -> Result<Self, HandshakeError> {
        let message = RawMessage::read(HELLO, from).await?;
        let (body, info): (HelloBody, _) = message.decode()?;
        Ok(Self {
            protocol: ProtocolVersions { min: message.first, max: message.second },
            cluster: ClusterId(body.cluster),
            node: NodeId(body.node),
            epoch: body.epoch,
            server: NodeId(body.server),
            channel: body.channel,
            connection: body.connection,
            payload_bytes_max: body.payload_bytes_max,
            info,
        })
    }
}

/// The server's message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Response {
    Welcome(Welcome),
    Refused(Refusal),
}

/// The connection is accepted, with these limits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Welcome {
    pub(crate) version: u16,
    pub(crate) cluster: ClusterId,
    /// The server.
    pub(crate) node: NodeId,
    /// The epoch of the server's process.
    pub(crate) epoch: u64,
    /// The largest request that the server accepts.
    pub(crate) payload_bytes_max: u32,
    pub(crate) window_calls: u32,
    pub(crate) window_bytes: u64,
    pub(crate) info: RegionInfo,
}

#[derive(Serialize, Deserialize)]
struct WelcomeBody {
    cluster: u128,
    node: u128,
    epoch: u64,
    payload_bytes_max: u32,
    window_calls: u32,
    window_bytes: u64,
}

#[derive(Serialize, Deserialize)]
struct RefusalBody {
    reason: u8,
    cluster: u128,
    node: u128,
    message: String,
}

impl Response {
    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Welcome(welcome) => {
                let body = WelcomeBody {
                    cluster: welcome.cluster.get(),
                    node: welcome.node.get(),
                    epoch: welcome.epoch,
                    payload_bytes_max: welcome.payload_bytes_max,
                    window_calls: welcome.window_calls,
                    window_bytes: welcome.window_bytes,
                };
                RawMessage::encode(RESPONSE, [WELCOME, welcome.version], &body, &welcome.info)
            }
            Self::Refused(refusal) => {
                let mut message = refusal.message.clone();
                message.truncate(message.floor_char_boundary(REFUSAL_MESSAGE_BYTES_MAX));
                let body = RefusalBody {
                    reason: refusal.reason.code(),
                    cluster: refusal.cluster.get(),
                    node: refusal.node.get(),
                    message,
                };
                RawMessage::encode(RESPONSE, [REFUSAL, 0], &body, &RegionInfo::default())
            }
        }
    }

    pub(crate) async fn read(from: &mut (impl AsyncRead + Unpin)) -> Result<Self, HandshakeError> {
        let message = RawMessage::read(RESPONSE, from).await?;
        match message.first {
            WELCOME => {
                let (body, info): (WelcomeBody, _) = message.decode()?;
                Ok(Self::Welcome(Welcome {
                    version: message.second,
                    cluster: ClusterId(body.cluster),
                    node: NodeId(body.node),
                    epoch: body.epoch,
                    payload_bytes_max: body.payload_bytes_max,
                    window_calls: body.window_calls,
                    window_bytes: body.window_bytes,
                    info,
                }))
            }
            REFUSAL => {
                let (body, _): (RefusalBody, _) = message.decode()?;
                // The message goes to the log: no line breaks or escape sequences.
                let printable = body.message.chars().filter(|c| !c.is_control()).collect();
                Ok(Self::Refused(Refusal {
                    reason: RefusalReason::from_code(body.reason),
                    cluster: ClusterId(body.cluster),
                    node: NodeId(body.node),
                    message: printable,
                }))
            }
            unknown => Err(HandshakeError::UnknownKind(unknown)),
        }
    }
}
