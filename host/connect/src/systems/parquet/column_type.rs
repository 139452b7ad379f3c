//! The types of columns, and the conversion of JSON values to them.

use std::{borrow::Cow, fmt, str::FromStr};

use chrono::{DateTime, NaiveDate, Timelike as _};
use parquet::{
    basic::{LogicalType, TimeUnit, Type as PhysicalType},
    schema::types::{PrimitiveTypeBuilder, Type},
};
use serde_json::value::RawValue;

use super::number::{Number, exact_double};
use crate::json;

/// The size of a decimal, which is an `i128`.
const DECIMAL_BYTES: i32 = 16;
const DECIMAL_DIGITS_MAX: u8 = 38;
const MICROSECOND_DIGITS: usize = 6;
const NANOSECONDS_PER_SECOND: u32 = 1_000_000_000;

/// The type of a column for a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ColumnType {
    String,
    Integer,
    Double,
    Decimal { precision: u8, scale: u8 },
    Boolean,
    Timestamp,
    Date,
    Json,
}

/// A value in one of Parquet's physical types.
#[derive(Debug, Clone, PartialEq)]
pub enum Cell<'a> {
    Null,
    Boolean(bool),
    Int32(i32),
    Int64(i64),
    Double(f64),
    Decimal(i128),
    Text(Cow<'a, str>),
    Binary(&'a [u8]),
}

/// A name that is no [`ColumnType`].
#[derive(Debug, thiserror::Error)]
#[error(
    "unknown type {0:?}; expected string, integer, double, boolean, timestamp, date, json, or decimal(DIGITS,DECIMALS) with up to 38 digits"
)]
pub struct UnknownType(String);

impl ColumnType {
    /// Converts a value. Returns `None` if the column can't hold the value exactly.
    pub fn convert(self, value: &RawValue) -> Option<Cell<'_>> {
        if value.get() == "null" {
            return Some(Cell::Null);
        }
        let text = || json::text(value);
        Some(match self {
            Self::String => Cell::Text(text()?),
            Self::Integer => Cell::Int64(Number::parse(&text()?)?.scaled(0)?.try_into().ok()?),
            Self::Double => Cell::Double(exact_double(&text()?)?),
            Self::Decimal { precision, scale } => {
                let fits = |value: &i128| value.unsigned_abs() < 10_u128.pow(precision.into());
                Cell::Decimal(Number::parse(&text()?)?.scaled(scale).filter(fits)?)
            }
            Self::Boolean => Cell::Boolean(text()?.parse().ok()?),
            Self::Timestamp => Cell::Int64(microseconds(&text()?)?),
            Self::Date => Cell::Int32(days(&text()?)?),
            Self::Json => Cell::Text(value.get().into()),
        })
    }

    /// The values that [`Self::convert`] accepts, for messages.
    pub fn expected(self) -> String {
        match self {
            Self::String => "a string, a number or a boolean".into(),
            Self::Integer => "a whole number of 64 bits".into(),
            Self::Double => "a number whose digits a double keeps".into(),
            Self::Decimal { precision, scale } => format!(
                "a number with up to {} digits before the point and {scale} after it",
                precision - scale
            ),
            Self::Boolean => "true or false".into(),
            Self::Timestamp => {
                "a time with an offset, in whole microseconds, such as 2030-01-31T12:00:00Z".into()
            }
            Self::Date => "a date such as 2030-01-31".into(),
            Self::Json => "JSON".into(),
        }
    }

    /// The column in a file's schema.
    pub fn parquet_type(self, name: &str) -> PrimitiveTypeBuilder<'_> {
        let column = |physical, logical| {
            Type::primitive_type_builder(name, physical).with_logical_type(logical)
        };
        match self {
            // Not all readers know Parquet's logical type for JSON.
            Self::String | Self::Json => {
                column(PhysicalType::BYTE_ARRAY, Some(LogicalType::String))
            }
            Self::Integer => column(PhysicalType::INT64, None),
            Self::Double => column(PhysicalType::DOUBLE, None),
            Self::Decimal { precision, scale } => {
                let decimal = LogicalType::decimal(scale.into(), precision.into());
                column(PhysicalType::FIXED_LEN_BYTE_ARRAY, Some(decimal))
                    .with_length(DECIMAL_BYTES)
                    .with_precision(precision.into())
                    .with_scale(scale.into())
            }
            Self::Boolean => column(PhysicalType::BOOLEAN, None),
            Self::Timestamp => {
                column(PhysicalType::INT64, Some(LogicalType::timestamp(true, TimeUnit::MICROS)))
            }
            Self::Date => column(PhysicalType::INT32, Some(LogicalType::Date)),
        }
    }

    fn decimal(name: &str) -> Option<Self> {
        let (precision, scale) =
            name.strip_prefix("decimal(")?.strip_suffix(')')?.split_once(',')?;
        let (precision, scale) = (precision.trim().parse().ok()?, scale.trim().parse().ok()?);
        ((1..=DECIMAL_DIGITS_MAX).contains(&precision) && scale <= precision)
            .then_some(Self::Decimal { precision, scale })
    }
}

impl FromStr for ColumnType {
    type Err = UnknownType;

    fn from_str(name: &str) -> Result<Self, UnknownType> {
        Ok(match name {
            "string" => Self::String,
            "integer" => Self::Integer,
            "double" => Self::Double,
            "boolean" => Self::Boolean,
            "timestamp" => Self::Timestamp,
            "date" => Self::Date,
            "json" => Self::Json,
            _ => Self::decimal(name).ok_or_else(|| UnknownType(name.into()))?,
        })
    }
}

/// Manifests store these names.
impl fmt::Display for ColumnType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::String => "string",
            Self::Integer => "integer",
            Self::Double => "double",
            Self::Decimal { precision, scale } => return write!(f, "decimal({precision},{scale})"),
            Self::Boolean => "boolean",
            Self::Timestamp => "timestamp",
            Self::Date => "date",
            Self::Json => "json",
        })
    }
}

/// Converts a time of RFC 3339.
fn microseconds(text: &str) -> Option<i64> {
    let time = DateTime::parse_from_rfc3339(text).ok()?;
    // The parser drops digits after the ninth.
    let fraction = text.split_once('.').map_or("", |(_, rest)| rest);
    let mut excess = fraction.bytes().take_while(u8::is_ascii_digit).skip(MICROSECOND_DIGITS);
    let is_leap_second = time.nanosecond() >= NANOSECONDS_PER_SECOND;
    (excess.all(|digit| digit == b'0') && !is_leap_second).then(|| time.timestamp_micros())
}

/// Converts a date to the days since 1970.
fn days(text: &str) -> Option<i32> {
    // The parser would read `30-01-31` as a day of the year 30.
    let date = text.parse::<NaiveDate>().ok().filter(|date| date.to_string() == text)?;
    date.signed_duration_since(DateTime::UNIX_EPOCH.date_naive()).num_days().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(column_type: &str, accepted: &[(&str, Cell<'_>)], refused: &[&str]) {
        let column_type: ColumnType = column_type.parse().unwrap();
        let raw = |json: &str| RawValue::from_string(json.into()).unwrap();
        assert_eq!(column_type.to_string().parse::<ColumnType>().unwrap(), column_type);
        assert_eq!(column_type.convert(&raw("null")), Some(Cell::Null));
        for (json, cell) in accepted {
            assert_eq!(column_type.convert(&raw(json)).as_ref(), Some(cell), "{json}");
        }
        for json in refused {
            assert_eq!(column_type.convert(&raw(json)), None, "{json}");
        }
    }

    #[test]
    fn integers_are_exact() {
        let accepted = [
            ("9223372036854775807", i64::MAX),
            ("-9223372036854775808", i64::MIN),
            ("\"9007199254740993\"", 9_007_199_254_740_993),
            ("1200.00", 1200),
            ("0.012e+5", 1200),
            ("1200E-2", 12),
            ("-0", 0),
            ("0e999", 0),
        ];
        let refused = [
            "9223372036854775808",
            "1.5",
            "1e-1",
            "1e19",
            "1e2000000000",
            "1e99999999999",
            "1.0000000000000000000000000000000000000000001",
            "\"007\"",
            "\"\"",
            "\" 1\"",
            "true",
            "[1]",
        ];
        check("integer", &accepted.map(|(json, value)| (json, Cell::Int64(value))), &refused);
    }

    #[test]
    fn doubles_keep_every_digit() {
        let accepted = [
            ("0.1", 0.1),
            ("0.10000000000000001", 0.1),
            ("0.30000000000000004", 0.1 + 0.2),
            ("9007199254740992", 2_f64.powi(53)),
            ("1.7976931348623157e308", f64::MAX),
            ("5e-324", f64::from_bits(1)),
            ("-0.0", 0.0),
        ];
        let refused =
            ["9007199254740993", "0.12345678901234567890", "1e999", "1e-999", "3e-324", "\"NaN\""];
        check("double", &accepted.map(|(json, value)| (json, Cell::Double(value))), &refused);
    }

    #[test]
    fn decimals_are_never_rounded() {
        let accepted = [("999.99", 99_999), ("\"-0.10\"", -10), ("1.230", 123), ("1e2", 10_000)];
        let accepted = accepted.map(|(json, value)| (json, Cell::Decimal(value)));
        check("decimal(5, 2)", &accepted, &["1000", "-1000", "0.005", "\"1,5\""]);
        let largest = Cell::Decimal(10_i128.pow(38) - 1);
        check("decimal(38,0)", &[(&"9".repeat(38), largest)], &["1e38", &"9".repeat(39)]);
    }

    #[test]
    fn times_need_an_offset_and_whole_microseconds() {
        let accepted = [
            ("\"1970-01-01T01:00:00.000001+01:00\"", Cell::Int64(1)),
            ("\"1969-12-31T23:59:59.500000000Z\"", Cell::Int64(-500_000)),
        ];
        let refused = [
            "\"1970-01-01T00:00:00\"",
            "\"1970-01-01T00:00:00.0000001Z\"",
            "\"1970-01-01T00:00:00.0000000001Z\"",
            "\"2016-12-31T23:59:60Z\"",
            "1700000000",
        ];
        check("timestamp", &accepted, &refused);
        let refused = ["\"30-01-31\"", "\"2030-02-30\"", "\"2030-01-31T12:00:00Z\""];
        check("date", &[("\"1969-12-31\"", Cell::Int32(-1))], &refused);
    }

    #[test]
    fn text_stays_text() {
        let text = |text: &'static str| Cell::Text(text.into());
        let accepted = [("\"007\\n\"", text("007\n")), ("1.50", text("1.50"))];
        check("string", &accepted, &["{}", "\"\\ud800\""]);
        check("json", &[("{\"a\": 1.50}", text("{\"a\": 1.50}")), ("\"a\"", text("\"a\""))], &[]);
        check("boolean", &[("false", Cell::Boolean(false))], &["0", "\"yes\""]);
    }

    #[test]
    fn impossible_types_are_refused() {
        for name in ["int", "decimal", "decimal(0,0)", "decimal(39,0)", "decimal(2,3)"] {
            assert!(name.parse::<ColumnType>().is_err(), "{name}");
        }
    }
}
