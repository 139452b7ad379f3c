//! Implements [`FeedService`] for a node.

use futures::future::BoxFuture;
use stead_api::{CallError, FeedPage, FeedQuery, FeedService};

use crate::cluster::Cluster;

impl FeedService for Cluster {
    fn feed(&self, query: FeedQuery) -> BoxFuture<'_, Result<Option<FeedPage>, CallError>> {
        Box::pin(self.0.core.feed(query))
    }
}
