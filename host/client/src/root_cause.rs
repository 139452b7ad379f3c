//! The part of a connection's error that people can act on.

/// The innermost source of an error. The outer ones say little: "client error (Connect)".
pub fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}
