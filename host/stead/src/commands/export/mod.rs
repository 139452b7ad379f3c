//! `stead export`: writes events, or the result of a view's query, as JSON Lines, CSV or TSV.

mod entity_events;
mod events;
mod feed_events;
mod view;

use std::path::{Path, PathBuf};

use serde_json::json;
use stead_files::{
    Delimiter, Format,
    export::{Output, RowWriter, WriteOptions},
};
use stead_terminal::{CliError, format_count, spinner};

use self::{events::EventFlags, view::ViewFlags};
use crate::client_flags::ClientFlags;

/// Write events, or the result of a view's query, as JSON Lines, CSV or TSV.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The file to write; it is compressed if its name ends with .gz [default: standard output]
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Replace the file if it exists
    #[arg(long, requires = "output")]
    force: bool,
    /// jsonl, csv or tsv [default: the file's extension; without one, jsonl]
    #[arg(long)]
    format: Option<Format>,
    /// The character between the cells of CSV [default: a comma]
    #[arg(long, value_name = "CHARACTER")]
    delimiter: Option<Delimiter>,
    /// Begin CSV with a byte order mark, by which Excel recognizes UTF-8
    #[arg(long)]
    bom: bool,
    /// Number of retries in a row if the node is busy or doesn't respond
    #[arg(long, value_name = "COUNT", default_value_t = 10)]
    retry: u32,
    #[command(flatten)]
    pub client: ClientFlags,
    #[command(flatten)]
    events: EventFlags,
    #[command(flatten)]
    view: ViewFlags,
}

/// Writes all rows. After an error, there is no file.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let screen = &session.screen;
    let path = args.output.as_deref().filter(|path| path.as_os_str() != "-");
    let format = args.format.map_or_else(|| implied_format(path), Ok)?;
    if format == Format::JsonLines && (args.bom || args.delimiter.is_some()) {
        return Err(CliError::usage("--bom and --delimiter need --format csv"));
    }
    let output = path.map_or(Ok(Output::screen(*screen)), |path| Output::file(path, args.force))?;
    let options = WriteOptions { format, delimiter: args.delimiter, has_byte_order_mark: args.bom };
    let mut writer = RowWriter::new(output, options);

    let progress = path.map(|_| spinner(screen, "exporting"));
    let written = match &args.view.view {
        Some(name) => view::export(&session, name, &args.view, args.retry, &mut writer).await,
        None => events::export(&session, &args.events, args.retry, &mut writer).await,
    };
    drop(progress);
    let count = writer.count();
    written.map_err(|error| match (path, count) {
        (None, 1..) => error.hint("the output is incomplete"),
        _ => error,
    })?;
    writer.finish()?;
    let noun = if count == 1 { "row" } else { "rows" };
    match path {
        Some(path) if screen.json => {
            screen.json(&json!({"rows": count, "file": path.to_string_lossy()}))
        }
        Some(path) => {
            screen.success(format_args!(
                "wrote {} {noun} to {}",
                format_count(count),
                path.display()
            ));
            Ok(())
        }
        None => Ok(()),
    }
}

/// Fails for a name such as `a.xlsx`, which promises what the file wouldn't be.
fn implied_format(path: Option<&Path>) -> Result<Format, CliError> {
    let Some(path) = path.filter(|path| path.extension().is_some()) else {
        return Ok(Format::JsonLines);
    };
    Format::of_path(path).ok_or_else(|| {
        CliError::usage(format!("the name {} has no format that Stead writes", path.display()))
            .hint("end it with .csv, .tsv or .jsonl, which .gz may follow; or pass --format")
    })
}
