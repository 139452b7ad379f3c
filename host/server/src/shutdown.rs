//! Shutdown on SIGTERM and SIGINT.

use std::sync::Arc;

use stead_terminal::CliError;
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    sync::watch,
};

/// The exit code after a second signal, as shells report it for SIGINT.
const FORCED_EXIT_CODE: i32 = 130;

/// A shutdown request that many tasks can wait for. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Shutdown(Arc<watch::Sender<bool>>);

impl Shutdown {
    /// Handles SIGTERM and SIGINT from now on. The first signal requests the shutdown, the
    /// second exits the process at once.
    pub fn on_signals() -> Result<Self, CliError> {
        let handle = |kind| {
            signal(kind).map_err(|error| {
                CliError::failed(format!("could not install a signal handler: {error}"))
            })
        };
        let (mut terminate, mut interrupt) =
            (handle(SignalKind::terminate())?, handle(SignalKind::interrupt())?);
        let shutdown = Self::default();
        let on_signal = shutdown.clone();
        tokio::spawn(async move {
            let name = next_signal(&mut terminate, &mut interrupt).await;
            tracing::info!(
                "stopping on {name}, after accepted requests; a second signal exits at once"
            );
            on_signal.request();
            let name = next_signal(&mut terminate, &mut interrupt).await;
            tracing::warn!(
                "exiting at once on {name}; acknowledged commands are safe if the data directory is kept"
            );
            std::process::exit(FORCED_EXIT_CODE);
        });
        Ok(shutdown)
    }

    /// Requests the shutdown, as the first signal does.
    pub fn request(&self) {
        self.0.send_replace(true);
    }

    /// Resolves once the shutdown is requested.
    pub fn requested(&self) -> impl Future<Output = ()> + Send + use<> {
        let sender = Arc::clone(&self.0);
        async move {
            // `sender` is alive while this waits, so waiting can't fail.
            let _ = sender.subscribe().wait_for(|requested| *requested).await;
        }
    }
}

async fn next_signal(terminate: &mut Signal, interrupt: &mut Signal) -> &'static str {
    tokio::select! {
        _ = terminate.recv() => "SIGTERM",
        _ = interrupt.recv() => "SIGINT",
    }
}
