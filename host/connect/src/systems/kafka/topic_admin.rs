//! Creates topics and reads their settings.

use futures::executor::block_on;
use rdkafka::{
    admin::{AdminClient, AdminOptions, NewTopic, ResourceSpecifier, TopicReplication},
    error::RDKafkaErrorCode as Code,
};

use super::{diagnostics::Diagnostics, settings::Settings};
use crate::error::{Error, Result};

/// Stands for the brokers' `default.replication.factor`.
const DEFAULT_REPLICATION: TopicReplication<'_> = TopicReplication::Fixed(-1);

/// Kafka's admin client. Nothing polls its events, so it must be short-lived.
pub struct TopicAdmin {
    client: AdminClient<Diagnostics>,
    options: AdminOptions,
}

impl TopicAdmin {
    /// Connects in the background.
    pub fn new(settings: &Settings) -> Result<Self> {
        let timeout = Some(settings.timeout);
        let options = AdminOptions::new().request_timeout(timeout).operation_timeout(timeout);
        Ok(Self { client: settings.client(&[], settings.diagnostics())?, options })
    }

    /// Creates a topic with one partition, unless the topic exists.
    pub fn create(&self, name: &str, settings: &[(&str, &str)]) -> Result<()> {
        let (diagnostics, action) =
            (self.client.inner().context(), format!("create the topic {name}"));
        let topic =
            NewTopic { config: settings.to_vec(), ..NewTopic::new(name, 1, DEFAULT_REPLICATION) };
        let results = block_on(self.client.create_topics([&topic], &self.options));
        match results.map_err(|error| diagnostics.explain(&action, &error))?.pop() {
            Some(Ok(_) | Err((_, Code::TopicAlreadyExists))) => Ok(()),
            Some(Err((_, code))) => Err(diagnostics.explain_code(&action, code)),
            None => Err(diagnostics.no_response(&action)),
        }
    }

    /// A setting of a topic that exists.
    pub fn setting(&self, topic: &str, name: &str) -> Result<String> {
        let (diagnostics, action) =
            (self.client.inner().context(), format!("read {name} of the topic {topic}"));
        let specifier = ResourceSpecifier::Topic(topic);
        let request = self.client.describe_configs([&specifier], &self.options);
        let resource = match block_on(request)
            .map_err(|error| diagnostics.explain(&action, &error))?
            .pop()
        {
            Some(resource) => resource.map_err(|code| diagnostics.explain_code(&action, code))?,
            None => return Err(diagnostics.no_response(&action)),
        };
        // The crate rdkafka drops the error of a resource, and returns no settings.
        resource.get(name).and_then(|entry| entry.value.clone()).ok_or_else(|| {
            Error::transient(format!(
                "Kafka: could not {action}; the connector needs the permission DescribeConfigs"
            ))
        })
    }

    /// The size of the largest batch of records that a topic takes.
    pub fn batch_bytes_max(&self, topic: &str) -> Result<usize> {
        let text = self.setting(topic, "max.message.bytes")?;
        text.parse().map_err(|_| {
            Error::fatal(format!("the Kafka topic {topic} has max.message.bytes={text}"))
        })
    }
}
