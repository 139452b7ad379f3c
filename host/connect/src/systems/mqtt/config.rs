//! The keys that source and sink share.

use std::{fmt, time::Duration};

use rumqttc::ConnectAuth;
use serde::Deserialize;

use crate::{
    config::{Secret, Tls, duration},
    context::Context,
    error::{Error, Result},
};

/// How to reach the broker.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct BrokerConfig {
    url: String,
    client_id: Option<String>,
    user: Option<String>,
    password: Option<Secret>,
    tls: Option<Tls>,
    #[serde(default = "default_keep_alive", deserialize_with = "duration")]
    keep_alive: Duration,
}

fn default_keep_alive() -> Duration {
    Duration::from_secs(60)
}

/// Where the broker listens.
#[derive(Debug)]
pub struct Endpoint {
    /// A name or an IP address.
    pub host: String,
    /// The TCP port.
    pub port: u16,
    /// Set if the connection uses TLS.
    pub tls: Option<Tls>,
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the MQTT broker at {}:{}", self.host, self.port)
    }
}

impl BrokerConfig {
    /// Parses the URL.
    pub fn endpoint(&self) -> Result<Endpoint> {
        // The URL may contain a password.
        let invalid = || {
            Error::config("mqtt: `url` must be mqtt://HOST:PORT or mqtts://HOST:PORT")
                .hint("a login goes into `user` and `password`")
        };
        let url: http::Uri = self.url.parse().map_err(|_| invalid())?;
        let tls = match url.scheme_str() {
            Some("mqtt") => self.tls.clone(),
            Some("mqtts") => Some(self.tls.clone().unwrap_or_default()),
            _ => return Err(invalid()),
        };
        let (authority, host) = url.authority().zip(url.host()).ok_or_else(invalid)?;
        let port = match url.port_u16() {
            _ if self.url.contains('@') || url.path() != "/" => return Err(invalid()),
            Some(port) => port,
            None if authority.as_str() != host => return Err(invalid()),
            None if tls.is_some() => 8883,
            None => 1883,
        };
        Ok(Endpoint { host: host.trim_matches(['[', ']']).into(), port, tls })
    }

    /// The id under which the broker keeps the session. A second client with this id disconnects the first.
    pub fn client_id(&self, context: &Context) -> String {
        let configured = self.client_id.clone().filter(|id| !id.is_empty());
        configured.unwrap_or_else(|| format!("stead-connect-{}", context.name))
    }

    /// The seconds of silence after which the broker may close the connection.
    pub fn keep_alive_s(&self) -> Result<u16> {
        // The runner gives the connection a turn each second.
        let seconds = u16::try_from(self.keep_alive.as_secs()).ok().filter(|seconds| *seconds >= 3);
        seconds.ok_or_else(|| Error::config("mqtt: `keep-alive` must be between 3s and 18h"))
    }

    /// Reads the password.
    pub fn login(&self) -> Result<ConnectAuth> {
        let password = self.password.as_ref().map(Secret::read).transpose()?.map(Into::into);
        Ok(match (self.user.clone(), password) {
            (None, None) => ConnectAuth::None,
            (Some(username), None) => ConnectAuth::Username { username },
            (None, Some(password)) => ConnectAuth::Password { password },
            (Some(username), Some(password)) => {
                ConnectAuth::UsernamePassword { username, password }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_gives_host_port_and_tls_or_is_refused() {
        for (url, expected) in [
            ("mqtt://broker", Some(("broker", 1883, false))),
            ("mqtts://broker", Some(("broker", 8883, true))),
            ("mqtt://[::1]:1884", Some(("::1", 1884, false))),
            ("mqtt://broker:70000", None),
            ("mqtt://ann:sesame@broker:1883", None),
            ("mqtt://broker/topic", None),
            ("ws://broker", None),
            ("broker:1883", None),
        ] {
            let config: BrokerConfig = toml::from_str(&format!("url = {url:?}")).unwrap();
            let endpoint = config.endpoint();
            let found = endpoint.as_ref().map(|it| (it.host.as_str(), it.port, it.tls.is_some()));
            assert_eq!(found.ok(), expected, "{url}");
            assert!(!format!("{endpoint:?}").contains("sesame"));
        }
    }
}
