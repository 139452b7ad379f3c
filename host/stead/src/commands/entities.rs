//! `stead entities`: lists the entities of a type.

use serde_json::json;
use stead_client::{Request, path_segment, type_path};
use stead_model::EntityType;
use stead_terminal::{CliError, escape_controls};

use crate::client_flags::ClientFlags;

/// The number of ids per request.
const PAGE_SIZE: u64 = 1_000;

/// List the entities of a type.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The entity type
    #[arg(value_name = "TYPE")]
    entity_type: EntityType,
    /// List only entities after this id
    #[arg(long, value_name = "ID")]
    after: Option<String>,
    /// Maximum number of entities to list
    #[arg(long, value_name = "COUNT", default_value_t = 100, conflicts_with = "all")]
    limit: u64,
    /// List all entities
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

#[derive(serde::Deserialize)]
struct Page {
    entities: Vec<String>,
    next: Option<String>,
}

/// Lists entities page by page.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let screen = &session.screen;
    let action = format!("listing the entities of {}", args.entity_type);
    let mut remaining = if args.all { u64::MAX } else { args.limit };
    let mut after = args.after.clone();
    let mut ids = Vec::new();
    while remaining > 0 {
        let limit = remaining.min(PAGE_SIZE);
        let mut path = format!("{}/entities?limit={limit}", type_path(&args.entity_type));
        if let Some(after) = &after {
            path.push_str("&after=");
            path.push_str(&path_segment(after));
        }
        let page: Page = session.admin.send(&action, Request::get(path)).await?.json(&action)?;
        remaining =
            remaining.saturating_sub(u64::try_from(page.entities.len()).unwrap_or(u64::MAX));
        if screen.json {
            ids.extend(page.entities);
        } else {
            for id in &page.entities {
                screen.line(escape_controls(id))?;
            }
        }
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    if screen.json {
        return screen.json(&json!({"entities": ids, "next": after}));
    }
    if let Some(next) = after {
        screen.detail(format_args!("there are more: --after {next:?} continues, --all lists all"));
    }
    Ok(())
}
