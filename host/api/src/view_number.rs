//! Converts the text of a number to a value of SQLite, without losing digits.

use crate::ViewParameter;

/// The most digits of a 64-bit integer.
const INTEGER_DIGITS_MAX: i64 = 19;
/// The most digits that programs print for a 64-bit real number.
const REAL_DIGITS_MAX: usize = 17;

/// A number as `digits` × 10^`exponent`. The digits neither begin nor end with a zero.
#[derive(PartialEq)]
struct Decimal {
    is_negative: bool,
    digits: String,
    exponent: i64,
}

impl ViewParameter {
    /// The value of a JSON number. If neither an integer nor a real number has all its digits, it stays a text.
    #[must_use]
    pub fn of_number(text: &str) -> Self {
        if let Ok(integer) = text.parse() {
            return Self::Integer(integer);
        }
        let real = text.contains(['.', 'e', 'E']).then(|| exact_real(text)).flatten();
        let number = real.map(Self::Real).or_else(|| whole_number(text).map(Self::Integer));
        number.unwrap_or_else(|| Self::Text(text.into()))
    }
}

/// The integer that a text means, as in `7`, `7.0` or `1e3`. `None` if the number has a fraction or more than 64 bits.
#[must_use]
pub fn whole_number(text: &str) -> Option<i64> {
    let Decimal { is_negative, digits, exponent } = Decimal::parse(text)?;
    let zeros = usize::try_from(exponent).ok().filter(|_| exponent <= INTEGER_DIGITS_MAX)?;
    format!("{}0{digits}{}", if is_negative { "-" } else { "" }, "0".repeat(zeros)).parse().ok()
}

/// The real number that is printed with the same digits as a text.
#[must_use]
pub fn exact_real(text: &str) -> Option<f64> {
    let (given, real) = (Decimal::parse(text)?, text.parse::<f64>().ok()?);
    let precision = given.digits.len().clamp(1, REAL_DIGITS_MAX) - 1;
    let printed = [format!("{real:e}"), format!("{real:.precision$e}")];
    printed.iter().any(|text| Decimal::parse(text).as_ref() == Some(&given)).then_some(real)
}

impl Decimal {
    fn parse(text: &str) -> Option<Self> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = format!("{whole}{fraction}");
        if all.is_empty() || !all.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let zeros = all.len() - all.trim_end_matches('0').len();
        let shift = i64::try_from(zeros).ok()? - i64::try_from(fraction.len()).ok()?;
        let exponent = exponent.parse::<i64>().ok()?.checked_add(shift)?;
        let digits = all.trim_matches('0').to_owned();
        let exponent = if digits.is_empty() { 0 } else { exponent };
        Some(Self { is_negative: text.starts_with('-'), digits, exponent })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_keeps_its_digits() {
        use ViewParameter::{Integer, Real};
        for (text, expected) in [
            ("-9223372036854775808", Integer(i64::MIN)),
            ("9007199254740993.0", Integer(9_007_199_254_740_993)),
            ("5.0", Real(5.0)),
            ("-0.0", Real(0.0)),
            ("1e300", Real(1e300)),
            ("0.10000000000000001", Real(0.1)),
            ("0.30000000000000004", Real(0.1 + 0.2)),
        ] {
            assert_eq!(ViewParameter::of_number(text), expected, "{text}");
        }
        for text in [
            "9223372036854775808",
            "100000000000000000000",
            "0.1234567890123456789",
            "1e999",
            "1e-999",
        ] {
            assert_eq!(ViewParameter::of_number(text), ViewParameter::Text(text.into()));
        }
    }

    #[test]
    fn whole_number_may_have_a_point_or_an_exponent() {
        let whole = ["7.0", "1e3", "-1.50E+2", "0e99", "+7"].map(whole_number);
        assert_eq!(whole, [7, 1_000, -150, 0, 7].map(Some));
        for text in ["1.5", "1e19", "1e99999999999", "9007199254740993.1", "", ".", "e3", "nan"] {
            assert_eq!(whole_number(text), None, "{text}");
        }
    }
}
