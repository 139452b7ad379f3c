//! The source `[from.kafka]`.

use std::time::Duration;

use async_trait::async_trait;
use serde::Deserialize;

use super::{
    assignment::Checkpoint,
    client_thread::ClientThread,
    group_member::GroupMember,
    properties::Properties,
    settings::{Sasl, Settings, require_topic_name},
};
use crate::{
    config::{Tls, one_or_more},
    context::Context,
    error::{Error, Result},
    format::Format,
    source::{Chunk, Lag, Source},
};

/// How long a source that has failed waits to leave its group.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// The table `[from.kafka]`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct SourceConfig {
    #[serde(deserialize_with = "one_or_more")]
    brokers: Vec<String>,
    #[serde(deserialize_with = "one_or_more")]
    topic: Vec<String>,
    group: Option<String>,
    #[serde(default = "Format::json")]
    format: Format,
    tls: Option<Tls>,
    sasl: Option<Sasl>,
    #[serde(default)]
    properties: Properties,
}

/// Reads topics. Each partition is a producer in Stead, and the offsets are its sequence numbers.
pub struct KafkaSource(ClientThread<GroupMember>);

#[async_trait]
impl Source for KafkaSource {
    type Config = SourceConfig;
    type Checkpoint = Checkpoint;
    const OPERATIONS: &'static [&'static str] = &["upsert", "delete"];

    fn format(config: &SourceConfig) -> Format {
        config.format
    }

    async fn check(config: &SourceConfig, context: &Context) -> Result<Vec<String>> {
        let mut member = connect(config, context).await?;
        let findings = member.call(|member| member.findings()).await;
        member.close().await;
        findings
    }

    async fn open(config: &SourceConfig, context: &Context) -> Result<Self> {
        let mut member = connect(config, context).await?;
        member.call(|member| member.join()).await?;
        Ok(Self(member))
    }

    async fn read(&mut self, wait: Duration) -> Result<Option<Chunk<Checkpoint>>> {
        let chunk = self.0.call(move |member| member.read(wait)).await;
        if chunk.as_ref().is_err_and(Error::is_fatal) {
            // The operator can set the group's offsets only when its members have left.
            _ = tokio::time::timeout(LEAVE_TIMEOUT, self.0.close()).await;
        }
        chunk
    }

    async fn commit(&mut self, mut checkpoints: Vec<Checkpoint>) -> Result<()> {
        // A checkpoint includes all earlier ones.
        let Some(last) = checkpoints.pop() else { return Ok(()) };
        self.0.call(move |member| member.commit(&last)).await
    }

    async fn lag(&mut self) -> Result<Option<Lag>> {
        Ok(self.0.call(|member| member.lag()).await?.map(Lag::Records))
    }

    /// Leaves the group, so that the other instances needn't wait for the session's timeout.
    async fn close(mut self) -> Result<()> {
        self.0.close().await;
        Ok(())
    }
}

async fn connect(config: &SourceConfig, context: &Context) -> Result<ClientThread<GroupMember>> {
    let SourceConfig { brokers, topic, group, tls, sasl, properties, .. } = config;
    topic.iter().try_for_each(|name| require_topic_name(name))?;
    let settings = Settings::new(brokers, tls.as_ref(), sasl.as_ref(), properties, context)?;
    let group = group.clone().unwrap_or_else(|| settings.client_id.clone());
    if group.is_empty() {
        return Err(Error::config("`group` is empty"));
    }
    let (connector, topics) = (context.name.clone(), topic.clone());
    ClientThread::start(move || GroupMember::new(&settings, &connector, group, &topics)).await
}
