//! The types that a setting's value can have.

use std::{
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

use serde_json::{Value, json};

use stead_auth::Secret;
use stead_bootstrap::Seed;
use stead_model::Region;

use crate::{ByteSize, InvalidValue, duration};

/// How a value is written in `stead.toml`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TomlType {
    /// A string.
    String,
    /// An integer.
    Integer,
    /// `true` or `false`.
    Boolean,
    /// A string with a unit, or an integer number of bytes.
    Size,
    /// A string with a unit.
    Duration,
}

/// A type that a setting's value can have.
pub trait SettingValue: Sized + PartialOrd {
    /// How the value is written in `stead.toml`.
    const TOML_TYPE: TomlType;
    /// The unit of the JSON value, or empty.
    const UNIT: &'static str = "";
    /// Whether the value must not be printed.
    const IS_SECRET: bool = false;

    /// Parses a value as users write it.
    fn parse(text: &str) -> Result<Self, InvalidValue>;
    /// Formats the value so that [`Self::parse`] reads it.
    fn to_text(&self) -> String;
    /// The value for JSON output.
    fn to_json(&self) -> Value {
        Value::String(self.to_text())
    }
}

impl SettingValue for ByteSize {
    const TOML_TYPE: TomlType = TomlType::Size;
    const UNIT: &'static str = "bytes";

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        Self::parse(text)
    }

    fn to_text(&self) -> String {
        self.to_string()
    }

    fn to_json(&self) -> Value {
        json!(self.0)
    }
}

impl SettingValue for Duration {
    const TOML_TYPE: TomlType = TomlType::Duration;
    const UNIT: &'static str = "milliseconds";

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        duration::parse(text)
    }

    fn to_text(&self) -> String {
        duration::format(*self)
    }

    fn to_json(&self) -> Value {
        json!(duration::as_ms(*self))
    }
}

macro_rules! integer_value {
    ($($integer:ty),+) => {$(
        impl SettingValue for $integer {
            const TOML_TYPE: TomlType = TomlType::Integer;

            fn parse(text: &str) -> Result<Self, InvalidValue> {
                let digits: String = text.chars().filter(|c| *c != '_').collect();
                digits.parse().map_err(|_| {
                    format!("invalid number {text:?}: expected 0 to {}", <$integer>::MAX).into()
                })
            }

            fn to_text(&self) -> String {
                self.to_string()
            }

            fn to_json(&self) -> Value {
                json!(self)
            }
        }
    )+};
}

integer_value!(u8, u16, u32, u64);

impl SettingValue for bool {
    const TOML_TYPE: TomlType = TomlType::Boolean;

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        text.parse().map_err(|_| format!("invalid value {text:?}: expected true or false").into())
    }

    fn to_text(&self) -> String {
        self.to_string()
    }

    fn to_json(&self) -> Value {
        json!(self)
    }
}

impl SettingValue for SocketAddr {
    const TOML_TYPE: TomlType = TomlType::String;

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        text.parse().map_err(|_| {
            let reason = match text.parse::<IpAddr>() {
                Ok(_) => "the port is missing",
                Err(_) => "expected an IP address and a port, as in 127.0.0.1:8080 or [::]:8080",
            };
            format!("invalid address {text:?}: {reason}").into()
        })
    }

    fn to_text(&self) -> String {
        self.to_string()
    }
}

impl SettingValue for PathBuf {
    const TOML_TYPE: TomlType = TomlType::String;

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        if text.is_empty() { Err("the path is empty".into()) } else { Ok(text.into()) }
    }

    fn to_text(&self) -> String {
        self.display().to_string()
    }
}

impl SettingValue for String {
    const TOML_TYPE: TomlType = TomlType::String;

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        Ok(text.to_owned())
    }

    fn to_text(&self) -> String {
        self.clone()
    }
}

/// An empty text means `None`.
impl<T: SettingValue> SettingValue for Option<T> {
    const TOML_TYPE: TomlType = TomlType::String;
    const IS_SECRET: bool = T::IS_SECRET;

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        (!text.is_empty()).then(|| T::parse(text)).transpose()
    }

    fn to_text(&self) -> String {
        self.as_ref().map(T::to_text).unwrap_or_default()
    }
}

impl SettingValue for Secret {
    const TOML_TYPE: TomlType = TomlType::String;
    const IS_SECRET: bool = true;

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        text.parse::<Self>().map_err(|error| error.to_string().into())
    }

    fn to_text(&self) -> String {
        self.expose()
    }
}

impl SettingValue for Region {
    const TOML_TYPE: TomlType = TomlType::String;

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        text.parse::<Self>().map_err(|error| error.to_string().into())
    }

    fn to_text(&self) -> String {
        self.to_string()
    }
}

/// A bearer token, as the value of the header `Authorization`.
#[derive(Debug, Clone, PartialEq, PartialOrd)]
pub struct Token(pub http::HeaderValue);

impl SettingValue for Token {
    const TOML_TYPE: TomlType = TomlType::String;
    const IS_SECRET: bool = true;

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        let mut header = http::HeaderValue::try_from(format!("Bearer {}", text.trim()))
            .map_err(|_| "the token has control characters")?;
        header.set_sensitive(true);
        Ok(Self(header))
    }

    fn to_text(&self) -> String {
        String::from_utf8_lossy(self.0.as_bytes()).trim_start_matches("Bearer ").into()
    }
}

/// Where to look for other nodes.
#[derive(Debug, Clone, PartialEq, PartialOrd)]
pub struct Seeds(pub Vec<Seed>);

impl SettingValue for Seeds {
    const TOML_TYPE: TomlType = TomlType::String;

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        Seed::list(text).map(Self).map_err(|error| error.to_string().into())
    }

    fn to_text(&self) -> String {
        self.0.iter().map(Seed::to_string).collect::<Vec<_>>().join(",")
    }
}

/// Defines a setting that is one of a few words.
macro_rules! choice_value {
    ($choice:ident { $($variant:ident = $text:literal),+ }) => {
        impl SettingValue for $choice {
            const TOML_TYPE: TomlType = TomlType::String;

            fn parse(text: &str) -> Result<Self, InvalidValue> {
                match text {
                    $($text => Ok(Self::$variant),)+
                    _ => {
                        let expected = [$($text),+].join(" or ");
                        Err(format!("invalid value {text:?}: expected {expected}").into())
                    }
                }
            }

            fn to_text(&self) -> String {
                match self {
                    $(Self::$variant => $text.into(),)+
                }
            }
        }
    };
}

/// What a new node does if it finds no cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd)]
pub enum Bootstrap {
    /// Creates a cluster together with other new nodes.
    Create,
    /// Waits until it can join a cluster.
    Join,
}

choice_value!(Bootstrap { Create = "create", Join = "join" });

/// What a node hands over before it stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd)]
pub enum Handover {
    /// Only its leaderships.
    Leaderships,
    /// Also its replicas, if a group would lose its quorum.
    AsNeeded,
    /// Always its replicas.
    Replicas,
}

choice_value!(Handover { Leaderships = "leaderships", AsNeeded = "as-needed", Replicas = "replicas" });

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd)]
pub enum LogFormat {
    /// Text for people.
    Text,
    /// One JSON object per line.
    Json,
}

choice_value!(LogFormat { Text = "text", Json = "json" });

/// Which log lines are written: a level, or levels by module.
#[derive(Debug, Clone, PartialEq, PartialOrd)]
pub struct LogFilter(pub String);

impl SettingValue for LogFilter {
    const TOML_TYPE: TomlType = TomlType::String;

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        const EXPECTED: &str = "expected a level, or levels by module, as in info,stead_node=debug";
        match tracing_subscriber::EnvFilter::try_new(text) {
            Ok(_) if !text.trim().is_empty() => Ok(Self(text.to_owned())),
            Ok(_) => Err(format!("the log filter is empty: {EXPECTED}").into()),
            Err(error) => Err(format!("invalid log filter {text:?} ({error}): {EXPECTED}").into()),
        }
    }

    fn to_text(&self) -> String {
        self.0.clone()
    }
}
