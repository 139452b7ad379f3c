//! Where an export goes. A file gets its name only when it is complete.

use std::{
    fs::{File, Permissions},
    io::{self, Write as _},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use flate2::{Compression, write::GzEncoder};
use stead_terminal::{CliError, Screen, text_file::has_extension};
use tempfile::TempPath;

/// Standard output or a file.
pub struct Output(Destination);

enum Destination {
    Screen(Screen),
    File(OutputFile),
}

struct OutputFile {
    path: PathBuf,
    file: File,
    /// Compresses into a buffer, so that an export that fails doesn't get the trailer of a complete one.
    gzip: Option<GzEncoder<Vec<u8>>>,
    /// The file's name until it is complete. `None` for a pipe or a device.
    partial: Option<TempPath>,
    may_replace: bool,
}

impl Output {
    /// Standard output.
    pub fn screen(screen: Screen) -> Self {
        Self(Destination::Screen(screen))
    }

    /// A file, which is compressed if its name ends with `.gz`.
    pub fn file(path: &Path, may_replace: bool) -> Result<Self, CliError> {
        if path.is_file() && !may_replace {
            let message = format!("{} exists", path.display());
            return Err(CliError::usage(message).hint("--force replaces it"));
        }
        let gzip =
            has_extension(path, "gz").then(|| GzEncoder::new(Vec::new(), Compression::default()));
        // A link keeps pointing to the file.
        let real = path.canonicalize().unwrap_or_else(|_| path.into());
        let (file, partial) = open(&real).map_err(|error| CliError::file("write", path, &error))?;
        Ok(Self(Destination::File(OutputFile { path: real, file, gzip, partial, may_replace })))
    }

    /// Writes whole characters.
    pub(super) fn write(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        match &mut self.0 {
            Destination::Screen(screen) => screen.bytes(bytes),
            Destination::File(output) => {
                output.write(bytes).map_err(|error| CliError::file("write", &output.path, &error))
            }
        }
    }

    /// Gives a file its name. An output that is dropped instead leaves no file.
    pub(super) fn finish(self) -> Result<(), CliError> {
        let Destination::File(output) = self.0 else { return Ok(()) };
        let path = output.path.clone();
        output.finish().map_err(|error| CliError::file("write", &path, &error))
    }
}

fn open(path: &Path) -> io::Result<(File, Option<TempPath>)> {
    let existing = path.metadata().ok();
    if existing.as_ref().is_some_and(|metadata| !metadata.is_file()) {
        return Ok((File::options().write(true).open(path)?, None));
    }
    let permissions = existing.map_or(Permissions::from_mode(0o666), |old| old.permissions());
    let partial = tempfile::Builder::new()
        .prefix("stead-export-")
        .suffix(".partial")
        .permissions(permissions)
        .tempfile_in(path.parent().unwrap_or(Path::new(".")))?;
    let (file, name) = partial.into_parts();
    Ok((file, Some(name)))
}

impl OutputFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let Some(gzip) = &mut self.gzip else { return self.file.write_all(bytes) };
        gzip.write_all(bytes)?;
        self.file.write_all(&std::mem::take(gzip.get_mut()))
    }

    fn finish(mut self) -> io::Result<()> {
        if let Some(gzip) = self.gzip {
            self.file.write_all(&gzip.finish()?)?;
        }
        let Some(partial) = self.partial else { return Ok(()) };
        self.file.sync_all()?;
        match self.may_replace {
            true => Ok(partial.persist(&self.path)?),
            false => Ok(partial.persist_noclobber(&self.path)?),
        }
    }
}
