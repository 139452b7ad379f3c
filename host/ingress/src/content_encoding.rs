//! The header `Content-Encoding` of requests.

use http::{HeaderMap, HeaderValue, StatusCode, header};

use crate::problem::Problem;

/// How a body is encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContentEncoding {
    Identity,
    Gzip,
    /// Another compression, or several compressions.
    Unsupported,
    /// No known compression. Some clients name a character set here.
    Unknown,
}

impl ContentEncoding {
    /// The encoding of a request's body.
    pub fn of(headers: &HeaderMap) -> Self {
        let lines = headers.get_all(header::CONTENT_ENCODING).iter();
        let names = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
        names.fold(Self::Identity, |earlier, name| {
            match (earlier, name.trim_ascii().to_ascii_lowercase().as_slice()) {
                (_, b"identity" | b"") => earlier,
                (Self::Identity, b"gzip" | b"x-gzip") => Self::Gzip,
                (_, b"br" | b"compress" | b"deflate" | b"zstd") => Self::Unsupported,
                (Self::Identity, _) => Self::Unknown,
                _ => Self::Unsupported,
            }
        })
    }
}

/// `415` for a body that can't be decoded.
pub fn unsupported() -> Problem {
    let detail = "this Content-Encoding is not supported; send the body with gzip, or uncompressed";
    Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported-content-encoding", detail)
        .with_header(header::ACCEPT_ENCODING, HeaderValue::from_static("gzip"))
}
