//! The token by which a caller tells a node what it has seen.

use std::{fmt, str::FromStr};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Deserialize, Serialize};

use crate::{Dot, VersionVector};

/// The first byte of a token.
const FORMAT: u8 = 1;

/// The latest updates of a copy. Copies apply updates in causal order, so a copy that has these has all the others, too.
///
/// It has one dot for each writer that was concurrent with all others, however many writers there have been.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CausalContext {
    pub(crate) epoch: u32,
    /// In order.
    pub(crate) heads: Vec<Dot>,
}

/// The text is no token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the context is malformed; send the header Stead-Context of an earlier response unchanged")]
pub struct MalformedContext;

impl CausalContext {
    /// Whether a copy with this version has seen all of it.
    #[must_use]
    pub fn is_in(&self, version: &VersionVector) -> bool {
        self.epoch <= version.epoch() && self.heads.iter().all(|dot| version.contains(*dot))
    }
}

impl fmt::Display for CausalContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = postcard::to_stdvec(&(FORMAT, self)).map_err(|_| fmt::Error)?;
        f.write_str(&URL_SAFE_NO_PAD.encode(bytes))
    }
}

impl FromStr for CausalContext {
    type Err = MalformedContext;

    fn from_str(text: &str) -> Result<Self, MalformedContext> {
        let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| MalformedContext)?;
        match postcard::take_from_bytes(&bytes) {
            Ok(((FORMAT, context), [])) => Ok(context),
            _ => Err(MalformedContext),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Writer;

    #[test]
    fn token_keeps_its_text() {
        let dot = Dot { writer: Writer { epoch: 4, id: 300 }, number: 7 };
        let context = CausalContext { epoch: 5, heads: vec![dot] };
        assert_eq!(context.to_string(), "AQUBBKwCBw");
        assert_eq!("AQUBBKwCBw".parse(), Ok(context));
        for text in ["", "AQUBBKwC", "AQUBBKwCBwA", "AgUBBKwCBw", "é"] {
            assert_eq!(text.parse::<CausalContext>(), Err(MalformedContext), "{text}");
        }
    }
}
