//! Responses that are read line by line as they arrive.

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use stead_terminal::{CliError, ExitCode};

use crate::root_cause::root_cause;

/// Bounds the memory for one line.
const LINE_BYTES_MAX: usize = 64 << 20;

/// A response body that is read line by line.
pub struct LineStream {
    body: Incoming,
    buffer: BytesMut,
    /// The start of the buffer that is known to contain no line break.
    scanned_bytes: usize,
}

impl LineStream {
    /// Reads lines from a response body.
    pub fn new(body: Incoming) -> Self {
        Self { body, buffer: BytesMut::new(), scanned_bytes: 0 }
    }

    /// The next line, or `None` at the end of the response. An incomplete last line is
    /// dropped.
    pub async fn next(&mut self) -> Result<Option<Bytes>, CliError> {
        loop {
            let unscanned = self.buffer.get(self.scanned_bytes..).unwrap_or_default();
            if let Some(index) = unscanned.iter().position(|byte| *byte == b'\n') {
                let length = self.scanned_bytes + index;
                let mut line = self.buffer.split_to(length + 1).freeze();
                line.truncate(length);
                self.scanned_bytes = 0;
                return Ok(Some(line));
            }
            self.scanned_bytes = self.buffer.len();
            if self.scanned_bytes > LINE_BYTES_MAX {
                let message = format!("the node sent a line of over {LINE_BYTES_MAX} bytes");
                return Err(CliError::failed(message));
            }
            match self.body.frame().await {
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        self.buffer.extend_from_slice(&data);
                    }
                }
                Some(Err(error)) => {
                    let message =
                        format!("lost the connection to the node: {}", root_cause(&error));
                    return Err(CliError::new(ExitCode::Unreachable, message));
                }
                None => return Ok(None),
            }
        }
    }
}
