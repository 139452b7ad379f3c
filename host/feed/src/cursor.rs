//! A reader's position in the feeds, and its two forms as text.

use std::{collections::BTreeMap, fmt, str::FromStr};

use stead_model::{EntryId, FeedPosition, PartitionId};

use crate::known_drops::{ANY_DROP, KnownDrops};

/// The version of the text that [`Cursor`] writes.
const VERSION: u32 = 1;

/// Where a reader continues in each of its partitions.
///
/// Readers store the text and don't look into it. The text has a version and names its partitions, as in
/// `v1.0_3-512-1.7_0-0-0`. So it keeps its meaning if the cluster gets other partitions. A partition's
/// [known drop](KnownDrops) follows its position, as in `0_3-512-1_3-900` or `0_0-0-0_any`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cursor {
    pub(crate) positions: BTreeMap<PartitionId, FeedPosition>,
    pub(crate) known_drops: KnownDrops,
}

/// Why a reader can't continue at a cursor. Nothing was read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CursorError {
    /// The text is no cursor, or only a part of one.
    #[error("the text is not a cursor; pass the cursor exactly as it was returned")]
    Malformed,
    /// Another release has written the cursor.
    #[error("the cursor has version {0}, and this node reads version {VERSION}; upgrade the node")]
    UnknownVersion(u32),
    /// The cursor is from another cluster.
    #[error(
        "the cursor names partition {0}, which this cluster doesn't have; use the cluster that returned the cursor, or \
         read from the beginning"
    )]
    UnknownPartition(PartitionId),
}

impl Cursor {
    /// The same position in some partitions.
    pub fn at(position: FeedPosition, partitions: impl IntoIterator<Item = PartitionId>) -> Self {
        partitions.into_iter().map(|partition| (partition, position)).collect()
    }

    /// The position in each partition, in the order of the partitions.
    pub fn positions(&self) -> impl Iterator<Item = (PartitionId, FeedPosition)> {
        self.positions.iter().map(|(partition, position)| (*partition, *position))
    }

    /// The cursor of a reader that accepts whatever retention has dropped until its next page.
    #[must_use]
    pub fn accepting_drops(self) -> Self {
        let any = self.positions.keys().map(|partition| (*partition, ANY_DROP)).collect();
        Self { known_drops: KnownDrops(any), ..self }
    }

    /// Adds the part of the text for one partition. A partition that is named twice has no certain position.
    fn add_part(&mut self, part: &str) -> Option<()> {
        let mut fields = part.splitn(3, '_');
        let partition = PartitionId(fields.next()?.parse().ok()?);
        let position = parse_position(fields.next()?)?;
        if let Some(drop) = fields.next() {
            self.known_drops.0.insert(partition, parse_drop(drop)?);
        }
        self.positions.insert(partition, position).is_none().then_some(())
    }
}

impl FromIterator<(PartitionId, FeedPosition)> for Cursor {
    fn from_iter<I: IntoIterator<Item = (PartitionId, FeedPosition)>>(positions: I) -> Self {
        Self { positions: positions.into_iter().collect(), known_drops: KnownDrops::default() }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v{VERSION}")?;
        self.positions().try_for_each(|(partition, position)| {
            write!(f, ".{partition}_{position}")?;
            match self.known_drops.0.get(&partition) {
                None => Ok(()),
                Some(&ANY_DROP) => f.write_str("_any"),
                Some(EntryId { term, index }) => write!(f, "_{term}-{index}"),
            }
        })
    }
}

impl FromStr for Cursor {
    type Err = CursorError;

    fn from_str(text: &str) -> Result<Self, CursorError> {
        let (version, parts) = text.split_once('.').unwrap_or((text, ""));
        let version = version.strip_prefix('v').and_then(|number| number.parse().ok());
        match version.ok_or(CursorError::Malformed)? {
            VERSION => {}
            other => return Err(CursorError::UnknownVersion(other)),
        }
        let mut cursor = Self::default();
        let added = parts.split('.').try_for_each(|part| cursor.add_part(part));
        added.map(|()| cursor).ok_or(CursorError::Malformed)
    }
}

/// A cursor as the id of a public event: only the positions, as in `3-512-1.0-0-0`. The request names the partitions.
///
/// Nodes of all releases read this form. It holds the positions as texts, because each event changes only one.
#[derive(Debug)]
pub struct EventId(BTreeMap<PartitionId, String>);

impl EventId {
    /// The id of a cursor.
    #[must_use]
    pub fn new(cursor: &Cursor) -> Self {
        Self(cursor.positions().map(|(id, position)| (id, position.to_string())).collect())
    }

    /// The cursor of an id. `None` unless the id has one position for each of the partitions.
    pub fn parse(
        text: &str,
        partitions: impl ExactSizeIterator<Item = PartitionId>,
    ) -> Option<Cursor> {
        let positions: Vec<_> = text.split('.').map(parse_position).collect::<Option<_>>()?;
        (positions.len() == partitions.len()).then(|| partitions.zip(positions).collect())
    }

    /// Changes the position in one of the id's partitions.
    pub fn advance(&mut self, partition: PartitionId, position: FeedPosition) {
        let before = self.0.insert(partition, position.to_string());
        assert!(before.is_some(), "another partition would shift the positions of an id");
    }

    /// The text for the client.
    #[must_use]
    pub fn text(&self) -> String {
        self.0.values().map(String::as_str).collect::<Vec<_>>().join(".")
    }
}

/// Refuses [`FeedPosition::END`]: a reader that continued there would skip events.
fn parse_position(text: &str) -> Option<FeedPosition> {
    text.parse().ok().filter(|position| *position != FeedPosition::END)
}

fn parse_drop(text: &str) -> Option<EntryId> {
    match text {
        "any" => Some(ANY_DROP),
        _ => Some(parse_position(&format!("{text}-0"))?.entry),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_event_id_and_cursor_have_the_same_positions() {
        let (id, text) = ("3-512-1.0-0-0", "v1.6_3-512-1.7_0-0-0");
        let parse = |id: &str| EventId::parse(id, (6..=7).map(PartitionId));
        let cursor = parse(id).expect("an id");
        assert_eq!((EventId::new(&cursor).text(), cursor.to_string()), (id.into(), text.into()));
        assert_eq!(text.parse(), Ok(cursor));
        let end = format!("0-0-0.{}", FeedPosition::END);
        for id in ["", "3-512-1", "3-512-1.", "3-512-1.0-0-0.0-0-0", text, &end] {
            assert_eq!(parse(id), None, "{id:?}");
        }
    }

    #[test]
    fn known_drops_are_part_of_the_text() {
        let text = "v1.0_0-0-0_any.1_3-512-1_3-900.2_3-7-1";
        assert_eq!(text.parse::<Cursor>().map(|cursor| cursor.to_string()), Ok(text.into()));
        for text in ["v1.0_1-1-1_", "v1.0_1-1-1_3", "v1.0_1-1-1_3-4-5", "v1.0_1-1-1_any_any"] {
            assert_eq!(text.parse::<Cursor>(), Err(CursorError::Malformed), "{text:?}");
        }
    }

    #[test]
    fn other_texts_are_no_cursors() {
        for text in ["v2.0_0-0-0", "v2.anything", "v2"] {
            assert_eq!(text.parse::<Cursor>(), Err(CursorError::UnknownVersion(2)));
        }
        let (twice, end) = ("v1.0_1-1-1.0_1-2-1", format!("v1.0_{}", FeedPosition::END));
        for text in ["", "v1", "v1.", "3-512-1", "v1.3-512-1", "v1.65536_0-0-0", twice, &end] {
            assert_eq!(text.parse::<Cursor>(), Err(CursorError::Malformed), "{text:?}");
        }
    }
}
