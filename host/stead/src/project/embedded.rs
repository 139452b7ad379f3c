//! The project templates and the SDKs' sources, embedded by `build.rs`.

include!(concat!(env!("OUT_DIR"), "/embedded.rs"));
