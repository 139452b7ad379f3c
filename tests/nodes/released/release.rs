//! The fixtures that a release has written.

use std::{
    path::{Path, PathBuf},
    process::Command,
    time::UNIX_EPOCH,
};

use serde_json::Value;
use stead_guest_builder::root;
use stead_tests::node::compile_cache;

use crate::single_node::fixture::{FEW_PARTITIONS, Fixture, assert_exit};

const CACHE_SETTING: &str = "STEAD_NODE_COMPILE_CACHE";

/// The directory of a release's fixtures.
pub struct Release(pub PathBuf);

impl Release {
    /// All releases.
    pub fn all() -> Vec<Self> {
        let entries = std::fs::read_dir(root().join("tests/released")).expect("the fixtures");
        let directories = entries.map(|entry| entry.expect("an entry").path());
        let releases: Vec<Self> =
            directories.filter(|path| path.join("files.tar.xz").is_file()).map(Self).collect();
        assert!(!releases.is_empty(), "tests/released has no release");
        releases
    }

    /// Extracts a directory of the archive, and returns its path.
    pub fn extract(&self, directory: &str, fixture: &Fixture) -> PathBuf {
        let mut tar = Command::new("tar");
        tar.args(["--extract", "--xz", "--no-same-owner", "--touch", "--file"]);
        tar.arg(self.0.join("files.tar.xz")).arg("--directory").arg(fixture.path()).arg(directory);
        assert_exit(&tar.output().expect("tar starts"), 0);
        fixture.path().join(directory)
    }
}

/// Data directories, with the answers of the release that wrote them.
pub struct DataSet {
    /// Has `node-0`, `node-1` and so on, and perhaps `backup`.
    pub directory: PathBuf,
    /// The content of `answers.json`.
    pub answers: Value,
    settings: Vec<(String, String)>,
}

impl DataSet {
    /// Extracts a data set, and compiles its components.
    pub async fn extract(release: &Release, name: &str, fixture: &Fixture) -> Self {
        let directory = release.extract(&format!("data/{name}"), fixture);
        compile(&directory.join("node-0/components")).await;
        let answers = std::fs::read(directory.join("answers.json")).expect("the answers");
        let answers: Value = serde_json::from_slice(&answers).expect("JSON");
        let mut settings = clock_at(answers["opened-at-s"].as_i64().expect("a time"));
        settings.push((CACHE_SETTING.to_owned(), cache()));
        for (name, value) in answers["settings"].as_object().expect("settings") {
            settings.push((name.clone(), value.as_str().expect("a text").to_owned()));
        }
        Self { directory, answers, settings }
    }

    /// The environment of the nodes that open the data.
    pub fn settings(&self) -> Vec<(&str, &str)> {
        self.settings.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
    }

    /// A list of steps in the answers.
    pub fn steps(&self, name: &str) -> &[Value] {
        self.answers[name].as_array().expect("a list of steps")
    }
}

/// A compile cache beside that of other tests: a node with another clock would take their new files for old ones.
fn cache() -> String {
    compile_cache().with_file_name("compiled-released").display().to_string()
}

/// Fills the compile cache. On a busy machine, compiling takes longer than a node may take to start.
async fn compile(components: &Path) {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS, (CACHE_SETTING, &cache())]).await;
    for entry in std::fs::read_dir(components).expect("the components of a node") {
        let component = std::fs::read(entry.expect("an entry").path()).expect("a component");
        let uploaded = node.upload(component).await;
        assert_eq!(uploaded.status, 201, "{}", uploaded.text());
    }
}

/// The environment that moves a process's clock to a time. Stored replies expire after a day and timers become due, so
/// with the real clock the answers would depend on the date.
fn clock_at(time_s: i64) -> Vec<(String, String)> {
    let now_s = UNIX_EPOCH.elapsed().expect("a time after 1970").as_secs().cast_signed();
    let architecture = format!("{}-linux-gnu", std::env::consts::ARCH);
    let library = Path::new("/usr/lib").join(architecture).join("faketime/libfaketimeMT.so.1");
    assert!(library.is_file(), "{} is missing: run tests/tools.sh", library.display());
    let variables = [
        ("LD_PRELOAD", library.display().to_string()),
        ("FAKETIME", format!("{:+}", time_s - now_s)),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ("NO_FAKE_STAT", "1".to_owned()),
    ];
    variables.map(|(name, value)| (name.to_owned(), value)).into()
}
