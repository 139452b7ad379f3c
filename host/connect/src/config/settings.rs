//! The keys that all connectors have.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use serde::{
    Deserialize, Deserializer,
    de::{Error as _, IgnoredAny},
};
use stead_config::NodeUrl;
use stead_model::EntityType;

use super::{secret::Secret, values};

const NAME_BYTES_MAX: usize = 48;
const TIMEOUT_MIN: Duration = Duration::from_secs(1);
const TIMEOUT_MAX: Duration = Duration::from_secs(900);

/// The top of the file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Settings {
    /// See [`Context::name`](crate::context::Context::name).
    #[serde(deserialize_with = "name")]
    pub name: String,
    /// How long a server may take to respond.
    #[serde(default = "default_timeout", deserialize_with = "timeout")]
    pub timeout: Duration,
    /// The topic for what can't be used.
    pub dead_letter_topic: Option<EntityType>,
    /// The address of the probes and the metrics.
    pub listen: Option<SocketAddr>,
    /// The nodes.
    #[serde(default)]
    pub stead: SteadSettings,
    /// The names of the tables `[from.NAME]`.
    #[serde(default)]
    pub from: BTreeMap<String, IgnoredAny>,
    /// The names of the tables `[to.NAME]`.
    #[serde(default)]
    pub to: BTreeMap<String, IgnoredAny>,
}

/// The table `[stead]`.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct SteadSettings {
    /// The ingress of one or more nodes.
    #[serde(deserialize_with = "urls")]
    pub url: Vec<NodeUrl>,
    /// A caller's token.
    pub token: Option<Secret>,
    /// The admin API of one or more nodes.
    #[serde(deserialize_with = "urls")]
    pub admin_url: Vec<NodeUrl>,
    /// An operator's token.
    pub admin_token: Option<Secret>,
}

impl Default for SteadSettings {
    fn default() -> Self {
        let local = |port| vec![NodeUrl::from(SocketAddr::from(([127, 0, 0, 1], port)))];
        Self { url: local(8080), token: None, admin_url: local(8081), admin_token: None }
    }
}

fn default_timeout() -> Duration {
    Duration::from_secs(30)
}

fn name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let name = String::deserialize(deserializer)?;
    let is_plain = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'));
    match is_plain && (1..=NAME_BYTES_MAX).contains(&name.len()) {
        true => Ok(name),
        false => {
            Err(D::Error::custom(format!("a name has 1 to {NAME_BYTES_MAX} of a-z, 0-9, - and _")))
        }
    }
}

fn timeout<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    Some(values::duration(deserializer)?)
        .filter(|timeout| (TIMEOUT_MIN..=TIMEOUT_MAX).contains(timeout))
        .ok_or_else(|| D::Error::custom("the timeout must be from 1s to 15m"))
}

/// The error doesn't quote the URL, which may have a password.
fn urls<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<NodeUrl>, D::Error> {
    let invalid =
        |_| D::Error::custom("expected http://HOST:PORT or https://HOST:PORT, without a login");
    values::one_or_more(deserializer)?.iter().map(|url| url.parse().map_err(invalid)).collect()
}
