//! Sends a chunk until each of its rows has an outcome.

use std::time::Duration;

use stead_client::{LineOutcome, Problem};
use stead_config::duration;
use stead_terminal::{CliError, ExitCode};

use super::chunks::{Chunk, Entry, RowState};
use crate::client_flags::Session;

/// Sends the unsent rows, and sets their states. After an error, some rows are still unsent.
pub async fn send(session: &Session, chunk: &mut Chunk, retries: u32) -> Result<(), CliError> {
    let Chunk { entries, batch } = chunk;
    let is_unsent = |entry: &&mut Entry| matches!(entry.state, RowState::Unsent);
    let mut lines: Vec<&mut Entry> = entries.iter_mut().filter(is_unsent).collect();
    let on_retry = |error: &CliError, delay: Duration| {
        let delay = duration::format(delay);
        session.screen.detail(format_args!("{}; retrying in {delay}", error.message));
    };
    while !batch.is_finished() {
        let mut failure = None;
        let sent = batch.send_with_retries(&session.ingress, retries, on_retry).await;
        for (index, outcome) in sent.map_err(without_advice_on_keys)? {
            let entry = lines.get_mut(index).expect("each line of the batch has an entry");
            match outcome {
                LineOutcome::Done => entry.state = RowState::Imported,
                LineOutcome::Duplicate => entry.state = RowState::AlreadyImported,
                LineOutcome::Rejected(problem) | LineOutcome::Refused(problem) => {
                    entry.state = RowState::Rejected(reason(&problem));
                }
                LineOutcome::Failed(problem) => {
                    failure.get_or_insert((entry.row.line, problem));
                }
            }
        }
        if let Some((line, problem)) = failure {
            return Err(failure_in(line, problem));
        }
    }
    Ok(())
}

fn reason(problem: &Problem) -> String {
    format!("{}: {}", problem.code(), problem.detail())
}

fn failure_in(line: u64, problem: Problem) -> CliError {
    let mut error = problem.into_error(&format!("the import has stopped at line {line}"));
    if error.exit_code == ExitCode::GuestFailed {
        // Other rows were recorded.
        error
            .hints
            .iter_mut()
            .for_each(|hint| *hint = hint.replace("nothing was", "this row wasn't"));
        return error.hint("deploy code that handles or rejects the row; don't edit the file");
    }
    error
}

/// The hints of these errors are about single commands.
fn without_advice_on_keys(mut error: CliError) -> CliError {
    if matches!(error.exit_code, ExitCode::Unavailable | ExitCode::OutcomeUnknown)
        && error.problem.is_some()
    {
        error.hints.clear();
    }
    error
}
