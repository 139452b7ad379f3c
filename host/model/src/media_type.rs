//! The media types of arguments, replies and events.

/// The media type of a `Content-Type`: in lower case and without parameters.
#[must_use]
pub fn media_type(content_type: &str) -> Box<str> {
    let media_type = content_type.split(';').next().unwrap_or_default();
    media_type.trim().to_ascii_lowercase().into()
}

/// Whether a media type, as [`media_type`] returns it, is JSON.
#[must_use]
pub fn is_json(media_type: &str) -> bool {
    media_type == "application/json" || media_type.ends_with("+json")
}
