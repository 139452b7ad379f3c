//! Writes a row of CSV or TSV.
//!
//! The writer of the crate `csv` quotes a cell only for the file's own delimiter. Spreadsheets also split at the other
//! usual delimiters, so the rest of `a;=1+1` would become a formula.

use crate::Delimiter;

/// The characters that need quotes, whatever the delimiter is.
const SPECIAL: [char; 6] = ['"', '\n', '\r', ',', ';', '\t'];

/// Appends the cells and a line break.
pub fn append(out: &mut String, delimiter: Delimiter, cells: impl Iterator<Item: AsRef<str>>) {
    let (delimiter, start) = (delimiter.as_char(), out.len());
    for (index, cell) in cells.enumerate() {
        out.extend((index > 0).then_some(delimiter));
        match cell.as_ref() {
            text if text.contains(SPECIAL) || text.contains(delimiter) => {
                out.extend(["\"", &text.replace('"', "\"\""), "\""]);
            }
            text => out.push_str(text),
        }
    }
    // Readers skip an empty line.
    out.push_str(if out.len() == start { "\"\"\n" } else { "\n" });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_quoted_for_every_usual_delimiter() {
        for (delimiter, cells, row) in [
            (Delimiter::COMMA, &["", "a b", "a;=1", "a\t=1"][..], ",a b,\"a;=1\",\"a\t=1\"\n"),
            (Delimiter::TAB, &["a,=1", "5\"", "\r"], "\"a,=1\"\t\"5\"\"\"\t\"\r\"\n"),
            (Delimiter::BAR, &["a|b", "a\nb"], "\"a|b\"|\"a\nb\"\n"),
            (Delimiter::COMMA, &[""], "\"\"\n"),
        ] {
            let mut out = String::from("first\n");
            append(&mut out, delimiter, cells.iter());
            assert_eq!(out, format!("first\n{row}"));
        }
    }
}
