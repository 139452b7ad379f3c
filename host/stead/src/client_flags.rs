//! Flags of every command that calls a node, and the clients made from them.

use std::path::PathBuf;

use clap::Args;
use serde::de::DeserializeOwned;
use stead_api::DeployedType;
use stead_client::{Client, Request};
use stead_config::{ClientSection, ConfigSources, NodeUrl, Override};
use stead_terminal::{CliError, Screen};

/// Where the node is, and how the result is printed.
#[derive(Debug, Clone, Default, Args)]
pub struct ClientFlags {
    /// URL of the node's admin API [env: STEAD_ADMIN] [default: a node of `stead up`, else
    /// http://127.0.0.1:8081]
    #[arg(long, value_name = "URL", help_heading = "Connection")]
    pub admin: Option<String>,
    /// URL of the node's ingress [env: STEAD_INGRESS] [default: a node of `stead up`, else
    /// http://127.0.0.1:8080]
    #[arg(long, value_name = "URL", help_heading = "Connection")]
    pub ingress: Option<String>,
    /// Timeout of each request [default: 30s]
    #[arg(long, value_name = "DURATION", help_heading = "Connection")]
    pub timeout: Option<String>,
    /// Configuration file [env: STEAD_CONFIG] [default: stead.toml, if it exists]
    #[arg(long, value_name = "FILE", help_heading = "Connection")]
    pub config: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// What a command needs to call a node and print the result.
pub struct Session {
    /// Prints results and messages.
    pub screen: Screen,
    /// Client of the admin API.
    pub admin: Client,
    /// Client of the ingress.
    pub ingress: Client,
    /// URLs and timeout of both clients.
    pub settings: ClientSection,
    /// Whether the URL of the ingress is only the default.
    is_ingress_default: bool,
}

impl ClientFlags {
    /// Reads the configuration and creates the clients. Sends nothing yet.
    pub fn open(&self) -> Result<Session, CliError> {
        let flags =
            [("admin", &self.admin), ("ingress", &self.ingress), ("timeout", &self.timeout)];
        let overrides = flags
            .into_iter()
            .filter_map(|(key, value)| {
                Some(Override {
                    name: format!("client.{key}"),
                    value: value.clone()?,
                    flag: format!("--{key}"),
                })
            })
            .collect();
        let sources = ConfigSources::from_process(self.config.clone(), overrides);
        let loaded = stead_config::load(&sources)?;
        let mut settings = loaded.settings.section::<ClientSection>();
        let is_default = |field| loaded.settings.is_default("client", field);
        if is_default("admin")
            && is_default("ingress")
            && let Some(node) = stead_local::discover_node()?
        {
            settings.admin = node.admin.into();
            settings.ingress = node.ingress.into();
        }
        Ok(Session {
            screen: Screen::new(self.json),
            admin: Client::new(settings.admin.clone(), settings.timeout, "--admin or STEAD_ADMIN")
                .with_token(settings.admin_token.clone()),
            ingress: Client::new(
                settings.ingress.clone(),
                settings.timeout,
                "--ingress or STEAD_INGRESS",
            )
            .with_token(settings.ingress_token.clone()),
            settings,
            is_ingress_default: is_default("ingress"),
        })
    }
}

impl Session {
    /// Lists the deployed types.
    pub async fn deployed_types(&self) -> Result<Vec<DeployedType>, CliError> {
        #[derive(serde::Deserialize)]
        struct TypeList {
            types: Vec<DeployedType>,
        }
        let action = "listing types";
        let response = self.admin.send(action, Request::get("/types")).await?;
        Ok(response.json::<TypeList>(action)?.types)
    }

    /// The URL of the ingress, for examples. Unless it is configured, the node is asked for its port.
    pub async fn ingress_url(&self) -> NodeUrl {
        let port = if self.is_ingress_default { self.ingress_port().await } else { None };
        port.map_or_else(
            || self.settings.ingress.clone(),
            |port| self.settings.admin.with_port(port),
        )
    }

    async fn ingress_port(&self) -> Option<u16> {
        let action = "fetching the address of the ingress";
        let status: serde_json::Value =
            self.admin.send(action, Request::get("/status")).await.ok()?.json(action).ok()?;
        status.get("ingress-address")?.as_str()?.rsplit(':').next()?.parse().ok()
    }

    /// Fetches a document from the admin API. With `--json`, prints it and returns `None`.
    /// `action` describes the request in errors.
    pub async fn fetch_or_print<T: DeserializeOwned>(
        &self,
        action: &str,
        path: String,
    ) -> Result<Option<T>, CliError> {
        let response = self.admin.send(action, Request::get(path)).await?;
        if self.screen.json {
            self.screen.document(&response.body)?;
            return Ok(None);
        }
        response.json(action).map(Some)
    }
}
