//! `stead token`: creates an operator's token.

use std::{path::PathBuf, time::Duration};

use serde_json::json;
use stead_auth::{OperatorToken, Role};
use stead_config::{ConfigSources, NodeConfig, duration};
use stead_terminal::{CliError, Screen};

/// Create a token for the admin API.
///
/// Run it where cluster.secret is set; no node is called. The operator then sets STEAD_ADMIN_TOKEN.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The operator's name, for the audit log
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: String,
    /// Whether the operator may only read, or also make changes; standby is for the setting standby.token
    #[arg(long, default_value = "read", value_parser = ["read", "standby", "operate"])]
    role: String,
    /// Time until the token expires
    #[arg(long, value_name = "DURATION", default_value = "12h", value_parser = duration::parse)]
    valid_for: Duration,
    /// Configuration file [env: STEAD_CONFIG] [default: stead.toml, if it exists]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Signs a token and prints it.
pub fn run(args: &Args) -> Result<(), CliError> {
    let loaded = stead_config::load(&ConfigSources::from_process(args.config.clone(), Vec::new()))?;
    let secret = NodeConfig::from_settings(&loaded.settings).cluster.secret;
    let secret = secret.ok_or_else(|| {
        CliError::usage("cluster.secret is not set")
            .hint("run the command on a node, or set STEAD_CLUSTER_SECRET")
    })?;
    let role = match args.role.as_str() {
        "operate" => Role::Operate,
        "standby" => Role::Standby,
        _ => Role::Read,
    };
    let claims = OperatorToken::new(&args.name, role, args.valid_for);
    let (token, screen) = (claims.sign(&secret), Screen::new(args.json));
    if args.json {
        screen.json(&json!({"token": token, "claims": claims}))
    } else {
        screen.line(token)
    }
}
