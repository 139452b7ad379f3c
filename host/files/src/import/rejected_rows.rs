//! Writes rejected rows with their lines and reasons, in a form that can be corrected and imported.

use std::{
    fs::{self, File},
    io::{self, BufReader, Read as _, Write as _},
    path::{Path, PathBuf},
};

use stead_terminal::{CliError, text_file::has_extension};

use super::{
    rows::{LINE_COLUMN, Layout, REASON_COLUMN, Row, RowContent, TEXT_MEMBER},
    source::Source,
};
use crate::{Delimiter, JsonObject, formula, table_row};

/// How many numbered names are tried if a name is taken.
const NAMES_MAX: u32 = 1_000;

/// The file of rejected rows. It is created with the first row, and never in place of other data.
pub struct RejectedRows {
    wanted: PathBuf,
    layout: Layout,
    /// The open file, and the number in its name.
    file: Option<(File, u32)>,
}

impl RejectedRows {
    /// The name in the working directory, such as `orders.rejected.csv` for `orders.csv.gz`.
    pub fn default_path(source: &Source, layout: &Layout) -> PathBuf {
        let path = source.path().unwrap_or(Path::new("stdin"));
        let path = if has_extension(path, "gz") { path.with_extension("") } else { path.into() };
        let mut name = path.file_stem().unwrap_or_default().to_owned();
        name.push(match layout {
            Layout::Table { delimiter: Delimiter::TAB, .. } => ".rejected.tsv",
            Layout::Table { .. } => ".rejected.csv",
            Layout::JsonLines => ".rejected.jsonl",
        });
        name.into()
    }

    /// Checks that the file can be created.
    pub fn new(path: PathBuf, layout: Layout) -> Result<Self, CliError> {
        let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        let probe = match is_special(&path) {
            true if path.is_dir() => Err(io::ErrorKind::IsADirectory.into()),
            true => Ok(()),
            false => tempfile::tempfile_in(directory.unwrap_or(Path::new("."))).map(drop),
        };
        probe.map_err(|error| write_error(&path, &error))?;
        Ok(Self { wanted: path, layout, file: None })
    }

    /// Appends a row. There is no buffer that an interruption could lose.
    pub fn write(&mut self, row: &Row, reason: &str) -> Result<(), CliError> {
        self.append(row, reason).map_err(|error| write_error(&self.wanted, &error))
    }

    fn append(&mut self, row: &Row, reason: &str) -> io::Result<()> {
        let text = match (&row.content, &self.layout) {
            (RowContent::Cells(cells), Layout::Table { delimiter, .. }) => {
                table_line(*delimiter, [&row.line.to_string(), reason], cells)
            }
            (RowContent::Cells(_), Layout::JsonLines) => unreachable!("JSON Lines has no cells"),
            (RowContent::Json(text), _) => json_line(row.line, reason, text),
        };
        let (file, _) = match self.file.take() {
            Some(open) => self.file.insert(open),
            None => self.file.insert(self.create()?),
        };
        file.write_all(text.as_bytes())
    }

    fn create(&self) -> io::Result<(File, u32)> {
        let (mut file, number) = match is_special(&self.wanted) {
            true => (File::options().write(true).open(&self.wanted)?, 1),
            false => self.create_numbered()?,
        };
        if let Layout::Table { delimiter, header } = &self.layout {
            // Without the byte order mark, Excel doesn't read UTF-8.
            file.write_all("\u{feff}".as_bytes())?;
            file.write_all(
                table_line(*delimiter, [LINE_COLUMN, REASON_COLUMN], header).as_bytes(),
            )?;
        }
        Ok((file, number))
    }

    fn create_numbered(&self) -> io::Result<(File, u32)> {
        for number in 1..=NAMES_MAX {
            match File::create_new(self.path(number)) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                created => return Ok((created?, number)),
            }
        }
        Err(io::ErrorKind::AlreadyExists.into())
    }

    fn path(&self, number: u32) -> PathBuf {
        if number == 1 {
            return self.wanted.clone();
        }
        let mut name = self.wanted.file_stem().unwrap_or_default().to_owned();
        name.push(format!("-{number}"));
        let extension = self.wanted.extension().unwrap_or_default();
        self.wanted.with_file_name(name).with_added_extension(extension)
    }

    /// Returns the path, if a row was written.
    ///
    /// The file replaces those of earlier attempts that have nothing but its first rows. Otherwise a user could
    /// correct and import a row twice.
    pub fn finish(mut self) -> Result<Option<PathBuf>, CliError> {
        let Some((_, number)) = self.file.take() else { return Ok(None) };
        let mut path = self.path(number);
        for earlier in (1..number).rev().map(|number| self.path(number)) {
            if is_start_of(&earlier, &path).unwrap_or(false) {
                fs::rename(&path, &earlier).map_err(|error| write_error(&earlier, &error))?;
                path = earlier;
            }
        }
        Ok(Some(path))
    }
}

/// Whether something else than a file has the name, such as `/dev/null`.
fn is_special(path: &Path) -> bool {
    path.metadata().is_ok_and(|metadata| !metadata.is_file())
}

fn is_start_of(start: &Path, whole: &Path) -> io::Result<bool> {
    if !start.symlink_metadata()?.is_file() {
        return Ok(false);
    }
    let mut whole = BufReader::new(File::open(whole)?).bytes();
    for byte in BufReader::new(File::open(start)?).bytes() {
        if whole.next().transpose()? != Some(byte?) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn write_error(path: &Path, error: &io::Error) -> CliError {
    CliError::file("write", path, error).hint("--rejected FILE names the file of rejected rows")
}

fn table_line(delimiter: Delimiter, first: [&str; 2], cells: &[String]) -> String {
    let (mut line, cells) = (String::new(), cells.iter().map(String::as_str));
    table_row::append(&mut line, delimiter, first.into_iter().chain(cells).map(formula::escape));
    line
}

fn json_line(line: u64, reason: &str, text: &str) -> String {
    let mut object = JsonObject::default();
    object.push(LINE_COLUMN, &line);
    object.push(REASON_COLUMN, reason);
    match serde_json::from_str(text) {
        Ok(JsonObject(mut members)) => {
            members.retain(|(name, _)| name != LINE_COLUMN && name != REASON_COLUMN);
            object.0.append(&mut members);
        }
        Err(_) => object.push(TEXT_MEMBER, text),
    }
    format!("{object}\n")
}
