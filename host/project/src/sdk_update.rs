//! Brings a project's copy of the SDK to the version in this program.
//!
//! Each file is replaced atomically, and the record last. So repeating an interrupted update
//! completes it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Read as _, Write as _},
    path::{Path, PathBuf},
};

use serde::Serialize;
use stead_terminal::{CliError, ExitCode};

use crate::{
    Language, embedded,
    sdk_record::{RECORD_FILE, SdkRecord, checksum},
};

/// Far more than any file of an SDK has.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// How many saved edits a file may have.
const BACKUPS_MAX: u32 = 100;

/// What an update does with a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileAction {
    /// The copy lacks the file.
    Add,
    /// The SDK's file has changed, and the user hasn't edited it.
    Replace,
    /// The SDK no longer has the file, and the user hasn't edited it.
    Remove,
    /// The user has edited the file, and the SDK's file hasn't changed.
    Keep,
    /// The user has edited the file, and the SDK has changed or dropped it.
    Conflict,
}

/// A file that differs from the SDK in this program.
#[derive(Debug, Serialize)]
pub struct FileChange {
    /// The path in the SDK's directory.
    pub path: String,
    /// What the update does with the file.
    pub action: FileAction,
    /// The file in the SDK's directory that has the user's version after a conflict.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
}

/// The differences between a project's copy and the SDK in this program.
#[derive(Debug)]
pub struct SdkUpdate {
    /// The language of the project.
    pub language: Language,
    /// The directory of the copy.
    pub directory: PathBuf,
    /// What the copy was made from.
    pub previous: SdkRecord,
    /// The SDK in this program.
    pub current: SdkRecord,
    /// The files that differ.
    pub changes: Vec<FileChange>,
}

impl FileAction {
    /// The name in tables and in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Add => "add",
            Self::Replace => "replace",
            Self::Remove => "remove",
            Self::Keep => "keep",
            Self::Conflict => "conflict",
        }
    }

    /// Decides by the checksums of a file: in the copy, in the copy's record, and in the new SDK.
    fn choose(found: Option<&String>, old: Option<&String>, new: Option<&String>) -> Option<Self> {
        match found {
            _ if found == new => None,
            None => Some(Self::Add),
            Some(_) if found == old && new.is_some() => Some(Self::Replace),
            Some(_) if found == old => Some(Self::Remove),
            Some(_) if old == new => Some(Self::Keep),
            Some(_) => Some(Self::Conflict),
        }
    }
}

impl Serialize for FileAction {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl SdkUpdate {
    /// Compares the copy in a project. Changes nothing.
    pub fn plan(project: &Path) -> Result<Self, CliError> {
        let (language, directory) = find_copy(project)?;
        let previous = match read_file(&directory, RECORD_FILE)? {
            Some(bytes) => SdkRecord::parse(&directory.join(RECORD_FILE), &bytes)?,
            None => SdkRecord::first_release(language),
        };
        let current = SdkRecord::current(language);
        let mut changes = Vec::new();
        for path in previous.files.keys().chain(current.files.keys()).collect::<BTreeSet<_>>() {
            let found = read_file(&directory, path)?.as_deref().map(checksum);
            let (old, new) = (previous.files.get(path), current.files.get(path));
            let Some(action) = FileAction::choose(found.as_ref(), old, new) else { continue };
            let is_conflict = action == FileAction::Conflict;
            let backup = is_conflict.then(|| unused_backup_name(&directory, path)).transpose()?;
            changes.push(FileChange { path: path.clone(), action, backup });
        }
        Ok(Self { language, directory, previous, current, changes })
    }

    /// Whether the update would change a file of the SDK.
    pub fn is_needed(&self) -> bool {
        self.changes.iter().any(|change| change.action != FileAction::Keep)
    }

    /// Makes the changes. In a conflict, the user's version is saved first.
    pub fn apply(&self) -> Result<(), CliError> {
        let sdk: BTreeMap<_, _> = embedded::sdk(self.language).collect();
        for change in self.changes.iter().filter(|change| change.action != FileAction::Keep) {
            let path = self.directory.join(&change.path);
            if let Some(backup) = &change.backup {
                let backup = self.directory.join(backup);
                fs::read(&path)
                    .and_then(|edited| replace_file(&backup, &edited))
                    .map_err(|error| CliError::file("write", &backup, &error))?;
            }
            let changed = match sdk.get(change.path.as_str()) {
                Some(contents) => replace_file(&path, contents),
                None => fs::remove_file(&path),
            };
            changed.map_err(|error| {
                CliError::file("update", &path, &error)
                    .hint("the SDK is updated in part; remove the cause and repeat the command")
            })?;
        }
        let record = self.directory.join(RECORD_FILE);
        replace_file(&record, &self.current.to_bytes())
            .map_err(|error| CliError::file("write", &record, &error))
    }
}

/// The language of a project, and the directory of its copy.
fn find_copy(project: &Path) -> Result<(Language, PathBuf), CliError> {
    fs::read_dir(project).map_err(|error| CliError::file("read", project, &error))?;
    let language = Language::detect(project).ok_or_else(|| {
        CliError::usage(format!("{} is not a project in a known language", project.display()))
            .hint("name the directory that `stead new` has created")
    })?;
    let directory = project.join(language.sdk_directory());
    if !directory.is_dir() {
        let message = format!("{} does not exist", directory.display());
        return Err(CliError::new(ExitCode::NotFound, message)
            .hint("an SDK that a package manager has installed is updated with that tool")
            .hint("to get a new copy, create the empty directory and repeat the command"));
    }
    Ok((language, directory))
}

/// Reads a file of the copy, if it exists.
fn read_file(directory: &Path, file: &str) -> Result<Option<Vec<u8>>, CliError> {
    let path = directory.join(file);
    // A link may lead to sources that other projects use.
    let mut parts = path.ancestors().take_while(|part| part.starts_with(directory));
    if let Some(link) = parts.find(|part| part.is_symlink()) {
        return Err(CliError::failed(format!("{} is a symbolic link", link.display()))
            .hint("nothing was changed; replace the link with a copy, or update its target"));
    }
    let mut bytes = Vec::new();
    let read = fs::File::open(&path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    match read {
        Ok(length) if length as u64 > FILE_BYTES_MAX => {
            Err(CliError::failed(format!("{} is too large for a file of the SDK", path.display()))
                .hint("nothing was changed; move the file elsewhere"))
        }
        Ok(_) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(CliError::file("read", &path, &error)),
    }
}

fn unused_backup_name(directory: &Path, file: &str) -> Result<String, CliError> {
    (1..=BACKUPS_MAX)
        .map(|number| format!("{file}.edited-{number}"))
        .find(|name| directory.join(name).symlink_metadata().is_err())
        .ok_or_else(|| {
            let path = directory.join(file);
            CliError::failed(format!("{} has {BACKUPS_MAX} saved edits", path.display()))
                .hint("delete those that you no longer need")
        })
}

/// Writes a file atomically. An existing file keeps its permissions: npm makes scripts executable.
fn replace_file(path: &Path, contents: &[u8]) -> io::Result<()> {
    let parent = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    fs::create_dir_all(parent)?;
    // Unlike tempfile's own, this file gets the usual permissions.
    let mut file = tempfile::Builder::new().make_in(parent, |path| fs::File::create_new(path))?;
    if let Ok(metadata) = fs::metadata(path) {
        file.as_file().set_permissions(metadata.permissions())?;
    }
    file.write_all(contents)?;
    file.as_file().sync_all()?;
    file.persist(path).map(drop).map_err(|error| error.error)
}
