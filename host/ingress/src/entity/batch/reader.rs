//! Reads the lines of a batch from its body, into a buffer of limited size.

use std::{convert::Infallible, io::Write as _, time::Duration};

use bytes::{Bytes, BytesMut};
use flate2::write::MultiGzDecoder;
use http::{HeaderMap, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;

use crate::{
    content_encoding::{self, ContentEncoding},
    entity::Ingress,
    problem::Problem,
    request_body::{self, Reservation},
};

/// No more is read while the lines that wait have this many bytes.
const BUFFER_BYTES_MAX: usize = 4 << 20;
/// The most lines in a round.
const ROUND_LINES_MAX: usize = 8_192;
/// Room in a line for all but the body.
const LINE_OVERHEAD_BYTES: usize = 16 << 10;
/// How many compressed bytes are inflated at once. They give a thousand times as many at most.
const COMPRESSED_BYTES_PER_STEP: usize = 1 << 10;
/// What stands for a line that is too long. No JSON has this byte.
const OVERLONG_LINE: &[u8] = b"\0overlong";

/// Consecutive lines. They keep their part of the memory for bodies.
pub struct Lines {
    first_number: u64,
    lines: Vec<Bytes>,
    _reservation: Reservation,
}

impl Lines {
    /// The lines that aren't blank, with their numbers. `None` for a line that is too long.
    pub fn iter(&self) -> impl Iterator<Item = (u64, Option<&Bytes>)> {
        let lines = (self.first_number..).zip(&self.lines);
        let lines = lines.filter(|(_, line)| !line.trim_ascii().is_empty());
        lines.map(|(number, line)| (number, Some(line).filter(|line| *line != OVERLONG_LINE)))
    }
}

/// Splits a body into lines.
pub struct LineReader {
    body: Incoming,
    /// The decoder, and the bytes that it has not taken yet.
    gzip: Option<(MultiGzDecoder<Vec<u8>>, Bytes)>,
    /// Whole lines, each with its line break.
    whole: BytesMut,
    /// The start of the next line.
    partial: Vec<u8>,
    /// Whether that line is too long, so that its bytes are dropped.
    is_overlong: bool,
    line_bytes_max: usize,
    next_number: u64,
    /// Set when nothing more is read.
    end: Option<Result<(), Problem>>,
    reservation: Reservation,
    idle_timeout: Duration,
}

impl LineReader {
    pub fn new(ingress: &Ingress, headers: &HeaderMap, body: Incoming) -> Result<Self, Problem> {
        let gzip = match ContentEncoding::of(headers) {
            ContentEncoding::Identity | ContentEncoding::Unknown => None,
            ContentEncoding::Gzip => Some((MultiGzDecoder::new(Vec::new()), Bytes::new())),
            ContentEncoding::Unsupported => return Err(content_encoding::unsupported()),
        };
        let base64_bytes_max = ingress.options.requests.body_bytes_max.div_ceil(3) * 4;
        Ok(Self {
            body,
            gzip,
            whole: BytesMut::new(),
            partial: Vec::new(),
            is_overlong: false,
            line_bytes_max: base64_bytes_max + LINE_OVERHEAD_BYTES,
            next_number: 1,
            end: None,
            reservation: ingress.body_budget.reserve(),
            idle_timeout: Duration::from_millis(ingress.options.bodies.stall_ms_max),
        })
    }

    /// Whether all lines of a complete body have been taken.
    pub fn is_finished(&self) -> bool {
        self.whole.is_empty() && matches!(self.end, Some(Ok(())))
    }

    /// Waits for at least one line, and takes those that are there. `None` at the end of the body. An error comes after
    /// all whole lines before it.
    pub async fn next_lines(&mut self) -> Result<Option<Lines>, Problem> {
        while self.whole.is_empty() {
            if let Some(end) = &self.end {
                return end.clone().map(|()| None);
            }
            if tokio::time::timeout(self.idle_timeout, self.read()).await.is_err() {
                let detail =
                    format!("the body may pause for at most {} ms", self.idle_timeout.as_millis());
                return Err(Problem::new(StatusCode::REQUEST_TIMEOUT, "body-too-slow", detail));
            }
        }
        let ends = memchr::memchr_iter(b'\n', &self.whole).take(ROUND_LINES_MAX);
        let ends: Vec<usize> = ends.collect();
        let taken = self.whole.split_to(ends.last().map_or(0, |last| last + 1)).freeze();
        let starts = std::iter::once(0).chain(ends.iter().map(|end| end + 1));
        let lines = starts.zip(&ends).map(|(start, end)| taken.slice(start..*end)).collect();
        let first_number = self.next_number;
        self.next_number += ends.len() as u64;
        Ok(Some(Lines { first_number, lines, _reservation: self.reservation.split(taken.len()) }))
    }

    /// Reads until the buffer is full. Cancel it at any time.
    pub async fn read_ahead(&mut self) -> Infallible {
        while self.end.is_none() && self.whole.len() < BUFFER_BYTES_MAX {
            self.read().await;
        }
        std::future::pending().await
    }

    async fn read(&mut self) {
        match self.next_bytes().await.and_then(|bytes| bytes.map(|b| self.append(&b)).transpose()) {
            Ok(Some(())) => {}
            Ok(None) => self.end = Some(self.append(b"\n")),
            Err(problem) => self.end = Some(Err(problem)),
        }
    }

    /// The next bytes of the inflated body, which may be none. `None` at its end.
    async fn next_bytes(&mut self) -> Result<Option<Bytes>, Problem> {
        if let Some((decoder, compressed)) = self.gzip.as_mut().filter(|(_, rest)| !rest.is_empty())
        {
            tokio::task::consume_budget().await;
            let part = compressed.split_to(compressed.len().min(COMPRESSED_BYTES_PER_STEP));
            decoder
                .write_all(&part)
                .and_then(|()| decoder.flush())
                .map_err(request_body::not_gzip)?;
            return Ok(Some(std::mem::take(decoder.get_mut()).into()));
        }
        let frame = self.body.frame().await.transpose().map_err(request_body::incomplete)?;
        // Trailers are ignored.
        match (frame.map(|frame| frame.into_data().unwrap_or_default()), self.gzip.take()) {
            (data, None) => Ok(data),
            (Some(data), Some((decoder, _))) => {
                self.gzip = Some((decoder, data));
                Ok(Some(Bytes::new()))
            }
            (None, Some((decoder, _))) => {
                Ok(Some(decoder.finish().map_err(request_body::not_gzip)?.into()))
            }
        }
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), Problem> {
        let before = self.whole.len() + self.partial.len();
        let first_end = memchr::memchr(b'\n', bytes);
        let (head, rest) = bytes.split_at(first_end.unwrap_or(bytes.len()));
        self.extend_partial(head);
        if let Some(last_end) = memchr::memrchr(b'\n', rest) {
            let (lines, tail) = rest.split_at(last_end + 1);
            self.whole.extend_from_slice(&std::mem::take(&mut self.partial));
            self.whole.extend_from_slice(lines);
            self.is_overlong = false;
            self.extend_partial(tail);
        }
        match (self.whole.len() + self.partial.len()).checked_sub(before) {
            Some(added) => self.reservation.grow(added),
            None => {
                self.reservation.split(before - self.whole.len() - self.partial.len());
                Ok(())
            }
        }
    }

    fn extend_partial(&mut self, bytes: &[u8]) {
        self.is_overlong |= self.partial.len() + bytes.len() > self.line_bytes_max;
        match self.is_overlong {
            true => self.partial = OVERLONG_LINE.into(),
            false => self.partial.extend_from_slice(bytes),
        }
    }
}
