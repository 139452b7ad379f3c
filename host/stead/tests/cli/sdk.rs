//! `stead sdk update`.

use std::{collections::BTreeMap, fs, os::unix::fs::PermissionsExt as _, path::PathBuf};

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::fake_node::{CliOutput, stead};

const RECORD: &str = ".stead-sdk.json";

/// A project that `stead new` has created.
struct Project {
    directory: tempfile::TempDir,
    sdk: PathBuf,
}

impl Project {
    fn new(language: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let parent = if language == "go" { "third_party" } else { "vendor" };
        let project = Self { sdk: directory.path().join(parent).join("stead-sdk"), directory };
        let created = project.run(&["new", "counter", "--lang", language, "--path", "."]);
        assert_eq!(created.exit_code, 0, "{}", created.stderr);
        project
    }

    fn run(&self, arguments: &[&str]) -> CliOutput {
        let output = stead(arguments).current_dir(self.directory.path()).output();
        CliOutput::of(output.expect("started"))
    }

    fn update(&self, flags: &[&str]) -> CliOutput {
        self.run(&[&["sdk", "update"], flags].concat())
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.sdk.join(file), text).expect("written");
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.sdk.join(file)).expect("a file")
    }

    fn change_record(&self, change: impl FnOnce(&mut Value)) {
        let mut record = serde_json::from_str(&self.read(RECORD)).expect("JSON");
        change(&mut record);
        self.write(RECORD, &record.to_string());
    }

    /// Writes a file as an older version of the program would have.
    fn write_old(&self, file: &str) {
        self.write(file, "old");
        let checksum = json!(format!("{:x}", Sha256::digest("old")));
        self.change_record(|record| {
            let files = record.get_mut("files").and_then(Value::as_object_mut).expect("files");
            files.insert(file.into(), checksum);
        });
    }

    /// All files of the project.
    fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let (mut files, mut pending) = (BTreeMap::new(), vec![self.directory.path().to_owned()]);
        while let Some(path) = pending.pop() {
            match fs::read_dir(&path) {
                Ok(entries) => pending.extend(entries.map(|entry| entry.expect("listed").path())),
                Err(_) => drop(files.insert(path.clone(), fs::read(path).expect("a file"))),
            }
        }
        files
    }

    /// Checks that the update fails with these words, and changes nothing.
    fn check_refused(&self, flags: &[&str], exit_code: i32, words: &str) {
        let before = self.files();
        let output = self.update(flags);
        assert_eq!(output.exit_code, exit_code, "{}", output.stderr);
        assert!(output.stderr.contains(words), "{}", output.stderr);
        assert!(self.files() == before);
    }
}

#[test]
fn old_copy_is_updated_in_every_language() {
    for (language, changed, missing) in [
        ("rust", "Cargo.toml", "macros/src/lib.rs"),
        ("ts", "package.json", "src/index.d.ts"),
        ("js", "package.json", "src/index.js"),
        ("python", "pyproject.toml", "stead/entity.wit"),
        ("go", "go.mod", "type.go"),
        ("c", "stead.mk", "src/guest.c"),
        ("cpp", "stead.mk", "include/stead.hpp"),
    ] {
        let project = Project::new(language);
        let new = project.files();
        project.write_old(changed);
        project.write_old("dropped");
        fs::remove_file(project.sdk.join(missing)).expect("removed");
        project.check_refused(&["--check"], 1, "differs");

        let result = project.update(&["--json"]).json();
        assert_eq!((&result["language"], &result["updated"]), (&json!(language), &json!(true)));
        let files = result["files"].as_array().expect("a list");
        assert_eq!(files.len(), 3, "{result}");
        for (path, action) in [(changed, "replace"), ("dropped", "remove"), (missing, "add")] {
            assert!(files.contains(&json!({"path": path, "action": action})), "{result}");
        }
        assert!(project.files() == new, "{language}");
        assert!(project.update(&["--check"]).stdout.contains("is up to date"));
    }
}

#[test]
fn edits_stay_where_the_sdk_has_not_changed() {
    let project = Project::new("c");
    project.write("stead.mk", "mine");
    project.write("src/mine.c", "mine");
    project.write_old("src/guest.c");
    for _ in 0..2 {
        let output = project.update(&[]);
        assert!(output.stdout.contains("has your edits"), "{}{}", output.stdout, output.stderr);
        assert_eq!([project.read("stead.mk"), project.read("src/mine.c")], ["mine", "mine"]);
        assert_ne!(project.read("src/guest.c"), "old");
    }
}

#[test]
fn conflicting_edits_are_refused_or_saved() {
    let project = Project::new("c");
    let new = project.read("stead.mk");
    for (edit, backup) in [("first", "edited-1"), ("second", "edited-2")] {
        for file in ["stead.mk", "dropped"] {
            project.write_old(file);
            project.write(file, edit);
        }
        project.write_old("src/guest.c");
        project.check_refused(&[], 1, "dropped, stead.mk");
        assert!(project.update(&["--force"]).stdout.contains(&format!("stead.mk.{backup}")));
        assert_eq!(project.read("stead.mk"), new);
        assert!(!project.sdk.join("dropped").exists());
    }
    for file in ["stead.mk", "dropped"] {
        let saved = [1, 2].map(|number| project.read(&format!("{file}.edited-{number}")));
        assert_eq!(saved, ["first", "second"]);
    }
}

/// The first release wrote no record, and its files must not count as edits.
#[test]
fn copy_of_the_first_release_is_recognized() {
    let project = Project::new("rust");
    let new = project.files();
    fs::remove_file(project.sdk.join(RECORD)).expect("removed");
    project.write("src/lib.rs", "mine");
    project.check_refused(&[], 1, "src/lib.rs");
    project.write("src/lib.rs", include_str!("golden/released-sdk-lib.rs.txt"));
    assert_eq!(project.update(&["--json"]).json()["updated"], true);
    assert!(project.files() == new);
}

#[test]
fn script_stays_executable() {
    let project = Project::new("js");
    let script = project.sdk.join("bin/componentize.js");
    project.write_old("bin/componentize.js");
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).expect("changed");
    assert_eq!(project.update(&["--json"]).json()["updated"], true);
    assert_eq!(fs::metadata(script).expect("a file").permissions().mode() & 0o777, 0o755);
}

#[test]
fn newer_copy_is_replaced_only_by_force() {
    let project = Project::new("go");
    project.write_old("go.mod");
    project.change_record(|record| record["version"] = json!("999.0.0"));
    project.check_refused(&[], 1, "999.0.0");
    assert_eq!(project.update(&["--force", "--json"]).json()["previous-version"], "999.0.0");
    assert_ne!(project.read("go.mod"), "old");
}

#[test]
fn bad_projects_are_refused_unchanged() {
    let project = Project::new("c");
    let record = project.read(RECORD);
    project.check_refused(&["nowhere"], 5, "nowhere");
    project.check_refused(&["src"], 2, "not a project");
    project.write_old("../../Makefile");
    project.check_refused(&["--force"], 2, "not a path in the SDK");
    project.write(RECORD, "<<<<<<< HEAD");
    project.check_refused(&["--force"], 2, "is invalid");
    project.write(RECORD, &record);

    project.write_old("stead.mk");
    let shared = project.directory.path().join("shared");
    fs::rename(&project.sdk, &shared).expect("moved");
    project.check_refused(&[], 5, "does not exist");
    std::os::unix::fs::symlink(shared, &project.sdk).expect("linked");
    project.check_refused(&["--force"], 1, "symbolic link");
}
