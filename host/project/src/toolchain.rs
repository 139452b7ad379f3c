//! The tools that each language needs: how to find them, and how to install them.

use std::{path::Path, process::Stdio, time::Duration};

use tokio::process::Command;

use crate::Language;

const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

/// A tool that a build needs.
#[derive(Debug)]
pub struct Tool {
    pub name: &'static str,
    /// A shell command that succeeds if the tool works.
    probe: &'static str,
    /// A shell command that installs the tool on Debian 13. `tests/bare_machine.sh` runs it.
    pub install: &'static str,
}

const LINKER: Tool = Tool {
    name: "a C compiler",
    probe: "cc --version",
    install: "sudo apt-get install -y build-essential",
};
const RUST: Tool = Tool {
    name: "Rust 1.95 or later (before Debian 13, get it from https://rustup.rs)",
    probe: "[ $(cargo --version | cut -d. -f2) -ge 95 ]",
    install: "(command -v rustup || sudo apt-get install -y rustup) && rustup update stable",
};
const RUST_TARGET: Tool = Tool {
    name: "Rust's target wasm32-wasip2",
    probe: r#"[ -d "$(rustc --print target-libdir --target wasm32-wasip2)" ]"#,
    install: "rustup target add wasm32-wasip2",
};
const NODE: Tool = Tool {
    name: "Node.js 18 or later, with npm",
    probe: "command -v npm && node -e 'process.exit(+(parseInt(process.versions.node) < 18))'",
    install: "sudo apt-get install -y --no-install-recommends nodejs npm",
};
const PYTHON: Tool = Tool {
    name: "Python 3.11 or later, with venv",
    probe: "python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 11))'",
    install: "sudo apt-get install -y python3-venv",
};
const GO: Tool = Tool {
    name: "Go 1.24 or later (before Debian 13, get it from https://go.dev/dl)",
    probe: "[ $(go env GOVERSION | cut -d. -f2) -ge 24 ]",
    install: "sudo apt-get install -y --no-install-recommends golang-go",
};
const MAKE: Tool =
    Tool { name: "make", probe: "make --version", install: "sudo apt-get install -y make" };
const CLANG: Tool = Tool {
    name: "clang with a C library for WASI",
    probe: "echo 'int main() {}' | $CLANG --target=wasm32-wasi -include stdio.h -x c - -o /dev/null",
    install: "sudo apt-get install -y --no-install-recommends clang-19 lld-19 wasi-libc libclang-rt-19-dev-wasm32",
};
const LIBCXX: Tool = Tool {
    name: "a C++ library for WASI",
    probe: "echo 'int main() {}' | $CLANG --driver-mode=g++ --target=wasm32-wasi -include version -x c++ - -o /dev/null",
    install: "sudo apt-get install -y --no-install-recommends libc++-19-dev-wasm32 libc++abi-19-dev-wasm32",
};
/// Chooses the compiler as `stead.mk` in the SDK does.
const FIND_CLANG: &str = "CLANG=${WASM_CLANG:-$(command -v clang-19 || echo clang)}";

/// The tools of a language that don't work in a directory, in the order in which to install them.
pub async fn missing_tools(language: Language, directory: &Path) -> Vec<&'static Tool> {
    let tools: &[Tool] = match language {
        Language::Rust => &[LINKER, RUST, RUST_TARGET],
        Language::Ts | Language::Js => &[NODE],
        Language::Python => &[PYTHON],
        Language::Go => &[GO],
        Language::C => &[MAKE, CLANG],
        Language::Cpp => &[MAKE, CLANG, LIBCXX],
    };
    let mut missing = Vec::new();
    for tool in tools {
        if !succeeds(&format!("{FIND_CLANG}; {}", tool.probe), directory).await {
            missing.push(tool);
        }
    }
    missing
}

/// Whether a shell command succeeds. Its output is dropped.
pub async fn succeeds(script: &str, directory: &Path) -> bool {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", script]).current_dir(directory).stdin(Stdio::null()).kill_on_drop(true);
    matches!(tokio::time::timeout(PROBE_TIMEOUT, command.output()).await, Ok(Ok(output)) if output.status.success())
}
