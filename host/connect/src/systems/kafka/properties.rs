//! The table `properties`: further settings of librdkafka.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::{
    config::Secret,
    error::{Error, Result},
};

/// Properties that the table can't have, with all their aliases, and why.
const REFUSED: &[(&[&str], &str)] = &[
    (&["bootstrap.servers", "metadata.broker.list"], "use `brokers`"),
    (&["group.id"], "use `group`"),
    (
        &["security.protocol", "ssl.ca.location", "ssl.certificate.location", "ssl.key.location"],
        "use `tls` and `sasl`",
    ),
    (&["sasl.mechanism", "sasl.mechanisms", "sasl.username", "sasl.password"], "use `sasl`"),
    (
        &[
            "enable.auto.commit",
            "auto.commit.enable",
            "enable.auto.offset.store",
            "offset.store.method",
        ],
        "the connector commits an offset only when Stead has stored the record",
    ),
    (&["auto.offset.reset"], "a reset would skip records silently"),
    (&["isolation.level"], "records of aborted transactions must not count"),
    (
        &["group.protocol", "partition.assignment.strategy", "enable.partition.eof"],
        "the connector's bookkeeping of offsets depends on it",
    ),
    (
        &["transactional.id", "enable.idempotence", "acks", "request.required.acks"],
        "the connector needs it to write each event once",
    ),
    (
        &["partitioner", "queuing.strategy"],
        "the events of a key must stay in one partition, in order",
    ),
    (&["message.max.bytes", "batch.size"], "it follows from the topic's max.message.bytes"),
    (&["allow.auto.create.topics"], "a topic with default settings could delete the cursor"),
];

/// The table `properties`.
#[derive(Debug, Default, Deserialize)]
pub struct Properties(BTreeMap<String, Value>);

#[derive(Debug, Deserialize)]
#[serde(
    untagged,
    expecting = r#"expected a string, a whole number or a boolean; quote the property's name, as in "linger.ms" = 5"#
)]
enum Value {
    Flag(bool),
    Number(i64),
    Text(Secret),
}

impl Properties {
    /// Returns names and values. Refuses the properties on which the guarantee depends.
    pub fn read(&self) -> Result<Vec<(String, String)>> {
        let read = |(name, value): (&String, &Value)| {
            require_allowed(name)?;
            let text = match value {
                Value::Flag(flag) => flag.to_string(),
                Value::Number(number) => number.to_string(),
                Value::Text(text) => text.read()?,
            };
            Ok((name.clone(), text))
        };
        self.0.iter().map(read).collect()
    }
}

fn require_allowed(name: &str) -> Result<()> {
    // librdkafka also takes the properties of topics with this prefix.
    let plain = name.strip_prefix("topic.").unwrap_or(name);
    match REFUSED.iter().find(|(names, _)| names.contains(&plain)) {
        Some((_, reason)) => Err(Error::config(format!("properties: can't set {name}: {reason}"))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(table: &str) -> Result<Vec<(String, String)>> {
        toml::from_str::<Properties>(table).unwrap().read()
    }

    #[test]
    fn values_become_text() {
        let found = read("'check.crcs' = false\n'client.rack' = 'a'\n'linger.ms' = 5").unwrap();
        let expected = [("check.crcs", "false"), ("client.rack", "a"), ("linger.ms", "5")];
        assert_eq!(found, expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }

    #[test]
    fn guarantee_is_protected_under_every_name() {
        for name in ["acks", "request.required.acks", "topic.acks", "topic.auto.offset.reset"] {
            let error = read(&format!("'{name}' = '1'")).unwrap_err();
            assert!(error.message.contains(&format!("can't set {name}:")), "{error}");
        }
    }

    #[test]
    fn unquoted_name_is_explained() {
        let error = toml::from_str::<Properties>("linger.ms = 5").unwrap_err();
        assert!(error.to_string().contains("quote the property's name"), "{error}");
    }
}
