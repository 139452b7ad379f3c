//! `stead collections`: shows the state of the collections, reads and updates their keys, and removes data.

mod keys;
mod removal;
pub mod settings;
mod status;

use stead_terminal::CliError;

use crate::client_flags::ClientFlags;

/// Show the collections of a node, or read and change their keys.
///
/// `stead deploy --collection NAME --kind KIND` creates a collection.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Args {
    #[command(subcommand)]
    command: Option<CollectionCommand>,
    #[command(flatten)]
    client: ClientFlags,
}

#[derive(Debug, clap::Subcommand)]
enum CollectionCommand {
    Get(keys::GetArgs),
    List(keys::ListArgs),
    Update(keys::UpdateArgs),
    Clear(removal::ClearArgs),
    Forget(removal::ForgetArgs),
}

impl Args {
    /// The flags of the command or its subcommand.
    pub fn client(&self) -> &ClientFlags {
        match &self.command {
            None => &self.client,
            Some(CollectionCommand::Get(args)) => &args.call.client,
            Some(CollectionCommand::List(args)) => &args.call.client,
            Some(CollectionCommand::Update(args)) => &args.call.client,
            Some(CollectionCommand::Clear(args)) => &args.client,
            Some(CollectionCommand::Forget(args)) => &args.client,
        }
    }
}

/// Runs the subcommand, or shows the status.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client().open()?;
    match &args.command {
        None => status::show(&session).await,
        Some(CollectionCommand::Get(args)) => keys::get(args, &session).await,
        Some(CollectionCommand::List(args)) => keys::list(args, &session).await,
        Some(CollectionCommand::Update(args)) => keys::update(args, &session).await,
        Some(CollectionCommand::Clear(args)) => removal::clear(args, &session).await,
        Some(CollectionCommand::Forget(args)) => removal::forget(args, &session).await,
    }
}
