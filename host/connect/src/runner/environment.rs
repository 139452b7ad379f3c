//! What the parts of a running connector share.

use std::{sync::Arc, time::Duration};

use stead_config::duration;

use crate::{
    config::Settings,
    context::Context,
    dead_letters::DeadLetters,
    error::{Error, Result},
    nodes::Nodes,
    status::SharedStatus,
};

/// The settings, the connections to Stead, and the status.
#[derive(Clone)]
pub struct Environment {
    /// What the systems know.
    pub context: Context,
    /// What the monitoring shows.
    pub status: SharedStatus,
    pub(super) ingress: Nodes,
    pub(super) admin: Nodes,
    pub(super) dead_letters: DeadLetters,
}

impl Environment {
    /// Connects to nothing yet.
    pub fn new(Settings { name, timeout, dead_letter_topic, stead, .. }: &Settings) -> Self {
        let status = SharedStatus::default();
        let ingress = Nodes::new(&stead.url, stead.token.clone(), *timeout);
        let admin = Nodes::new(&stead.admin_url, stead.admin_token.clone(), *timeout);
        let dead_letters = dead_letter_topic.clone().map_or_else(DeadLetters::none, |topic| {
            DeadLetters::new(topic, name, ingress.clone(), Arc::clone(&status))
        });
        let context = Context { name: name.clone(), timeout: *timeout };
        Self { context, status, ingress, admin, dead_letters }
    }

    /// How long a call of a source or sink may take. The system's own timeout comes first, and names the cause better.
    pub fn call_timeout(&self) -> Duration {
        2 * self.context.timeout
    }

    /// Limits the time of a call to the other system.
    pub(super) async fn limit<T>(
        &self,
        system: &str,
        call: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        tokio::time::timeout(self.call_timeout(), call).await.unwrap_or_else(|_| {
            let timeout = duration::format(self.call_timeout());
            Err(Error::transient(format!("{system}: timed out, with no response within {timeout}")))
        })
    }

    /// Notes that another instance does the work.
    pub(super) fn enter_standby(&self, cause: &Error) {
        let mut status = self.status.lock();
        (status.lag, status.behind_since) = (None, None);
        if !std::mem::replace(&mut status.is_standby, true) {
            tracing::info!("{cause}; this instance stands by");
        }
    }
}
