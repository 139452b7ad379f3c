//! A `Deserializer` that invents values, and visits every variant of a type.
//!
//! serde-reflection can't do this job: it knows types by name, so all `Result`s are one type to it.

use std::collections::BTreeMap;

use serde::{
    Deserialize, Deserializer,
    de::{
        self, DeserializeSeed, IntoDeserializer as _, Visitor,
        value::{Error, U32Deserializer},
    },
};

/// The longest path of a value. Only a recursive type reaches it.
const PATH_BYTES_MAX: usize = 1_000;

/// Returns a value for each alternative of each enum and flag in `T`, with the path of that alternative.
pub(crate) fn all<T: Deserialize<'static>>(name: &str, texts: &[&'static str]) -> Vec<(String, T)> {
    let mut samples = Vec::new();
    let mut pending = vec![(name.to_owned(), BTreeMap::new())];
    while let Some((label, choices)) = pending.pop() {
        let mut run = Run { texts, choices, ..Run::default() };
        let value = run.build(name);
        // Only the branches inside the chosen alternative: the samples that lead here have varied the others.
        let inside = run.branches.iter().filter(|branch| {
            let rest = branch.path.strip_prefix(&label);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', ':']))
        });
        let mut next = Vec::new();
        let mut covered: Option<&Branch> = None;
        for branch in inside {
            if covered.is_some_and(|outer| branch.path.starts_with(&format!("{}:", outer.path))) {
                continue;
            }
            covered = Some(branch);
            for (index, alternative) in branch.alternatives.iter().enumerate() {
                let mut choices = run.choices.clone();
                choices.insert(branch.path.clone(), index);
                next.push((format!("{}:{alternative}", branch.path), choices));
            }
        }
        // The first alternative of a branch repeats this value.
        if next.is_empty() {
            samples.push((label, value));
        }
        pending.extend(next.into_iter().rev());
    }
    samples
}

/// An enum or a flag in a value.
struct Branch {
    path: String,
    alternatives: &'static [&'static str],
}

/// The construction of one value.
#[derive(Default)]
struct Run<'a> {
    texts: &'a [&'static str],
    /// The alternative for each branch, by path. The default is the first.
    choices: BTreeMap<String, usize>,
    /// The branches of the value, outer ones first.
    branches: Vec<Branch>,
    /// How many of the candidates for a text were refused, by path.
    refusals: BTreeMap<String, usize>,
    last_text: String,
}

impl Run<'_> {
    /// A type checks a text right after reading it. So an error means that the last text needs another candidate.
    fn build<T: Deserialize<'static>>(&mut self, name: &str) -> T {
        loop {
            self.branches.clear();
            let error = match T::deserialize(Sampler { run: self, path: name.to_owned() }) {
                Ok(value) => return value,
                Err(error) => error,
            };
            let refusals = self.refusals.entry(self.last_text.clone()).or_default();
            *refusals += 1;
            assert!(
                *refusals <= self.texts.len(),
                "no sample of {name} for {:?}: {error}; if {} needs a special text, pass one",
                self.choices,
                self.last_text
            );
        }
    }
}

/// Invents the value at a path, such as `Response:Drain:Err:Refused`. Options are present, and lists have one element.
struct Sampler<'a, 'b> {
    run: &'a mut Run<'b>,
    path: String,
}

impl<'b> Sampler<'_, 'b> {
    fn field(&mut self, name: &str) -> Sampler<'_, 'b> {
        assert!(self.path.len() < PATH_BYTES_MAX, "the type is recursive: {}", self.path);
        Sampler { path: format!("{}.{name}", self.path), run: self.run }
    }

    fn choose(&mut self, alternatives: &'static [&'static str]) -> usize {
        self.run.branches.push(Branch { path: self.path.clone(), alternatives });
        self.run.choices.get(&self.path).copied().unwrap_or_default()
    }

    /// A number from 1 to `max`. Its size shows the width of its type.
    fn number(&self, max: u128) -> u128 {
        let hash = u128::from(crc32c::crc32c(self.path.as_bytes()));
        1 + (hash << 96 | hash << 64 | hash << 32 | hash) % max
    }

    fn text(self) -> &'static str {
        let refusals = self.run.refusals.get(&self.path).copied().unwrap_or_default();
        self.run.last_text.clone_from(&self.path);
        let special = refusals.checked_sub(1).and_then(|index| self.run.texts.get(index));
        // Leaked, because stored records borrow their texts.
        special.copied().unwrap_or_else(|| format!("t{:x}", self.number(0xfff)).leak())
    }

    fn fields<V: Visitor<'static>>(
        self,
        names: impl Iterator<Item = impl ToString>,
        visitor: V,
    ) -> Result<V::Value, Error> {
        let names: Vec<String> = names.map(|name| name.to_string()).collect();
        visitor.visit_seq(Fields { parent: self, names: names.into_iter() })
    }
}

/// Numbers stay below 127 in a byte, so that four of them are a valid address of a node.
macro_rules! numbers {
    ($($method:ident $visit:ident $kind:ty, $max:expr;)*) => {$(
        fn $method<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit(self.number($max) as $kind)
        }
    )*};
}

impl Deserializer<'static> for Sampler<'_, '_> {
    type Error = Error;

    numbers! {
        deserialize_u8 visit_u8 u8, 126;
        deserialize_u16 visit_u16 u16, (1 << 12) - 1;
        deserialize_u32 visit_u32 u32, (1 << 31) - 1;
        deserialize_u64 visit_u64 u64, (1 << 41) - 1;
        deserialize_u128 visit_u128 u128, (1 << 71) - 1;
        deserialize_i8 visit_i8 i8, 125;
        deserialize_i16 visit_i16 i16, (1 << 12) - 1;
        deserialize_i32 visit_i32 i32, (1 << 31) - 1;
        deserialize_i64 visit_i64 i64, (1 << 41) - 1;
        deserialize_i128 visit_i128 i128, (1 << 71) - 1;
        deserialize_f32 visit_f32 f32, 1_000;
        deserialize_f64 visit_f64 f64, 1_000;
    }

    serde::forward_to_deserialize_any! {
        <V: Visitor<'static>>
        char identifier ignored_any
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'static>>(self, _: V) -> Result<V::Value, Error> {
        panic!("{} has a type that messages can't have", self.path)
    }

    fn deserialize_bool<V: Visitor<'static>>(mut self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(self.choose(&["false", "true"]) == 1)
    }

    fn deserialize_str<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_borrowed_str(self.text())
    }

    fn deserialize_string<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_bytes<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_borrowed_bytes(self.text().as_bytes())
    }

    fn deserialize_byte_buf<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_unit<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'static>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'static>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
        self.fields(0..1, visitor)
    }

    fn deserialize_tuple<V: Visitor<'static>>(
        self,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.fields(0..length, visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'static>>(
        self,
        _: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.fields(0..length, visitor)
    }

    fn deserialize_map<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
        let names = vec!["key".to_owned(), "value".to_owned()];
        visitor.visit_map(Fields { parent: self, names: names.into_iter() })
    }

    fn deserialize_struct<V: Visitor<'static>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.fields(fields.iter(), visitor)
    }

    fn deserialize_enum<V: Visitor<'static>>(
        mut self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        assert!(self.path.len() < PATH_BYTES_MAX, "the type is recursive: {}", self.path);
        let index = self.choose(variants);
        let name = variants.get(index).expect("an enum in a message has variants");
        let content = Sampler { path: format!("{}:{name}", self.path), run: self.run };
        visitor.visit_enum(Variant { index, content })
    }
}

/// The elements of a struct, tuple or list, or the key and the value of a map's only entry.
struct Fields<'a, 'b> {
    parent: Sampler<'a, 'b>,
    names: std::vec::IntoIter<String>,
}

impl de::SeqAccess<'static> for Fields<'_, '_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'static>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        self.names.next().map(|name| seed.deserialize(self.parent.field(&name))).transpose()
    }
}

impl de::MapAccess<'static> for Fields<'_, '_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'static>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<S: DeserializeSeed<'static>>(&mut self, seed: S) -> Result<S::Value, Error> {
        Ok(de::SeqAccess::next_element_seed(self, seed)?.expect("a value follows its key"))
    }
}

/// The chosen variant of an enum.
struct Variant<'a, 'b> {
    index: usize,
    content: Sampler<'a, 'b>,
}

impl<'a, 'b> de::EnumAccess<'static> for Variant<'a, 'b> {
    type Error = Error;
    type Variant = Sampler<'a, 'b>;

    fn variant_seed<S: DeserializeSeed<'static>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Self::Variant), Error> {
        let index: U32Deserializer<Error> = (self.index as u32).into_deserializer();
        Ok((seed.deserialize(index)?, self.content))
    }
}

impl de::VariantAccess<'static> for Sampler<'_, '_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'static>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'static>>(
        self,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.fields(0..length, visitor)
    }

    fn struct_variant<V: Visitor<'static>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.fields(fields.iter(), visitor)
    }
}
