//! The source: the broker keeps a message in the session until Stead has finished it.

use std::time::Duration;

use async_trait::async_trait;
use rumqttc::{Packet, PubAck, Publish, QoS, RetainForwardRule};
use serde::Deserialize;
use tokio::time::Instant;

use super::{
    config::BrokerConfig,
    connection::{Connection, Session},
    decoder::{Incoming, PACKET_BYTES_MAX},
};
use crate::{
    config::{duration, one_or_more},
    context::Context,
    error::{Error, Result},
    format::Format,
    source::{Chunk, Record, Source},
};

/// How long the first message of a chunk waits for more.
const LINGER: Duration = Duration::from_millis(2);

/// The table `[from.mqtt]`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct SourceConfig {
    #[serde(flatten)]
    broker: BrokerConfig,
    #[serde(deserialize_with = "one_or_more")]
    topic: Vec<String>,
    #[serde(default)]
    retained: bool,
    #[serde(default = "never", deserialize_with = "duration")]
    session_expiry: Duration,
    #[serde(default = "Format::json")]
    format: Format,
}

fn never() -> Duration {
    Duration::MAX
}

impl SourceConfig {
    fn filters(&self) -> Result<&[String]> {
        let is_invalid = |filter: &&String| !rumqttc::valid_filter(filter);
        if let Some(filter) = self.topic.iter().find(is_invalid) {
            return Err(Error::config(format!("mqtt: {filter:?} is no topic filter"))
                .hint("`+` stands for one whole level, and `#` for all further levels"));
        }
        if self.topic.iter().any(|filter| filter.starts_with("$share/")) {
            let message = "mqtt: a shared subscription would not keep the order of each entity";
            return Err(Error::config(message).hint("divide the topics among several connectors"));
        }
        Ok(&self.topic)
    }

    /// In MQTT, the largest number means never.
    fn session_expiry_s(&self) -> u32 {
        self.session_expiry.as_secs().try_into().unwrap_or(u32::MAX)
    }
}

/// Reads topics in a persistent session.
pub struct MqttSource {
    connection: Connection,
    filters: Vec<String>,
    has_warned_of_qos_0: bool,
    has_warned_of_old_filter: bool,
}

#[async_trait]
impl Source for MqttSource {
    type Config = SourceConfig;
    /// The ids of the packets to acknowledge.
    type Checkpoint = Vec<u16>;
    const HAS_KEYS: bool = false;
    const TOPIC_SEPARATOR: char = '/';

    fn format(config: &SourceConfig) -> Format {
        config.format
    }

    async fn check(config: &SourceConfig, context: &Context) -> Result<Vec<String>> {
        let filters = config.filters()?;
        let mut connection = Connection::open(&config.broker, context, Session::Visitor).await?;
        connection.subscribe(filters, &RetainForwardRule::Never)?;
        while !matches!(connection.expect().await?, Incoming::Packet(Packet::SubAck(_))) {}
        let finding = format!("{connection} grants QoS 1 for {}", filters.join(", "));
        connection.close().await?;
        Ok(vec![finding])
    }

    async fn open(config: &SourceConfig, context: &Context) -> Result<Self> {
        let (filters, expiry_s) = (config.filters()?.to_vec(), config.session_expiry_s());
        let session = Session::Persistent(expiry_s);
        let mut connection = Connection::open(&config.broker, context, session).await?;
        if !connection.is_session_present {
            tracing::warn!(
                "{connection} has no session for {}; unless this is the connector's first start, \
                 the messages since its last connection are lost",
                connection.client_id
            );
        }
        let granted_s =
            connection.limits.as_ref().and_then(|limits| limits.session_expiry_interval);
        if let Some(granted_s) = granted_s.filter(|granted_s| *granted_s < expiry_s) {
            tracing::warn!(
                "{connection} keeps messages for only {granted_s} s without the connector"
            );
        }
        // The subscription is renewed each time, and must not repeat the retained messages.
        let retained = if config.retained {
            RetainForwardRule::OnNewSubscribe
        } else {
            RetainForwardRule::Never
        };
        connection.subscribe(&filters, &retained)?;
        // The session's messages may precede the acknowledgement, so `read` receives it.
        connection.flush().await?;
        Ok(Self {
            connection,
            filters,
            has_warned_of_qos_0: false,
            has_warned_of_old_filter: false,
        })
    }

    async fn read(&mut self, wait: Duration) -> Result<Option<Chunk<Vec<u16>>>> {
        let mut deadline = Instant::now() + wait;
        let mut chunk = Chunk { records: Vec::new(), checkpoint: Vec::new() };
        let (mut messages, mut bytes) = (0, 0);
        while !Chunk::is_full(messages, bytes) {
            let (publish, defect) = match self.connection.receive(deadline).await? {
                Some(Incoming::Packet(Packet::Publish(publish))) => (publish, None),
                Some(Incoming::Oversized(publish, size)) => (publish, Some(too_large(size))),
                Some(Incoming::Packet(_)) => continue,
                None => break,
            };
            (messages, bytes) = (messages + 1, bytes + publish.size());
            self.add(&mut chunk, publish, defect);
            deadline = deadline.min(Instant::now() + LINGER);
        }
        Ok((messages > 0).then_some(chunk))
    }

    async fn commit(&mut self, checkpoints: Vec<Vec<u16>>) -> Result<()> {
        for id in checkpoints.into_iter().flatten() {
            self.connection.send(&Packet::PubAck(PubAck::new(id, None)))?;
        }
        self.connection.flush().await
    }

    async fn keep_alive(&mut self) -> Result<()> {
        self.connection.flush().await
    }

    async fn close(self) -> Result<()> {
        self.connection.close().await
    }
}

impl MqttSource {
    fn add(&mut self, chunk: &mut Chunk<Vec<u16>>, publish: Publish, defect: Option<String>) {
        let topic = String::from_utf8_lossy(&publish.topic);
        if publish.qos != QoS::AtMostOnce {
            chunk.checkpoint.push(publish.pkid);
        } else if !std::mem::replace(&mut self.has_warned_of_qos_0, true) {
            tracing::warn!("a message on {topic:?} has QoS 0; a failure can lose such messages");
        }
        // A session keeps the filters of earlier settings, and MQTT can't list them.
        if !self.filters.iter().any(|filter| matches(&topic, filter)) {
            if !std::mem::replace(&mut self.has_warned_of_old_filter, true) {
                tracing::warn!("skipping {topic:?} and other topics that `topic` no longer names");
            }
            return;
        }
        let properties = publish.properties.into_iter().flat_map(|it| it.user_properties);
        chunk.records.push(Record {
            topic: topic.into(),
            headers: properties.map(|(name, value)| (name, value.into())).collect(),
            payload: publish.payload,
            defect,
            ..Default::default()
        });
    }
}

fn too_large(size: usize) -> String {
    format!("the message has {size} bytes, and the connector reads at most {PACKET_BYTES_MAX}")
}

/// Whether a filter asks for a topic. Brokers have private meanings for filters with `$`, so these ask for all.
fn matches(topic: &str, filter: &str) -> bool {
    filter.starts_with('$') || rumqttc::matches(topic, filter)
}
