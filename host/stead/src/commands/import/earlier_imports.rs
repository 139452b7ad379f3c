//! Looks at the producers of earlier imports, and refuses an import that would double their rows by mistake.

use std::path::Path;

use stead_files::import::{Identity, Source, Survey};
use stead_terminal::CliError;

use crate::{client_flags::Session, commands::producers};

/// The imports that have sent rows to the same command.
pub struct EarlierImports {
    pub producers: Vec<String>,
}

impl EarlierImports {
    pub async fn fetch(
        session: &Session,
        entity_type: &str,
        command: &str,
    ) -> Result<Self, CliError> {
        let prefix = Identity::target_prefix(entity_type, command);
        let all = producers::list(&session.admin).await?;
        let names = all.into_iter().map(|producer| producer.name.to_string());
        Ok(Self { producers: names.filter(|name| name.starts_with(&prefix)).collect() })
    }

    /// Whether the import has begun or ended before.
    pub fn contains(&self, identity: &Identity) -> bool {
        self.has_prefix(&identity.producer)
    }

    fn has_prefix(&self, prefix: &str) -> bool {
        self.producers.iter().any(|name| name.starts_with(prefix))
    }

    /// Fails if the content of a new import was imported with other messages.
    ///
    /// A new producer would double the rows. The old producer would take a row that only fits now for a duplicate.
    pub fn check_options(&self, source: &Source, identity: &Identity) -> Result<(), CliError> {
        if !self.has_prefix(&identity.content_prefix) {
            return Ok(());
        }
        let name = source.name();
        Err(CliError::usage(format!(
            "the content of {name} was imported before, with other flags or another schema"
        ))
        .hint("to continue that import, pass its flags")
        .hint("to add its rejected rows, import the file of rejected rows")
        .hint("--again LABEL imports all rows once more"))
    }

    /// Fails if a file of this name had other content and rejected rows: the user has probably corrected the original.
    pub fn check_corrected_original(
        &self,
        source: &Source,
        rejected: &Path,
    ) -> Result<(), CliError> {
        if self.producers.is_empty() || source.path().is_none() || !rejected.exists() {
            return Ok(());
        }
        let (name, rejected) = (source.name(), rejected.display());
        Err(CliError::usage(format!(
            "{rejected} exists, but the present content of {name} wasn't imported to this command"
        ))
        .hint(format!("if you have corrected {name}, its other rows would count twice; correct and import {rejected} instead"))
        .hint(format!("if all rows are new, move {rejected} away, or pass --rejected FILE")))
    }
}

/// Fails if a new import begins with all rows of an earlier one: the file has grown, or was saved again.
pub fn check_repeated_rows(source: &Source, survey: &Survey) -> Result<(), CliError> {
    let Some(line) = survey.repeated_until else { return Ok(()) };
    let name = source.name();
    Err(CliError::usage(format!(
        "the rows of {name} up to line {line} are those of an earlier import, and would count twice"
    ))
    .hint("if that import has ended, import a file with only the later rows")
    .hint("if it was interrupted, repeat it with the file as it was")
    .hint("--again LABEL imports all rows once more"))
}
