//! The program with the settings in `deploy/`, and with those that small machines derive.

use std::{os::unix::fs::PermissionsExt as _, process::Command};

use serde_json::json;
use stead_guest_builder::{guest, root};
use stead_model::topic;
use stead_tests::{
    cli::{self, stead},
    client::Client,
    node::{Node, binary, free_port},
    recorder,
};

use super::{
    fixture::{Fixture, assert_detail, ok_json},
    languages::projects::component,
};

const MIB: f64 = (1 << 20) as f64;
const SMALL: (&str, &str) = ("STEAD_MEMORY_TOTAL", "512MiB");
const NOTES: &str = "
    create table notes (text text);
    -- on: notes/published
    insert into notes values (:text);
    -- query: all
    select text from notes;";

/// Starts a node with an empty compile cache, so that its compiler runs.
async fn start(fixture: &Fixture, settings: &[(&str, &str)]) -> Node {
    fixture.start(&[settings, &[("STEAD_NODE_COMPILE_CACHE", "")]].concat()).await
}

/// Uses both kinds of child processes: the compiler, and those for views.
async fn assert_serves_entity_and_view(node: &Node) {
    recorder::deploy(node, json!({})).await;
    ok_json(&node.call("recorder/1", "record", &json!({"serial": "1"})).await);
    node.deploy_bytes(topic::COMPONENT, &json!({"type": "notes"})).await;
    assert!(node.post("/topics/notes", &json!({"text": "a"})).await.status.is_success());
    node.deploy_view("notes", NOTES).await;
    let has_note = async || node.get("/views/notes/all").await.text() == r#"[{"text":"a"}]"#;
    node.wait_until("the view has the note", has_note).await;
}

/// Runs a node with the settings of a cluster of three, but as a cluster of one on loopback.
async fn check_shipped_settings(settings: &[(&str, &str)]) {
    let (peers, monitoring) = (free_port().to_string(), free_port().to_string());
    let alone = [
        ("STEAD_CLUSTER_LISTEN", peers.as_str()),
        ("STEAD_CLUSTER_SEEDS", peers.as_str()),
        ("STEAD_CLUSTER_EXPECTED_NODES", "1"),
        ("STEAD_MONITORING_LISTEN", monitoring.as_str()),
    ];
    let fixture = Fixture::new();
    let node = start(&fixture, &[settings, &alone].concat()).await;
    assert_serves_entity_and_view(&node).await;
    let log = node.log_text();
    assert!(log.contains("of memory: "), "the limits must fit the memory: {log}");
    assert!(!log.contains("unknown setting"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn kubernetes_settings_serve_within_the_pods_limit() {
    let read = |path: &str| std::fs::read_to_string(root().join("deploy/kubernetes").join(path));
    let config_map = read("common/settings.yaml").expect("the ConfigMap");
    let variables = config_map.lines().filter_map(|line| line.trim().split_once(": "));
    let mut settings: Vec<_> = variables
        .filter(|(name, _)| name.starts_with("STEAD_"))
        .map(|(name, value)| (name, value.trim_matches('"')))
        .collect();
    assert!(settings.contains(&("STEAD_CLUSTER_ENABLED", "true")), "{settings:?}");
    let deployment = read("deployment/deployment.yaml").expect("the Deployment");
    let (_, limits) = deployment.split_once("limits:").expect("limits");
    let limit = limits.lines().find_map(|line| line.trim().strip_prefix("memory: "));
    let total = format!("{}B", limit.expect("a memory limit"));
    settings.push(("STEAD_MEMORY_TOTAL", &total));
    check_shipped_settings(&settings).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn systemd_settings_serve_on_a_machine_with_1_gib() {
    let file = root().join("deploy/systemd/stead.toml").display().to_string();
    check_shipped_settings(&[("STEAD_CONFIG", &file), ("STEAD_MEMORY_TOTAL", "1GiB")]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_512_mib_serves_rust_c_and_go() {
    let components = ["rust", "c", "go"].map(|language| (language, component("account", language)));
    let fixture = Fixture::new();
    let node = start(&fixture, &[SMALL]).await;
    for (language, component) in components {
        node.deploy(&component, &json!({"type": language})).await;
        // Enough entities for an instance in each partition.
        for id in 0..100 {
            let address = format!("{language}/{id}");
            ok_json(&node.call(&address, "deposit", &json!({"amount": 100})).await);
        }
    }
    assert_serves_entity_and_view(&node).await;
    let resident_mib = node.resident_bytes() / MIB;
    assert!(resident_mib < 256.0, "{resident_mib} MiB leave too little for the compiler");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_serves_with_one_core_and_256_open_files() {
    let fixture = Fixture::new();
    let wrapper = fixture.path().join("limited");
    let core = r"$(sed -n 's/^Cpus_allowed_list:\s*\([0-9]*\).*/\1/p' /proc/self/status)";
    let program = binary().display().to_string();
    let script = format!("#!/bin/sh\nulimit -n 256\nexec taskset -c {core} '{program}' \"$@\"\n");
    // Another process writes the file: one that this process has had open may be "busy" in its forks.
    let mut write = Command::new("sh");
    write.args(["-c", r#"printf %s "$0" >"$1""#, &script]).arg(&wrapper);
    assert_eq!(cli::run(write).await.exit, 0);
    std::fs::set_permissions(&wrapper, std::fs::Permissions::from_mode(0o700)).expect("a file");
    let node = start(&fixture, &[SMALL, ("STEAD_BINARY", wrapper.to_str().expect("a text"))]).await;
    assert_serves_entity_and_view(&node).await;
    assert!(node.log_text().contains("because of the limit of open files"), "{}", node.log_tail());

    // More idle connections than files leave the node enough to refuse them, and to do its own work.
    let connect = |_| std::net::TcpStream::connect(node.ingress).expect("a connection");
    let _idle: Vec<_> = (0..300).map(connect).collect();
    let is_refused = async || {
        let response = Client::default().get(node.ingress, "/views/notes/all").await;
        response.is_ok_and(|response| response.status == 503)
    };
    node.wait_until("a further connection gets 503", is_refused).await;
    let health = Client::default().get(node.admin, "/healthz").await;
    assert_eq!(health.expect("a response").status, 200);
    assert!(!node.log_text().contains("accepting a connection failed"), "{}", node.log_tail());
}

#[tokio::test(flavor = "multi_thread")]
async fn small_compiler_limit_is_named_in_the_refusal() {
    let fixture = Fixture::new();
    let node = start(&fixture, &[("STEAD_MEMORY_COMPILER_MAX", "1MiB")]).await;
    let refused = node.upload(std::fs::read(guest("recorder")).expect("a component")).await;
    assert_eq!(refused.status, 422, "{}", refused.text());
    assert_detail(&refused.json(), "the limit is 1 MiB; raise memory.compiler-max");
}

#[tokio::test(flavor = "multi_thread")]
async fn small_guest_limit_is_named_in_the_refusal() {
    let fixture = Fixture::new();
    let node = fixture.start(&[("STEAD_MEMORY_GUESTS_MAX", "64KiB")]).await;
    let refused = node.upload(std::fs::read(guest("recorder")).expect("a component")).await;
    assert_detail(&refused.json(), "memory.guests-max");
}

#[tokio::test(flavor = "multi_thread")]
async fn small_view_limit_is_named_in_the_refusal() {
    let fixture = Fixture::new();
    let node = fixture.start(&[SMALL]).await;
    assert_serves_entity_and_view(&node).await;
    // All arguments of a function are in memory at the same time.
    let values: Vec<_> = (0..30).map(|nth| format!("large || {nth}")).collect();
    let table = "with t as materialized (select zeroblob(1000000) as large)";
    let sql = format!("{table} select length(max({})) as a from t", values.join(", "));
    let refused = stead(&node, &["sql", "notes", &sql]).await;
    assert!(refused.stderr.contains("raise memory.views-max"), "{refused:?}");

    // The same for an event, in the node's own process. The file's check has no event, so it passes.
    let values: Vec<_> =
        (0..30).map(|nth| format!("zeroblob(1000000) || :text || {nth}")).collect();
    let large = NOTES.replace("(:text)", &format!("(length(max({})))", values.join(", ")));
    node.deploy_view("large", &large).await;
    let is_named = async || node.admin_get("/views").await.text().contains("memory.views-max");
    node.wait_until("the view's status names the limit", is_named).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_beyond_the_nodes_memory_give_a_warning() {
    let fixture = Fixture::new();
    let node = fixture.start(&[SMALL, ("STEAD_MEMORY_GUESTS_MAX", "1GiB")]).await;
    let log = node.log_text();
    let warning = log.lines().find(|line| line.contains("has 512MiB of memory, but may need"));
    assert!(warning.is_some_and(|line| line.contains("memory.guests-max=1GiB")), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn total_that_is_too_small_for_the_nodes_is_refused() {
    let fixture = Fixture::new();
    for arguments in [&["up"][..], &["node", "--set", "memory.nodes=3"]] {
        let mut command = Command::new(binary());
        command.args(arguments).args(["--set", "memory.total=512MiB"]).current_dir(fixture.path());
        let output = cli::run(command).await;
        assert_eq!(output.exit, 2, "{output:?}");
        assert!(output.stderr.contains("memory.total=512MiB is too little for 3"), "{output:?}");
    }
    assert!(!fixture.path().join(".stead-up").exists(), "a cluster with fewer nodes can follow");
}

/// The same component stands in for the build of each language.
#[tokio::test(flavor = "multi_thread")]
async fn built_project_is_deployed_without_any_tool() {
    let fixture = Fixture::new();
    let node = fixture.start(&[]).await;
    let without_tools = async |arguments: &[&str]| {
        let mut command = Command::new(binary());
        command.args(arguments).current_dir(fixture.path()).env_clear().env("PATH", "/nonexistent");
        command.env("STEAD_ADMIN", node.admin.to_string()).env("HOME", fixture.path());
        let output = cli::run(command).await;
        assert_eq!(output.exit, 0, "{arguments:?}: {output:?}");
    };
    for language in ["rust", "ts", "js", "python", "go", "c", "cpp"] {
        let name = format!("my-{language}");
        without_tools(&["new", &name, "--lang", language]).await;
        let built = fixture.path().join(&name).join(match language {
            "rust" => "target/wasm32-wasip2/release/my_rust.wasm",
            _ => "build/entity.wasm",
        });
        std::fs::create_dir_all(built.parent().expect("a parent")).expect("directories");
        std::fs::copy(guest("recorder"), built).expect("a copy");
        without_tools(&["deploy", &name]).await;
        ok_json(&node.call(&format!("{name}/1"), "record", &json!({"serial": "1"})).await);
    }
}
