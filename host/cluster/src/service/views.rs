//! Implements [`ViewService`] for a node.

use futures::future::BoxFuture;
use stead_api::{LiveQuery, LiveRows, ViewError, ViewQuery, ViewService, ViewStatus};
use stead_model::{Address, EntityType, FormatLevel, SequenceNumber, ViewName};
use stead_views::ViewRules;

use crate::{cluster::Cluster, metadata::view_changes::ViewChange, rpc::client::needs_level};

impl ViewService for Cluster {
    fn deploy_view(
        &self,
        name: ViewName,
        sql: String,
    ) -> BoxFuture<'_, Result<SequenceNumber, ViewError>> {
        Box::pin(async move {
            let reads_deletions = |line: &str| line.to_ascii_lowercase().contains("/@deleted");
            if let Some(index) = sql.lines().position(reads_deletions)
                && !self.0.core.level.reaches(FormatLevel::DELETIONS).await
            {
                let reason = needs_level("the event @deleted", FormatLevel::DELETIONS);
                return Err(ViewError::Definition { line: index as u64 + 1, reason });
            }
            let rules = match self.0.core.level.reaches(FormatLevel::READERS).await {
                true => ViewRules::Second,
                false => ViewRules::First,
            };
            let sql = rules.mark(&sql)?;
            self.0.views.check(sql.clone()).await?;
            let change = ViewChange::Deploy { name, sql: sql.into() };
            let version = self.0.core.change_view(change).await?;
            version.ok_or_else(|| ViewError::Unavailable("the view was deleted again".into()))
        })
    }

    fn delete_view(&self, name: ViewName) -> BoxFuture<'_, Result<(), ViewError>> {
        Box::pin(
            async move { self.0.core.change_view(ViewChange::Delete { name }).await.map(drop) },
        )
    }

    fn views(&self) -> Vec<ViewStatus> {
        self.0.views.status()
    }

    fn ignored_entities(&self, name: &ViewName) -> u64 {
        self.0.views.ignored_entities(name)
    }

    fn view_sources(&self, name: &ViewName) -> Result<Vec<EntityType>, ViewError> {
        self.0.views.sources(name).map_err(|error| self.view_error(error))
    }

    fn query_view(
        &self,
        name: ViewName,
        query: ViewQuery,
        after: Vec<Address>,
    ) -> BoxFuture<'_, Result<Vec<u8>, ViewError>> {
        Box::pin(async move {
            let rows = self.0.views.query(name, query, &after).await;
            rows.map_err(|error| self.view_error(error))
        })
    }

    fn follow_view(&self, query: LiveQuery) -> BoxFuture<'_, Result<LiveRows, ViewError>> {
        Box::pin(async move {
            let rows = self.0.views.follow(query).await;
            rows.map_err(|error| self.view_error(error))
        })
    }
}

impl Cluster {
    /// Why a view can't be queried: `Unavailable` instead of `UnknownView` while this node has not loaded or opened it.
    fn view_error(&self, error: ViewError) -> ViewError {
        let ViewError::UnknownView { name, .. } = &error else { return error };
        if let Err(error) = self.0.core.check_types_synced() {
            return ViewError::Unavailable(error.to_string());
        }
        match self.0.core.deployed_views.current().views.contains_key(name) {
            true => ViewError::Unavailable("the view is being opened".into()),
            false => error,
        }
    }
}
