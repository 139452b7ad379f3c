//! The connector's TOML file. Each system defines its own table.

mod file;
mod secret;
mod settings;
mod tls;
mod values;

pub use file::ConnectorFile;
pub use secret::Secret;
pub use settings::Settings;
pub use tls::Tls;
pub use values::{duration, one_or_more};
