//! The structure of a JSON Schema, with all references resolved.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::Schema;

/// Deeper parts of a schema count as [`Shape::Any`].
const DEPTH_MAX: usize = 24;
/// References can make a schema exponentially larger than its text. What exceeds this multiple counts as [`Shape::Any`].
const GROWTH_MAX: usize = 8;
/// The largest integer that all JSON libraries read exactly. Bounds of this size or larger are ignored.
const SAFE_INTEGER_MAX: f64 = 9_007_199_254_740_991.0;

/// The values that a schema allows. A shape ignores patterns and conditions, so it may allow more.
#[derive(Debug, Clone, PartialEq)]
pub enum Shape {
    /// Any value. This also stands for a recursive reference.
    Any,
    /// `null`.
    Null,
    /// `true` or `false`.
    Boolean,
    /// A whole number.
    Integer(Bounds),
    /// A number.
    Number(Bounds),
    /// A string, with bounds on its length.
    String(Bounds),
    /// Exactly this string.
    Literal(String),
    /// An array, with bounds on its length.
    List(Box<Shape>, Bounds),
    /// An object with any keys.
    Map(Box<Shape>),
    /// An object with known fields.
    Object(Object),
    /// Any of at least two shapes, none of which is a union.
    Union(Vec<Shape>),
}

/// Inclusive bounds, which may be infinite.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Bounds {
    /// The lower bound.
    pub min: f64,
    /// The upper bound.
    pub max: f64,
}

/// An object with known fields.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Object {
    /// The fields, by name.
    pub fields: BTreeMap<String, Field>,
    /// Whether other fields are forbidden.
    pub is_closed: bool,
}

/// A field of an object.
#[derive(Debug, Clone, PartialEq)]
pub struct Field {
    /// The field's values.
    pub shape: Shape,
    /// Whether the schema lists the field as required.
    pub is_required: bool,
    /// Whether the schema has a default for the field.
    pub has_default: bool,
}

impl Shape {
    /// Reads a schema. A missing or invalid schema allows any value.
    #[must_use]
    pub fn parse(text: Option<&str>) -> Self {
        let text = text.unwrap_or_default();
        let root = serde_json::from_str(text).unwrap_or_default();
        let budget = text.len() * GROWTH_MAX;
        Parser { path: Vec::new(), budget }.shape(Schema::new(&root, DEPTH_MAX))
    }

    /// The narrowest shape that allows a value.
    #[must_use]
    pub fn of_value(value: &Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(_) => Self::Boolean,
            Value::Number(number) => {
                let bounds = Bounds::exactly(number.as_f64().unwrap_or_default());
                if number.is_f64() { Self::Number(bounds) } else { Self::Integer(bounds) }
            }
            Value::String(text) => Self::Literal(text.clone()),
            Value::Array(items) => {
                let item = Self::union(items.iter().map(Self::of_value));
                Self::List(Box::new(item), Bounds::exactly(items.len() as f64))
            }
            Value::Object(members) => {
                let fields = members
                    .iter()
                    .map(|(name, value)| (name.clone(), Field::required(Self::of_value(value))));
                Self::Object(Object { fields: fields.collect(), is_closed: true })
            }
        }
    }

    /// The members of a union, or the shape itself.
    #[must_use]
    pub fn alternatives(&self) -> &[Self] {
        match self {
            Self::Union(alternatives) => alternatives,
            shape => std::slice::from_ref(shape),
        }
    }

    /// Whether the shape allows `null`.
    #[must_use]
    pub fn is_nullable(&self) -> bool {
        self.alternatives().iter().any(|shape| matches!(shape, Self::Null | Self::Any))
    }

    /// The shape without `null`, for languages without unions. Literals become a string, other unions any value.
    #[must_use]
    pub fn simplified(&self) -> &Self {
        static STRING: Shape = Shape::String(Bounds { min: 0.0, max: f64::INFINITY });
        let others = || self.alternatives().iter().filter(|shape| **shape != Self::Null);
        match (others().next(), others().nth(1)) {
            (Some(_), _)
                if others().all(|shape| matches!(shape, Self::Literal(_) | Self::String(_))) =>
            {
                &STRING
            }
            (Some(only), None) => only,
            _ => &Self::Any,
        }
    }

    fn union(shapes: impl Iterator<Item = Self>) -> Self {
        let mut alternatives = Vec::new();
        for shape in shapes {
            match shape {
                Self::Any => return Self::Any,
                Self::Union(more) => alternatives.extend(more),
                shape => alternatives.push(shape),
            }
        }
        match alternatives.len() {
            0 | 1 => alternatives.pop().unwrap_or(Self::Any),
            _ => Self::Union(alternatives),
        }
    }
}

impl Field {
    pub(crate) fn required(shape: Shape) -> Self {
        Self { shape, is_required: true, has_default: false }
    }
}

impl Bounds {
    pub(crate) fn exactly(value: f64) -> Self {
        Self { min: value, max: value }
    }

    pub(crate) fn contains(self, other: Self) -> bool {
        self.min <= other.min && other.max <= self.max
    }

    fn of_length(schema: Schema<'_>, min: &str, max: &str) -> Self {
        Self {
            min: number(schema, min).unwrap_or(0.0),
            max: number(schema, max).unwrap_or(f64::INFINITY),
        }
    }

    /// `step` is the distance between an exclusive bound and the next value.
    fn of_number(schema: Schema<'_>, step: f64) -> Self {
        let (min, max) = match schema.get("format").and_then(Value::as_str) {
            Some("int32") => (i32::MIN.into(), i32::MAX.into()),
            Some("uint32") => (0.0, u32::MAX.into()),
            _ => (f64::NEG_INFINITY, f64::INFINITY),
        };
        let bound = |inclusive, exclusive, step| {
            let bound =
                number(schema, exclusive).map(|bound| bound + step).or(number(schema, inclusive));
            bound.filter(|bound: &f64| bound.abs() < SAFE_INTEGER_MAX)
        };
        Self {
            min: bound("minimum", "exclusiveMinimum", step).unwrap_or(min),
            max: bound("maximum", "exclusiveMaximum", -step).unwrap_or(max),
        }
    }
}

fn number(schema: Schema<'_>, key: &str) -> Option<f64> {
    schema.get(key)?.as_f64()
}

struct Parser<'a> {
    /// The schemas that contain the current one.
    path: Vec<&'a Value>,
    /// How many more bytes of the schema may be read.
    budget: usize,
}

impl<'a> Parser<'a> {
    fn shape(&mut self, schema: Schema<'a>) -> Shape {
        let is_recursive = self.path.iter().any(|outer| std::ptr::eq(*outer, schema.value));
        if !self.spend("") || is_recursive {
            return Shape::Any;
        }
        self.path.push(schema.value);
        let shape = self.resolve(schema);
        self.path.pop();
        shape
    }

    /// Accounts for one part of the schema. Returns whether the budget suffices.
    fn spend(&mut self, text: &str) -> bool {
        self.budget = self.budget.saturating_sub(text.len() + 8);
        self.budget > 0
    }

    fn resolve(&mut self, schema: Schema<'a>) -> Shape {
        if let Some(target) = schema.target() {
            return self.shape(target);
        }
        if let Some(values) = schema.list("enum").or(schema.get("const").map(std::slice::from_ref))
        {
            return Shape::union(values.iter().map(|value| match self.spend(&value.to_string()) {
                true => Shape::of_value(value),
                false => Shape::Any,
            }));
        }
        let has_fields = schema.get("properties").is_some();
        match (schema.parts("anyOf").or(schema.parts("oneOf")), schema.parts("allOf")) {
            (Some(parts), None) if !has_fields => Shape::union(parts.map(|part| self.shape(part))),
            (None, Some(parts)) if !has_fields && parts.len() == 1 => {
                Shape::union(parts.map(|part| self.shape(part)))
            }
            (None, None) => Shape::union(schema.type_names().map(|name| self.typed(name, schema))),
            _ => Shape::Any,
        }
    }

    fn typed(&mut self, name: &str, schema: Schema<'a>) -> Shape {
        match name {
            _ if !self.spend(name) => Shape::Any,
            "null" => Shape::Null,
            "boolean" => Shape::Boolean,
            "integer" => Shape::Integer(Bounds::of_number(schema, 1.0)),
            "number" => Shape::Number(Bounds::of_number(schema, 0.0)),
            "string" => Shape::String(Bounds::of_length(schema, "minLength", "maxLength")),
            "array" => {
                let items = schema.child("items").filter(|_| schema.get("prefixItems").is_none());
                let item = items.map_or(Shape::Any, |items| self.shape(items));
                Shape::List(Box::new(item), Bounds::of_length(schema, "minItems", "maxItems"))
            }
            "object" => self.object(schema),
            _ => Shape::Any,
        }
    }

    fn object(&mut self, schema: Schema<'a>) -> Shape {
        let additional = schema.child("additionalProperties");
        let is_closed = schema.get("additionalProperties") == Some(&Value::Bool(false));
        let Some(properties) = schema.properties() else {
            return match is_closed && schema.get("patternProperties").is_none() {
                true => Shape::Object(Object { fields: BTreeMap::new(), is_closed }),
                false => {
                    Shape::Map(Box::new(additional.map_or(Shape::Any, |values| self.shape(values))))
                }
            };
        };
        if additional.is_some() && !is_closed {
            // The other fields carry data, too.
            return Shape::Map(Box::new(Shape::Any));
        }
        let mut fields = BTreeMap::new();
        for (name, field) in properties {
            self.spend(name);
            let has_default = field.value.get("default").is_some();
            fields.insert(
                name.clone(),
                Field { shape: self.shape(field), is_required: false, has_default },
            );
        }
        for name in schema.list("required").unwrap_or_default() {
            self.spend("");
            if let Some(field) = name.as_str().and_then(|name| fields.get_mut(name)) {
                field.is_required = true;
            }
        }
        Shape::Object(Object { fields, is_closed })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn recursive_reference_is_any_value() {
        let shape =
            Shape::parse(Some(r##"{"type": "object", "additionalProperties": {"$ref": "#"}}"##));
        assert_eq!(shape, Shape::Map(Box::new(Shape::Any)));
    }

    #[test]
    fn exponential_schema_has_a_bounded_shape() {
        let level = |level: usize| {
            let next = json!({"$ref": format!("#/$defs/{}", level + 1)});
            json!({"type": "object", "properties": (0..20).map(|name| (name.to_string(), next.clone())).collect::<Value>()})
        };
        let text = json!({"$ref": "#/$defs/0", "$defs": (0..20).map(level).collect::<Value>()})
            .to_string();
        assert!(format!("{:?}", Shape::parse(Some(&text))).len() < 100 * text.len());
    }
}
