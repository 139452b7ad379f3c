//! The deployed views: events in the metadata log, appended by the metadata leader.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::ViewError;
use stead_journal::StoredEvent;
use stead_model::{Event, SequenceNumber, ViewName};
use stead_views::{DeployedView, DeployedViews, ViewRules};

use super::{
    fold::{MetadataFold, MetadataState},
    log::{MetadataChange, MetadataError, MetadataLog, Stream, unreadable},
};

/// The most views in a cluster. Each node has a copy of each.
const VIEWS_MAX: usize = 100;
/// The format of an event's body: this byte, the length of the view's name, the name, and for a deployment the
/// definition: the content of the view's file, with the marker of its [`ViewRules`].
const FORMAT: u8 = 1;

/// A change of a view.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ViewChange {
    /// Create a view, or replace it with a new version. The sender has checked the file.
    Deploy { name: ViewName, sql: Arc<str> },
    /// Delete a view.
    Delete { name: ViewName },
}

impl ViewChange {
    fn event(&self) -> Event {
        let (kind, name, sql) = match self {
            Self::Deploy { name, sql } => ("deploy", name, &**sql),
            Self::Delete { name } => ("delete", name, ""),
        };
        let name = name.as_str();
        let length = u8::try_from(name.len()).expect("names of views are short");
        let body = [&[FORMAT, length], name.as_bytes(), sql.as_bytes()].concat();
        Event { name: kind.into(), body }
    }

    fn parse(kind: &str, body: &[u8]) -> Option<Self> {
        let (&[FORMAT, length], rest) = body.split_first_chunk()? else { return None };
        let (name, sql) = rest.split_at_checked(length.into())?;
        let name = ViewName::new(std::str::from_utf8(name).ok()?).ok()?;
        match kind {
            "deploy" => Some(Self::Deploy { name, sql: std::str::from_utf8(sql).ok()?.into() }),
            "delete" => Some(Self::Delete { name }),
            _ => None,
        }
    }
}

impl MetadataState for DeployedViews {
    const STREAM: Stream = Stream::Views;

    fn apply(&mut self, event: &StoredEvent) -> Result<(), MetadataError> {
        let change = ViewChange::parse(&event.name, &event.body);
        match change.ok_or_else(|| unreadable("a change of a view has an unknown format"))? {
            ViewChange::Deploy { name, sql } => {
                self.deleted.remove(&name);
                self.views.insert(name, DeployedView { version: event.sequence, sql });
            }
            ViewChange::Delete { name } => {
                self.views.remove(&name);
                self.deleted.insert(name);
            }
        }
        Ok(())
    }
}

/// Changes views, on the metadata leader. Cheap to clone.
#[derive(Clone)]
pub struct ViewChanges {
    pub(crate) log: MetadataLog,
    pub(crate) deployed: Arc<MetadataFold<DeployedViews>>,
}

impl From<MetadataError> for ViewError {
    fn from(error: MetadataError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl ViewChanges {
    /// Makes a change. Returns the version of the view that is deployed afterwards, if there is one.
    ///
    /// # Errors
    /// Why the change is refused, or that its outcome is unknown.
    pub async fn make(&self, change: ViewChange) -> Result<Option<SequenceNumber>, ViewError> {
        let changes = self.clone();
        let append = |metadata| async move { changes.append(&metadata, &change).await };
        self.log.change(append).await?
    }

    async fn append(
        &self,
        metadata: &MetadataChange,
        change: &ViewChange,
    ) -> Result<Option<SequenceNumber>, ViewError> {
        self.deployed.refresh().await;
        let deployed = self.deployed.current().views;
        match change {
            ViewChange::Deploy { name, sql } => match deployed.get(name) {
                // Newer rules alone are no change: a new copy would lack the events that were dropped.
                Some(view) if ViewRules::split(&view.sql).1 == ViewRules::split(sql).1 => {
                    return Ok(Some(view.version));
                }
                None if deployed.len() >= VIEWS_MAX => {
                    let reason = format!("the cluster has {VIEWS_MAX} views, which is the maximum");
                    return Err(ViewError::Limit(reason));
                }
                Some(_) | None => {}
            },
            ViewChange::Delete { name } if !deployed.contains_key(name) => {
                let known = deployed.keys().map(ToString::to_string).collect();
                return Err(ViewError::UnknownView { name: name.clone(), known });
            }
            ViewChange::Delete { .. } => {}
        }
        let version = metadata.append(Stream::Views, vec![change.event()]).await?;
        self.deployed.refresh().await;
        Ok(matches!(change, ViewChange::Deploy { .. }).then_some(version))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_encoded_as_format_1() {
        let name: ViewName = "ab".parse().expect("a name");
        let deploy = ViewChange::Deploy { name: name.clone(), sql: "x;".into() };
        for (change, kind, body) in [
            (deploy, "deploy", &b"\x01\x02abx;"[..]),
            (ViewChange::Delete { name }, "delete", b"\x01\x02ab"),
        ] {
            let event = change.event();
            assert_eq!((event.name.as_ref(), event.body.as_slice()), (kind, body));
            assert_eq!(ViewChange::parse(kind, body), Some(change));
        }
        for body in [&b""[..], b"\x01", b"\x02\x02ab", b"\x01\x03ab", b"\x01\x02A-"] {
            assert_eq!(ViewChange::parse("deploy", body), None, "{body:?}");
        }
    }
}
