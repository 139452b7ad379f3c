//! Random faults of processes, disks and links while callers send requests. No acknowledged command may be
//! lost or executed twice, no response may be stale, each event must appear once in its partition's feed,
//! subscribers must get each event once, a view and an aggregate by key must have counted each, transfers
//! between accounts must neither lose nor create money, and after the faults every node must serve every
//! entity. Needs root and network namespaces.
//!
//! By default nine faults are injected, which takes about a minute. Variables:
//! - `STEAD_CHAOS_MINUTES=60` injects all kinds of faults in random order for an hour.
//! - `STEAD_CHAOS_FAULTS=Isolate,Kill` selects the kinds.
//! - `STEAD_CHAOS_EVENTS=120` sets the events in each command of a meter. With so many, subscriptions fall behind.
//! - `STEAD_SEED` repeats the random choices of a run.
//! - `STEAD_CHAOS_DIRECTORY` is the parent directory for data and logs.

mod call_log;
mod callers;
mod feed_readers;
mod injection;
mod rebuilt_view;
mod replicas;
mod run;
mod schedule;
mod tallies;

use std::time::Duration;

use stead_tests::{environment, network::Network};

use self::{run::Run, schedule::Schedule};

#[tokio::test(flavor = "multi_thread")]
async fn random_faults_cause_no_loss_repetition_or_stale_read() {
    let Some(network) = Network::new() else { return };
    let minutes = environment::number("STEAD_CHAOS_MINUTES", 0);
    let mut random = environment::random("chaos");
    let kinds = Schedule::kinds_from_environment();
    let schedule = match minutes {
        0 => Schedule::once(kinds),
        minutes => Schedule::random(Duration::from_secs(minutes * 60), kinds),
    };
    let kinds = schedule.kinds();
    let mut run = Run::start(network, random.fork(), schedule.is_soak()).await;
    run.execute(schedule, &mut random).await;
    let injected = run.finish().await;
    for fault in kinds {
        assert!(injected.contains_key(&fault), "{fault:?} was never injected");
    }
}
