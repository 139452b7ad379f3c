//! One connection to a broker, over the library's packets.
//!
//! The library's event loop is not used. In a session that only the broker has kept it can't subscribe, so a changed
//! list of topics would have no effect. It also reads whenever it keeps the connection alive.

use std::{fmt, io, sync::Arc, time::Duration};

use bytes::BytesMut;
use rumqttc::{
    ConnAck, ConnAckProperties, Connect, ConnectProperties, ConnectReturnCode, Disconnect,
    DisconnectReasonCode, Packet, QoS, RetainForwardRule, Subscribe, SubscribeFilter,
    SubscribeReasonCode,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::TcpStream,
    time::{Instant, timeout, timeout_at},
};
use tokio_rustls::TlsConnector;

use super::{
    config::{BrokerConfig, Endpoint},
    decoder::{Decoder, Incoming},
};
use crate::{
    context::Context,
    error::{Error, Result},
};

/// Bounds the messages that the broker sends before it gets an acknowledgement.
const RECEIVE_MAX: u16 = 8192;
/// Bounds the time without a packet to the broker, so that a dead broker is noticed.
const PING_INTERVAL_MAX: Duration = Duration::from_secs(2);
/// The room for one read from the socket.
const READ_BYTES: usize = 64 << 10;
/// The packet id of subscriptions. They never overlap with each other or with publications.
pub const SUBSCRIPTION_ID: u16 = u16::MAX;

trait Socket: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Socket for T {}

/// Which session a connection uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Session {
    /// The connector's client id, and a session that outlives the connection by these seconds.
    Persistent(u32),
    /// The connector's client id, and no session.
    Exclusive,
    /// A client id of its own, which disturbs no running instance.
    Visitor,
}

/// A connection that is useless after its first error.
pub struct Connection {
    /// The id under which the client has connected.
    pub client_id: String,
    /// Whether the broker had a session for the client.
    pub is_session_present: bool,
    /// The broker's limits.
    pub limits: Option<ConnAckProperties>,
    is_logged_in: bool,
    endpoint: Endpoint,
    timeout: Duration,
    socket: Box<dyn Socket>,
    decoder: Decoder,
    output: BytesMut,
    ping_interval: Duration,
    sent_at: Instant,
    /// When the oldest ping was sent after which nothing has arrived.
    unanswered_since: Option<Instant>,
    /// The filters of a subscription that awaits its acknowledgement.
    subscribing: Vec<String>,
}

impl Connection {
    /// Connects and logs in.
    pub async fn open(config: &BrokerConfig, context: &Context, session: Session) -> Result<Self> {
        let (endpoint, login) = (config.endpoint()?, config.login()?);
        let connect = connect_packet(config, context, session)?;
        let keep_alive_s = connect.keep_alive;
        let mut connection = Self {
            client_id: connect.client_id.clone(),
            is_session_present: false,
            limits: None,
            is_logged_in: false,
            socket: open_socket(&endpoint, context.timeout).await?,
            endpoint,
            timeout: context.timeout,
            decoder: Decoder::default(),
            output: BytesMut::new(),
            ping_interval: PING_INTERVAL_MAX,
            sent_at: Instant::now(),
            unanswered_since: None,
            subscribing: Vec::new(),
        };
        connection.send(&Packet::Connect(connect, None, login))?;
        let ack = connection.await_connack().await?;
        connection.is_logged_in = true;
        let imposed_s = ack.properties.as_ref().and_then(|limits| limits.server_keep_alive);
        let keep_alive_s = imposed_s.filter(|seconds| *seconds > 0).unwrap_or(keep_alive_s);
        connection.ping_interval =
            PING_INTERVAL_MAX.min(Duration::from_secs(keep_alive_s.into()) / 2);
        (connection.is_session_present, connection.limits) = (ack.session_present, ack.properties);
        if connection.limits.as_ref().is_some_and(|limits| limits.max_qos == Some(0)) {
            return Err(Error::fatal(format!("{connection} does not support QoS 1")));
        }
        Ok(connection)
    }

    /// Buffers a packet until the next flush or wait.
    pub fn send(&mut self, packet: &Packet) -> Result<()> {
        packet.write(&mut self.output, None).map(drop).map_err(|error| {
            Error::config(format!("mqtt: a topic, client id or user is invalid: {error}"))
        })
    }

    /// Subscribes with QoS 1. [`Self::receive`] fails if the broker refuses.
    pub fn subscribe(&mut self, filters: &[String], retained: &RetainForwardRule) -> Result<()> {
        self.subscribing = filters.to_vec();
        let filters = filters.iter().map(|filter| SubscribeFilter {
            retain_forward_rule: retained.clone(),
            ..SubscribeFilter::new(filter, QoS::AtLeastOnce)
        });
        let subscribe = Subscribe { pkid: SUBSCRIPTION_ID, ..Subscribe::new_many(filters, None) };
        self.send(&Packet::Subscribe(subscribe))
    }

    /// Writes the buffered packets, or a ping if one is due. Reads nothing.
    pub async fn flush(&mut self) -> Result<()> {
        if self.output.is_empty() {
            if self.sent_at.elapsed() < self.ping_interval {
                return Ok(());
            }
            self.send(&Packet::PingReq)?;
            self.unanswered_since.get_or_insert_with(Instant::now);
        }
        let writing = async {
            self.socket.write_all_buf(&mut self.output).await?;
            self.socket.flush().await
        };
        match timeout(self.timeout, writing).await {
            Ok(Ok(())) => self.sent_at = Instant::now(),
            Ok(Err(error)) => return Err(self.closed(error).await),
            Err(_) => return Err(self.timed_out()),
        }
        Ok(())
    }

    /// Waits for a packet. Returns `None` at the deadline.
    pub async fn receive(&mut self, deadline: Instant) -> Result<Option<Incoming>> {
        loop {
            match self.decoder.next().map_err(|error| self.invalid_packet(error))? {
                Some(Incoming::Packet(Packet::PingResp)) => {}
                Some(Incoming::Packet(Packet::Disconnect(packet))) => {
                    return Err(self.disconnected(packet));
                }
                Some(incoming) => {
                    if let Incoming::Packet(Packet::SubAck(ack)) = &incoming {
                        self.require_granted(&ack.return_codes)?;
                    }
                    return Ok(Some(incoming));
                }
                None if self.fill(deadline).await? => {}
                None => return Ok(None),
            }
        }
    }

    /// Waits for a packet that the broker owes.
    pub async fn expect(&mut self) -> Result<Incoming> {
        self.receive(Instant::now() + self.timeout).await?.ok_or_else(|| self.timed_out())
    }

    /// Disconnects. The broker reads all earlier packets first.
    pub async fn close(mut self) -> Result<()> {
        self.send(&Packet::Disconnect(Disconnect::new(DisconnectReasonCode::NormalDisconnection)))?;
        self.flush().await?;
        // Closing a socket with unread data resets the connection, which can discard the last acknowledgements.
        let mut nowhere = tokio::io::sink();
        let _ = timeout(self.ping_interval, tokio::io::copy(&mut self.socket, &mut nowhere)).await;
        Ok(())
    }

    /// Reads once from the socket. Returns false at the deadline.
    async fn fill(&mut self, deadline: Instant) -> Result<bool> {
        loop {
            self.flush().await?;
            self.decoder.buffer.reserve(READ_BYTES);
            let until = deadline.min(self.sent_at + self.ping_interval);
            match timeout_at(until, self.socket.read_buf(&mut self.decoder.buffer)).await {
                Ok(Ok(0)) => return Err(self.closed(io::ErrorKind::UnexpectedEof.into()).await),
                Ok(Ok(_)) => {
                    self.unanswered_since = None;
                    return Ok(true);
                }
                Ok(Err(error)) => return Err(self.closed(error).await),
                Err(_) if self.unanswered_since.is_some_and(|at| at.elapsed() > self.timeout) => {
                    return Err(self.timed_out());
                }
                Err(_) if until == deadline => return Ok(false),
                Err(_) => {}
            }
        }
    }

    async fn await_connack(&mut self) -> Result<ConnAck> {
        let hint = "the connector needs MQTT 5, and `mqtts://` at a port with TLS";
        match self.expect().await {
            Ok(Incoming::Packet(Packet::ConnAck(ack))) => match ack.code {
                ConnectReturnCode::Success => Ok(ack),
                code => Err(self.refused(code)),
            },
            Ok(_) => Err(self.invalid_packet("expected CONNACK").hint(hint)),
            Err(error) => Err(error.hint(hint)),
        }
    }

    fn require_granted(&mut self, codes: &[SubscribeReasonCode]) -> Result<()> {
        for (filter, code) in std::mem::take(&mut self.subscribing).iter().zip(codes) {
            let message = format!("{self} refuses to send {filter:?} with QoS 1: {code:?}");
            match code {
                SubscribeReasonCode::Success(QoS::AtLeastOnce | QoS::ExactlyOnce) => {}
                SubscribeReasonCode::NotAuthorized => return Err(Error::unauthorized(message)),
                SubscribeReasonCode::Success(QoS::AtMostOnce)
                | SubscribeReasonCode::TopicFilterInvalid
                | SubscribeReasonCode::WildcardSubscriptionsNotSupported => {
                    return Err(Error::config(message));
                }
                _ => return Err(Error::transient(message)),
            }
        }
        Ok(())
    }

    fn refused(&self, code: ConnectReturnCode) -> Error {
        use ConnectReturnCode::*;
        let message = format!("{self} refuses the client {}: {code:?}", self.client_id);
        match code {
            BadUserNamePassword | NotAuthorized | Banned | BadAuthenticationMethod => {
                Error::unauthorized(message).hint("check `user` and `password`")
            }
            RefusedProtocolVersion | UnsupportedProtocolVersion => {
                Error::fatal(message).hint("the connector needs MQTT 5")
            }
            BadClientId | ClientIdentifierNotValid => {
                Error::config(message).hint("set `client-id`")
            }
            _ => Error::transient(message),
        }
    }

    fn disconnected(&self, packet: Disconnect) -> Error {
        if packet.reason_code == DisconnectReasonCode::SessionTakenOver {
            return Error::fenced(format!("another client is now {} at {self}", self.client_id));
        }
        let reason = packet.properties.and_then(|properties| properties.reason_string);
        let reason = reason.map(|text| format!(" {text:?}")).unwrap_or_default();
        Error::transient(format!("{self} has disconnected: {:?}{reason}", packet.reason_code))
    }

    /// Some brokers give no reason when another client takes the id. Such a broker still accepts connections.
    async fn closed(&self, cause: io::Error) -> Error {
        let address = (self.endpoint.host.as_str(), self.endpoint.port);
        let message = format!("{self} has closed the connection: {cause}");
        if self.is_logged_in
            && matches!(timeout(self.ping_interval, TcpStream::connect(address)).await, Ok(Ok(_)))
        {
            let id = &self.client_id;
            return Error::fenced(format!("{message}; probably another client is now {id}"));
        }
        Error::transient(message)
    }

    fn timed_out(&self) -> Error {
        let timeout = humantime::format_duration(self.timeout);
        Error::transient(format!("{self} has timed out: no response in {timeout}"))
    }

    fn invalid_packet(&self, cause: impl fmt::Display) -> Error {
        Error::transient(format!("{self} has sent an invalid packet: {cause}"))
    }
}

impl fmt::Display for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.endpoint.fmt(f)
    }
}

fn connect_packet(config: &BrokerConfig, context: &Context, session: Session) -> Result<Connect> {
    let client_id = config.client_id(context);
    let (client_id, session_expiry_interval) = match session {
        Session::Persistent(expiry_s) => (client_id, Some(expiry_s)),
        Session::Exclusive => (client_id, None),
        Session::Visitor => (format!("{client_id}-{:08x}", rand::random::<u32>()), None),
    };
    Ok(Connect {
        keep_alive: config.keep_alive_s()?,
        client_id,
        clean_start: session_expiry_interval.is_none(),
        properties: Some(ConnectProperties {
            session_expiry_interval,
            receive_maximum: Some(RECEIVE_MAX),
            ..ConnectProperties::new()
        }),
    })
}

async fn open_socket(endpoint: &Endpoint, limit: Duration) -> Result<Box<dyn Socket>> {
    let tls = endpoint.tls.as_ref().map(|tls| tls.client_config()).transpose()?;
    let connecting = async {
        let socket = TcpStream::connect((endpoint.host.as_str(), endpoint.port)).await?;
        socket.set_nodelay(true)?;
        let Some(tls) = tls else { return Ok(Box::new(socket) as Box<dyn Socket>) };
        let name = endpoint.host.clone().try_into().map_err(io::Error::other)?;
        io::Result::Ok(Box::new(TlsConnector::from(Arc::new(tls)).connect(name, socket).await?))
    };
    let socket = timeout(limit, connecting).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    socket.map_err(|error| Error::transient(format!("could not connect to {endpoint}: {error}")))
}
