//! From `stead doctor` to the first reply, in each language.

use std::time::Instant;

use stead_tests::{cli, node::binary};

use super::{
    collections::imports_read_collection,
    projects::{is_included, shell, succeed},
};
use crate::single_node::fixture::{FEW_PARTITIONS, Fixture};

/// The guides and the README do the same for Rust.
#[tokio::test(flavor = "multi_thread")]
async fn new_projects_build_pass_their_tests_and_reply() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    for language in ["ts", "js", "python", "go", "c", "cpp"] {
        let (name, start) = (format!("my-{language}"), Instant::now());
        succeed(&mut shell(
            fixture.path(),
            &format!("stead doctor --lang {language}; stead new {name} --lang {language}"),
        ));
        let project = fixture.path().join(name);
        let run = |script: &str| {
            succeed(shell(&project, script).env("STEAD_ADMIN", node.admin.to_string()))
        };
        run("stead build");
        // A node without collections would refuse the component.
        assert!(!imports_read_collection(&project.join("build/entity.wasm")), "{language}");
        if is_included("template", language) {
            let printed = run("stead test; stead deploy");
            let (_, example) = printed.split_once("try: ").expect("an example");
            assert_eq!(run(example), "1", "{example}");
            println!("{language}: the first reply came after {:.1?}", start.elapsed());
        }
        run("command=$(grep 'native tests' README.md); eval \"$command\"");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_and_build_say_how_to_install_missing_tools() {
    let fixture = Fixture::new();
    succeed(&mut shell(fixture.path(), "stead new a --lang cpp --path ."));
    for (verb, exit) in [("doctor", 1), ("build", 9)] {
        let mut command = std::process::Command::new(binary());
        command.arg(verb).current_dir(fixture.path()).env_clear().env("PATH", "/nonexistent");
        let output = cli::run(command).await;
        assert_eq!(output.exit, exit, "{output:?}");
        assert!(
            (output.stdout + &output.stderr)
                .contains("apt-get install -y --no-install-recommends clang-19")
        );
    }
}
