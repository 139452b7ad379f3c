//! The command line: a new project, JSON output and exit codes, and settings.

use std::{
    path::{Path, PathBuf},
    process::{Command, Output},
};

use serde_json::{Value, json};
use stead_guest_builder::guest;
use stead_tests::node::{Node, binary};

use super::{
    fixture::{FEW_PARTITIONS, Fixture, assert_exit, ok_json},
    new_project::{cargo, with_target},
};

/// The `stead` program in a working directory, with the addresses of a node.
struct Cli {
    node: Node,
    directory: PathBuf,
}

impl Cli {
    fn run_in(&self, directory: &Path, arguments: &[&str]) -> Output {
        with_target(&mut Command::new(binary()))
            .args(arguments)
            .current_dir(directory)
            .env("STEAD_ADMIN", format!("http://{}", self.node.admin))
            .env("STEAD_INGRESS", format!("http://{}", self.node.ingress))
            .output()
            .expect("the program starts")
    }

    fn run(&self, arguments: &[&str]) -> Output {
        self.run_in(&self.directory, arguments)
    }

    /// Runs a command with `--json`, expects success, and returns the output.
    #[track_caller]
    fn json(&self, arguments: &[&str]) -> Value {
        let output = self.run(&[arguments, &["--json"]].concat());
        assert_exit(&output, 0);
        let text = String::from_utf8(output.stdout).expect("text");
        assert_eq!(text.trim_end().lines().count(), 1, "expected one line: {text}");
        serde_json::from_str(&text).expect("a JSON document")
    }

    /// Runs a command with `--json`, expects an exit code, and returns the error.
    #[track_caller]
    fn error(&self, exit: i32, arguments: &[&str]) -> Value {
        let output = self.run(&[arguments, &["--json"]].concat());
        assert_exit(&output, exit);
        assert!(output.stdout.is_empty(), "{}", String::from_utf8_lossy(&output.stdout));
        let text = String::from_utf8_lossy(&output.stderr);
        let last = text.lines().last().unwrap_or_default();
        let document: Value = serde_json::from_str(last).expect("a JSON document");
        assert_eq!(document["error"]["exit"], exit, "{document}");
        document["error"].clone()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_project_works_with_both_build_tools() {
    let fixture = Fixture::new();
    let cli =
        Cli { node: fixture.start(&[FEW_PARTITIONS]).await, directory: fixture.path().to_owned() };
    assert_exit(&cli.run(&["new", "counter"]), 0);
    let project = fixture.path().join("counter");
    let again = cli.run(&["new", "counter"]);
    assert_ne!(again.status.code(), Some(0), "an existing project is never overwritten");

    for (count, build) in [
        ["component", "build", "--release"].as_slice(),
        &["build", "--release", "--target", "wasm32-wasip2"],
    ]
    .into_iter()
    .enumerate()
    {
        cargo(&project, build);
        assert_exit(&cli.run_in(&project, &["deploy", "."]), 0);
        let response = cli.node.call("counter/a", "increment", &json!({"by": 2})).await;
        assert_eq!(ok_json(&response), json!((count + 1) * 2));
    }
    let versions = cli.json(&["ls", "counter", "--versions"]);
    assert_eq!(versions["versions"].as_array().map(Vec::len), Some(2), "{versions}");

    // The commands that the README uses to inspect entities.
    assert_eq!(cli.json(&["call", "counter/a", "increment", r#"{"by": 5}"#])["reply"], 9);
    assert_eq!(cli.json(&["query", "counter/a", "value"])["reply"], 9);
    assert_eq!(cli.json(&["ls"])["types"][0]["manifest"]["type"], "counter");
    for arguments in [
        &["ls"][..],
        &["call", "counter/a", "increment", r#"{"by": 5}"#],
        &["query", "counter/a", "value"],
        &["events", "counter/a"],
        &["snapshot", "counter/a", "--take"],
        &["status"],
        &["entities", "counter"],
        &["inspect", "counter/a"],
    ] {
        let output = cli.run(arguments);
        assert_exit(&output, 0);
        assert!(!output.stdout.is_empty(), "{arguments:?} prints nothing");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn json_output_and_exit_codes_are_stable() {
    let fixture = Fixture::new();
    let cli =
        Cli { node: fixture.start(&[FEW_PARTITIONS]).await, directory: fixture.path().to_owned() };
    let component = guest("recorder").display().to_string();
    let deploy = ["deploy", &component, "--type", "recorder"];
    let deployed = cli.json(&deploy);
    assert_eq!(deployed["version"], 1);
    assert_eq!(cli.json(&deploy)["unchanged"], true);

    let call = cli.json(&["call", "recorder/a", "record", r#"{"serial": "x"}"#, "--key", "k"]);
    assert_eq!(call["reply"], json!({"count": 1, "last": "x"}));
    assert_eq!((call["sequence"].clone(), call["replayed"].clone()), (json!(1), json!(false)));
    let again = cli.json(&["call", "recorder/a", "record", r#"{"serial": "x"}"#, "--key", "k"]);
    assert_eq!(
        (again["reply"].clone(), again["replayed"].clone()),
        (call["reply"].clone(), json!(true))
    );
    let many = r#"{"serial": "y", "times": 300}"#;
    cli.json(&["call", "recorder/a", "record-many", many]);
    let events = cli.json(&["events", "recorder/a", "--limit", "250"]);
    assert_eq!(events["events"].as_array().map(Vec::len), Some(250));
    assert_eq!(events["last-sequence"], 301);
    assert_eq!(cli.json(&["entities", "recorder"]), json!({"entities": ["a"], "next": null}));
    assert_eq!(cli.json(&["snapshot", "recorder/a", "--take"])["sequence"], 301);
    assert_eq!(cli.json(&["snapshot", "recorder/a"])["state"]["count"], 301);
    assert_eq!(cli.json(&["inspect", "recorder/a"])["last-sequence"], 301);
    assert_eq!(cli.json(&["status"])["ready"], true);
    assert_eq!(cli.json(&["ls", "recorder"])["component"], deployed["component"]);

    let rejected = cli.error(3, &["call", "recorder/a", "record-new", r#"{"serial": "y"}"#]);
    assert_eq!(rejected["problem"]["code"], "repeated", "{rejected}");
    cli.error(5, &["call", "nothing/a", "record", "{}"]);
    cli.error(5, &["call", "recorder/a", "nothing", "{}"]);
    cli.error(5, &["snapshot", "recorder/never"]);
    cli.error(2, &["call", "recorder/a", "record", "{oops"]);
    cli.error(5, &["rollback", "recorder", "--to", "99"]);
    let garbage = fixture.path().join("garbage.wasm");
    std::fs::write(&garbage, b"no component").expect("written");
    let refused = cli.run(&["deploy", &garbage.display().to_string(), "--type", "x"]);
    assert!(![Some(0), None].contains(&refused.status.code()));

    let bench = cli.json(&[
        "bench",
        "recorder",
        "--command",
        "record",
        "--body",
        r#"{"serial": "z"}"#,
        "--clients",
        "4",
        "--duration",
        "1s",
    ]);
    let bench = &bench["bench"];
    assert_eq!(bench["nodes-problem"], Value::Null, "{bench}");
    assert!(bench["nodes"]["commands-per-log-entry"].as_f64() >= Some(1.0), "{bench}");
    assert!(bench["nodes"]["cpu-us-per-request"].as_f64() > Some(0.0), "{bench}");
    assert!(bench["client-cpu-us-per-request"].as_f64() > Some(0.0), "{bench}");
    let fsyncs = bench["nodes"]["log-fsyncs-per-second"].as_object().expect("a node");
    assert_eq!(fsyncs.len(), 1, "{bench}");

    let other = guest("versioned").display().to_string();
    let replaced = cli.json(&["deploy", &other, "--type", "recorder", "--force"]);
    assert!(replaced["breaking-changes"].to_string().contains("the event recorded was removed"));
    assert_eq!(cli.json(&["undeploy", "recorder"]), json!({"undeployed": "recorder"}));
    cli.error(5, &["undeploy", "recorder"]);
    let Cli { mut node, directory } = cli;
    assert!(node.stop().success());
    Cli { node, directory }.error(4, &["status"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_are_read_from_file_environment_and_flags() {
    let fixture = Fixture::new();
    std::fs::write(
        fixture.path().join("stead.toml"),
        "[node]\npartitions = 16\n[requests]\nbody-size-max = \"2MiB\"\ndeadline-max = \"3s\"\n",
    )
    .expect("written");
    let run = |arguments: &[&str]| {
        Command::new(binary())
            .args(arguments)
            .current_dir(fixture.path())
            .env("STEAD_REQUESTS_BODY_SIZE_MAX", "3MiB")
            .env("STEAD_REQUESTS_DEADLINE_MAX", "4s")
            .output()
            .expect("the program starts")
    };
    let output = run(&["config", "--json", "--set", "requests.deadline-max=5s"]);
    assert_exit(&output, 0);
    let config: Value = serde_json::from_slice(&output.stdout).expect("a JSON document");
    let setting = |name: &str| {
        let settings = config["settings"].as_array().expect("settings");
        settings.iter().find(|setting| setting["name"] == name).expect("the setting").clone()
    };
    assert_eq!(setting("node.partitions")["value"], 16);
    assert_eq!(setting("requests.body-size-max")["value"], 3 << 20);
    assert_eq!(setting("requests.deadline-max")["value"], 5_000);
    assert_eq!(setting("ingress.listen")["value"], "127.0.0.1:8080");
    let misspelt = run(&["config", "--set", "requests.deadline-mx=5s"]);
    assert_exit(&misspelt, 2);
    assert!(
        String::from_utf8_lossy(&misspelt.stderr).contains("deadline-max"),
        "the error suggests the nearest name"
    );

    let example = run(&["config", "--example"]);
    assert_exit(&example, 0);
    let example = String::from_utf8_lossy(&example.stdout).into_owned();
    assert!(example.contains("# partitions = 12"), "{example}");
}
