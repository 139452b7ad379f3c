//! The role of the cluster.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use stead_api::{ClusterRole, Promotion, StandbyError, StandbyService, StandbyStatus};

use super::FakeService;

const SWITCHOVER_TIME: Duration = Duration::from_millis(200);

impl StandbyService for FakeService {
    fn standby_status(&self) -> StandbyStatus {
        self.0.standby.lock().unwrap().clone()
    }

    fn exchange_with_peer(&self, message: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async { message })
    }

    fn switch_over(&self) -> BoxFuture<'_, Result<Promotion, StandbyError>> {
        Box::pin(async {
            let role = ClusterRole::Sealed;
            self.set_standby(StandbyStatus { role, ..StandbyStatus::default() });
            tokio::time::sleep(SWITCHOVER_TIME).await;
            self.promote(false).await
        })
    }

    fn promote(&self, is_dry_run: bool) -> BoxFuture<'_, Result<Promotion, StandbyError>> {
        if !is_dry_run {
            self.set_standby(StandbyStatus::default());
        }
        Box::pin(async { Ok(Promotion::default()) })
    }
}
