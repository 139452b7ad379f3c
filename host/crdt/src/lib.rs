//! The conflict-free replicated data types (CRDTs) of collections, without I/O, clock or randomness.
//!
//! One structure serves all kinds: each key has entries, and each entry has the [`Dot`] of the update that made it. One
//! [`VersionVector`] says which dots a [`State`] has seen. An entry that was seen and is missing was removed, so a removal
//! needs no tombstone.
//!
//! A [`DeltaBuilder`] turns updates into a [`Delta`], which other copies apply in causal order. A copy that is far behind
//! [joins](State::join) a whole state instead. The [`Roster`] decides when old writers are forgotten.
//! `docs/internals/collections.md` has the reasons.
//!
//! The types that derive `Serialize` are stored, and sent between nodes. `stead-collections` has their golden files.
#![forbid(unsafe_code)]

mod chunk;
mod context;
mod counter;
mod delta;
mod delta_builder;
mod dot;
mod duplicates;
mod entry;
mod key_map;
mod key_view;
mod request_record;
mod roster;
mod state;
mod sweep;
mod takeover;

pub use chunk::{Chunk, ChunkCursor, StateLoader};
pub use context::{CausalContext, MalformedContext};
pub use delta::Delta;
pub use delta_builder::{Applied, DeltaBuilder, Refusal, Write};
pub use dot::{Dot, EPOCHS_TO_FOLD, VersionVector, Writer};
pub use request_record::{EffectPosition, WriteOrigin};
pub use roster::{Observation, OutdatedCopy, Report, Roster};
pub use state::{KeyVersion, State, Usage};
pub use sweep::Sweep;
