//! Builds entities as users do: in a project from `stead new`. The projects are in `target/languages`.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::Command,
    sync::{Mutex, PoisonError},
};

use stead_guest_builder::{Build, guest, root, sample};
use stead_tests::{
    environment,
    node::{binary, compile_cache},
};

use crate::single_node::{fixture::assert_exit, new_project::with_target};

/// The languages of the conformance kit. JavaScript has the same SDK as TypeScript.
pub const LANGUAGES: [&str; 6] = ["rust", "ts", "python", "go", "c", "cpp"];

/// Whether this run compiles an entity in a language. Each compilation of Python includes its interpreter.
pub fn is_included(entity: &str, language: &str) -> bool {
    let is_in_gate = match language {
        "python" => entity == "probe",
        "ts" | "js" | "go" => matches!(entity, "probe" | "saga"),
        _ => true,
    };
    is_in_gate || environment::number("STEAD_ALL_LANGUAGES", 0) == 1
}

/// The directory with an entity's sources in all languages, and its cases.
pub fn sources(entity: &str) -> PathBuf {
    root().join(if is_sample(entity) { "samples" } else { "tests/guests" }).join(entity)
}

fn is_sample(entity: &str) -> bool {
    root().join("samples").join(entity).is_dir()
}

/// A shell command that finds `stead`.
pub fn shell(directory: &Path, script: &str) -> Command {
    let program = binary();
    let path = format!(
        "{}:{}",
        program.parent().expect("a directory").display(),
        std::env::var("PATH").expect("a path")
    );
    let mut command = Command::new("bash");
    with_target(&mut command).args(["-e", "-o", "pipefail", "-c", script]).current_dir(directory);
    command
        .env("PATH", path)
        .env("STEAD_NODE_COMPILE_CACHE", compile_cache())
        .env("REPOSITORY", root());
    command
}

/// Runs a command, however long it takes, and expects success. Returns its output.
#[track_caller]
pub fn succeed(command: &mut Command) -> String {
    let output = command.output().expect("the command starts");
    assert_exit(&output, 0);
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// The project in which the entities of a language are built.
pub fn project(language: &str) -> PathBuf {
    root().join("target/languages").join(language)
}

/// Builds an entity, once in each process, and returns the path of its component.
pub fn component(entity: &str, language: &str) -> PathBuf {
    static BUILT: [Mutex<BTreeSet<String>>; 6] = [const { Mutex::new(BTreeSet::new()) }; 6];
    let index = LANGUAGES.iter().position(|known| *known == language).expect("a language");
    let mut built = BUILT[index].lock().unwrap_or_else(PoisonError::into_inner);
    let project = project(language);
    if built.is_empty() {
        let path = format!("target/languages/{language}");
        succeed(&mut shell(
            root(),
            &format!(
                "rm -rf {path}; stead new kit --lang {language} --path {path}; rm -f {path}/src/*.test.ts"
            ),
        ));
    }
    let component = project.with_file_name(format!("{entity}-{language}.wasm"));
    if !built.contains(entity) {
        std::fs::copy(build(entity, language, &project), &component)
            .expect("the component was built");
        built.insert(entity.into());
    }
    component
}

fn build(entity: &str, language: &str, project: &Path) -> PathBuf {
    let (directory, extension) = match language {
        "rust" if is_sample(entity) => return sample(entity, Build::CargoTarget),
        "rust" => return guest(entity),
        "python" => (".", "py"),
        "go" => (".", "go"),
        _ => ("src", language),
    };
    let file = format!("entity.{extension}");
    std::fs::copy(sources(entity).join(&file), project.join(directory).join(file))
        .expect("the source exists");
    succeed(&mut shell(project, "stead build"));
    project.join("build/entity.wasm")
}
