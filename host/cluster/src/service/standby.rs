//! Implements [`StandbyService`] for a node.

use bytes::Bytes;
use futures::future::BoxFuture;
use stead_api::{Promotion, StandbyError, StandbyService, StandbyStatus};

use crate::cluster::Cluster;

impl StandbyService for Cluster {
    fn standby_status(&self) -> StandbyStatus {
        self.0.core.standby.status()
    }

    fn exchange_with_peer(&self, message: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(self.0.core.standby.exchange(message))
    }

    fn switch_over(&self) -> BoxFuture<'_, Result<Promotion, StandbyError>> {
        Box::pin(self.0.core.standby.switch_over())
    }

    fn promote(&self, is_dry_run: bool) -> BoxFuture<'_, Result<Promotion, StandbyError>> {
        Box::pin(self.0.core.standby.promote(is_dry_run))
    }
}
