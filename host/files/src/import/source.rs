//! The bytes of the file to import, which are read several times.

use std::{
    fs::File,
    io::{self, BufReader, Read},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::SystemTime,
};

use stead_terminal::CliError;

use super::gzip::Members;

const GZIP: &[u8] = b"\x1f\x8b";
const SAVE_AS_CSV: &str = "save the sheet as \"CSV UTF-8\"; or unpack the archive";
const UNPACK: &str = "unpack it, for example into `stead import -`; only gzip is read directly";

/// Files that are given by mistake: where their signature is, the signature, what they are, and what to do.
const FOREIGN_FORMATS: [(usize, &[u8], &str, &str); 10] = [
    (0, b"PK\x03\x04", "a workbook (.xlsx, .ods) or a ZIP archive", SAVE_AS_CSV),
    (0, b"\xd0\xcf\x11\xe0", "an Excel workbook (.xls)", SAVE_AS_CSV),
    (0, b"PAR1\x15", "a Parquet file", "convert it to CSV or JSON Lines"),
    (0, b"\x28\xb5\x2f\xfd", "compressed with zstd", UNPACK),
    (0, b"\xfd7zXZ", "compressed with xz", UNPACK),
    (4, b"1AY&SY", "compressed with bzip2", UNPACK),
    (0, GZIP, "compressed twice", UNPACK),
    (257, b"ustar\0", "a tar archive", UNPACK),
    (257, b"ustar  \0", "a tar archive", UNPACK),
    (0, b"\xff\xfe\0\0", "in UTF-32", "save it as UTF-8"),
];
/// Covers all signatures.
const HEAD_BYTES: u64 = 512;

/// An open file, or a copy of a pipe's content.
#[derive(Clone)]
pub struct Source {
    file: Arc<File>,
    /// `None` for a pipe.
    path: Option<PathBuf>,
    name: String,
    stamp: Stamp,
}

/// The length and the time of the last change.
type Stamp = (u64, SystemTime);

impl Source {
    /// Opens a file, or standard input for `-`. A pipe is copied to a temporary file.
    pub fn open(path: &Path) -> Result<Self, CliError> {
        if path == Path::new("-") {
            return Self::spool(io::stdin().lock(), "standard input");
        }
        let failed = |error| CliError::file("read", path, &error);
        let (file, name) = (File::open(path).map_err(failed)?, path.display().to_string());
        match file.metadata().map_err(failed)?.file_type() {
            kind if kind.is_dir() => Err(failed(io::ErrorKind::IsADirectory.into())),
            kind if kind.is_file() => Self::new(file, Some(path.into()), name).map_err(failed),
            _ => Self::spool(file, &name),
        }
    }

    pub(super) fn spool(mut pipe: impl Read, name: &str) -> Result<Self, CliError> {
        let copy = tempfile::tempfile().and_then(|mut file| {
            io::copy(&mut pipe, &mut file)?;
            Self::new(file, None, name.into())
        });
        copy.map_err(|error| {
            CliError::failed(format!("could not copy {name} to a temporary file: {error}"))
                .hint("TMPDIR names the directory for the copy")
        })
    }

    fn new(file: File, path: Option<PathBuf>, name: String) -> io::Result<Self> {
        Ok(Self { stamp: stamp(&file)?, file: Arc::new(file), path, name })
    }

    /// The name for messages.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The path, unless the source is a pipe.
    pub fn path(&self) -> Option<&Path> {
        self.path.as_deref()
    }

    /// Reads from the start, without the compression.
    pub(super) fn bytes(&self) -> Result<Box<dyn Read + Send>, CliError> {
        let stored = || Reader { source: self.clone(), offset: 0 };
        let mut signature = Vec::new();
        stored().take(2).read_to_end(&mut signature).map_err(|error| self.read_error(&error))?;
        Ok(match signature == GZIP {
            true => Box::new(Members::new(BufReader::new(stored()))),
            false => Box::new(stored()),
        })
    }

    /// The first bytes. Fails if they show that the file is no text.
    pub(super) fn head(&self) -> Result<Vec<u8>, CliError> {
        let mut head = Vec::new();
        let read = self.bytes()?.take(HEAD_BYTES).read_to_end(&mut head);
        read.map_err(|error| self.read_error(&error))?;
        let is_at =
            |offset, signature| head.get(offset..).is_some_and(|s: &[u8]| s.starts_with(signature));
        match FOREIGN_FORMATS.iter().find(|(offset, signature, ..)| is_at(*offset, signature)) {
            Some((.., kind, advice)) => {
                Err(CliError::usage(format!("{} is {kind}", self.name)).hint(*advice))
            }
            None => Ok(head),
        }
    }

    pub(super) fn read_error(&self, error: &io::Error) -> CliError {
        use io::ErrorKind::{InvalidData, InvalidInput, UnexpectedEof};
        match error.kind() {
            UnexpectedEof | InvalidInput | InvalidData => {
                let name = &self.name;
                CliError::usage(format!("{name} is a truncated or damaged gzip file: {error}"))
                    .hint("copy or compress the file again")
            }
            _ => CliError::file("read", self.name.as_ref(), error),
        }
    }

    /// The error for a fault in a line that concerns the whole file.
    pub(super) fn refusal(&self, line: u64, fault: impl std::fmt::Display) -> CliError {
        CliError::usage(format!("{}, line {line}: {fault}", self.name))
    }
}

fn stamp(file: &File) -> io::Result<Stamp> {
    let metadata = file.metadata()?;
    Ok((metadata.len(), metadata.modified()?))
}

struct Reader {
    source: Source,
    offset: u64,
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.file.read_at(buffer, self.offset)?;
        // Otherwise new rows would be sent under the identity of the old content.
        if stamp(&self.source.file)? != self.source.stamp {
            return Err(io::Error::other("it has changed during the import"));
        }
        self.offset += count as u64;
        Ok(count)
    }
}
