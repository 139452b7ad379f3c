//! What all parts of the program `stead` show to people and scripts: results, progress, errors and exit codes.
//!
//! Results go to standard output, messages and progress to standard error.

#![forbid(unsafe_code)]

mod error;
mod exact_json;
mod exit_code;
mod format;
mod port_holder;
mod progress;
mod screen;
mod table;
pub mod text_file;

pub use error::CliError;
pub use exact_json::ExactJson;
pub use exit_code::{EXIT_CODES, ExitCode};
pub use format::{escape_controls, format_bytes, format_count, is_control, list_nodes, short_id};
pub use port_holder::describe_busy_port;
pub use progress::{Progress, bytes_bar, count_bar, spinner};
pub use screen::Screen;
pub use table::Table;
