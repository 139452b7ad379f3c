//! Looks at the producers of earlier imports, and refuses an import that would double their rows by mistake.

use std::path::Path;

use stead_files::import::{Identity, Source};
use stead_terminal::CliError;

use crate::{client_flags::Session, commands::producers};

/// The imports that have sent rows to the same command.
pub struct EarlierImports<'a> {
    identity: &'a Identity,
    producers: Vec<String>,
}

impl<'a> EarlierImports<'a> {
    pub async fn fetch(session: &Session, identity: &'a Identity) -> Result<Self, CliError> {
        let all = producers::list(&session.admin).await?;
        let names = all.into_iter().map(|producer| producer.name.to_string());
        let producers = names.filter(|name| name.starts_with(&identity.target_prefix)).collect();
        Ok(Self { identity, producers })
    }

    /// Whether this import has begun or ended before.
    pub fn has_this_import(&self) -> bool {
        self.producers.iter().any(|name| name.starts_with(&self.identity.producer))
    }

    /// Fails if the same content was imported with other messages.
    ///
    /// A new producer would double the rows. The old producer would take a row that only fits now for a duplicate.
    pub fn check_options(&self, source: &Source) -> Result<(), CliError> {
        let Identity { content_prefix, .. } = self.identity;
        if self.has_this_import()
            || !self.producers.iter().any(|name| name.starts_with(content_prefix))
        {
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
        let is_new = !self.has_this_import() && !self.producers.is_empty();
        if !is_new || source.path().is_none() || !rejected.exists() {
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
