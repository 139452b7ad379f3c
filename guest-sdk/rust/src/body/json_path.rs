//! Finds the field of a JSON text that contains a position.
//!
//! `serde_json` reports errors by line and column, but callers need the field. Tracking the field
//! while parsing would slow down every request. So after an error, the text before its position
//! is scanned again.

/// The deepest nesting that `serde_json` accepts.
const DEPTH_MAX: usize = 128;

/// The scan's position in one array or object.
enum Level<'a> {
    Array { index: usize, has_value: bool },
    Object { key: Option<&'a [u8]>, expects_key: bool },
}

/// Returns the path of the value at a line and column, such as `items[0].quantity`. Both count
/// from 1. The path of the whole body is empty.
pub fn path_at(body: &[u8], line: usize, column: usize) -> String {
    let text = body.get(..offset_of(body, line, column)).unwrap_or(body);
    let mut levels: Vec<Level> = Vec::new();
    let mut position = 0;
    while let Some(&byte) = text.get(position) {
        let begin = position;
        position += 1;
        match (byte, levels.last_mut()) {
            (b' ' | b'\t' | b'\n' | b'\r', _) => continue,
            (b'}' | b']', _) => {
                levels.pop();
                continue;
            }
            (b',', Some(Level::Array { index, has_value })) => {
                (*index, *has_value) = (*index + 1, false);
                continue;
            }
            (b',', Some(Level::Object { key, expects_key })) => {
                (*key, *expects_key) = (None, true);
                continue;
            }
            (b'"', level) => {
                position = end_of_string(text, position);
                if let Some(Level::Object { key, expects_key: expects_key @ true }) = level {
                    *expects_key = false;
                    *key = text.get(begin + 1..position.saturating_sub(1).max(begin + 1));
                    continue;
                }
            }
            (_, _) => {}
        }
        if let Some(Level::Array { has_value, .. }) = levels.last_mut() {
            *has_value = true;
        }
        match byte {
            _ if levels.len() >= DEPTH_MAX => break,
            b'[' => levels.push(Level::Array { index: 0, has_value: false }),
            b'{' => levels.push(Level::Object { key: None, expects_key: true }),
            _ => {}
        }
    }
    format_path(&levels)
}

fn format_path(levels: &[Level]) -> String {
    let mut path = String::new();
    for level in levels {
        match level {
            Level::Array { index, has_value: true } => path.push_str(&format!("[{index}]")),
            Level::Object { key: Some(key), .. } => {
                if !path.is_empty() {
                    path.push('.');
                }
                path.push_str(&String::from_utf8_lossy(key));
            }
            Level::Array { has_value: false, .. } | Level::Object { key: None, .. } => {}
        }
    }
    path
}

/// The number of bytes up to and including this position.
fn offset_of(body: &[u8], line: usize, column: usize) -> usize {
    let before: usize = body
        .split_inclusive(|byte| *byte == b'\n')
        .take(line.saturating_sub(1))
        .map(<[u8]>::len)
        .sum();
    before.saturating_add(column)
}

/// The offset behind a string's closing quote, or the end of the text.
pub fn end_of_string(text: &[u8], mut position: usize) -> usize {
    while let Some(byte) = text.get(position) {
        match byte {
            b'"' => return position + 1,
            b'\\' => position += 2,
            _ => position += 1,
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the path at the end of `text`.
    #[track_caller]
    fn check(text: &str, path: &str) {
        let line = text.lines().count();
        let column = text.lines().last().map_or(0, str::len);
        let body = format!("{text} and whatever follows ]}}");
        assert_eq!(path_at(body.as_bytes(), line, column), path, "{text}");
    }

    #[test]
    fn path_names_the_field_of_the_last_value() {
        check(r#"{"a":"x""#, "a");
        check(r#"{"a":"x","#, "");
        check(r#"{"a":"x","b"#, "");
        check(r#"{"a":"x","b""#, "b");
        check(r#"{"a":{"b":[1,{"c":-1"#, "a.b[1].c");
        check(r#"{"a":{"b":[1,{"c":-1}"#, "a.b[1]");
        check(r#"{"a":{"b":[1,{"c":-1}]"#, "a.b");
        check(r#"{"a":{"b":[1,{"c":-1}]}"#, "a");
        check(r#"{"a":[]}"#, "");
        check("[[1],\n [2,\n  x", "[1][1]");
    }

    #[test]
    fn opened_container_is_not_part_of_the_path() {
        check(r#"{"a":["#, "a");
        check(r#"{"a":{"#, "a");
        check(r#"{"a":[["#, "a[0]");
    }

    #[test]
    fn brackets_in_strings_are_ignored() {
        check(r#"{"a}\"":"]}\\","b":[",",0"#, "b[1]");
    }

    #[test]
    fn position_beyond_the_end_is_the_end() {
        assert_eq!(path_at(b"{\"a\":1", 7, 900), "a");
        assert_eq!(path_at(b"{\"a\":1", 1, usize::MAX), "a");
        assert_eq!(path_at(b"", 0, 0), "");
    }

    #[test]
    fn random_bytes_never_panic() {
        let pieces: &[&[u8]] = &[b"{", b"}", b"[", b"]", b"\"", b"\\", b",", b":", b"a", b"\xff"];
        let mut state = 1_u64;
        for _ in 0..20_000 {
            let mut body = Vec::new();
            for _ in 0..12 {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                let pick = (state >> 33) as usize % pieces.len();
                body.extend_from_slice(pieces[pick]);
            }
            for column in 0..14 {
                path_at(&body, 1, column);
            }
        }
        assert!(path_at(&b"[".repeat(100_000), 1, 100_000).len() < 1_000);
    }
}
