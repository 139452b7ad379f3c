//! Splits the text of an SQL file into statements and comments.

/// A part of an SQL file.
#[derive(Debug, PartialEq, Eq)]
pub enum Part<'a> {
    /// A comment. A comment within a statement precedes that statement.
    Comment(Comment<'a>),
    /// A statement without its semicolon.
    Statement {
        /// The text.
        sql: &'a str,
        /// The line on which it begins, from 1.
        line: usize,
    },
}

/// A comment in an SQL file.
#[derive(Debug, PartialEq, Eq)]
pub struct Comment<'a> {
    /// The text without `--`, or without `/*` and `*/`.
    pub text: &'a str,
    /// Whether the comment begins with `/*`.
    pub is_block: bool,
    /// Whether only white space precedes the comment in its line.
    pub is_own_line: bool,
    /// The line on which it begins, from 1.
    pub line: usize,
    /// The line of the statement that has no semicolon yet.
    pub within: Option<usize>,
}

/// Splits an SQL file.
///
/// # Errors
/// The line of a string or comment without end.
pub fn split(text: &str) -> Result<Vec<Part<'_>>, (usize, String)> {
    let bytes = text.as_bytes();
    let mut parts = Vec::new();
    let (mut position, mut line) = (0, 1);
    // The start and the line of the current statement.
    let mut statement: Option<(usize, usize)> = None;
    while let Some(byte) = bytes.get(position) {
        let rest = text.get(position..).unwrap_or_default();
        let within = statement.map(|(_, line)| line);
        let comment = |content, is_block| {
            let before = text.get(..position).unwrap_or_default();
            let last = before.chars().rfind(|c| *c == '\n' || !c.is_whitespace());
            let is_own_line = last.is_none_or(|last| last == '\n');
            Part::Comment(Comment { text: content, is_block, is_own_line, line, within })
        };
        let length = match byte {
            b'-' if rest.starts_with("--") => {
                let content =
                    rest.get(2..).and_then(|text| text.lines().next()).unwrap_or_default();
                parts.push(comment(content, false));
                content.len() + 2
            }
            b'/' if rest.starts_with("/*") => {
                let ended = rest.get(2..).and_then(|text| text.split_once("*/"));
                let (content, _) = ended.ok_or((line, "the comment has no end".to_owned()))?;
                parts.push(comment(content, true));
                content.len() + 4
            }
            b';' => {
                if let Some((start, line)) = statement.take() {
                    let sql = text.get(start..position).unwrap_or_default();
                    parts.push(Part::Statement { sql, line });
                }
                1
            }
            b'\'' | b'"' | b'`' | b'[' => {
                statement.get_or_insert((position, line));
                let end = if *byte == b'[' { b']' } else { *byte };
                let mut quoted = rest.bytes().skip(1);
                // A doubled quote ends one string and begins the next.
                let length = quoted.position(|byte| byte == end);
                length.ok_or((line, format!("the {} has no end", char::from(*byte))))? + 2
            }
            byte => {
                if !byte.is_ascii_whitespace() {
                    statement.get_or_insert((position, line));
                }
                1
            }
        };
        let end = position + length;
        let passed = bytes.get(position..end).unwrap_or_default();
        line += passed.iter().filter(|byte| **byte == b'\n').count();
        position = end;
    }
    if let Some((start, line)) = statement {
        let sql = text.get(start..).unwrap_or_default().trim_end();
        parts.push(Part::Statement { sql, line });
    }
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn statement(sql: &str, line: usize) -> Part<'_> {
        Part::Statement { sql, line }
    }

    #[test]
    fn statements_end_at_semicolons_outside_of_strings() {
        let text =
            "select ';', \"a;b\", [c;d], 'it''s; ' -- not; here\n/* nor; here */ ;\n\nselect 2";
        let mut parts = split(text).expect("complete");
        parts.retain(|part| !matches!(part, Part::Comment(_)));
        let first = "select ';', \"a;b\", [c;d], 'it''s; ' -- not; here\n/* nor; here */ ";
        assert_eq!(parts, [statement(first, 1), statement("select 2", 4)]);
    }

    #[test]
    fn incomplete_parts_are_errors() {
        for (text, line) in [("/*/ a", 1), ("\nselect 'a", 2), ("/* a", 1)] {
            assert_eq!(split(text).map_err(|(line, _)| line), Err(line), "{text:?}");
        }
    }
}
