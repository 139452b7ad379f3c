//! Builds the component of a project.

use std::{
    path::{Path, PathBuf},
    process::Stdio,
};

use stead_terminal::{CliError, ExitCode, Screen};
use tokio::process::Command;

use crate::{Language, Project, read_component, toolchain};

/// Where the compilers of Go, C and C++ leave their module.
const MODULE_FILE: &str = "build/module.wasm";
/// The component of all languages except Rust.
const COMPONENT_FILE: &str = "build/entity.wasm";

/// Builds a project with `command`, or else with the tools of its language. Returns the component's file. The output of the
/// tools goes to standard error.
pub async fn build(
    project: &Project,
    command: Option<&str>,
    screen: &Screen,
) -> Result<PathBuf, CliError> {
    let builder = Builder { project, screen };
    if let Some(command) = command {
        builder.run(command).await?;
        return project.newest_component(None);
    }
    let Some(language) = Language::detect(&project.directory) else {
        return Err(CliError::usage(format!(
            "{} is not a project in a known language",
            project.directory.display()
        ))
        .hint("`stead new NAME` creates a project; --build-command builds any other"));
    };
    match builder.build(language).await {
        Ok(component) => Ok(component),
        Err(error) => {
            let missing = toolchain::missing_tools(language, &project.directory).await;
            Err(missing.iter().fold(error, |error, tool| {
                error.hint(format!("install {}: {}", tool.name, tool.install))
            }))
        }
    }
}

struct Builder<'a> {
    project: &'a Project,
    screen: &'a Screen,
}

impl Builder<'_> {
    async fn build(&self, language: Language) -> Result<PathBuf, CliError> {
        match language {
            Language::Rust => return self.cargo().await,
            Language::Ts | Language::Js => {
                self.install(
                    &["package.json", "vendor/stead-sdk/package.json"],
                    "node_modules",
                    "npm install --no-audit --no-fund --loglevel error",
                )
                .await?;
                self.run("npm run --silent build").await?;
            }
            Language::Python => {
                let install = "python3 -m venv .venv && .venv/bin/pip install -q --disable-pip-version-check -r requirements.txt";
                let lists = ["requirements.txt", "vendor/stead-sdk/pyproject.toml"];
                self.install(&lists, ".venv", install).await?;
                self.run(&format!(".venv/bin/python -m stead.build entity {COMPONENT_FILE}"))
                    .await?;
            }
            Language::Go => {
                self.run(&format!("GOOS=wasip1 GOARCH=wasm go build -buildmode=c-shared -trimpath -buildvcs=false -o {MODULE_FILE}")).await?;
                self.componentize()?;
            }
            Language::C | Language::Cpp => {
                self.run("make --silent").await?;
                self.componentize()?;
            }
        }
        self.project.newest_component(None)
    }

    async fn cargo(&self) -> Result<PathBuf, CliError> {
        let project = self.project;
        let has_tool = project.uses_cargo_component()
            && toolchain::succeeds("cargo component --version", &project.directory).await;
        let (command, target) = match has_tool {
            true => ("cargo component build --release", "wasm32-wasip1"),
            false => ("cargo build --release --target wasm32-wasip2", "wasm32-wasip2"),
        };
        self.run(command).await?;
        // The project's Cargo configuration may choose another target.
        project.newest_component(Some(target)).or_else(|_| project.newest_component(None))
    }

    /// Installs packages into `directory`, unless the files that list them are the same as last time.
    async fn install(
        &self,
        [project_list, sdk_list]: &[&str; 2],
        directory: &str,
        command: &str,
    ) -> Result<(), CliError> {
        let (list, installed) =
            (self.path(project_list), self.path(directory).join(".stead-installed"));
        let mut wanted =
            std::fs::read(&list).map_err(|error| CliError::file("read", &list, &error))?;
        // `stead sdk update` can change the SDK's packages. A project need not have a copy of the SDK.
        wanted.extend(std::fs::read(self.path(sdk_list)).unwrap_or_default());
        if std::fs::read(&installed).is_ok_and(|installed| installed == wanted) {
            return Ok(());
        }
        self.run(command).await?;
        // A member of an npm workspace has no such directory. Its packages are checked for each build.
        let _ = std::fs::write(&installed, &wanted);
        Ok(())
    }

    fn componentize(&self) -> Result<(), CliError> {
        let (component, path) =
            (read_component(&self.path(MODULE_FILE))?, self.path(COMPONENT_FILE));
        std::fs::write(&path, component.bytes)
            .map_err(|error| CliError::file("write", &path, &error))
    }

    async fn run(&self, command: &str) -> Result<(), CliError> {
        self.screen.detail(command);
        let failure =
            |reason: String| CliError::new(ExitCode::BuildFailed, format!("`{command}` {reason}"));
        let status = Command::new("/bin/sh")
            .args(["-c", command])
            .current_dir(&self.project.directory)
            .stdin(Stdio::null())
            .stdout(std::io::stderr())
            .kill_on_drop(true)
            .status()
            .await
            .map_err(|error| failure(format!("could not be started: {error}")))?;
        if status.success() { Ok(()) } else { Err(failure(format!("failed ({status})"))) }
    }

    fn path(&self, relative: impl AsRef<Path>) -> PathBuf {
        self.project.directory.join(relative)
    }
}
