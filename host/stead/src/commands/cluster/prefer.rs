//! `stead cluster prefer`: sets the regions whose nodes lead.

use std::time::Duration;

use http::Method;
use stead_api::PreferredRegions;
use stead_client::Request;
use stead_model::Region;
use stead_terminal::CliError;

use crate::client_flags::ClientFlags;

/// Longer than the node tries, so that the node's reason arrives.
const TIMEOUT_MIN: Duration = Duration::from_secs(40);

/// Set the regions whose nodes lead.
///
/// The first region leads all partitions. While it can't, the next region does. The leaderships move while the
/// cluster serves requests; `stead cluster status` shows them.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The regions, the most preferred first
    #[arg(value_name = "REGION,…", required_unless_present = "none", value_delimiter = ',')]
    regions: Vec<Region>,
    /// Prefer no region: all nodes lead
    #[arg(long, conflicts_with = "regions")]
    none: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Sends the regions, and prints them when they are recorded.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let (session, action) = (args.client.open()?, "setting the preferred regions");
    let body = serde_json::json!({ "regions": args.regions });
    let request = Request::new(Method::PUT, "/cluster/preferred-regions").json(&body);
    let response = session.admin.with_timeout_min(TIMEOUT_MIN).send(action, request).await?;
    let PreferredRegions { regions } = response.json(action)?;
    let names: Vec<&str> = regions.iter().map(Region::as_str).collect();
    match names.as_slice() {
        _ if session.screen.json => session.screen.document(&response.body),
        [] => session.screen.line("no region is preferred: all nodes lead"),
        names => session.screen.line(format_args!("leaders prefer {}", names.join(", then "))),
    }
}
