//! The role of a copy in a pair of clusters.

use stead_api::CollectionError;

/// The role of a node's cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The nodes write. After a promotion, they first take over the roster.
    Primary {
        /// 0 in a cluster that was created or restored as a primary. Each promotion in a pair has a higher number.
        promotions: u64,
    },
    /// A primary whose nodes write no more. They still replicate, and serve a standby.
    Closed {
        /// As for [`Self::Primary`].
        promotions: u64,
    },
    /// A standby. Only [`follow_source`](crate::Collections::follow_source) changes the copy.
    Following,
}

impl Role {
    /// `None` on a standby.
    pub(crate) fn promotions(self) -> Option<u64> {
        match self {
            Self::Primary { promotions } | Self::Closed { promotions } => Some(promotions),
            Self::Following => None,
        }
    }

    pub(crate) fn is_primary(self) -> bool {
        matches!(self, Self::Primary { .. })
    }
}

/// The copy doesn't know the primary's address.
pub(crate) fn not_primary() -> CollectionError {
    CollectionError::NotPrimary { primary: None }
}
