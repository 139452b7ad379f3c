//! The interface of systems to which events go.

use std::time::Duration;

use async_trait::async_trait;
use serde::de::DeserializeOwned;

use crate::{context::Context, dead_letters::DeadLetters, error::Result, event::Event};

/// A connection to a system to which events go. The system also stores the feed's cursor.
///
/// The runner makes one call at a time. After an error or a timeout it drops the sink, opens another, and reads the
/// feed from the stored cursor. The runner cancels a call only if it then drops the sink.
///
/// After [`Error::fenced`](crate::error::Error::fenced) the runner stands by. It opens the sink again only if events
/// wait and [`Self::stored_cursor`] stands still.
#[async_trait]
pub trait Sink: Sized + Send + 'static {
    /// The table `[to.SYSTEM]`. It denies unknown keys.
    type Config: DeserializeOwned + Send + Sync + 'static;

    /// How long a healthy sink may buffer events before it stores them.
    fn buffer_time(_config: &Self::Config) -> Duration {
        Duration::ZERO
    }

    /// Tests the connection and the settings, and changes nothing. Returns one line for each finding.
    async fn check(config: &Self::Config, context: &Context) -> Result<Vec<String>>;

    /// The events that the settings name, as `TYPE/NAME`. The feed must have them.
    fn event_names(_config: &Self::Config) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// Tests the settings with the oldest events, of which there may be none. A finding may begin with `warning: `.
    fn check_events(_config: &Self::Config, _sample: &[Event]) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// Reads the stored cursor. Changes nothing, and fences no instance.
    async fn stored_cursor(config: &Self::Config, context: &Context) -> Result<Option<String>>;

    /// Connects, fences all other instances, and then reads the stored cursor.
    async fn open(config: &Self::Config, context: &Context) -> Result<(Self, Option<String>)>;

    /// Stores the events and the cursor, atomically if the system can, and otherwise the cursor last. Or buffers both.
    ///
    /// An event that the system can never take goes to [`DeadLetters::refuse`], before the cursor is stored.
    async fn write(&mut self, page: &Page, dead_letters: &DeadLetters) -> Result<Written>;

    /// Keeps the connection alive, and stores buffered events that are due. Called each second without a page.
    async fn tick(&mut self) -> Result<Written> {
        Ok(Written::Stored)
    }

    /// Stores buffered events and disconnects, when the program stops.
    async fn close(self) -> Result<()> {
        Ok(())
    }
}

/// A part of the feed.
#[derive(Debug, Clone, Default)]
pub struct Page {
    /// The events, in order for each entity. Empty if only the cursor has moved.
    pub events: Vec<Event>,
    /// Where the feed continues after these events: opaque ASCII text, up to some kilobytes.
    pub cursor: String,
}

/// The state of all pages that a sink has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Written {
    /// The system has stored all pages.
    Stored,
    /// Some pages are only in the sink's buffer.
    Buffered,
}
