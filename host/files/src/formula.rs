//! Keeps spreadsheets from taking a text for a formula, by an apostrophe before the text.

use std::borrow::Cow;

/// The cell for a text. Negative numbers stay as they are.
pub fn escape(text: &str) -> Cow<'_, str> {
    if needs_apostrophe(text) { format!("'{text}").into() } else { text.into() }
}

/// Reverses [`escape`].
pub fn unescape(cell: &mut String) {
    if cell.starts_with('\'') && needs_apostrophe(cell) {
        cell.remove(0);
    }
}

/// A text that looks escaped is escaped again, so that [`unescape`] can tell the two apart.
fn needs_apostrophe(text: &str) -> bool {
    let text = text.trim_start_matches('\'');
    // Some spreadsheets skip spaces, and take the full-width signs, too.
    let visible = text.trim_start_matches(|c: char| c.is_whitespace() || c.is_control());
    let has_sign = visible.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    (has_sign && !is_negative_number(text)) || text.starts_with(['\t', '\r'])
}

fn is_negative_number(text: &str) -> bool {
    let begins = text.strip_prefix('-').is_some_and(|rest| rest.starts_with(char::is_numeric));
    begins && text.replacen(',', ".", 1).parse::<f64>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_are_escaped_reversibly() {
        for text in ["=1+1", "+A1", "@SUM(A1)", "-2+3", "-A1", "-inf", " =1", "\tx", "\n=1", "'=1"]
        {
            let mut cell = escape(text).into_owned();
            assert_eq!(cell, format!("'{text}"));
            unescape(&mut cell);
            assert_eq!(cell, text);
        }
    }

    #[test]
    fn negative_numbers_and_other_texts_are_unchanged() {
        for text in ["-5", "-0.02", "-1,5", "-1e-7", "", "a=b", "'tis", "'-5", "007"] {
            let mut cell = escape(text).into_owned();
            assert_eq!(cell, text);
            unescape(&mut cell);
            assert_eq!(cell, text);
        }
    }
}
