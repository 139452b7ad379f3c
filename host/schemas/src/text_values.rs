//! Converts texts, such as parameters of a URL or cells of a table, to the types of an argument's fields.

use std::collections::{BTreeSet, HashMap};

use serde_json::{Value, value::RawValue};

use crate::Schema;

/// How deep references and alternatives are followed. A guest's schema may refer to itself.
const DEPTH_MAX: usize = 16;
/// How many parts of a schema are visited for its fields, and for each field. References can make them exponentially many.
const VISITS_MAX: usize = 2_000;

/// Describes why an argument is malformed, in a sentence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArgumentError(pub String);

/// The known fields of an argument.
#[derive(Debug, Default)]
pub struct Fields(HashMap<String, ValueTypes>);

/// The JSON types that a value may have.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ValueTypes {
    null: bool,
    boolean: bool,
    integer: bool,
    number: bool,
    string: bool,
    object: bool,
    array: bool,
    items: Option<Box<ValueTypes>>,
}

impl Fields {
    /// Reads the fields from a schema. There are none if the text is not a schema.
    pub fn from_schema(schema: Option<&str>) -> Self {
        let Some(root) = schema.and_then(|text| serde_json::from_str::<Value>(text).ok()) else {
            return Self::default();
        };
        let parts = Schema::new(&root, DEPTH_MAX).flatten(&mut { VISITS_MAX });
        let properties: HashMap<_, _> =
            parts.into_iter().filter_map(Schema::properties).flatten().collect();
        let fields = properties.into_iter().map(|(name, schema)| {
            let mut types = ValueTypes::default();
            types.add(schema.with_depth(DEPTH_MAX), &mut { VISITS_MAX });
            (name.to_owned(), types)
        });
        Self(fields.collect())
    }

    /// Whether the schema has a field of this name.
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// The names and types of all fields, in no order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &ValueTypes)> {
        self.0.iter().map(|(name, types)| (name.as_str(), types))
    }

    /// Converts a field's values from a URL to JSON.
    pub fn convert(&self, name: &str, values: &[&str]) -> Result<Vec<u8>, ArgumentError> {
        let types = self.0.get(name);
        match (types, values) {
            (None, [value]) => Ok(Value::from(*value).to_string().into_bytes()),
            (None, values) => Ok(Value::from(values).to_string().into_bytes()),
            (Some(types), [value]) => match types.convert(value) {
                Some(json) => Ok(json),
                None if types.array => types.convert_list(name, values),
                None => Err(types.type_error(name, value)),
            },
            (Some(types), values) if types.array => types.convert_list(name, values),
            (Some(_), values) => Err(ArgumentError(format!(
                "{name} is given {} times, but only one value is allowed",
                values.len()
            ))),
        }
    }
}

impl ValueTypes {
    /// The type that JSON Schema calls `name`, if there is one.
    pub fn named(name: &str) -> Option<Self> {
        let mut types = Self::default();
        types.allow(name);
        (!types.is_untyped()).then_some(types)
    }

    /// Whether the schema names `null` or no type.
    pub fn allows_null(&self) -> bool {
        self.null || self.is_untyped()
    }

    /// Whether the schema names strings or no type.
    pub fn allows_text(&self) -> bool {
        self.string || self.is_untyped()
    }

    /// Whether the schema names integers or numbers.
    pub fn is_numeric(&self) -> bool {
        self.integer || self.number
    }

    /// Whether the schema names numbers that need not be integers.
    pub fn has_fractions(&self) -> bool {
        self.number
    }

    /// Adds the types that a schema allows. `allOf` is treated like `anyOf`: usually only one of
    /// its parts has a type.
    fn add(&mut self, schema: Schema<'_>, visits: &mut usize) {
        for part in schema.flatten(visits) {
            part.type_names().for_each(|name| self.allow(name));
            let listed = part.list("enum").unwrap_or_default();
            part.get("const").into_iter().chain(listed).for_each(|value| self.allow_type_of(value));
            if let Some(items) = part.child("items") {
                self.items.get_or_insert_default().add(items, visits);
            }
        }
    }

    fn allow(&mut self, name: &str) {
        match name {
            "null" => self.null = true,
            "boolean" => self.boolean = true,
            "integer" => self.integer = true,
            "number" => self.number = true,
            "string" => self.string = true,
            "object" => self.object = true,
            "array" => self.array = true,
            _ => {}
        }
    }

    fn allow_type_of(&mut self, value: &Value) {
        match value {
            Value::Null => self.null = true,
            Value::Bool(_) => self.boolean = true,
            Value::Number(_) => self.number = true,
            Value::String(_) => self.string = true,
            Value::Array(_) => self.array = true,
            Value::Object(_) => self.object = true,
        }
    }

    /// Whether the schema allows any type.
    pub fn is_untyped(&self) -> bool {
        let Self { null, boolean, integer, number, string, object, array, items: _ } = *self;
        !(null || boolean || integer || number || string || object || array)
    }

    /// Converts one value, if it has an allowed type. Numbers keep their text, so that none is
    /// rounded.
    pub fn convert(&self, text: &str) -> Option<Vec<u8>> {
        let verbatim = || Some(text.as_bytes().to_vec());
        if (self.integer || self.number) && is_number(text, self.number) {
            return verbatim();
        }
        if self.integer
            && !self.string
            && is_number(text, true)
            && let Some(whole) = stead_api::whole_number(text)
        {
            return Some(whole.to_string().into_bytes());
        }
        if self.boolean && matches!(text, "true" | "false") {
            return verbatim();
        }
        if self.allows_text() {
            return serde_json::to_vec(text).ok();
        }
        if self.null && matches!(text, "" | "null") {
            return Some(b"null".to_vec());
        }
        let composed = match text.trim_start().as_bytes().first() {
            Some(b'{') => self.object,
            Some(b'[') => self.array,
            _ => false,
        };
        (composed && is_json(text)).then(|| text.as_bytes().to_vec())
    }

    /// Converts several values to an array.
    fn convert_list(&self, name: &str, values: &[&str]) -> Result<Vec<u8>, ArgumentError> {
        let open = ValueTypes::default();
        let item = self.items.as_deref().unwrap_or(&open);
        let mut list = vec![b'['];
        for (at, value) in values.iter().enumerate() {
            if at > 0 {
                list.push(b',');
            }
            list.extend(item.convert(value).ok_or_else(|| item.type_error(name, value))?);
        }
        list.push(b']');
        Ok(list)
    }

    /// The error for a value that [`Self::convert`] has refused.
    pub fn type_error(&self, name: &str, value: &str) -> ArgumentError {
        let expected: BTreeSet<_> = [
            (self.boolean, "true or false"),
            (self.integer && !self.number, "an integer"),
            (self.number, "a number"),
            (self.object, "a JSON object"),
            (self.array, "a JSON array"),
            (self.null, "null"),
        ]
        .into_iter()
        .filter_map(|(expected, what)| expected.then_some(what))
        .collect();
        let expected = expected.into_iter().collect::<Vec<_>>().join(" or ");
        let value: String = value.chars().take(80).collect();
        ArgumentError(format!("{name} is {value:?}, but must be {expected}"))
    }
}

/// Whether a text is a JSON number: an integer, unless fractions are allowed.
fn is_number(text: &str, allows_fractions: bool) -> bool {
    let begins = text.bytes().next().is_some_and(|b| b == b'-' || b.is_ascii_digit());
    let ends = text.bytes().next_back().is_some_and(|b| b.is_ascii_digit());
    let whole = text.bytes().all(|b| b == b'-' || b.is_ascii_digit());
    begins && ends && (allows_fractions || whole) && is_json(text)
}

fn is_json(text: &str) -> bool {
    serde_json::from_str::<&RawValue>(text).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Such a schema kept a thread of the ingress busy for good.
    #[test]
    fn schema_with_many_references_to_itself_is_read() {
        let root = serde_json::json!({"$ref": "#"});
        let schema = serde_json::json!({"anyOf": vec![&root; 50], "properties": {"a": root}});
        assert!(Fields::from_schema(Some(&schema.to_string())).has("a"));
    }

    const SCHEMA: &str = r##"{
        "$defs": {
            "Limit": {"type": "integer", "minimum": 0},
            "Loop": {"anyOf": [{"$ref": "#/$defs/Loop"}, {"type": "boolean"}]},
            "Color": {"enum": ["red", "green"]}
        },
        "allOf": [{"properties": {"also": {"type": "integer"}}}],
        "type": "object",
        "properties": {
            "limit": {"$ref": "#/$defs/Limit"},
            "price": {"type": "number"},
            "open": {"type": ["boolean", "null"]},
            "sku": {"type": "string"},
            "after": {"anyOf": [{"$ref": "#/$defs/Limit"}, {"type": "null"}]},
            "tags": {"type": "array", "items": {"type": "string"}},
            "ids": {"anyOf": [{"type": "array", "items": {"$ref": "#/$defs/Limit"}}, {"type": "null"}]},
            "where": {"type": "object"},
            "loop": {"$ref": "#/$defs/Loop"},
            "color": {"$ref": "#/$defs/Color"},
            "either": {"type": ["integer", "string"]},
            "open-ended": {"description": "anything"}
        }
    }"##;

    #[track_caller]
    fn check(name: &str, values: &[&str], expected: Result<&str, &str>) {
        let found = Fields::from_schema(Some(SCHEMA)).convert(name, values);
        let found = found.map(|json| String::from_utf8(json).expect("UTF-8"));
        assert_eq!(found.as_deref().map_err(|error| &*error.0), expected);
    }

    #[test]
    fn values_are_converted_to_the_schema_type() {
        check("limit", &["5"], Ok("5"));
        check("limit", &["123456789012345678901234567890"], Ok("123456789012345678901234567890"));
        check("price", &["1.50"], Ok("1.50"));
        check("price", &["1e3"], Ok("1e3"));
        check("open", &["true"], Ok("true"));
        check("open", &[""], Ok("null"));
        check("sku", &["5"], Ok("\"5\""));
        check("sku", &["a \"b\""], Ok(r#""a \"b\"""#));
        check("after", &["null"], Ok("null"));
        check("after", &["7"], Ok("7"));
        check("tags", &["a"], Ok(r#"["a"]"#));
        check("tags", &["a", "5"], Ok(r#"["a","5"]"#));
        check("tags", &[r#"["a","b"]"#], Ok(r#"["a","b"]"#));
        check("ids", &["1", "2"], Ok("[1,2]"));
        check("where", &[r#"{"a":1}"#], Ok(r#"{"a":1}"#));
        check("loop", &["false"], Ok("false"));
        check("color", &["red"], Ok("\"red\""));
        check("either", &["5"], Ok("5"));
        check("either", &["05"], Ok("\"05\""));
        check("also", &["1"], Ok("1"));
        check("open-ended", &["1"], Ok("\"1\""));
        check("unknown", &["1"], Ok("\"1\""));
        check("unknown", &["1", "2"], Ok(r#"["1","2"]"#));
    }

    #[test]
    fn mismatching_values_are_refused_with_the_reason() {
        check("limit", &["five"], Err(r#"limit is "five", but must be an integer"#));
        check("limit", &["1.5"], Err(r#"limit is "1.5", but must be an integer"#));
        check("limit", &["1e3"], Ok("1000"));
        check("limit", &["+1"], Err(r#"limit is "+1", but must be an integer"#));
        check("limit", &[" 1"], Err(r#"limit is " 1", but must be an integer"#));
        check("limit", &["007"], Err(r#"limit is "007", but must be an integer"#));
        check("limit", &["1", "2"], Err("limit is given 2 times, but only one value is allowed"));
        check("price", &["NaN"], Err(r#"price is "NaN", but must be a number"#));
        check("open", &["yes"], Err(r#"open is "yes", but must be null or true or false"#));
        check("ids", &["1", "b"], Err(r#"ids is "b", but must be an integer"#));
        check("where", &["{"], Err(r#"where is "{", but must be a JSON object"#));
    }

    #[test]
    fn values_stay_strings_without_a_valid_schema() {
        for schema in [None, Some(""), Some("[]"), Some("true"), Some(r#"{"properties": 1}"#)] {
            let fields = Fields::from_schema(schema);
            assert_eq!(fields.convert("a", &["1"]), Ok(b"\"1\"".to_vec()), "{schema:?}");
        }
    }
}
