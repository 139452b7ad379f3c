//! The body of a response: complete, as for all commands, or streamed.

use std::{
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use http::{HeaderValue, Response, header::CONTENT_TYPE};
use http_body_util::Full;
use hyper::body::{Body, Frame, SizeHint};

/// The body of a response.
pub enum IngressBody {
    /// All bytes are known.
    Complete(Full<Bytes>),
    /// The bytes follow over time.
    Streamed(axum::body::Body),
}

impl IngressBody {
    /// A successful response with a complete body.
    pub fn response(content_type: &'static str, body: impl Into<Bytes>) -> Response<Self> {
        let mut response = Response::new(body.into().into());
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        response
    }
}

impl From<Bytes> for IngressBody {
    fn from(bytes: Bytes) -> Self {
        Self::Complete(bytes.into())
    }
}

impl Body for IngressBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        match self.get_mut() {
            Self::Complete(body) => {
                Pin::new(body).poll_frame(context).map_err(|impossible| match impossible {})
            }
            Self::Streamed(body) => Pin::new(body).poll_frame(context),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Complete(body) => body.is_end_stream(),
            Self::Streamed(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Complete(body) => body.size_hint(),
            Self::Streamed(body) => body.size_hint(),
        }
    }
}
