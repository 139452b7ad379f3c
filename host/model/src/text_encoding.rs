//! Text as editors and shells save it: UTF-8 with or without a byte order mark, and UTF-16.

use std::borrow::Cow;

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

/// The bytes are no text in a known encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    /// Probably an encoding with one byte for each character, such as Windows-1252.
    #[error("line {line} is not UTF-8; save the text as UTF-8")]
    NotUtf8 {
        /// The first such line, from 1.
        line: usize,
    },
    /// The bytes begin as UTF-16 does.
    #[error("the text is damaged UTF-16, or UTF-32; save it as UTF-8")]
    NotUtf16,
}

/// The bytes without the byte order mark of UTF-8.
#[must_use]
pub fn without_byte_order_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(UTF8_MARK).unwrap_or(bytes)
}

/// Whether the bytes begin as UTF-16 does.
#[must_use]
pub fn is_utf16(bytes: &[u8]) -> bool {
    utf16_units(bytes).is_some()
}

/// Decodes text, without its byte order mark.
///
/// # Errors
/// If it is neither UTF-8 nor UTF-16.
pub fn decode_text(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    if let Some((units, read_unit)) = utf16_units(bytes) {
        let (units, rest) = units.as_chunks();
        let text = char::decode_utf16(units.iter().copied().map(read_unit));
        let text = text.collect::<Result<String, _>>().ok();
        let text = text.filter(|text| rest.is_empty() && !text.contains('\0'));
        return text.map(Cow::Owned).ok_or(EncodingError::NotUtf16);
    }
    let bytes = without_byte_order_mark(bytes);
    str::from_utf8(bytes).map(Cow::Borrowed).map_err(|error| {
        let before = bytes.iter().take(error.valid_up_to());
        EncodingError::NotUtf8 { line: before.filter(|byte| **byte == b'\n').count() + 1 }
    })
}

type ReadUnit = fn([u8; 2]) -> u16;

/// The code units of UTF-16, and their byte order. Without a mark, the first character must be ASCII.
fn utf16_units(bytes: &[u8]) -> Option<(&[u8], ReadUnit)> {
    match bytes {
        [0xff, 0xfe, units @ ..] => Some((units, u16::from_le_bytes)),
        [0xfe, 0xff, units @ ..] => Some((units, u16::from_be_bytes)),
        [0, _, ..] => Some((bytes, u16::from_be_bytes)),
        [_, 0, ..] => Some((bytes, u16::from_le_bytes)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_encoding_gives_the_same_text() {
        let text = "{\"név\": \"🫖\"}\r\n";
        for marked in [text.to_owned(), format!("\u{feff}{text}")] {
            let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [marked.as_bytes(), &little, &big] {
                assert_eq!(decode_text(bytes).as_deref(), Ok(text), "{bytes:?}");
            }
        }
    }

    #[test]
    fn other_encodings_are_refused() {
        assert_eq!(decode_text(b"a\nb\nn\xe9v"), Err(EncodingError::NotUtf8 { line: 3 }));
        for bytes in [&b"\xff\xfea\0b"[..], b"\xff\xfe\0\0a\0\0\0", b"\xff\xfe\0\xd8a\0"] {
            assert_eq!(decode_text(bytes), Err(EncodingError::NotUtf16), "{bytes:?}");
        }
    }
}
