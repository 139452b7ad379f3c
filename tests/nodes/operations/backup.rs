//! Backups under load, restores, and damaged backups. `STEAD_BACKUP_EVENTS` sets the size of the journal.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use stead_guest_builder::Build;
use stead_tests::{
    cli,
    client::Client,
    cluster::Cluster,
    environment,
    node::{Node, free_port},
    recorder, sample,
    small_disk::SmallDisk,
};
use tokio::task::JoinSet;

use super::server::Server;
use crate::single_node::{
    fixture::{FEW_PARTITIONS, Fixture},
    languages::projects::{shell, succeed},
};

const CALLERS: usize = 16;
/// Nodes purge their logs soon, unless a backup needs them.
const EARLY_CHECKPOINTS: (&str, &str) = ("STEAD_JOURNAL_CHECKPOINT_AGE", "1s");

#[tokio::test(flavor = "multi_thread")]
async fn destroyed_cluster_is_restored_on_more_nodes() {
    let (fixture, s3) = (Fixture::new(), free_port());
    std::fs::create_dir_all(fixture.path().join("s3/backups")).expect("a bucket");
    let _s3 = Server::start(
        fixture.path(),
        &format!(
            "env CI=on MINIO_BROWSER=off MINIO_UPDATE=off minio --certs-dir certs server --address {s3} s3"
        ),
        "s3.log",
    );
    let mut cluster = Cluster::start(&fixture.path().join("old"), 3, &[FEW_PARTITIONS]).await;
    let (node, events) = (cluster.node(0), environment::number("STEAD_BACKUP_EVENTS", 5_000));
    recorder::deploy(node, json!({})).await;
    let filled = recorder::entities("filled-", events as usize / 100);
    for entities in filled.chunks(50) {
        futures::future::join_all(
            entities.iter().map(|entity| recorder::fill(node, entity, 100, false)),
        )
        .await;
    }
    node.wait_until("S3 is ready", async || {
        node.client
            .get(s3, "/minio/health/cluster")
            .await
            .is_ok_and(|response| response.status == 200)
    })
    .await;
    let stead = format!(
        "env AWS_ENDPOINT=http://{s3} AWS_ACCESS_KEY_ID=minioadmin AWS_SECRET_ACCESS_KEY=minioadmin STEAD_BACKUP_KEY={} \
         STEAD_ADMIN={} STEAD_NODE_PARTITIONS=4 STEAD_CLUSTER_ENABLED=true stead",
        "k".repeat(32),
        node.admin
    );

    let (counts, mut callers) =
        ([(); CALLERS].map(|()| Arc::new(AtomicU64::new(0))), JoinSet::new());
    for (id, count) in counts.iter().enumerate() {
        callers.spawn(forward(node.ingress, id, Arc::clone(count)));
    }
    let backup = Server::start(
        fixture.path(),
        &format!("{stead} backup s3://backups/shop --every 1s"),
        "backup.log",
    );
    let output = || std::fs::read_to_string(fixture.path().join("backup.log")).unwrap_or_default();
    // The second of these points is begun after the call.
    let two_more_points = async |node: &Node| {
        let points = || output().matches("restore point").count();
        let before = points();
        node.wait_until("two more restore points", async || {
            assert!(!output().contains("error:"), "{}", output());
            points() >= before + 2
        })
        .await;
    };
    two_more_points(node).await;
    cluster.kill(1);
    two_more_points(cluster.node(0)).await;
    let acknowledged = counts.map(|count| count.load(Ordering::Relaxed));
    two_more_points(cluster.node(0)).await;
    drop((cluster, callers, backup));
    std::fs::remove_dir_all(fixture.path().join("old")).expect("all disks are destroyed");

    // As on Kubernetes, the new nodes already run.
    let mut cluster = Cluster::stopped(
        None,
        fixture.path(),
        4,
        &[FEW_PARTITIONS, ("STEAD_CLUSTER_BOOTSTRAP", "join")],
    );
    (0..4).for_each(|index| cluster.spawn(index));
    cluster
        .node(0)
        .wait_until("the node waits", async || {
            cluster.node(0).log_text().contains("stead cluster create")
        })
        .await;
    let start = Instant::now();
    let restored = cli::run(shell(
        fixture.path(),
        &format!("{stead} restore s3://backups/shop --json --data {}", cluster.data(0).display()),
    ))
    .await
    .json();
    println!("{}restored {restored} after {:.1?}", output(), start.elapsed());
    cluster.stop(0);
    cluster.restart(0).await;
    cluster.wait_stable().await;
    println!(
        "four nodes have their replicas after {:.1?}; the callers had {acknowledged:?}",
        start.elapsed()
    );
    for index in 1..4 {
        cluster.wait_ready(index).await;
    }
    cluster.kill(0);
    for entity in &filled {
        assert_eq!(
            cluster.node(1).get_json(&format!("/entities/{entity}/totals")).await["count"],
            100
        );
    }
    for (id, acknowledged) in acknowledged.into_iter().enumerate() {
        check_caller(cluster.node(1), id, acknowledged).await;
    }
}

/// Lets an entity record the numbers from 0 on, and send each to another entity. Runs until the task is aborted.
async fn forward(ingress: SocketAddr, id: usize, acknowledged: Arc<AtomicU64>) {
    let (client, path) = (Client::default(), format!("/entities/recorder/{id}/forward"));
    loop {
        let serial = acknowledged.load(Ordering::Relaxed).to_string();
        let response = client
            .post(ingress, &path, &[("idempotency-key", &serial)], &json!({"serial": serial}))
            .await;
        acknowledged.fetch_add(
            response.is_ok_and(|response| response.status.is_success()).into(),
            Ordering::Relaxed,
        );
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Sender and receiver have each number once. Old keys are remembered, and a new message arrives.
async fn check_caller(node: &Node, id: usize, acknowledged: u64) {
    let serials = async |entity: &str| -> Vec<Value> {
        node.events(entity).await.iter().map(|event| event["body"]["serial"].clone()).collect()
    };
    let (sender, receiver) = (format!("recorder/{id}"), format!("recorder/copy-of-{id}"));
    let restored = serials(&sender).await.len() as u64;
    assert!(acknowledged > 0 && restored >= acknowledged, "{restored} of {acknowledged}");
    for serial in ["0", "new"] {
        let response = node
            .client
            .post(
                node.ingress,
                &format!("/entities/{sender}/forward"),
                &[("idempotency-key", serial)],
                &json!({"serial": serial}),
            )
            .await;
        assert!(response.expect("a response").status.is_success());
    }
    let expected: Vec<_> =
        (0..restored).map(|serial| json!(serial.to_string())).chain([json!("new")]).collect();
    node.wait_until("the new message arrives", async || {
        serials(&receiver).await.last() == expected.last()
    })
    .await;
    assert_eq!([&serials(&sender).await, &serials(&receiver).await], [&expected; 2]);
}

const HISTORY: &str = r#"
fails() { if timeout 60 stead "${@:2}" 2>error || ! grep "$1" error; then echo "$*: $(cat error)" >&2; false; fi; }
deposit() { stead call account/confidential deposit '{"amount": 1}'; }
generations() { [ "$(ls backup/partitions/*/*/store/0 | wc -l)" = $((5 * $1)) ]; }
export STEAD_NODE_PARTITIONS=4
deposit
stead backup plain; grep -r confidential plain
export STEAD_BACKUP_KEY=$(openssl rand -hex 32)
first=$(stead backup backup --json | jq -r .time)
deposit
sleep 4 # Without the backup, the node would purge the entry.
stead backup backup; generations 1
[ -z "$(grep -rl confidential backup; find backup -perm /077)" ]
stead restore backup --data 1 --at "$first"

fails "has the data of a node" restore backup --data data
fails "has the data of a node" restore backup --data 1
fails "no restore point" restore backup --data 2 --at 2020-01-01T00:00:00Z
fails "node.partitions=4" restore backup --data 2 --set node.partitions=5
fails "is not encrypted" restore plain --data 2
STEAD_BACKUP_KEY= fails "is encrypted" restore backup --data 2
STEAD_BACKUP_KEY=x$STEAD_BACKUP_KEY fails "another key" backup backup
cp -r backup damaged; rm damaged/partitions/*/*/log/*
fails "is missing" restore damaged --data 2
cp backup/partitions/1/*/store/0 damaged/partitions/0/*/store
fails "is damaged" restore damaged --data 2
fails "a restore is incomplete" node --data 2 --ingress-listen 127.0.0.1:0 --admin-listen 127.0.0.1:0
stead restore backup --data 2

deposit
stead backup backup --full --keep 1h; generations 2
rm backup/partitions/0/*/store/0
stead backup backup --keep 0s; generations 1
[ "$(stead restore backup --list | wc -l)" = 1 ]
STEAD_BACKUP_KEY=new$STEAD_BACKUP_KEY,$STEAD_BACKUP_KEY stead backup backup
STEAD_BACKUP_KEY=new$STEAD_BACKUP_KEY stead restore backup --data 3
"#;

#[tokio::test(flavor = "multi_thread")]
async fn each_point_is_restored_and_damage_is_reported() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS, EARLY_CHECKPOINTS]).await;
    sample::deploy(&node, "account", Build::CargoTarget).await;
    sample::deploy_view(&node, "account", "balances").await;
    succeed(
        shell(fixture.path(), &format!("set -x{HISTORY}"))
            .env("STEAD_ADMIN", node.admin.to_string())
            .env("STEAD_INGRESS", node.ingress.to_string()),
    );
    // The journal used to wait for space.
    for size in ["3m", "40m"] {
        let Some(_disk) = SmallDisk::mount(&fixture.path().join(size), size) else { break };
        let full = cli::run(shell(
            fixture.path(),
            &format!("timeout 60 stead restore plain --data {size} --set node.partitions=4"),
        ))
        .await;
        assert!(full.exit == 1 && full.stderr.contains("space"), "{full:?}");
    }
    for balance in 1..=3 {
        let restored =
            Node::start(&fixture.path().join(balance.to_string()), &[FEW_PARTITIONS]).await;
        assert_eq!(restored.get_json("/accounts/confidential").await["balance"], balance);
        restored
            .wait_until("the view is rebuilt", async || {
                restored.get("/views/balances/richest").await.json()[0]["balance"] == balance
            })
            .await;
        let refused =
            cli::stead(&restored, &["backup", &fixture.path().join("plain").to_string_lossy()])
                .await;
        assert!(refused.stderr.contains("another cluster"), "{refused:?}");
    }
}
