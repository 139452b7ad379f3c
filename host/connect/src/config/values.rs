//! Durations and lists in the connector's file, for `#[serde(deserialize_with)]`.

use std::time::Duration;

use serde::{Deserialize, Deserializer, de::Error as _};

/// Reads `"250ms"` or `"1h30m"`.
pub fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    stead_config::duration::parse(&String::deserialize(deserializer)?).map_err(D::Error::custom)
}

/// Reads `"a"` or `["a", "b"]`, but not `[]`.
pub fn one_or_more<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a string or a list of strings")]
    enum Texts {
        One(String),
        More(Vec<String>),
    }
    match Texts::deserialize(deserializer)? {
        Texts::One(text) => Ok(vec![text]),
        Texts::More(texts) if texts.is_empty() => Err(D::Error::custom("the list is empty")),
        Texts::More(texts) => Ok(texts),
    }
}
