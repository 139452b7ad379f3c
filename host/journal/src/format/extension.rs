//! Fields that a later format level has added to a row.

use std::{fmt, marker::PhantomData};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The byte that precedes the fields.
const TAG: u8 = 1;

/// The last field of a sealed row. The default value takes no bytes, so such a row equals one of the earlier level.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Extension<T>(pub(crate) T);

impl<T: Serialize + Default + PartialEq> Serialize for Extension<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 == T::default() {
            true => serializer.serialize_unit(),
            false => (TAG, &self.0).serialize(serializer),
        }
    }
}

impl<'de, T: Deserialize<'de> + Default> Deserialize<'de> for Extension<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_tuple(2, Visitor(PhantomData)).map(Self)
    }
}

struct Visitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de> + Default> de::Visitor<'de> for Visitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("further fields, or the end of the row")
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut fields: A) -> Result<T, A::Error> {
        // Reading a byte fails only at the end of the row. The row's checksum shows that nothing is cut off.
        match fields.next_element::<u8>() {
            Err(_) | Ok(None) => Ok(T::default()),
            Ok(Some(TAG)) => {
                fields.next_element()?.ok_or_else(|| de::Error::invalid_length(1, &self))
            }
            Ok(Some(tag)) => Err(de::Error::custom(format_args!("unknown extension {tag}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::{Kind, seal, unseal};

    #[test]
    fn default_extension_changes_no_byte() {
        let decode = |sealed: Vec<u8>| unseal::<(u8, Extension<u64>)>(Kind::Entity, b"", &sealed);
        let old = seal(Kind::Entity, b"", &7_u8);
        assert_eq!(seal(Kind::Entity, b"", &(7_u8, Extension(0_u64))), old);
        assert_eq!(decode(old), Ok((7, Extension(0))));
        assert_eq!(
            decode(seal(Kind::Entity, b"", &(7_u8, Extension(300_u64)))),
            Ok((7, Extension(300)))
        );
        assert!(decode(seal(Kind::Entity, b"", &(7_u8, TAG))).is_err());
        assert!(decode(seal(Kind::Entity, b"", &(7_u8, TAG + 1, 300_u64))).is_err());
    }
}
