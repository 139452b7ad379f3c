//! The sink `[to.kafka]`.

use async_trait::async_trait;
use serde::Deserialize;

use super::{
    client_thread::ClientThread,
    cluster::Cluster,
    cursor_topic::CursorTopic,
    properties::Properties,
    settings::{Sasl, Settings, require_topic_name},
    writer::{Destination, OutputRecord, Writer},
};
use crate::{
    config::{Tls, one_or_more},
    context::Context,
    dead_letters::DeadLetters,
    error::{Error, Result},
    event::{Event, EventTemplate},
    format::{Format, Unusable},
    sink::{Page, Sink, Written},
    template::verbatim,
};

/// The table `[to.kafka]`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct SinkConfig {
    #[serde(deserialize_with = "one_or_more")]
    brokers: Vec<String>,
    topic: String,
    key: Option<EventTemplate>,
    #[serde(default = "Format::cloud_events")]
    format: Format,
    cursor_topic: Option<String>,
    tls: Option<Tls>,
    sasl: Option<Sasl>,
    #[serde(default)]
    properties: Properties,
}

/// Writes each page of the feed, with its cursor, in one transaction.
pub struct KafkaSink {
    writer: ClientThread<Writer>,
    key: Option<EventTemplate>,
    format: Format,
    batch_bytes_max: usize,
}

#[async_trait]
impl Sink for KafkaSink {
    type Config = SinkConfig;

    async fn check(config: &SinkConfig, context: &Context) -> Result<Vec<String>> {
        let mut destination = connect(config, context, Ok).await?;
        let findings = destination.call(|destination| destination.findings()).await;
        destination.close().await;
        findings
    }

    fn check_events(config: &SinkConfig, sample: &[Event]) -> Result<Vec<String>> {
        let describe = |event: &Event| {
            let reason = to_record(event, config.key.as_ref(), config.format).err()?;
            Some(format!("{}: {reason}", event.id))
        };
        let unusable: Vec<_> = sample.iter().filter_map(describe).collect();
        let Some(first) = unusable.first() else { return Ok(Vec::new()) };
        let (count, total) = (unusable.len(), sample.len());
        let finding = format!("{count} of {total} events don't fit `key` or `format`; {first}");
        if count == total {
            return Err(Error::config(finding));
        }
        Ok(vec![format!("warning: {finding}")])
    }

    async fn stored_cursor(config: &SinkConfig, context: &Context) -> Result<Option<String>> {
        let mut destination = connect(config, context, Ok).await?;
        let cursor = destination.call(|destination| destination.stored_cursor()).await;
        destination.close().await;
        cursor
    }

    async fn open(config: &SinkConfig, context: &Context) -> Result<(Self, Option<String>)> {
        let mut writer = connect(config, context, Writer::new).await?;
        let (cursor, batch_bytes_max) =
            writer.call(|writer| Ok((writer.cursor()?, writer.batch_bytes_max))).await?;
        Ok((
            Self { writer, key: config.key.clone(), format: config.format, batch_bytes_max },
            cursor,
        ))
    }

    async fn write(&mut self, page: &Page, dead_letters: &DeadLetters) -> Result<Written> {
        let mut records = Vec::with_capacity(page.events.len());
        for event in &page.events {
            let record = to_record(event, self.key.as_ref(), self.format);
            match record.and_then(|record| self.require_size(record)) {
                Ok(record) => records.push(record),
                Err(reason) => dead_letters.refuse(event, reason).await?,
            }
        }
        let cursor = page.cursor.clone();
        self.writer.call(move |writer| writer.write(&records, &cursor)).await?;
        Ok(Written::Stored)
    }

    async fn tick(&mut self) -> Result<Written> {
        self.writer.call(|writer| writer.tick()).await?;
        Ok(Written::Stored)
    }

    async fn close(mut self) -> Result<()> {
        self.writer.close().await;
        Ok(())
    }
}

impl KafkaSink {
    fn require_size(&self, record: OutputRecord) -> Result<OutputRecord, Unusable> {
        let (bytes, limit) = (record.batch_bytes(), self.batch_bytes_max);
        if bytes > limit {
            return Err(Unusable(format!(
                "the record has {bytes} bytes, and the topic's max.message.bytes is {limit}"
            )));
        }
        Ok(record)
    }
}

fn to_record(
    event: &Event,
    key: Option<&EventTemplate>,
    format: Format,
) -> Result<OutputRecord, Unusable> {
    let key = match key {
        Some(template) => event.render(template, verbatim)?,
        None => event.address.id.to_string(),
    };
    let headers = [
        ("content-type", format.content_type().to_owned()),
        ("stead-event-id", event.id.clone()),
        ("stead-event-name", event.name.clone()),
    ];
    Ok(OutputRecord { key, value: event.payload(format)?, headers })
}

/// Starts a thread with what `open` makes of the destination.
async fn connect<T: 'static>(
    config: &SinkConfig,
    context: &Context,
    open: fn(Destination) -> Result<T>,
) -> Result<ClientThread<T>> {
    let SinkConfig { brokers, topic, cursor_topic, tls, sasl, properties, .. } = config;
    let settings = Settings::new(brokers, tls.as_ref(), sasl.as_ref(), properties, context)?;
    let name = cursor_topic.clone().unwrap_or_else(|| format!("{}-cursor", settings.client_id));
    [topic, &name].into_iter().try_for_each(|name| require_topic_name(name))?;
    if *topic == name {
        return Err(Error::config("`topic` and `cursor-topic` must differ"));
    }
    let (topic, cursors) = (topic.clone(), CursorTopic { name, key: context.name.clone() });
    ClientThread::start(move || {
        open(Destination { cluster: Cluster::new(&settings)?, settings, topic, cursors })
    })
    .await
}
