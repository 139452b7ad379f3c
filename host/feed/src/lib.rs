//! Follows the events of all partitions from a cursor: [`Feed::follow`] waits for new events, retries, and reports
//! positions that were lost with a quorum. [`Feed::merged_page`] reads a single page, and reports gaps.
//!
//! This is a whole reader. It continues where it has stopped, on any node:
//!
//! ```
//! use std::{error::Error, fs, path::Path, sync::Arc};
//!
//! async fn export(service: Arc<dyn stead_api::Service>, file: &Path) -> Result<(), Box<dyn Error>> {
//!     let feed = stead_feed::Feed::of_service(service);
//!     let cursor = if file.exists() { fs::read_to_string(file)?.parse()? } else { feed.start() };
//!     let mut follower = feed.follow(cursor)?;
//!     loop {
//!         for event in follower.next().await?.page.events {
//!             println!("{} {}", event.address, event.event.name);
//!         }
//!         fs::write(file, follower.cursor().to_string())?;
//!     }
//! }
//! ```
#![forbid(unsafe_code)]

mod cursor;
mod feed;
mod follower;
mod known_drops;
mod long_polls;
mod merged;
mod source;

pub use cursor::{Cursor, CursorError, EventId};
pub use feed::{Feed, FeedError, LargePages, PositionLost};
pub use follower::{FollowedPage, Follower};
pub use known_drops::KnownDrops;
pub use long_polls::LongPolls;
pub use merged::{MergedPage, MergedPageError};
pub use source::FeedSource;
