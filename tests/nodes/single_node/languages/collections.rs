//! Collections in the SDKs: the probes' native tests, and the import. The conformance kit has the other cases.

use std::path::Path;

use super::projects::{LANGUAGES, component, project, shell, sources, succeed};

/// Whether a component imports `read-collection`. In the binary format, a name follows its length.
pub fn imports_read_collection(component: &Path) -> bool {
    const NAME: &[u8] = b"\x0fread-collection";
    std::fs::read(component).expect("a component").windows(NAME.len()).any(|bytes| bytes == NAME)
}

/// Runs a script in a directory. `$PROBE` is the directory of the probes' sources.
fn run(directory: &Path, script: &str) {
    succeed(shell(directory, script).env("PROBE", sources("probe")));
}

/// `first_steps` checks that new projects don't have the import.
#[test]
fn entity_that_reads_has_the_import() {
    for language in LANGUAGES {
        assert!(imports_read_collection(&component("probe", language)), "{language}");
    }
}

#[test]
fn native_tests_pass_in_typescript() {
    // The build installs the project's packages.
    component("probe", "ts");
    run(
        &project("ts"),
        r#"mkdir -p native; cp "$PROBE"/*.ts native
        node_modules/.bin/tsc --ignoreConfig --noEmit --strict --skipLibCheck --module nodenext --types node native/*.ts
        node_modules/.bin/esbuild --bundle --platform=node --outfile=native/test.cjs native/entity.test.ts
        node native/test.cjs"#,
    );
}

#[test]
fn native_tests_pass_in_go() {
    run(
        tempfile::tempdir().expect("a directory").path(),
        r#"cp "$PROBE"/*.go .
        printf 'module probe\ngo 1.24\nrequire stead v0.1.0\nreplace stead => "%s"\n' "$REPOSITORY/guest-sdk/go" >go.mod
        go test"#,
    );
}

#[test]
fn native_tests_pass_in_c_and_cpp() {
    run(
        tempfile::tempdir().expect("a directory").path(),
        r#"mkdir src test; cp -r "$REPOSITORY/guest-sdk/c" sdk; cp "$PROBE/entity_test.c" test
        for source in entity.c entity.cpp; do
            rm -f src/* build/native/test/*.run; cp "$PROBE/$source" src
            make --file sdk/stead.mk test
            if build/native/test/entity_test.c.run late 2>errors; then exit 1; fi
            grep 'while events are applied' errors
        done"#,
    );
}
