//! Decodes a source, and splits it into lines that end with LF, CRLF or CR.

use std::io::{self, BufRead as _, BufReader, Read};

use encoding_rs::{UTF_8, UTF_16BE, UTF_16LE};
use encoding_rs_io::DecodeReaderBytesBuilder;
use stead_terminal::CliError;

use super::{options::Encoding, source::Source};

/// The longest row. It bounds the memory, for example after a quote that isn't closed.
pub const ROW_BYTES_MAX: usize = 16 << 20;
const BUFFER_BYTES: usize = 64 << 10;

/// A line of text.
pub struct Line {
    /// The number, from 1.
    pub number: u64,
    /// The text, without `ending`.
    pub text: String,
    /// The line break. The last line may have none.
    pub ending: &'static str,
}

/// The lines of a source.
pub struct Lines {
    pub source: Source,
    reader: BufReader<Box<dyn Read + Send>>,
    encoding: &'static encoding_rs::Encoding,
    count: u64,
}

impl Lines {
    /// Starts at the first line. A byte order mark overrides `encoding`.
    pub fn open(source: &Source, encoding: Option<Encoding>) -> Result<Self, CliError> {
        let head = source.head()?;
        let encoding = match (encoding_rs::Encoding::for_bom(&head), encoding, head.as_slice()) {
            (Some((marked, _)), ..) => marked,
            (None, Some(Encoding(given)), _) => given,
            (None, None, [0, _, ..]) => UTF_16BE,
            (None, None, [_, 0, ..]) => UTF_16LE,
            (None, None, _) => UTF_8,
        };
        let decoded = DecodeReaderBytesBuilder::new()
            .encoding(Some(encoding).filter(|encoding| *encoding != UTF_8))
            .utf8_passthru(true)
            .strip_bom(true)
            .build(source.bytes()?);
        let reader = BufReader::with_capacity(BUFFER_BYTES, Box::new(decoded) as _);
        Ok(Self { source: source.clone(), reader, encoding, count: 0 })
    }

    /// The next line that isn't blank.
    pub fn next_with_text(&mut self) -> Result<Option<Line>, CliError> {
        loop {
            match self.next()? {
                Some(line) if line.text.trim().is_empty() => {}
                line => return Ok(line),
            }
        }
    }

    /// The next line.
    pub fn next(&mut self) -> Result<Option<Line>, CliError> {
        let mut bytes = Vec::new();
        let ending = self.read_line(&mut bytes).map_err(|error| self.source.read_error(&error))?;
        if bytes.is_empty() && ending.is_empty() {
            return Ok(None);
        }
        self.count += 1;
        if bytes.len() > ROW_BYTES_MAX {
            let fault = format!("the line has more than {} MiB", ROW_BYTES_MAX >> 20);
            return Err(self.source.refusal(self.count, fault));
        }
        // The decoder of other encodings replaces what is malformed.
        let is_intact = |text: &String| self.encoding == UTF_8 || !text.contains('\u{fffd}');
        let text = String::from_utf8(bytes).ok().filter(is_intact).ok_or_else(|| {
            let fault = format!("the text is not {}", self.encoding.name());
            self.source.refusal(self.count, fault).hint(
                "name the encoding, as in --encoding windows-1252; or save the file as \"CSV UTF-8\"",
            )
        })?;
        Ok(Some(Line { number: self.count, text, ending }))
    }

    /// Returns the line's ending. Stops early if the line is too long.
    fn read_line(&mut self, line: &mut Vec<u8>) -> io::Result<&'static str> {
        while line.len() <= ROW_BYTES_MAX {
            let buffer = self.reader.fill_buf()?;
            let length = buffer.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
            let (text, rest) = buffer.split_at(length.unwrap_or(buffer.len()));
            let (length, end) = (text.len(), rest.first().copied());
            line.extend_from_slice(text);
            self.reader.consume(length + usize::from(end.is_some()));
            match end {
                Some(b'\n') => return Ok("\n"),
                Some(_) if self.reader.fill_buf()?.starts_with(b"\n") => {
                    self.reader.consume(1);
                    return Ok("\r\n");
                }
                Some(_) => return Ok("\r"),
                None if length == 0 => break,
                None => {}
            }
        }
        Ok("")
    }
}
