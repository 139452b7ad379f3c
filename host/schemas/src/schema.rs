//! Walks a JSON Schema: follows its references and alternatives, to a limited depth.

use serde_json::Value;

/// The keywords that list subschemas for the same value.
pub(crate) const COMBINATIONS: [&str; 3] = ["anyOf", "oneOf", "allOf"];

/// A part of a JSON Schema. A part that is missing or too deep has no keywords, so it allows any value.
#[derive(Debug, Clone, Copy)]
pub struct Schema<'a> {
    root: &'a Value,
    pub(crate) value: &'a Value,
    /// How many levels are read from here on. A schema may refer to itself.
    depth: usize,
}

impl<'a> Schema<'a> {
    /// A whole schema, of which `depth` levels are read.
    #[must_use]
    pub fn new(root: &'a Value, depth: usize) -> Self {
        Self { root, value: root, depth }
    }

    /// This part, of which `depth` levels are read.
    #[must_use]
    pub fn with_depth(self, depth: usize) -> Self {
        Self { depth, ..self }
    }

    /// The value of a keyword.
    #[must_use]
    pub fn get(self, keyword: &str) -> Option<&'a Value> {
        self.value.get(keyword).filter(|_| self.depth > 0)
    }

    /// The values of a keyword that has a list.
    #[must_use]
    pub fn list(self, keyword: &str) -> Option<&'a [Value]> {
        Some(self.get(keyword)?.as_array()?)
    }

    /// The subschema of a keyword such as `items`.
    #[must_use]
    pub fn child(self, keyword: &str) -> Option<Self> {
        Some(self.enter(self.get(keyword)?))
    }

    /// The names in `type`. An invalid name is empty.
    pub fn type_names(self) -> impl Iterator<Item = &'a str> {
        let names = self.list("type").or(self.get("type").map(std::slice::from_ref));
        names.into_iter().flatten().map(|name| name.as_str().unwrap_or_default())
    }

    /// The subschemas in `properties`, by name.
    #[must_use]
    pub fn properties(self) -> Option<impl Iterator<Item = (&'a String, Self)>> {
        let properties = self.get("properties")?.as_object()?;
        Some(properties.iter().map(move |(name, value)| (name, self.enter(value))))
    }

    /// This part, and all that describe the same value through references and combinations, depth first. Each takes one of
    /// `visits`, because references can make them exponentially many.
    pub fn flatten(self, visits: &mut usize) -> Vec<Self> {
        let mut found = Vec::new();
        self.collect(visits, &mut found);
        found
    }

    fn collect(self, visits: &mut usize, found: &mut Vec<Self>) {
        let Some(left) = visits.checked_sub(1) else { return };
        *visits = left;
        found.push(self);
        let parts = COMBINATIONS.into_iter().filter_map(|keyword| self.parts(keyword)).flatten();
        self.target().into_iter().chain(parts).for_each(|part| part.collect(visits, found));
    }

    /// What `$ref` refers to.
    pub(crate) fn target(self) -> Option<Self> {
        let pointer = self.get("$ref")?.as_str()?.strip_prefix('#');
        let target = pointer.and_then(|pointer| self.root.pointer(pointer));
        Some(self.enter(target.unwrap_or(&Value::Null)))
    }

    /// The subschemas of one of the [`COMBINATIONS`].
    pub(crate) fn parts(
        self,
        keyword: &str,
    ) -> Option<impl ExactSizeIterator<Item = Self> + use<'a>> {
        Some(self.list(keyword)?.iter().map(move |part| self.enter(part)))
    }

    fn enter(self, value: &'a Value) -> Self {
        Self { value, depth: self.depth.saturating_sub(1), ..self }
    }
}
