//! The languages that have an SDK.

use std::path::Path;

use clap::ValueEnum;

/// The language of a project.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, serde::Serialize)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "clap would print the comments of variants in `--help`")]
pub enum Language {
    Rust,
    #[value(alias = "typescript")]
    Ts,
    #[value(alias = "javascript")]
    Js,
    #[value(alias = "py")]
    Python,
    Go,
    C,
    #[value(alias = "c++")]
    Cpp,
}

impl Language {
    /// Recognizes the language of a project by its files.
    pub fn detect(directory: &Path) -> Option<Self> {
        let markers = [
            ("Cargo.toml", Self::Rust),
            ("go.mod", Self::Go),
            ("requirements.txt", Self::Python),
            ("tsconfig.json", Self::Ts),
            ("package.json", Self::Js),
            ("src/entity.cpp", Self::Cpp),
            ("Makefile", Self::C),
        ];
        markers
            .into_iter()
            .find(|(file, _)| directory.join(file).is_file())
            .map(|(_, language)| language)
    }

    /// The value of `--lang`, which is also the name of the template.
    pub fn name(self) -> &'static str {
        match self {
            Self::Rust => "rust",
            Self::Ts => "ts",
            Self::Js => "js",
            Self::Python => "python",
            Self::Go => "go",
            Self::C => "c",
            Self::Cpp => "cpp",
        }
    }

    /// The language whose SDK this language uses.
    pub fn base(self) -> Self {
        match self {
            Self::Ts => Self::Js,
            Self::Cpp => Self::C,
            Self::Rust | Self::Js | Self::Python | Self::Go | Self::C => self,
        }
    }

    /// The SDK's directory in a project. Go gives `vendor` another meaning.
    pub fn sdk_directory(self) -> &'static str {
        if self == Self::Go { "third_party/stead-sdk" } else { "vendor/stead-sdk" }
    }

    /// The file with the entity in a new project.
    pub fn source_file(self) -> &'static str {
        match self {
            Self::Rust => "src/lib.rs",
            Self::Ts => "src/entity.ts",
            Self::Js => "src/entity.js",
            Self::Python => "entity.py",
            Self::Go => "entity.go",
            Self::C => "src/entity.c",
            Self::Cpp => "src/entity.cpp",
        }
    }

    /// The command that runs the native tests of a new project.
    pub fn test_command(self) -> &'static str {
        match self {
            Self::Rust => "cargo test",
            Self::Ts | Self::Js => "npm test",
            Self::Python => ".venv/bin/python -m unittest",
            Self::Go => "go test",
            Self::C | Self::Cpp => "make test",
        }
    }
}
