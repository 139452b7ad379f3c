//! A view of the [meters](super::tallies) that is deployed again and again, so that faults interrupt the building of its
//! copies. The next deployment replaces each copy, so the copies are checked all the time, and not only at the end.

use std::{collections::BTreeSet, time::Duration};

use http::Method;
use serde_json::Value;
use stead_tests::client::Client;
use tokio::{sync::watch, task::JoinHandle, time::Instant};

use super::callers::Addresses;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Sequence numbers are dense. So a meter's row has had each event once if it has counted and added the numbers from 1 to
/// the last one.
const VIEW: &str = "
    create table meters (meter text primary key, count integer, sum integer, last integer);
    -- on: meter/recorded
    insert into meters values (@id, 1, @sequence, @sequence)
        on conflict do update set count = count + 1, sum = sum + @sequence, last = @sequence;
    -- query: all()
    select *, count = last and sum = last * (last + 1) / 2 as is_right, VERSION as version from meters;";

/// Deploys the view at an interval, and checks its copies, until it is stopped.
pub struct RebuiltView {
    stop: watch::Sender<()>,
    task: JoinHandle<Checked>,
}

#[derive(Default)]
struct Checked {
    /// The copies that have answered, each as its node and its version.
    copies: BTreeSet<(usize, u64)>,
    violations: BTreeSet<String>,
}

impl RebuiltView {
    pub fn start(nodes: Vec<Addresses>, interval: Duration) -> Self {
        let (stop, stopped) = watch::channel(());
        Self { stop, task: tokio::spawn(run(nodes, interval, stopped)) }
    }

    /// Returns the violations.
    pub async fn finish(self) -> Vec<String> {
        drop(self.stop);
        let Checked { copies, mut violations } = self.task.await.expect("no panic");
        println!("{} copies of the rebuilt view were checked", copies.len());
        if copies.iter().all(|(_, version)| *version == 1) {
            violations.insert("no node has built the view a second time".into());
        }
        violations.into_iter().collect()
    }
}

async fn run(nodes: Vec<Addresses>, interval: Duration, stopped: watch::Receiver<()>) -> Checked {
    let (client, mut checked) = (Client::new(REQUEST_TIMEOUT), Checked::default());
    let (mut version, mut next_deployment) = (1, Instant::now());
    for (node, (ingress, admin)) in nodes.iter().enumerate().cycle() {
        if stopped.has_changed().is_err() {
            break;
        }
        if Instant::now() >= next_deployment {
            let sql = VIEW.replace("VERSION", &version.to_string());
            let response = client.send(Method::PUT, *admin, "/views/meters", &[], sql).await;
            if response.is_ok_and(|response| response.status == 200) {
                (version, next_deployment) = (version + 1, Instant::now() + interval);
            }
        }
        if let Ok(response) = client.get(*ingress, "/views/meters/all").await
            && response.status == 200
        {
            checked.add(node, response.json().as_array().expect("rows"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    checked
}

impl Checked {
    fn add(&mut self, node: usize, rows: &[Value]) {
        for row in rows {
            let version = row["version"].as_u64().expect("a version");
            self.copies.insert((node, version));
            if row["is_right"] != 1 {
                self.violations.insert(format!(
                    "version {version} of the view on node {node} has lost or repeated events of meter {}",
                    row["meter"]
                ));
            }
        }
    }
}
