//! What a source reads, and whether the database allows it.

use super::{
    catalog::{self, Publication, Table},
    config::Selection,
    state::{Started, State},
};
use crate::{
    error::{Error, Result},
    systems::postgres::database::Database,
};

/// A connector's table, publication and slot.
#[derive(Clone)]
pub struct Subject {
    pub connector: String,
    pub selection: Selection,
    pub table: Table,
    pub publication: String,
    pub state: State,
}

impl Subject {
    /// Finds the table, and fails if it can't be replicated.
    pub async fn find(database: &Database, connector: &str, selection: &Selection) -> Result<Self> {
        catalog::verify_server(database).await?;
        let table = Table::find(database, &selection.table).await?;
        table.verify(selection)?;
        let state = State::new(database, connector);
        let publication = selection.publication.clone().unwrap_or_else(|| state.slot.clone());
        Ok(Self {
            connector: connector.into(),
            selection: selection.clone(),
            table,
            publication,
            state,
        })
    }

    /// Creates the table of sources, and before the first start the publication. Returns the source's row if it has
    /// started.
    pub async fn create_objects(&self, database: &Database) -> Result<Option<Started>> {
        self.state.create_table(database).await?;
        let started = self.state.load(database).await?;
        if started.is_some_and(|started| started.table_id != self.table.id) {
            let message =
                format!("{} is not the table that the connector has started with", self.table.name);
            return Err(Error::fatal(message).hint(self.state.restart_hint()));
        }
        match (self.find_publication(database).await?, started) {
            (Some(_), _) => {}
            (None, Some(_)) => return Err(self.missing_publication()),
            (None, None) => {
                Publication::create(
                    database,
                    &self.publication,
                    &self.table,
                    &self.selection.operations,
                )
                .await?;
            }
        }
        Ok(started)
    }

    /// The row of a source that has started.
    pub async fn require_started(&self, database: &Database) -> Result<Started> {
        let started = self.state.load(database).await?;
        started.ok_or_else(|| database.server.lost("the source's row was deleted"))
    }

    /// Fails unless the publication still sends the table's changes. Otherwise the table would only fall silent.
    pub async fn require_publication(&self, database: &Database) -> Result<Publication> {
        self.find_publication(database).await?.ok_or_else(|| self.missing_publication())
    }

    /// The columns that are both selected and published.
    pub async fn payload_columns(&self, database: &Database) -> Result<Vec<String>> {
        let published = self.find_publication(database).await?.and_then(|found| found.columns);
        let mut columns = self.table.columns.clone();
        columns.retain(|name| {
            self.selection.has_column(name)
                && published.as_ref().is_none_or(|all| all.contains(name))
        });
        Ok(columns)
    }

    async fn find_publication(&self, database: &Database) -> Result<Option<Publication>> {
        Publication::find(database, &self.publication, &self.table, &self.selection.operations)
            .await
    }

    fn missing_publication(&self) -> Error {
        Error::fatal(format!("the publication {} does not exist any more", self.publication))
            .hint(self.state.restart_hint())
    }
}
