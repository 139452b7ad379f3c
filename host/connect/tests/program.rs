//! The program `stead-connect`: its errors, probes, metrics, log and signals.

use std::{
    fs::File,
    path::Path,
    process::{Child, Command},
};

use serde_json::{Value, json};
use stead_model::topic;
use stead_tests::{
    cli::{self, Output},
    client::Client,
    node::{Node, free_port},
    node_api::TIMEOUT,
};

/// `; ` separates the lines of `toml`.
fn command(directory: &Path, toml: &str) -> Command {
    let file = directory.join("c.toml");
    std::fs::write(&file, toml.replace("; ", "\n")).expect("a file");
    let mut command = Command::new(env!("CARGO_BIN_EXE_stead-connect"));
    command.arg(file);
    command
}

async fn check(directory: &Path, toml: &str) -> Output {
    let mut command = command(directory, toml);
    command.args(["--check", "--json"]);
    cli::run(command).await
}

/// Is killed if the test fails.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

#[tokio::test]
async fn invalid_file_is_named_with_its_place() {
    let directory = tempfile::tempdir().expect("a directory");
    for (tables, words) in [
        ("", "expected one table [from.NAME]"),
        (
            "to.stead = { type = 'a', command = 'c' }; from.kafka = { brokers = 'a', topic = 't' }",
            "needs `dead-letter-topic`",
        ),
        ("[from.kafka]; [to.nats]", "either [from.stead] or [to.stead]"),
        ("[from.parquet]; [to.stead]", "known: kafka, mqtt, nats, postgres"),
        (
            "[from.stead]; tpye = 'a'; [to.parquet]; location = 'a'",
            "c.toml:3:1: unknown field `tpye`",
        ),
        (
            "[to.stead]; topic = 't'; key = '{k}'; [from.kafka]; brokers = 'a'; topic = 't'; format = 'bytes'",
            "the format `bytes` has none",
        ),
    ] {
        let output = check(directory.path(), &format!("name = 'a'; {tables}")).await;
        let text = format!("{}{}", output.stdout, output.stderr);
        assert!(output.exit == 2 && text.contains(words), "{output:?}");
        assert!(serde_json::from_str::<Value>(&text).is_ok(), "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sink_reports_its_state_and_stores_its_buffer_at_sigterm() {
    let directory = tempfile::tempdir().expect("a directory");
    let (directory, address, client) = (directory.path(), free_port(), Client::new(TIMEOUT));
    let mut node = Node::start(&directory.join("data"), &[("STEAD_NODE_PARTITIONS", "2")]).await;
    node.deploy_bytes(topic::COMPONENT, &json!({"type": "t", "public-events": ["published"]}))
        .await;
    let toml = format!(
        "name = 'a'; listen = '{address}'; stead.url = '{}'; from.stead.type = 't'; \
         to.parquet = {{ location = 'lake', file-age = '1h' }}",
        node.ingress
    );
    let checked = check(directory, &toml).await;
    assert!(checked.exit == 0 && checked.json()["findings"].is_array(), "{checked:?}");
    assert!(!directory.join("lake").exists());

    node.post("/topics/t", &json!(1)).await;
    let log = File::create(directory.join("log")).expect("a file");
    let mut running =
        Running(command(directory, &toml).arg("--json").stderr(log).spawn().expect("it starts"));
    let status =
        async |path| client.get(address, path).await.map(|response| response.status.as_u16());
    let metric = async |name: &str| {
        let text = client.get(address, "/metrics").await.ok()?.text();
        let prefix = format!("stead_connect_{name}{{connector=\"a\"}} ");
        text.lines().find_map(|line| line.strip_prefix(&prefix)?.parse::<f64>().ok())
    };
    node.wait_until("the event is stored", async || metric("records_total").await == Some(1.0))
        .await;
    assert_eq!(status("/readyz").await, Ok(200));
    node.post("/topics/t", &json!(2)).await;
    node.wait_until("the buffered event ages", async || metric("lag_seconds").await > Some(0.5))
        .await;

    node.kill();
    node.wait_until("the connector isn't ready", async || status("/readyz").await == Ok(503)).await;
    assert_eq!((status("/healthz").await, metric("connected").await), (Ok(200), Some(0.0)));
    assert_eq!(check(directory, &toml).await.exit, 4);

    let signalled = Command::new("kill").arg(running.0.id().to_string()).status();
    assert!(signalled.expect("kill runs").success());
    node.wait_until("the connector ends", || {
        std::future::ready(running.0.try_wait().is_ok_and(|it| it.is_some()))
    })
    .await;
    assert!(running.0.wait().expect("a status").success());
    assert_eq!(std::fs::read_dir(directory.join("lake/data")).expect("the files").count(), 2);
    let log = std::fs::read_to_string(directory.join("log")).expect("the log");
    assert!(log.lines().all(|line| serde_json::from_str::<Value>(line).is_ok()), "{log}");
    assert!(log.contains(&format!("http://{}", node.ingress)), "{log}");
}
