//! `stead import` counts each row once, and accounts for the rows that it doesn't import.

use std::{
    fs,
    process::{Command, Stdio},
};

use serde_json::{Value, json};
use stead_tests::{
    cli::{self, Output},
    node::{Node, binary},
    recorder,
};

use super::fixture::{FEW_PARTITIONS, Fixture};

const TO_RECORDER: &str = "--to recorder --id id --command";

async fn start(fixture: &Fixture) -> Node {
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    recorder::deploy(&node, json!({})).await;
    node
}

/// A shell command in the fixture's directory, in which `$STEAD` calls the node.
pub fn shell(fixture: &Fixture, node: &Node, script: &str) -> Command {
    let mut command = Command::new("sh");
    command
        .args(["-ec", script])
        .current_dir(fixture.path())
        .env("STEAD", binary())
        .env("STEAD_ADMIN", format!("http://{}", node.admin))
        .env("STEAD_INGRESS", format!("http://{}", node.ingress));
    command
}

async fn import(fixture: &Fixture, node: &Node, arguments: &str) -> Output {
    cli::run(shell(fixture, node, &format!("\"$STEAD\" import --json {arguments}"))).await
}

fn write(fixture: &Fixture, name: &str, text: &str) {
    fs::write(fixture.path().join(name), text).expect("a file");
}

/// The exit code, and the imported, already imported and rejected rows.
#[track_caller]
fn counts(output: &Output) -> (i32, [u64; 3]) {
    let report: Value =
        serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let count = |name: &str| report[name].as_u64().expect("a count");
    (output.exit, ["imported", "already-imported", "rejected"].map(count))
}

async fn serials(node: &Node, id: impl std::fmt::Display) -> Vec<String> {
    let events = node.events(&format!("recorder/{id}")).await;
    events.iter().map(|event| event["body"]["serial"].as_str().expect("a text").into()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_import_continues_without_doubling_a_row() {
    const ROWS: u64 = 50_000;
    const ENTITIES: u64 = 10;
    let fixture = Fixture::new();
    let mut node = start(&fixture).await;
    let rows: String = (0..ROWS).map(|n| format!("{},{n:07}\n", n % ENTITIES)).collect();
    write(&fixture, "a.csv", &format!("id,serial\n{rows}"));

    let script = format!("exec \"$STEAD\" import a.csv {TO_RECORDER} record");
    let mut command = shell(&fixture, &node, &script);
    let stopped = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts");
    node.wait_until("some rows are imported", async || node.status().await.events > 0).await;
    cli::run(shell(&fixture, &node, &format!("kill -INT {}", stopped.id()))).await;
    let message = String::from_utf8(stopped.wait_with_output().expect("it ends").stderr);
    assert!(
        message.as_ref().is_ok_and(|text| text.contains("continues the import")),
        "{message:?}"
    );
    let before = node.status().await.events;

    let mut first =
        shell(&fixture, &node, &script).stdout(Stdio::null()).spawn().expect("it starts");
    node.wait_until("more rows are imported", async || node.status().await.events > before + 5_000)
        .await;
    first.kill().expect("it is killed");
    assert!(!first.wait().expect("it ends").success(), "the import was not interrupted");
    node.kill();
    node = fixture.start(&[FEW_PARTITIONS]).await;

    // Neither the name nor the compression is part of the import's identity.
    let script = format!("gzip < a.csv | \"$STEAD\" import - --json {TO_RECORDER} record");
    let (exit, [imported, already, rejected]) =
        counts(&cli::run(shell(&fixture, &node, &script)).await);
    assert_eq!((exit, imported + already, rejected), (0, ROWS, 0));
    assert!(imported > 0 && already > 0, "{imported} and {already}");
    for id in 0..ENTITIES {
        let expected = (id..ROWS).step_by(ENTITIES as usize).map(|n| format!("{n:07}"));
        assert!(serials(&node, id).await.into_iter().eq(expected), "recorder/{id}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_same_content_counts_as_imported() {
    let fixture = Fixture::new();
    let node = start(&fixture).await;
    let run =
        async |flags| import(&fixture, &node, &format!("a.csv {TO_RECORDER} record {flags}")).await;
    write(&fixture, "a.csv", "id,serial\n1,a\n1,NA\n");
    assert_eq!(counts(&run("--dry-run").await), (0, [0, 0, 0]));
    assert_eq!(counts(&run("").await), (0, [2, 0, 0]));
    assert_eq!(counts(&run("").await), (0, [0, 2, 0]));
    let other_flags = run("--null NA").await;
    assert!(other_flags.exit == 2 && other_flags.stderr.contains("other flags"), "{other_flags:?}");
    assert_eq!(counts(&run("--again 2").await), (0, [2, 0, 0]));
    assert_eq!(counts(&run("--again 2").await), (0, [0, 2, 0]));
    write(&fixture, "a.csv", "id,serial\r\n1,a\r\n1,NA\r\n1,b\r\n");
    let grown = run("").await;
    assert!(grown.exit == 2 && grown.stderr.contains("up to line 3"), "{grown:?}");
    write(&fixture, "a.csv", "id,serial\n1,b\n");
    assert_eq!(counts(&run("").await), (0, [1, 0, 0]));
    assert_eq!(serials(&node, 1).await, ["a", "NA", "a", "NA", "b"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_rows_are_corrected_in_their_own_file() {
    let fixture = Fixture::new();
    let node = start(&fixture).await;
    let run =
        async |file| import(&fixture, &node, &format!("{file} {TO_RECORDER} record-new")).await;
    write(&fixture, "a.csv", "id,serial\n1,=a\n1,=a\n,b\n1,c\n");
    assert_eq!(counts(&run("a.csv").await), (3, [2, 0, 2]));
    assert_eq!(counts(&run("a.csv").await), (3, [0, 2, 2]));
    assert!(!fixture.path().join("a.rejected-2.csv").exists());
    let rejected = fs::read_to_string(fixture.path().join("a.rejected.csv")).expect("a file");
    let lines: Vec<_> = rejected.lines().skip(1).collect();
    assert!(lines[0].starts_with("3,") && lines[0].contains("repeated"), "{rejected}");
    assert!(lines[0].ends_with(",1,'=a"), "{rejected}");
    assert_eq!(lines[1..], ["4,id has no value,,b"]);

    write(&fixture, "a.csv", "id,serial\n1,=a\n1,b\n1,c\n");
    let corrected = run("a.csv").await;
    assert!(corrected.exit == 2 && corrected.stderr.contains("count twice"), "{corrected:?}");
    write(&fixture, "a.rejected.csv", &rejected.replace(",,b", ",1,b"));
    assert_eq!(counts(&run("a.rejected.csv").await), (0, [2, 0, 0]));
    assert_eq!(serials(&node, 1).await, ["=a", "c", "=a", "b"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_entity_stops_the_import_at_its_line() {
    let fixture = Fixture::new();
    let node = start(&fixture).await;
    // The second row exceeds the limit on the events of one command.
    write(&fixture, "a.csv", "id,serial,times\n1,a,1\n1,b,5000\n1,c,1\n");
    for expected in [[1, 0, 0], [0, 1, 0]] {
        let output = import(&fixture, &node, &format!("a.csv {TO_RECORDER} record-many")).await;
        assert_eq!(counts(&output), (8, expected));
        assert!(output.stderr.contains("stopped at line 3"), "{output:?}");
    }
    assert_eq!(serials(&node, 1).await, ["a"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn fault_at_the_end_of_a_file_keeps_all_rows_unsent() {
    let fixture = Fixture::new();
    let node = start(&fixture).await;
    write(&fixture, "a.csv", &format!("id,serial\n{}1,\"b\n", "1,a\n".repeat(20_000)));
    let output = import(&fixture, &node, &format!("a.csv {TO_RECORDER} record")).await;
    assert!(output.exit == 2 && output.stderr.contains("line 20002"), "{output:?}");
    assert_eq!(node.status().await.events, 0);
}
