//! Creates a project from the embedded template and SDK.

use std::{
    io::Write as _,
    path::{Path, PathBuf},
};

use stead_terminal::CliError;

use crate::{
    Language, ProjectName, embedded,
    sdk_record::{RECORD_FILE, SdkRecord},
};

/// A project that was created.
#[derive(Debug)]
pub struct CreatedProject {
    /// The project's files, without the SDK.
    pub files: Vec<PathBuf>,
    /// The number of files of the SDK.
    pub sdk_files: usize,
}

/// A path in the project, and the contents of the file.
type File = (PathBuf, Vec<u8>);

/// Creates a project in a directory that is empty or doesn't exist.
pub fn create_project(
    name: &ProjectName,
    language: Language,
    directory: &Path,
) -> Result<CreatedProject, CliError> {
    match std::fs::read_dir(directory) {
        Ok(mut entries) => {
            if entries.next().is_some() {
                return Err(CliError::failed(format!("{} is not empty", directory.display()))
                    .hint("choose another name, or another directory with --path"));
            }
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        Err(error) => return Err(CliError::file("read", directory, &error)),
    }
    let (project, sdk) = (project_files(name, language), sdk_files(language));
    for (path, contents) in project.iter().chain(&sdk) {
        write_new_file(&directory.join(path), contents)?;
    }
    let files = project.into_iter().map(|(path, _)| path).collect();
    Ok(CreatedProject { files, sdk_files: sdk.len() })
}

fn project_files(name: &ProjectName, language: Language) -> Vec<File> {
    let fill = |text: &str| {
        text.replace("{{name}}", name.entity_type.as_str())
            .replace("{{Struct}}", &name.type_name)
            .replace("{{source}}", language.source_file())
            .replace("{{sdk}}", language.sdk_directory())
            .replace("{{test}}", language.test_command())
    };
    embedded::template(language)
        .map(|(path, contents)| {
            let path = match path.strip_suffix(".tmpl").unwrap_or(path) {
                // Named without a dot in the template, where git would apply it.
                "gitignore" => ".gitignore",
                path => path,
            };
            let contents = match std::str::from_utf8(contents) {
                Ok(text) => fill(text).into_bytes(),
                Err(_) => contents.to_vec(),
            };
            (PathBuf::from(path), contents)
        })
        .collect()
}

fn sdk_files(language: Language) -> Vec<File> {
    embedded::sdk(language)
        .map(|(path, contents)| (path, contents.to_vec()))
        .chain([(RECORD_FILE, SdkRecord::current(language).to_bytes())])
        .map(|(path, contents)| (Path::new(language.sdk_directory()).join(path), contents))
        .collect()
}

/// Writes a file that must not exist yet.
fn write_new_file(path: &Path, contents: &[u8]) -> Result<(), CliError> {
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent)
            .map_err(|error| CliError::file("create", parent, &error))?;
    }
    let file = std::fs::File::options().write(true).create_new(true).open(path);
    file.and_then(|mut file| file.write_all(contents))
        .map_err(|error| CliError::file("write", path, &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(name: &str) -> ProjectName {
        ProjectName::new(name).expect("a valid name")
    }

    fn text_of(files: &[File], path: &str) -> String {
        let found = files.iter().find(|(known, _)| known == Path::new(path));
        let (_, contents) = found.unwrap_or_else(|| panic!("{path} is missing"));
        String::from_utf8(contents.clone()).expect("text")
    }

    #[test]
    fn all_placeholders_of_the_template_are_replaced() {
        let project = project_files(&name("shopping-cart"), Language::Rust);
        for (path, contents) in &project {
            let (path, text) = (path.display(), String::from_utf8_lossy(contents));
            assert!(!text.contains("{{name}}") && !text.contains("{{Struct}}"), "{path}: {text}");
            assert!(!path.to_string().ends_with(".tmpl"), "{path}");
        }
        assert!(text_of(&project, "src/lib.rs").contains("stead_sdk::export!(ShoppingCart);"));
        assert!(text_of(&project, "Cargo.toml").contains("path = \"vendor/stead-sdk\""));
        assert!(text_of(&project, ".gitignore").contains("target"));
    }

    #[test]
    fn sdk_is_complete() {
        let sdk = sdk_files(Language::Rust);
        for (path, part) in [
            ("vendor/stead-sdk/Cargo.toml", "name = \"stead-sdk\""),
            ("vendor/stead-sdk/macros/Cargo.toml", "stead-sdk-macros"),
            ("vendor/stead-sdk/src/guest/bindings.rs", "stead:entity/guest"),
        ] {
            assert!(text_of(&sdk, path).contains(part), "{path}");
        }
    }

    #[test]
    fn manifest_of_the_template_is_valid() {
        let text = text_of(&project_files(&name("counter"), Language::Rust), "entity.toml");
        let manifest: stead_model::Manifest = toml::from_str(&text).expect("a manifest");
        assert_eq!(manifest.entity_type.as_str(), "counter");
    }

    #[test]
    fn existing_files_are_never_overwritten() {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::write(directory.path().join("existing"), "x").expect("written");
        let error = create_project(&name("counter"), Language::Rust, directory.path())
            .expect_err("not empty");
        assert!(error.message.contains("not empty"), "{}", error.message);
        assert_eq!(std::fs::read_dir(directory.path()).expect("readable").count(), 1);

        let new = directory.path().join("counter");
        let created = create_project(&name("counter"), Language::Rust, &new).expect("created");
        assert!(created.sdk_files > 5);
        assert!(new.join("src/lib.rs").is_file());
        assert!(
            create_project(&name("counter"), Language::Rust, &new).is_err(),
            "now the directory exists"
        );
    }
}
