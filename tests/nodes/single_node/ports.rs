//! The ports of `stead up` and `stead dev`.

use std::{
    fs::File,
    net::{SocketAddr, TcpListener},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use serde_json::json;
use stead_guest_builder::guest;
use stead_tests::{
    cli,
    client::Client,
    local_cluster::free_ports,
    node::{binary, compile_cache, free_port},
};

use super::fixture::Fixture;

const TIMEOUT: Duration = Duration::from_secs(180);
const DEV: [&str; 3] = ["dev", "--build-command", "true"];
const UP: [&str; 5] = ["up", "--json", "--partitions", "2", "--nodes"];

/// A running `stead`. Dropping it kills the process.
struct Running {
    child: Child,
    log: PathBuf,
}

impl Running {
    /// Starts the program and waits until it has printed a text.
    async fn start(directory: &Path, arguments: &[&str], text: &str) -> Self {
        let path = directory.join("output.log");
        let log = File::create(&path).expect("a log file");
        let mut command = stead(directory, arguments);
        command.stdout(log.try_clone().expect("a second handle")).stderr(log);
        let mut running = Self { child: command.spawn().expect("the program starts"), log: path };
        let deadline = Instant::now() + TIMEOUT;
        while !running.output().contains(text) {
            let has_exited = running.child.try_wait().expect("a status").is_some();
            assert!(!has_exited && Instant::now() < deadline, "{}", running.output());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        running
    }

    fn output(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn stead(directory: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command.args(arguments).current_dir(directory).stdin(Stdio::null()).env_clear();
    command.env("TMPDIR", directory).env("STEAD_NODE_COMPILE_CACHE", compile_cache());
    command
}

fn loopback(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

fn names_this_process(output: &str, port: u16) -> bool {
    let pid = format!("(pid {})", std::process::id());
    let busy = format!("port {port} is in use by nodes");
    output.lines().any(|line| line.contains(&busy) && line.contains(&pid))
}

#[tokio::test(flavor = "multi_thread")]
async fn chosen_port_that_is_busy_names_its_holder() {
    let (fixture, port) = (Fixture::new(), free_ports(3));
    let _admin = TcpListener::bind(loopback(port + 1)).expect("a free port");
    for verb in [&DEV[..], &["up"]] {
        let mut command = stead(fixture.path(), verb);
        command.args(["--port", &port.to_string()]);
        let output = cli::run(command).await;
        assert!(output.exit == 1 && names_this_process(&output.stderr, port + 1), "{output:?}");
    }
    assert!(!fixture.path().join(".stead-up/cluster.json").exists());
    let output = cli::run(stead(fixture.path(), &["up", "--port", "65520"])).await;
    assert!(output.stderr.contains("leaves no ports for node 3"), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_port_for_two_listeners_is_explained() {
    let (fixture, address) = (Fixture::new(), free_port().to_string());
    let arguments = ["node", "--ingress-listen", &address, "--admin-listen", &address];
    let output = cli::run(stead(fixture.path(), &arguments)).await;
    assert!(output.stderr.contains("is set for two listeners"), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn dev_takes_a_port_or_avoids_a_busy_default() {
    let (fixture, port) = (Fixture::new(), free_ports(3));
    let text = port.to_string();
    let arguments = [&DEV[..], &["--port", &text]].concat();
    let addresses = format!("{}, admin API at http://{}", loopback(port), loopback(port + 1));
    drop(Running::start(fixture.path(), &arguments, &addresses).await);

    let _ingress = TcpListener::bind(loopback(port + 2)).expect("a free port");
    let ingress = format!("ingress.listen={}", loopback(port + 2));
    let arguments = [&DEV[..], &["--set", &ingress, "--admin-listen", "127.0.0.1:0"]].concat();
    let dev = Running::start(fixture.path(), &arguments, "temporary node").await;
    assert!(names_this_process(&dev.output(), port + 2), "{}", dev.output());
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_of_4_gib_moves_to_other_ports_with_its_data() {
    let fixture = Fixture::new();
    let component = guest("recorder").display().to_string();
    for sequence in [1, 2] {
        let port = free_ports(3);
        let text = port.to_string();
        let arguments = [&UP[..], &["3", "--set", "memory.total=4GiB", "--port", &text]].concat();
        let _up = Running::start(fixture.path(), &arguments, r#""event":"ready""#).await;
        let run =
            async |arguments: &[&str]| cli::run(stead(fixture.path(), arguments)).await.json();
        run(&["deploy", &component, "--type", "recorder", "--json"]).await;
        let body = json!({"serial": sequence.to_string()}).to_string();
        run(&["call", "recorder/1", "record", &body, "--retry", "20", "--json"]).await;
        assert_eq!(run(&["events", "recorder/1", "--json"]).await["last-sequence"], sequence);
        let third_node = Client::default().get(loopback(port + 21), "/healthz").await;
        assert_eq!(third_node.expect("a response").status, 200);
    }
}
