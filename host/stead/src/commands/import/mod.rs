//! `stead import`: sends the rows of a file as commands or publications, each row once.

mod chunks;
mod earlier_imports;
mod flags;
mod report;
mod sender;

use std::path::PathBuf;

use futures::FutureExt as _;
use stead_api::DeployedType;
use stead_client::{Request, type_path};
use stead_files::import::{Mapping, RejectedRows, Rows, Source, Survey, Target};
use stead_model::{EntityType, topic};
use stead_schemas::Interface;
use stead_terminal::{CliError, ExitCode, count_bar, spinner};

use self::{
    chunks::{Chunks, Receiver},
    earlier_imports::{EarlierImports, check_repeated_rows},
    flags::{ColumnFlags, FileFlags},
    report::Report,
};
use crate::client_flags::{ClientFlags, Session};

/// Send the rows of a CSV, TSV or JSON Lines file to entities, or to a topic.
///
/// Each row counts once. If an import is interrupted, repeat the same command.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("receiver").required(true))]
pub struct Args {
    /// The file, which may be gzipped, or - for standard input
    file: PathBuf,
    /// The entity type
    #[arg(long, value_name = "TYPE", group = "receiver", requires_all = ["id", "command"])]
    to: Option<EntityType>,
    /// The column with the ids of the entities
    #[arg(long, value_name = "COLUMN", conflicts_with = "topic")]
    id: Option<String>,
    /// The command that each row is the argument of
    #[arg(long, value_name = "NAME", conflicts_with = "topic")]
    command: Option<String>,
    /// Publish the rows to a topic
    #[arg(long, value_name = "NAME", group = "receiver")]
    topic: Option<EntityType>,
    /// The column with the keys of the publications [default: all have the key `default`]
    #[arg(long, value_name = "COLUMN", conflicts_with = "to")]
    key: Option<String>,
    /// Check and convert all rows, and send none
    #[arg(long)]
    dry_run: bool,
    /// File for rejected rows [default: NAME.rejected.csv, .tsv or .jsonl, in the working directory]
    #[arg(long, value_name = "FILE")]
    rejected: Option<PathBuf>,
    /// Import the same content once more; each label makes another import
    #[arg(long, value_name = "LABEL")]
    again: Option<String>,
    /// Number of retries in a row if the node is busy or doesn't respond
    #[arg(long, value_name = "COUNT", default_value_t = 14)]
    retry: u32,
    #[command(flatten)]
    pub client: ClientFlags,
    #[command(flatten)]
    file_flags: FileFlags,
    #[command(flatten)]
    column_flags: ColumnFlags,
}

/// Checks the whole file, sends its rows, and prints what became of them.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let source = Source::open(&args.file)?;
    let (entity_type, command) = args.receiver();
    let target = fetch_target(&session, entity_type, command, args.topic.is_some()).await?;
    let earlier = EarlierImports::fetch(&session, entity_type.as_str(), command).await?;
    let read = args.file_flags.options();
    let columns = args.column_flags.options(args.id.clone().or_else(|| args.key.clone()));

    let checking = spinner(&session.screen, "checking the rows");
    let survey = Survey::take(&source, &read, &target, &columns, &earlier.producers)?;
    drop(checking);
    check_some_row_fits(&source, &survey)?;

    let rows = Rows::open(&source, &read)?;
    let default_path = RejectedRows::default_path(&source, rows.layout());
    let identity = survey.identity(entity_type.as_str(), command, args.again.as_deref());
    let has_begun = earlier.contains(&identity);
    if !has_begun {
        earlier.check_options(&source, &identity)?;
    }
    if !has_begun && args.again.is_none() {
        check_repeated_rows(&source, &survey)?;
        if args.rejected.is_none() {
            earlier.check_corrected_original(&source, &default_path)?;
        }
    }

    let path = args.rejected.clone().or((!args.dry_run).then_some(default_path));
    let rejected = path.map(|path| RejectedRows::new(path, rows.layout().clone())).transpose()?;
    let mut report = Report::new(session.screen, survey.rows, &identity, args.dry_run, rejected);
    let receiver = Receiver {
        entity_type: entity_type.clone(),
        command: args.command.clone(),
        producer: identity.producer.parse().expect("names and hashes are short visible ASCII"),
    };
    let mapping = Mapping::new(&source, rows.layout(), &target, &columns)?;
    let chunks = Chunks::read(rows, mapping, receiver);
    let sent = send_all(args, &session, chunks, &mut report, survey.rows).await;
    report.finish(sent, has_begun)
}

impl Args {
    /// The type or topic, and the command.
    fn receiver(&self) -> (&EntityType, &str) {
        let name = self.to.as_ref().or(self.topic.as_ref()).expect("the group is required");
        (name, self.command.as_deref().unwrap_or(topic::PUBLISH))
    }
}

async fn fetch_target(
    session: &Session,
    name: &EntityType,
    command: &str,
    needs_topic: bool,
) -> Result<Target, CliError> {
    let action = format!("fetching {name}");
    let response = session.admin.send(&action, Request::get(type_path(name))).await?;
    let deployed: DeployedType = response.json(&action)?;
    if deployed.is_collection() {
        return Err(CliError::usage(format!("{name} is a collection, which has no commands")));
    }
    if needs_topic && !deployed.is_topic() {
        return Err(CliError::usage(format!("{name} is no topic"))
            .hint(format!("--to {name} --id COLUMN --command NAME sends commands")));
    }
    let interface = Interface { manifest: &deployed.manifest, description: &deployed.description };
    let commands =
        || interface.endpoints().filter(|found| found.is_command).map(|found| found.operation);
    let operation = commands().find(|operation| operation.name == command).ok_or_else(|| {
        let known: Vec<_> = commands().map(|operation| operation.name.as_str()).collect();
        CliError::new(ExitCode::NotFound, format!("{name} has no command {command:?}"))
            .hint(format!("known: {}", known.join(", ")))
    })?;
    Target::new(operation)
}

/// If no row fits, the flags are wrong rather than the rows.
fn check_some_row_fits(source: &Source, survey: &Survey) -> Result<(), CliError> {
    match &survey.first_rejection {
        Some((line, reason)) if survey.messages == 0 => {
            let name = source.name();
            Err(CliError::usage(format!("no row of {name} can be sent; line {line}: {reason}")))
        }
        _ => Ok(()),
    }
}

async fn send_all(
    args: &Args,
    session: &Session,
    mut chunks: Chunks,
    report: &mut Report,
    row_count: u64,
) -> Result<(), CliError> {
    let progress = count_bar(&session.screen, row_count, "rows");
    let mut interruption = std::pin::pin!(tokio::signal::ctrl_c().fuse());
    while let Some(mut chunk) = chunks.next().await? {
        let sent = match args.dry_run {
            true => Ok(()),
            false => tokio::select! {
                biased;
                Ok(()) = &mut interruption => Err(CliError::failed("the import was interrupted")),
                sent = sender::send(session, &mut chunk, args.retry) => sent,
            },
        };
        // Also after a failure: the nodes forget a rejection after a day.
        report.add(&chunk.entries)?;
        sent?;
        progress.advance(chunk.entries.len() as u64);
    }
    Ok(())
}
