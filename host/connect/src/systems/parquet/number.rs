//! JSON numbers, converted without rounding.

/// The digits that every normal `f64` keeps.
const DOUBLE_DIGITS: usize = f64::DIGITS as usize;
/// No `f64` has more significant decimal digits.
const DOUBLE_DIGITS_MAX: usize = 767;

/// The exact value of a JSON number: `digits` times ten to the power of `exponent`.
#[derive(Debug, PartialEq, Eq)]
pub struct Number {
    is_negative: bool,
    /// Without leading and trailing zeros. Empty for zero.
    digits: String,
    exponent: i64,
}

impl Number {
    /// Accepts the syntax of JSON only. So `007` is no number.
    pub fn parse(text: &str) -> Option<Self> {
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
        let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
        if !is_digits(whole) || !is_digits(fraction) || (whole != "0" && whole.starts_with('0')) {
            return None;
        }
        let all = [whole, fraction].concat();
        let significant = all.trim_end_matches('0');
        let shift = i64::try_from(significant.len()).ok()? - i64::try_from(whole.len()).ok()?;
        Some(Self {
            is_negative: text.starts_with('-'),
            digits: significant.trim_start_matches('0').into(),
            exponent: i64::from(exponent.parse::<i32>().ok()?) - shift,
        })
    }

    /// The value times ten to the power of `scale`, if that is an integer which fits.
    pub fn scaled(&self, scale: u8) -> Option<i128> {
        if self.digits.is_empty() {
            return Some(0);
        }
        let zeros = u32::try_from(self.exponent + i64::from(scale)).ok()?;
        let magnitude =
            self.digits.parse::<i128>().ok()?.checked_mul(10_i128.checked_pow(zeros)?)?;
        Some(if self.is_negative { -magnitude } else { magnitude })
    }
}

/// The nearest `f64`, if it has all digits of the text. So `0.1` converts, and `9007199254740993` doesn't.
pub fn exact_double(text: &str) -> Option<f64> {
    let (number, double) = (Number::parse(text)?, text.parse::<f64>().ok()?);
    let count = number.digits.len();
    let is_value = |printed: String| Number::parse(&printed).as_ref() == Some(&number);
    let is_exact = count == 0
        || (count <= DOUBLE_DIGITS && double.is_normal())
        || is_value(format!("{double:e}"))
        || (count <= DOUBLE_DIGITS_MAX && is_value(format!("{double:.*e}", count - 1)));
    is_exact.then_some(double)
}
