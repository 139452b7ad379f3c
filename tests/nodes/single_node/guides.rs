//! Runs the code blocks of guides against a node, as a reader would.
//!
//! An `sh` block is run. If a `text` block follows, the commands are repeated until they print that text, in which `…`
//! stands for anything. Any other block is saved under the path in its first line.

use std::{path::Path, process::Command};

use stead_guest_builder::{Build, root};
use stead_tests::{
    cli::{self, Output},
    node::{Node, binary},
    sample,
};

use super::{
    fixture::{FEW_PARTITIONS, Fixture},
    new_project::with_target,
};

/// HTTP errors fail a block, and endless responses are ended. New projects use the samples' versions of crates.
const SHELL_FUNCTIONS: &str = r#"
curl() {
    if [ "$1" = --no-buffer ]; then command curl -fsS --max-time 2 "$@" || [ $? = 28 ]; else command curl -fsS "$@"; fi
}
stead() {
    "$PROGRAM" "$@"
    if [ "$1" = new ]; then cp "$LOCK_FILE" "$2"; fi
}
"#;

#[tokio::test(flavor = "multi_thread")]
async fn guides_work_as_printed() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    sample::deploy(&node, "account", Build::CargoTarget).await;
    for guide in ["topics", "consumer-groups", "views", "processors"] {
        let text = std::fs::read_to_string(root().join(format!("docs/{guide}.md")));
        follow(&node, fixture.path(), &text.expect("a guide")).await;
    }
}

async fn follow(node: &Node, directory: &Path, guide: &str) {
    let blocks = guide.split("```").skip(1).step_by(2);
    let mut blocks = blocks.map(|block| block.split_once('\n').expect("a language")).peekable();
    while let Some((language, code)) = blocks.next() {
        if language != "sh" {
            let path = code.split_whitespace().nth(1).expect("a comment with a path");
            std::fs::write(directory.join(path), code).expect("written");
        } else if let Some((_, expected)) = blocks.next_if(|(language, _)| *language == "text") {
            let prints_it = async || {
                let output = run(node, directory, code).await;
                println!("{output:?}");
                output.exit == 0 && matches(&output.stdout, expected)
            };
            node.wait_until(&format!("{code} prints {expected}"), prints_it).await;
        } else {
            let output = run(node, directory, code).await;
            assert_eq!(output.exit, 0, "{code}: {output:?}");
        }
    }
}

async fn run(node: &Node, directory: &Path, code: &str) -> Output {
    let code = code.replace("localhost:8080", &node.ingress.to_string());
    let mut command = Command::new("bash");
    with_target(&mut command)
        .args(["-e", "-o", "pipefail", "-c", &format!("{SHELL_FUNCTIONS}{code}")])
        .current_dir(directory)
        .env("PROGRAM", binary())
        .env("LOCK_FILE", root().join("samples/Cargo.lock"))
        .env("STEAD_ADMIN", format!("http://{}", node.admin))
        .env("STEAD_INGRESS", format!("http://{}", node.ingress));
    cli::run(command).await
}

/// Whether the output has the parts of the expected text, in order.
fn matches(output: &str, expected: &str) -> bool {
    let mut parts = expected.split(['…', '\n']);
    parts.try_fold(output, |rest, part| Some(rest.split_once(part)?.1)).is_some()
}
