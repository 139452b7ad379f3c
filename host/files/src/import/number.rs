//! Rewrites numbers as people and spreadsheets write them to JSON, digit by digit.

use super::options::DecimalMark;

/// Separators of thousands that are no decimal mark anywhere.
const SPACERS: [char; 5] = [' ', '\u{a0}', '\u{202f}', '\'', '’'];
/// From this power of ten, spreadsheets save numbers with an exponent, and drop digits.
const SHORTENED_EXPONENT_MIN: u32 = 11;

/// The JSON for a number. `None` if the text is no number.
pub fn to_json(text: &str, mark: DecimalMark) -> Option<String> {
    let (decimal, thousands) = match mark {
        DecimalMark::Point => ('.', ','),
        DecimalMark::Comma => (',', '.'),
    };
    let (sign, unsigned) = split_sign(text);
    let (mantissa, exponent) =
        unsigned.split_at(unsigned.find(['e', 'E']).unwrap_or(unsigned.len()));
    let (whole, fraction) = mantissa.split_once(decimal).unwrap_or((mantissa, ""));
    let is_whole =
        is_digits(whole) || is_grouped(whole, |c| c == thousands || SPACERS.contains(&c));
    let is_exponent = exponent.get(1..).is_none_or(|power| power.parse::<i32>().is_ok());
    if !is_whole || !is_digits(fraction) || !is_exponent || whole.len() + fraction.len() == 0 {
        return None;
    }
    let mut json = String::from(sign);
    json.extend(whole.chars().filter(char::is_ascii_digit).skip_while(|digit| *digit == '0'));
    if json.len() == sign.len() {
        json.push('0');
    }
    json.extend([if fraction.is_empty() { "" } else { "." }, fraction, exponent]);
    Some(json)
}

/// Whether the text is a number with a comma, which marks decimals in some places and thousands in others.
pub fn has_comma(text: &str) -> bool {
    let marks = [DecimalMark::Point, DecimalMark::Comma];
    text.contains(',') && marks.into_iter().any(|mark| to_json(text, mark).is_some())
}

/// Whether the text is a number such as `1.234`, whose points may separate thousands.
pub fn may_have_thousands_points(text: &str) -> bool {
    text.contains('.') && is_grouped(split_sign(text).1, |c| c == '.')
}

/// Whether the text is what a spreadsheet leaves of a long integer, such as `1.23457E+15`.
pub fn is_shortened(text: &str) -> bool {
    let Some((mantissa, exponent)) = text.split_once("E+") else { return false };
    let Some((whole, fraction)) = split_sign(mantissa).1.split_once(['.', ',']) else {
        return false;
    };
    let lacks_digits =
        |power: u32| power >= SHORTENED_EXPONENT_MIN && power as usize > fraction.len();
    whole.len() == 1
        && is_digits(whole)
        && is_digits(fraction)
        && exponent.parse().is_ok_and(lacks_digits)
}

fn split_sign(text: &str) -> (&'static str, &str) {
    match text.strip_prefix(['-', '−']) {
        Some(unsigned) => ("-", unsigned),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    }
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether the text has up to three digits, and then groups of three.
fn is_grouped(text: &str, is_separator: impl Fn(char) -> bool) -> bool {
    let mut groups = text.split(is_separator);
    let first = groups.next().unwrap_or_default();
    let begins = (1..=3).contains(&first.len()) && is_digits(first) && !first.starts_with('0');
    begins && groups.all(|group| group.len() == 3 && is_digits(group))
}

#[cfg(test)]
mod tests {
    use super::{DecimalMark::*, *};

    #[test]
    fn numbers_keep_all_their_digits() {
        for (text, mark, json) in [
            ("123456789012345678901234567890.10", Point, "123456789012345678901234567890.10"),
            ("+007", Point, "7"),
            ("−.5", Point, "-0.5"),
            ("000", Point, "0"),
            ("5.", Point, "5"),
            ("1,234,567.5", Point, "1234567.5"),
            ("1.234,50", Comma, "1234.50"),
            ("1\u{a0}234,5", Comma, "1234.5"),
            ("1,5E-03", Comma, "1.5E-03"),
        ] {
            assert_eq!(to_json(text, mark).as_deref(), Some(json), "{text}");
        }
    }

    #[test]
    fn other_texts_are_no_numbers() {
        for text in ["", "-", ".", "e5", "1e", "1,5", "0,125", "1.2.3", "12 34", "5-", "(5)", "１"]
        {
            assert_eq!(to_json(text, Point), None, "{text}");
        }
        assert_eq!(to_json("1.5", Comma), None);
    }
}
