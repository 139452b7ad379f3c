//! Runs the code blocks of the README and of all pages in `docs/`, as a reader would.
//!
//! - An `sh` block is run. If a `text` block follows, the commands are repeated until they print that text, in which `…`
//!   stands for anything.
//! - A block that starts with the comment `From PATH` must be an excerpt of that file, which another test builds.
//! - A block that starts with a comment with a path is saved under this path.
//! - A block in TOML that starts with a section of a node's settings must be accepted by `stead config`.
//! - Other blocks in TOML or JSON are parsed. The SDK compiles other blocks in Rust as documentation tests.
//!
//! Indented commands are not run. [`NOT_RUN`] limits them.

use std::path::{Path, PathBuf};

use stead_guest_builder::{Build, root};
use stead_tests::{
    cli::{self, Output},
    node::Node,
    sample,
};

use super::{
    fixture::{FEW_PARTITIONS, Fixture},
    languages::projects::{shell, succeed},
};

/// The pages and directories with indented commands. These install or build Stead, run tests or benchmarks, or need
/// Kubernetes, several regions or another system's server.
const NOT_RUN: [&str; 8] = [
    "docs/connectors",
    "docs/internals",
    "docs/operating/handover.md",
    "docs/operating/kubernetes.md",
    "docs/operating/memory.md",
    "docs/operating/regions.md",
    "docs/operating/standby.md",
    "docs/start/install.md",
];

/// The page that starts its own nodes.
const TUTORIAL: &str = "docs/start/tutorial.md";

/// HTTP errors fail a block, and endless commands are ended. New projects use the samples' versions of crates.
const SHELL_FUNCTIONS: &str = r#"
curl() {
    if [ "$1" = --no-buffer ]; then command curl -fsS --max-time 2 "$@" || [ $? = 28 ]; else command curl -fsS "$@"; fi
}
stead() {
    case "$*" in
        node | up)
            kill "$server" 2>/dev/null && wait
            env stead "$1" > "$1.log" 2>&1 &
            server=$!
            timeout 60 sh -c "until stead status --json | grep -q '\"ready\":true' && { [ $1 = node ] || grep -q Ctrl-C up.log; }; do sleep 0.2; done" ;;
        *--follow | *--watch) timeout 1 stead "$@" || [ $? = 124 ] ;;
        *) command stead "$@" || return ;;
    esac
    if [ "$1" = new ]; then cp "$REPOSITORY/samples/Cargo.lock" "$2"; fi
}
"#;

/// The language and the text of a fenced block.
type Block<'a> = (&'a str, &'a str);

#[tokio::test(flavor = "multi_thread")]
async fn guides_work_as_printed() {
    for path in pages(&root().join("docs")).into_iter().filter(|path| !path.ends_with(TUTORIAL)) {
        let text = std::fs::read_to_string(&path).expect("a guide");
        let fixture = Fixture::new();
        if blocks(&text).all(|(language, _)| language != "sh") {
            blocks(&text).for_each(|block| check_source(&path, fixture.path(), block));
            continue;
        }
        let node = fixture.start(&[FEW_PARTITIONS]).await;
        for name in ["account", "cart", "transfer"].into_iter().filter(|name| text.contains(name)) {
            sample::deploy(&node, name, Build::CargoTarget).await;
        }
        let mut blocks = blocks(&text).peekable();
        while let Some(block @ (language, code)) = blocks.next() {
            match language {
                "sh" => {
                    check_commands(
                        &node,
                        fixture.path(),
                        code,
                        blocks.next_if(|(language, _)| *language == "text"),
                    )
                    .await
                }
                _ => check_source(&path, fixture.path(), block),
            }
        }
    }
}

/// The tutorial starts its own nodes on the default ports, so it gets namespaces of its own.
#[test]
fn readme_and_tutorial_work_as_printed() {
    if std::env::var("STEAD_NO_NAMESPACES").is_ok_and(|value| value == "1") {
        return;
    }
    let fixture = Fixture::new();
    let mut example = String::new();
    let mut script = format!("ip link set lo up{SHELL_FUNCTIONS}");
    for path in [root().join("README.md"), root().join(TUTORIAL)] {
        for block in blocks(&std::fs::read_to_string(&path).expect("a page")) {
            match block {
                ("sh", code) => script += code,
                ("rust", code) => example = code.to_owned(),
                _ => check_source(&path, fixture.path(), block),
            }
        }
    }
    script += &format!(
        "cd ..; stead new readme; cat > readme/src/lib.rs <<'END'\n{example}END\nstead build readme"
    );
    let isolated = r#"cargo fetch --manifest-path "$REPOSITORY/samples/Cargo.toml"
        CARGO_NET_OFFLINE=true unshare --net --pid --mount-proc --kill-child bash -ex -o pipefail -c "$0""#;
    succeed(shell(fixture.path(), isolated).arg(script));
}

#[test]
fn only_known_commands_are_not_run() {
    let mut paths = pages(&root().join("docs"));
    paths.retain(|path| !NOT_RUN.iter().any(|known| path.starts_with(root().join(known))));
    for path in paths {
        let text = std::fs::read_to_string(&path).expect("a guide");
        let indented =
            text.split("```").step_by(2).flat_map(str::lines).find(|line| line.starts_with("    "));
        assert_eq!(indented, None, "{}", path.display());
    }
}

/// The pages in a directory and its subdirectories.
fn pages(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).expect("a directory of pages");
    let paths = entries.map(|entry| entry.expect("a file").path());
    paths.flat_map(|path| if path.is_dir() { pages(&path) } else { vec![path] }).collect()
}

fn blocks(text: &str) -> impl Iterator<Item = Block<'_>> {
    text.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').expect("a language"))
}

fn check_source(guide: &Path, directory: &Path, (language, code): Block<'_>) {
    let (first, rest) = code.split_once('\n').expect("a line");
    match (first.split(' ').collect::<Vec<_>>().as_slice(), language) {
        ([_, "From", path], _) => {
            let source = std::fs::read_to_string(root().join(path)).expect(path);
            assert!(matches(&source, rest), "{path} lacks {rest}");
        }
        (["//" | "#" | "--", path], _) => std::fs::write(directory.join(path), code).expect(path),
        ([.., "[cluster]" | "[standby]"], "toml") => {
            std::fs::write(directory.join("settings.toml"), code).expect("a file");
            succeed(&mut shell(directory, "stead config --config settings.toml"));
        }
        // A test of `stead-connect` loads the whole files among these.
        (_, "toml") if guide.to_string_lossy().contains("/connectors") => {
            drop(toml::from_str::<toml::Table>(code).expect(code));
        }
        (_, "toml") => drop(toml::from_str::<stead_model::Manifest>(code).expect(code)),
        (_, "json") => drop(serde_json::from_str::<serde_json::Value>(code).expect(code)),
        _ => {
            let relative = guide.strip_prefix(root()).expect("in the repository").display();
            let sdk =
                std::fs::read_to_string(root().join("guest-sdk/rust/src/lib.rs")).expect("the SDK");
            assert!(
                language == "rust" && sdk.contains(&format!("/{relative}\"")),
                "{relative}: nothing checks {code}"
            );
        }
    }
}

async fn check_commands(node: &Node, directory: &Path, code: &str, expected: Option<Block<'_>>) {
    let Some((_, expected)) = expected else {
        let output = run(node, directory, code).await;
        return assert_eq!(output.exit, 0, "{code}: {output:?}");
    };
    let prints_it = async || {
        let output = run(node, directory, code).await;
        println!("{output:?}");
        output.exit == 0 && matches(&output.stdout, expected)
    };
    node.wait_until(&format!("{code} prints {expected}"), prints_it).await;
}

async fn run(node: &Node, directory: &Path, code: &str) -> Output {
    let (ingress, admin) = (node.ingress.to_string(), node.admin.to_string());
    let code = code.replace("localhost:8080", &ingress).replace("localhost:8081", &admin);
    let mut command = shell(directory, &format!("{SHELL_FUNCTIONS}{code}"));
    command.env("STEAD_ADMIN", admin).env("STEAD_INGRESS", ingress);
    cli::run(command).await
}

/// Whether the output has the parts of the expected text, in order.
fn matches(output: &str, expected: &str) -> bool {
    let mut parts = expected.split(['…', '\n']);
    parts.try_fold(output, |rest, part| Some(rest.split_once(part)?.1)).is_some()
}
