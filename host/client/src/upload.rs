//! Request bodies that report their progress.

use std::{
    convert::Infallible,
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use stead_terminal::Progress;

/// The progress bar advances by this much at a time.
const CHUNK_BYTES: usize = 64 << 10;

/// A request body that is sent in chunks.
pub struct Upload {
    /// What is still to be sent.
    pub remaining: Bytes,
    /// Advances with each chunk.
    pub progress: Option<Progress>,
}

impl Body for Upload {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if self.remaining.is_empty() {
            return Poll::Ready(None);
        }
        let size = self.remaining.len().min(CHUNK_BYTES);
        let chunk = self.remaining.split_to(size);
        if let Some(progress) = &self.progress {
            progress.advance(u64::try_from(size).unwrap_or(0));
        }
        Poll::Ready(Some(Ok(Frame::data(chunk))))
    }

    fn is_end_stream(&self) -> bool {
        self.remaining.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(u64::try_from(self.remaining.len()).unwrap_or(u64::MAX))
    }
}
