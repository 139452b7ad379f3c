//! The settings that all clients of a connector share: brokers, TLS, login and properties.

use std::{path::Path, time::Duration};

use rdkafka::{
    ClientConfig, ClientContext,
    config::{FromClientConfigAndContext, RDKafkaLogLevel},
    error::KafkaError,
};
use serde::Deserialize;

use super::{diagnostics::Diagnostics, properties::Properties};
use crate::{
    config::{Secret, Tls},
    context::Context,
    error::{Error, Result},
};

/// Where the connector differs from librdkafka's defaults. `properties` can change these.
const DEFAULTS: &[(&str, &str)] = &[
    ("socket.keepalive.enable", "true"),
    ("reconnect.backoff.max.ms", "2000"),
    // A transaction often has to wait a moment for the end of the one before.
    ("retry.backoff.ms", "20"),
    // Finds new partitions.
    ("topic.metadata.refresh.interval.ms", "10000"),
    ("enable.metrics.push", "false"),
    // How long the partitions of a killed instance wait.
    ("session.timeout.ms", "10000"),
    ("check.crcs", "true"),
    // These bound the records that are fetched ahead.
    ("queued.min.messages", "10000"),
    ("queued.max.messages.kbytes", "4096"),
    ("fetch.max.bytes", "2097152"),
    // With a small queue, the default of a second would leave the connector idle most of the time.
    ("fetch.queue.backoff.ms", "10"),
];

/// Kafka's limit.
const TOPIC_LENGTH_MAX: usize = 249;

/// The key `sasl`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sasl {
    mechanism: Mechanism,
    username: Secret,
    password: Secret,
}

#[derive(Debug, Clone, Copy, Deserialize)]
enum Mechanism {
    #[serde(rename = "PLAIN", alias = "plain")]
    Plain,
    #[serde(rename = "SCRAM-SHA-256", alias = "scram-sha-256")]
    ScramSha256,
    #[serde(rename = "SCRAM-SHA-512", alias = "scram-sha-512")]
    ScramSha512,
}

/// Creates clients. Holds the secrets as they were when the connection was opened.
pub struct Settings {
    /// The connector's name in Kafka: `stead-NAME`.
    pub client_id: String,
    /// How long a broker may take to respond.
    pub timeout: Duration,
    brokers: String,
    shared: ClientConfig,
}

impl Settings {
    /// Reads the secrets, and refuses invalid properties.
    pub fn new(
        brokers: &[String],
        tls: Option<&Tls>,
        sasl: Option<&Sasl>,
        properties: &Properties,
        context: &Context,
    ) -> Result<Self> {
        let (brokers, client_id) = (brokers.join(","), format!("stead-{}", context.name));
        let mut shared: ClientConfig =
            DEFAULTS.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        // librdkafka writes debug messages only for the subjects in the property `debug`.
        shared.set_log_level(RDKafkaLogLevel::Debug).set("client.id", &client_id);
        shared.extend(properties.read()?);
        shared.set("bootstrap.servers", &brokers).set("allow.auto.create.topics", "false");
        shared.set("security.protocol", protocol(tls.is_some(), sasl.is_some()));
        if let Some(tls) = tls {
            set_tls(&mut shared, tls)?;
        }
        if let Some(sasl) = sasl {
            set_sasl(&mut shared, sasl)?;
        }
        Ok(Self { client_id, timeout: context.timeout, brokers, shared })
    }

    /// Diagnostics for a new client.
    pub fn diagnostics(&self) -> Diagnostics {
        Diagnostics::new(self.brokers.clone())
    }

    /// Creates a client, which connects in the background. Its `own` properties override all others.
    pub fn client<C: ClientContext, T: FromClientConfigAndContext<C>>(
        &self,
        own: &[(&str, &str)],
        context: C,
    ) -> Result<T> {
        let mut config = self.shared.clone();
        config.extend(own.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
        config.create_with_context(context).map_err(|error| match error {
            // The error's own text has the value, which can be a secret.
            KafkaError::ClientConfig(_, reason, ..) => {
                Error::config(format!("properties: {reason}"))
            }
            error => Error::config(format!("the settings for Kafka are invalid: {error}")),
        })
    }
}

/// Refuses names that Kafka doesn't allow. librdkafka would take `^orders` for a pattern.
pub fn require_topic_name(name: &str) -> Result<()> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if (1..=TOPIC_LENGTH_MAX).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(());
    }
    Err(Error::config(format!("{name:?} is not the name of a Kafka topic"))
        .hint(format!("a name has 1 to {TOPIC_LENGTH_MAX} letters, digits, `.`, `_` and `-`")))
}

fn protocol(has_tls: bool, has_sasl: bool) -> &'static str {
    match (has_tls, has_sasl) {
        (false, false) => "plaintext",
        (false, true) => "sasl_plaintext",
        (true, false) => "ssl",
        (true, true) => "sasl_ssl",
    }
}

fn set_tls(config: &mut ClientConfig, tls: &Tls) -> Result<()> {
    let roots = match &tls.ca_file {
        Some(file) => readable(file)?,
        None => system_roots(),
    };
    config.set("ssl.ca.location", roots);
    if let Some((cert_file, key_file)) = tls.client_files()? {
        config.set("ssl.certificate.location", readable(cert_file)?);
        config.set("ssl.key.location", readable(key_file)?);
    }
    Ok(())
}

/// An OpenSSL that is built into the program would look in a directory of the machine that built it. With `probe`,
/// librdkafka tries the locations of the usual distributions.
fn system_roots() -> String {
    let chosen = ["SSL_CERT_FILE", "SSL_CERT_DIR"].map(std::env::var).into_iter().flatten();
    chosen.into_iter().find(|path| !path.is_empty()).unwrap_or_else(|| "probe".into())
}

/// OpenSSL's errors don't name the file.
fn readable(path: &Path) -> Result<String> {
    match std::fs::File::open(path) {
        Ok(_) => Ok(path.display().to_string()),
        Err(error) => Err(Error::config(format!("tls: could not use {}: {error}", path.display()))),
    }
}

fn set_sasl(config: &mut ClientConfig, sasl: &Sasl) -> Result<()> {
    let mechanism = match sasl.mechanism {
        Mechanism::Plain => "PLAIN",
        Mechanism::ScramSha256 => "SCRAM-SHA-256",
        Mechanism::ScramSha512 => "SCRAM-SHA-512",
    };
    config.set("sasl.mechanism", mechanism);
    config.set("sasl.username", sasl.username.read()?).set("sasl.password", sasl.password.read()?);
    Ok(())
}

#[cfg(test)]
mod tests {
    use rdkafka::consumer::BaseConsumer;

    use super::*;

    #[test]
    fn unknown_property_is_named_without_its_value() {
        let properties = toml::from_str("'ssl.key.pasword' = 'hunter2'").unwrap();
        let context = Context { name: "test".into(), timeout: Duration::from_secs(1) };
        let settings = Settings::new(&[], None, None, &properties, &context).unwrap();
        let client = settings.client::<_, BaseConsumer<_>>(&[], settings.diagnostics());
        let message = client.unwrap_err().message;
        assert!(message.contains("ssl.key.pasword") && !message.contains("hunter2"), "{message}");
    }

    #[test]
    fn patterns_are_no_topic_names() {
        require_topic_name("Orders_v1.eu-west").unwrap();
        for name in ["", "^orders", "orders.*", "a,b", "a\0", &"a".repeat(250)] {
            assert!(require_topic_name(name).is_err(), "{name:?}");
        }
    }
}
