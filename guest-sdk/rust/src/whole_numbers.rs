//! JSON Schema counts `1.0` and `1e3` as integers, and `serde_json` doesn't. So JSON that doesn't
//! fit its type is read again, with such numbers written as integers.

use crate::body::end_of_string;

/// As many digits as 128 bits have. Otherwise a short text could be a huge integer.
const DIGITS_MAX: usize = 39;

/// Writes the whole numbers of a JSON text as integers. `None` if that changes nothing.
#[cold]
pub fn rewrite(json: &[u8]) -> Option<Vec<u8>> {
    let (mut rewritten, mut start) = (Vec::with_capacity(json.len()), 0);
    while let Some(rest @ [first, ..]) = json.get(start..) {
        let is_numeric = |byte: &&u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
        let length = match first {
            b'"' => end_of_string(rest, 1),
            _ => rest.iter().take_while(is_numeric).count().max(1),
        };
        let token = rest.get(..length)?;
        let end = rewritten.len() + length;
        rewritten.extend_from_slice(integer(token).as_ref().map_or(token, String::as_bytes));
        // The padding keeps the columns in error messages.
        rewritten.resize(rewritten.len().max(end), b' ');
        start += length;
    }
    (rewritten != json).then_some(rewritten)
}

/// The integer that a token stands for, if the token is a valid and whole number.
fn integer(token: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(token).ok()?;
    let (sign, text) = text.strip_prefix('-').map_or(("", text), |rest| ("-", rest));
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    if !is_digits(whole) || !is_digits(fraction) || whole.len() > 1 && whole.starts_with('0') {
        return None;
    }
    let (exponent, digits) = (exponent.parse::<i32>().ok()?, [whole, fraction].concat());
    let digits = digits.trim_end_matches('0');
    if digits.is_empty() {
        return Some("0".into());
    }
    let zeros = whole.len() as i64 + i64::from(exponent) - digits.len() as i64;
    let (zeros, digits) = (usize::try_from(zeros).ok()?, digits.trim_start_matches('0'));
    (zeros <= DIGITS_MAX.checked_sub(digits.len())?)
        .then(|| [sign, digits, &"0".repeat(zeros)].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_numbers_are_rewritten() {
        let rewritten =
            rewrite(br#"{"1.0\"":[1.0,-1e3,2.5,9007199254740993.0,-0.0,0.120E+2,true]}"#);
        let expected = r#"{"1.0\"":[1  ,-1000,2.5,9007199254740993  ,0   ,12      ,true]}"#;
        assert_eq!(rewritten.as_deref(), Some(expected.as_bytes()));
        for json in [
            "7",
            "1e-1",
            "1e39",
            "1e99999999999",
            "01.0",
            "1.",
            "1e",
            "1.00000000000000000001",
            "\"1.0",
        ] {
            assert_eq!(rewrite(json.as_bytes()), None, "{json}");
        }
    }
}
