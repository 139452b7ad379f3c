//! The sink: publishes with QoS 1, and keeps the cursor in a retained message.
//!
//! The cursor follows the acknowledged events. If a broker goes back to a saved state, the cursor goes back with it.

use std::{collections::VecDeque, time::Duration};

use async_trait::async_trait;
use rumqttc::{
    Packet, PubAck, PubAckReason, Publish, PublishProperties, QoS, RetainForwardRule, Unsubscribe,
};
use serde::Deserialize;
use tokio::time::Instant;

use super::{
    config::BrokerConfig,
    connection::{Connection, SUBSCRIPTION_ID, Session},
    decoder::Incoming,
};
use crate::{
    context::Context,
    dead_letters::DeadLetters,
    error::{Error, Result},
    event::{Event, EventTemplate},
    format::{Format, Unusable},
    sink::{Page, Sink, Written},
    systems::level_escape,
};

/// Bounds the messages that await their acknowledgement, if the broker allows more.
const IN_FLIGHT_MAX: u16 = 512;
/// How long a broker may take to find a retained message, after it has forwarded a later message.
const RETAINED_DELAY_MAX: Duration = Duration::from_millis(500);

/// The table `[to.mqtt]`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct SinkConfig {
    #[serde(flatten)]
    broker: BrokerConfig,
    topic: EventTemplate,
    #[serde(default)]
    retain: bool,
    cursor_topic: Option<String>,
    #[serde(default = "Format::cloud_events")]
    format: Format,
}

/// Publishes to topics. The broker disconnects an instance when the next one connects.
pub struct MqttSink {
    connection: Connection,
    topic: EventTemplate,
    retain: bool,
    format: Format,
    cursor_topic: String,
    last_id: u16,
    /// The publications that await their acknowledgement, oldest first.
    in_flight: VecDeque<Publish>,
}

#[async_trait]
impl Sink for MqttSink {
    type Config = SinkConfig;

    async fn check(config: &SinkConfig, context: &Context) -> Result<Vec<String>> {
        let (sink, cursor) = Self::connect(config, context, Session::Visitor).await?;
        let findings = vec![
            format!("{} lets the sink write and read {}", sink.connection, sink.cursor_topic),
            match cursor {
                Some(_) => "the sink continues at its stored cursor".into(),
                None => "the sink has no stored cursor yet".into(),
            },
        ];
        sink.close().await.map(|()| findings)
    }

    async fn stored_cursor(config: &SinkConfig, context: &Context) -> Result<Option<String>> {
        let (sink, cursor) = Self::connect(config, context, Session::Visitor).await?;
        sink.close().await.map(|()| cursor)
    }

    async fn open(config: &SinkConfig, context: &Context) -> Result<(Self, Option<String>)> {
        let (sink, cursor) = Self::connect(config, context, Session::Exclusive).await?;
        if cursor.is_none() {
            tracing::warn!(
                "{} has no cursor in {}; unless this is the connector's first start, the broker \
                 has lost its retained messages",
                sink.connection,
                sink.cursor_topic
            );
        }
        Ok((sink, cursor))
    }

    async fn write(&mut self, page: &Page, dead_letters: &DeadLetters) -> Result<Written> {
        for event in &page.events {
            match self.publication(event) {
                Ok(publish) => self.publish(publish).await?,
                Err(reason) => dead_letters.refuse(event, reason).await?,
            }
        }
        self.await_in_flight_below(1).await?;
        let cursor = Publish::new(&self.cursor_topic, QoS::AtLeastOnce, page.cursor.clone(), None);
        self.publish(Publish { retain: true, ..cursor }).await?;
        self.await_in_flight_below(1).await?;
        Ok(Written::Stored)
    }

    async fn tick(&mut self) -> Result<Written> {
        while self.connection.receive(Instant::now()).await?.is_some() {}
        Ok(Written::Stored)
    }

    async fn close(self) -> Result<()> {
        self.connection.close().await
    }
}

impl MqttSink {
    async fn connect(
        config: &SinkConfig,
        context: &Context,
        session: Session,
    ) -> Result<(Self, Option<String>)> {
        let default_topic = || format!("stead-connect/{}/cursor", context.name);
        let cursor_topic = config.cursor_topic.clone().unwrap_or_else(default_topic);
        require_topic("topic", &config.topic.with_placeholder("{}"))?;
        require_topic("cursor-topic", &cursor_topic)?;
        let connection = Connection::open(&config.broker, context, session).await?;
        if connection.limits.as_ref().is_some_and(|limits| limits.retain_available == Some(0)) {
            let message =
                format!("{connection} has no retained messages, so it can't keep a cursor");
            return Err(Error::fatal(message));
        }
        let mut sink = Self {
            connection,
            topic: config.topic.clone(),
            retain: config.retain,
            format: config.format,
            cursor_topic,
            last_id: 0,
            in_flight: VecDeque::new(),
        };
        let cursor = sink.read_cursor(context.timeout).await?;
        Ok((sink, cursor))
    }

    /// MQTT does not say that a topic has no retained message, or that the client may not read it. So the sink sends
    /// itself an empty message on the topic, which arrives after the retained one.
    async fn read_cursor(&mut self, timeout: Duration) -> Result<Option<String>> {
        let topic = self.cursor_topic.clone();
        self.connection
            .subscribe(std::slice::from_ref(&topic), &RetainForwardRule::OnEverySubscribe)?;
        let (mut deadline, mut cursor, mut has_echo) = (Instant::now() + timeout, None, false);
        while cursor.is_none() || !has_echo || !self.in_flight.is_empty() {
            match self.connection.receive(deadline).await? {
                Some(Incoming::Packet(Packet::SubAck(_))) => {
                    self.publish(Publish::new(&topic, QoS::AtLeastOnce, "", None)).await?;
                }
                Some(Incoming::Packet(Packet::PubAck(ack))) => self.finish(&ack)?,
                Some(Incoming::Packet(Packet::Publish(publish))) => {
                    if publish.qos != QoS::AtMostOnce {
                        self.connection.send(&Packet::PubAck(PubAck::new(publish.pkid, None)))?;
                    }
                    if publish.retain {
                        cursor = Some(String::from_utf8_lossy(&publish.payload).into_owned());
                    } else if self.last_id > 0 && !std::mem::replace(&mut has_echo, true) {
                        deadline = Instant::now() + RETAINED_DELAY_MAX;
                    }
                }
                Some(_) => {}
                None if has_echo => break,
                None => return Err(self.cursor_unreadable()),
            }
        }
        self.await_in_flight_below(1).await?;
        let unsubscribe = Unsubscribe { pkid: SUBSCRIPTION_ID, ..Unsubscribe::new(topic, None) };
        self.connection.send(&Packet::Unsubscribe(unsubscribe))?;
        Ok(cursor)
    }

    fn cursor_unreadable(&self) -> Error {
        let (broker, topic) = (&self.connection, &self.cursor_topic);
        Error::transient(format!("{broker} has timed out: it did not deliver a message on {topic}"))
            .hint("the sink needs permission to read and write its `cursor-topic`")
    }

    fn publication(&self, event: &Event) -> Result<Publish, Unusable> {
        let topic = event.render(&self.topic, level_escape::topic_level)?;
        if topic.is_empty() || topic.len() > u16::MAX.into() {
            return Err(Unusable(format!("the topic has {} bytes, not 1 to 65535", topic.len())));
        }
        if topic == self.cursor_topic {
            return Err(Unusable(format!("the topic {topic} is that of the cursor")));
        }
        let properties = PublishProperties {
            content_type: Some(self.format.content_type().into()),
            user_properties: vec![("stead-event-id".into(), event.id.clone())],
            ..Default::default()
        };
        let payload = event.payload(self.format)?;
        let publish = Publish::new(topic, QoS::AtLeastOnce, payload, Some(properties));
        // Any id other than 0 counts towards the size.
        let publish = Publish { retain: self.retain, pkid: 1, ..publish };
        match self.connection.limits.as_ref().and_then(|limits| limits.max_packet_size) {
            Some(max) if publish.size() > max as usize => Err(Unusable(format!(
                "the message has {} bytes; the broker takes {max}",
                publish.size()
            ))),
            _ => Ok(publish),
        }
    }

    async fn publish(&mut self, mut publish: Publish) -> Result<()> {
        let allowed = self.connection.limits.as_ref().and_then(|limits| limits.receive_max);
        self.await_in_flight_below(allowed.unwrap_or(u16::MAX).clamp(1, IN_FLIGHT_MAX)).await?;
        self.last_id = self.last_id % (SUBSCRIPTION_ID - 1) + 1;
        publish.pkid = self.last_id;
        self.in_flight.push_back(publish.clone());
        self.connection.send(&Packet::Publish(publish))
    }

    async fn await_in_flight_below(&mut self, count: u16) -> Result<()> {
        while self.in_flight.len() >= count.into() {
            if let Incoming::Packet(Packet::PubAck(ack)) = self.connection.expect().await? {
                self.finish(&ack)?;
            }
        }
        Ok(())
    }

    /// A broker acknowledges a message that it refuses, too. The reason code tells.
    fn finish(&mut self, ack: &PubAck) -> Result<()> {
        let broker = &self.connection;
        let index = self.in_flight.iter().position(|publish| publish.pkid == ack.pkid);
        let publish = index.and_then(|index| self.in_flight.remove(index)).ok_or_else(|| {
            Error::transient(format!("{broker} has acknowledged the unknown packet {}", ack.pkid))
        })?;
        let topic = String::from_utf8_lossy(&publish.topic);
        let refusal = || format!("{broker} refuses a message on {topic:?}: {:?}", ack.reason);
        match ack.reason {
            PubAckReason::Success | PubAckReason::NoMatchingSubscribers => Ok(()),
            PubAckReason::NotAuthorized => Err(Error::unauthorized(refusal())),
            PubAckReason::TopicNameInvalid | PubAckReason::PayloadFormatInvalid => {
                Err(Error::fatal(refusal()))
            }
            PubAckReason::UnspecifiedError
            | PubAckReason::ImplementationSpecificError
            | PubAckReason::PacketIdentifierInUse
            | PubAckReason::QuotaExceeded => Err(Error::transient(refusal())),
        }
    }
}

fn require_topic(key: &str, topic: &str) -> Result<()> {
    if topic.is_empty() || !rumqttc::valid_topic(topic) {
        return Err(Error::config(format!("mqtt: `{key}` is empty, or has a wildcard")));
    }
    Ok(())
}
