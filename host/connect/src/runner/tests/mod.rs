//! The runner between a real node and a system in memory. `tests/connectors` has the real systems.

mod memory;
mod sinks;
mod sources;

use serde_json::{Value, json};
use stead_model::topic;
use stead_tests::{node::Node, node_api::TIMEOUT};
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use self::memory::{MemorySink, MemorySource, Server};
use super::{Connector, Environment, System, load};
use crate::{config::ConnectorFile, error::Error, status::Status, systems};

/// A node with the topics `t` and `bad`, and a server in memory.
struct Fixture {
    node: Node,
    server: Server,
    name: &'static str,
    directory: TempDir,
}

struct Instance {
    connector: Box<dyn Connector>,
    environment: Environment,
}

impl Fixture {
    /// Each test has another name.
    async fn new(name: &'static str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let node =
            Node::start(&directory.path().join("data"), &[("STEAD_NODE_PARTITIONS", "2")]).await;
        let snapshot = json!({"every-events": 1_000_000, "every-bytes": 1_000_000_000});
        for name in ["t", "bad"] {
            let manifest = json!({
                "type": name, "public-events": ["published"], "snapshot": snapshot,
                "retention": {"events-behind-snapshot": 2},
            });
            node.deploy_bytes(topic::COMPONENT, &manifest).await;
        }
        Self { node, server: memory::server(name), name, directory }
    }

    /// `; ` separates the lines of `toml`. The first URL has no server.
    fn instance(&self, toml: &str) -> Instance {
        let (path, Self { name, node, .. }) = (self.directory.path().join("c.toml"), self);
        let urls = format!("['{}', '{}']", stead_tests::node::free_port(), node.ingress);
        let text = format!(
            "name = '{name}'; stead.url = {urls}; stead.admin-url = '{}'; {toml}",
            node.admin
        );
        std::fs::write(&path, text.replace("; ", "\n")).expect("a file");
        let file = ConnectorFile::read(&path).expect("valid settings");
        let environment = Environment::new(&file.settings);
        let (sources, sinks) =
            ([System::source::<MemorySource>("memory")], [System::sink::<MemorySink>("memory")]);
        Instance {
            connector: load(&file, &environment, &sources, &sinks).expect("valid tables"),
            environment,
        }
    }

    async fn wait(&self, what: &str, condition: impl Fn() -> bool) {
        self.node.wait_until(what, async || condition()).await;
    }

    async fn bodies(&self, address: &str) -> Vec<Value> {
        self.node.events(address).await.iter().map(|event| event["body"].clone()).collect()
    }

    async fn dead_letters(&self) -> Vec<Value> {
        self.bodies(&format!("bad/{}", self.name)).await
    }
}

impl Instance {
    /// Runs the connector during `work`, and then stops it.
    async fn run_during(&self, work: impl Future<Output = ()>) {
        let stop = CancellationToken::new();
        let run = async { self.connector.run(&stop).await.expect("the connector goes on") };
        tokio::join!(run, async {
            work.await;
            stop.cancel();
        });
    }

    async fn fatal_error(&self) -> Error {
        let result =
            tokio::time::timeout(TIMEOUT, self.connector.run(&CancellationToken::new())).await;
        result.expect("the connector ends").expect_err("an error")
    }

    fn status(&self) -> Status {
        self.environment.status.lock().clone()
    }
}

#[test]
fn files_in_the_guides_are_valid() {
    let (docs, directory) =
        (stead_guest_builder::root().join("docs"), tempfile::tempdir().expect("a directory"));
    let guides = std::fs::read_dir(docs.join("connectors")).expect("the guides");
    let mut count = 0;
    for guide in guides
        .map(|entry| entry.expect("a guide").path())
        .chain([docs.join("reference/connectors.md")])
    {
        let text = std::fs::read_to_string(&guide).expect("a guide");
        let blocks = text.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next());
        for block in
            blocks.filter(|block| block.lines().take(2).any(|line| line.starts_with("name = ")))
        {
            let path = directory.path().join(guide.file_name().expect("a name"));
            std::fs::write(&path, block).expect("a file");
            let file = ConnectorFile::read(&path).expect(block);
            load(&file, &Environment::new(&file.settings), systems::SOURCES, systems::SINKS)
                .expect(block);
            count += 1;
        }
    }
    assert!(count >= systems::SOURCES.len() + systems::SINKS.len(), "{count}");
}
