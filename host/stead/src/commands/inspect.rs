//! `stead inspect`: shows the status of an entity.

use stead_api::EntityStatus;
use stead_client::entity_path;
use stead_model::Address;
use stead_terminal::{CliError, Table};

use super::entity_rows::add_entity_rows;
use crate::{arguments, client_flags::ClientFlags};

/// Show the status of an entity.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The entity, as in cart/42
    #[arg(value_name = "TYPE/ID", value_parser = arguments::address)]
    address: Address,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Fetches and prints the status.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let action = format!("inspecting {}", args.address);
    let entity = session.fetch_or_print(&action, entity_path(&args.address)).await?;
    let Some::<EntityStatus>(entity) = entity else { return Ok(()) };
    let mut table = Table::without_header();
    table.add("entity", entity.address.clone());
    table.add("partition", entity.partition.to_string());
    add_entity_rows(&mut table, &entity);
    session.screen.table(&table)
}
