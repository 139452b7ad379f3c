//! Entity projects: creating, building, watching and deploying them.

#![forbid(unsafe_code)]

mod builder;
mod cargo_manifest;
mod cargo_package;
mod compatibility;
mod component;
mod deployment;
mod embedded;
mod example_calls;
mod language;
mod manifest;
mod project_directory;
mod project_name;
mod sdk_record;
mod sdk_update;
mod source_watcher;
mod template;
mod toolchain;
mod versions;

pub use builder::build;
pub use component::{Component, read_component};
pub use deployment::{DEPLOY_TIMEOUT_MIN, Deployment, deploy, fetch_deployed_type, print_warnings};
pub use example_calls::example_calls;
pub use language::Language;
pub use manifest::{MANIFEST_FILE, read_manifest};
pub use project_directory::Project;
pub use project_name::ProjectName;
pub use sdk_update::{FileAction, FileChange, SdkUpdate};
pub use source_watcher::SourceWatcher;
pub use template::create_project;
pub use toolchain::missing_tools;
pub use versions::fetch_versions;
