//! See `build.rs`.
