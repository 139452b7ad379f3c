//! Numbers, ids and untrusted text as people read them.

/// Formats a count with thousands separators: `1,234,567`.
pub fn format_count(count: u64) -> String {
    let digits = count.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a number of bytes, rounded: `1.5 KiB`.
pub fn format_bytes(count: u64) -> String {
    bytesize::ByteSize(count).display().iec().to_string()
}

/// The first eight digits of a node id. Users can name a node by them.
pub fn short_id(node: &str) -> &str {
    node.get(..8).unwrap_or(node)
}

/// Lists the names of at least one node: `node 1`, or `nodes 1, 2`.
pub fn list_nodes<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names: Vec<&str> = names.collect();
    let noun = if names.len() == 1 { "node" } else { "nodes" };
    format!("{noun} {}", names.join(", "))
}

/// Escapes control characters, so that untrusted text can't control the terminal.
pub fn escape_controls(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_control(c) && c != '\n' {
            escaped.extend(c.escape_default());
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Escapes the control characters that JSON allows in strings. The value stays the same.
pub(super) fn escape_json_controls(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        if is_control(c) && !c.is_ascii_whitespace() {
            escaped.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Whether a character can begin a line, command a terminal, or reverse the text after it.
pub fn is_control(c: char) -> bool {
    c.is_control() && c != '\t' || matches!(c, '\u{2028}' | '\u{2029}' | '\u{202d}' | '\u{202e}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted_for_people() {
        assert_eq!(format_count(0), "0");
        assert_eq!(format_count(999), "999");
        assert_eq!(format_count(1_000), "1,000");
        assert_eq!(format_count(1_234_567), "1,234,567");
        assert_eq!(format_bytes(17), "17 B");
        assert_eq!(format_bytes(1_023), "1023 B");
        assert_eq!(format_bytes(1 << 20), "1.0 MiB");
        assert_eq!(format_bytes(1_536), "1.5 KiB");
        assert_eq!(format_bytes(64 << 20), "64.0 MiB");
    }

    #[test]
    fn control_characters_are_escaped_except_line_breaks() {
        assert_eq!(escape_controls("a\x1b[31mb\r\nc"), "a\\u{1b}[31mb\\r\nc");
        let harmless = "é\t\"שלום\" \\ 👩\u{200d}🚀";
        assert_eq!(escape_controls(harmless), harmless);
        assert_eq!(escape_json_controls("[\n\"\u{9b}é\"]"), "[\n\"\\u009bé\"]");
    }
}
