//! A query that a view defines: its declaration, and the arguments of its callers.

use stead_api::{ViewError, ViewParameter, exact_real, whole_number};

use crate::{rules::ViewRules, statement::SqlStatement};

/// A query that the view defines.
#[derive(Debug, PartialEq)]
pub struct NamedQuery {
    /// The parameters, in order.
    pub parameters: Vec<QueryParameter>,
    /// The statement.
    pub statement: SqlStatement,
}

/// A parameter of a query.
#[derive(Debug, Clone, PartialEq)]
pub struct QueryParameter {
    /// The name.
    pub name: String,
    /// The type of the values.
    pub kind: ParameterKind,
    /// The value if the caller gives none. `None` if the caller has to.
    pub default: Option<ViewParameter>,
}

/// The type of a parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParameterKind {
    /// `text`.
    Text,
    /// `integer`.
    Integer,
    /// `real`.
    Real,
    /// `boolean`.
    Boolean,
}

impl NamedQuery {
    /// Converts the caller's arguments to the values of the parameters.
    ///
    /// # Errors
    /// If an argument is missing, unknown or malformed.
    pub fn parameters(
        &self,
        arguments: &[(String, String)],
    ) -> Result<Vec<(String, ViewParameter)>, ViewError> {
        let is_known = |name: &str| self.parameters.iter().any(|parameter| parameter.name == name);
        if let Some((name, _)) = arguments.iter().find(|(name, _)| !is_known(name)) {
            let known: Vec<&str> =
                self.parameters.iter().map(|known| known.name.as_str()).collect();
            let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
            let reason = format!("the query has no parameter {name:?}; it has {known}");
            return Err(ViewError::Query(reason));
        }
        let values = self.parameters.iter().map(|parameter| {
            let name = &parameter.name;
            let given = arguments.iter().find(|(given, _)| given == name);
            let value = match (given, &parameter.default) {
                (Some((_, text)), _) => parameter
                    .kind
                    .parse(text)
                    .map_err(|reason| ViewError::Query(format!("{name}: {reason}"))),
                (None, Some(default)) => Ok(default.clone()),
                (None, None) => Err(ViewError::Query(format!("the parameter {name} is missing"))),
            };
            Ok((name.clone(), value?))
        });
        values.collect()
    }
}

/// Parses `NAME(PARAMETER TYPE = DEFAULT, …)`.
pub fn parse_query(
    content: &str,
    rules: ViewRules,
) -> Result<(String, Vec<QueryParameter>), String> {
    let usage = || format!("{content:?} is not a query: write NAME or NAME(PARAMETER TYPE, …)");
    let (name, list) = match content.split_once('(') {
        Some((name, list)) => (name, list.trim_end().strip_suffix(')').ok_or_else(usage)?),
        None => (content, ""),
    };
    let name = name.trim();
    let is_valid = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if name.is_empty() || !name.chars().all(is_valid) {
        return Err(format!(
            "{name:?} can't name a query: use lower-case letters, digits and hyphens"
        ));
    }
    let list = list.trim();
    let parameters = match list {
        "" => Vec::new(),
        list => {
            list.split(',').map(|text| parse_parameter(text, rules)).collect::<Result<_, _>>()?
        }
    };
    Ok((name.into(), parameters))
}

fn parse_parameter(text: &str, rules: ViewRules) -> Result<QueryParameter, String> {
    // The words of SQL have no case.
    let fold = |word: &str| match rules {
        ViewRules::First => word.to_owned(),
        ViewRules::Second => word.to_ascii_lowercase(),
    };
    let (declaration, default) = match text.split_once('=') {
        Some((declaration, default)) => (declaration, Some(default.trim())),
        None => (text, None),
    };
    let mut words = declaration.split_whitespace();
    let (Some(name), Some(kind), None) = (words.next(), words.next(), words.next()) else {
        return Err(format!("{text:?} is not a parameter: write NAME TYPE, as in `sku text`"));
    };
    let kind = match fold(kind).as_str() {
        "text" => ParameterKind::Text,
        "integer" => ParameterKind::Integer,
        "real" => ParameterKind::Real,
        "boolean" => ParameterKind::Boolean,
        _ => {
            return Err(format!(
                "{kind:?} is not a type of parameters; they are text, integer, real and boolean"
            ));
        }
    };
    let default = default.map(|default| match default {
        default if fold(default) == "null" => Ok(ViewParameter::Null),
        default if default.starts_with(['\'', '"']) => {
            Err(format!("{name}: write the default without quotes"))
        }
        default => {
            let parsed = match (kind, rules) {
                (ParameterKind::Text, _) => kind.parse(default),
                // Stored definitions may have defaults that arguments can't have, such as `nan`.
                (ParameterKind::Real, _) => {
                    default.parse().map(ViewParameter::Real).or_else(|_| kind.parse(default))
                }
                // Nodes with only the first rules can't read `1e3`.
                (ParameterKind::Integer, ViewRules::First) if default.parse::<i64>().is_err() => {
                    Err(format!("{default:?} is not a whole number in digits"))
                }
                _ => kind.parse(&fold(default)),
            };
            parsed.map_err(|error| format!("{name}: {error}"))
        }
    });
    Ok(QueryParameter { name: name.into(), kind, default: default.transpose()? })
}

impl ParameterKind {
    /// Parses an argument.
    ///
    /// # Errors
    /// What is expected.
    pub fn parse(self, text: &str) -> Result<ViewParameter, String> {
        let parsed = match self {
            Self::Text => Some(ViewParameter::Text(text.into())),
            Self::Integer => whole_number(text).map(ViewParameter::Integer),
            Self::Real => parse_real(text),
            Self::Boolean => text.parse().ok().map(ViewParameter::Boolean),
        };
        parsed.ok_or_else(|| match self {
            Self::Boolean => format!("{text:?} is neither true nor false"),
            Self::Text | Self::Integer => {
                format!("{text:?} is not a whole number of at most 64 bits")
            }
            Self::Real => format!("{text:?} is not a number, or can't keep its digits"),
        })
    }
}

/// A fraction is approximate, as the type `real` declares. A whole number keeps its digits or is refused.
fn parse_real(text: &str) -> Option<ViewParameter> {
    if let Some(real) = exact_real(text) {
        return Some(ViewParameter::Real(real));
    }
    let real: f64 = text.parse().ok()?;
    let is_infinity = real.is_infinite() && !text.contains(|c: char| c.is_ascii_digit());
    let is_fraction = real.is_finite() && real.fract() != 0.0;
    match is_infinity || is_fraction {
        true => Some(ViewParameter::Real(real)),
        false => whole_number(text).map(ViewParameter::Integer),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn argument_keeps_its_digits_or_is_refused() {
        use ParameterKind::{Integer, Real};
        for (kind, text, expected) in [
            (Integer, "1e3", Some(ViewParameter::Integer(1_000))),
            (Integer, "18446744073709551615", None),
            (Real, "2", Some(ViewParameter::Real(2.0))),
            (Real, "0.50000000000000000001", Some(ViewParameter::Real(0.5))),
            (Real, "9007199254740993", Some(ViewParameter::Integer(9_007_199_254_740_993))),
            (Real, "18446744073709551615", None),
            (Real, "1e999", None),
            (Real, "NaN", None),
        ] {
            assert_eq!(kind.parse(text).ok(), expected, "{text}");
        }
    }
}
