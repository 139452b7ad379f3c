//! Output for people and programs. Results go to standard output, messages and progress to
//! standard error.

mod format;
mod progress;
mod screen;
mod table;

pub use format::{escape_controls, format_bytes, format_count, is_control, list_nodes, short_id};
pub use progress::{Progress, bytes_bar, count_bar, spinner};
pub use screen::Screen;
pub use stead_model::format_timestamp;
pub use table::Table;
