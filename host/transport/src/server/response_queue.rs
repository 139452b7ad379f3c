//! The responses that one accepted connection has to send.

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{
    ChannelLimits,
    frame::{Failure, Frame},
    frame_stream::{Outbox, Taken},
    window::Window,
};

#[derive(Debug, Default)]
struct State {
    /// Each response with the request's part of the window.
    responses: Vec<(Frame, Window)>,
    response_bytes: u64,
    /// Requests whose response was not sent yet.
    open_requests: Window,
    /// One pong answers any number of pings, so that pings can't fill the queue. It has the latest stamp.
    pong: Option<u64>,
    sends_goodbye: bool,
    /// The client sends no further requests.
    client_said_goodbye: bool,
    is_closed: bool,
}

#[derive(Debug)]
pub(crate) struct ResponseQueue {
    state: Mutex<State>,
    /// Wakes the connection's writer.
    changed: Notify,
    /// Wakes the connection's reader when the window has room again.
    has_room: Notify,
    window: Window,
    payload_max: usize,
    bytes_max: u64,
}

/// For responders.
impl ResponseQueue {
    /// `payload_max` is the largest response that the client accepts.
    pub(super) fn new(limits: &ChannelLimits, payload_max: u32) -> Self {
        Self {
            state: Mutex::default(),
            changed: Notify::new(),
            has_room: Notify::new(),
            window: Window { calls: limits.window_calls.into(), bytes: limits.window_bytes },
            payload_max: payload_max.min(limits.payload_bytes_max) as usize,
            bytes_max: limits.response_queue_bytes_max,
        }
    }

    /// Queues a response, or a failure if the response exceeds a limit.
    pub(crate) fn respond(&self, id: u64, request: Window, payload: Bytes) {
        if payload.len() > self.payload_max {
            return self.fail(id, request, Failure::TooLarge);
        }
        let bytes = payload.len() as u64;
        let mut state = self.state.lock();
        // An empty queue takes a response of any size.
        if !state.responses.is_empty() && state.response_bytes + bytes > self.bytes_max {
            drop(state);
            return self.fail(id, request, Failure::QueueFull);
        }
        state.response_bytes += bytes;
        self.push(state, Frame::Response { id, payload }, request);
    }

    /// Queues a failure in place of a response.
    pub(crate) fn fail(&self, id: u64, request: Window, failure: Failure) {
        self.push(self.state.lock(), Frame::NoResponse { id, failure }, request);
    }

    fn push(&self, mut state: parking_lot::MutexGuard<'_, State>, frame: Frame, request: Window) {
        if !state.is_closed {
            state.responses.push((frame, request));
            self.changed.notify_one();
        }
    }
}

/// For the connection.
impl ResponseQueue {
    /// Counts a request against the window.
    pub(super) fn add_request(&self, request: Window) {
        self.state.lock().open_requests.add(request);
    }

    /// Waits until the window has room. Only clients that exceed their window wait here.
    pub(super) async fn wait_for_room(&self) {
        while self.is_full() {
            self.has_room.notified().await;
        }
    }

    fn is_full(&self) -> bool {
        let open = self.state.lock().open_requests;
        open.calls >= self.window.calls || open.bytes >= self.window.bytes
    }

    pub(super) fn send_pong(&self, stamp: u64) {
        self.state.lock().pong = Some(stamp);
        self.changed.notify_one();
    }

    pub(super) fn send_goodbye(&self) {
        self.state.lock().sends_goodbye = true;
        self.changed.notify_one();
    }

    pub(super) fn receive_goodbye(&self) {
        self.state.lock().client_said_goodbye = true;
        self.changed.notify_one();
    }

    /// Discards all responses, now and later.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        state.responses = Vec::new();
    }
}

impl Outbox for ResponseQueue {
    fn take(&self, frames: &mut Vec<Frame>) -> Taken {
        let mut state = self.state.lock();
        if let Some(stamp) = state.pong.take() {
            frames.push(Frame::Pong { stamp });
        }
        if std::mem::take(&mut state.sends_goodbye) {
            frames.push(Frame::Goodbye);
        }
        state.response_bytes = 0;
        for (frame, request) in std::mem::take(&mut state.responses) {
            state.open_requests.sub(request);
            frames.push(frame);
            self.has_room.notify_one();
        }
        if !frames.is_empty() {
            Taken::Frames
        } else if state.client_said_goodbye && state.open_requests.calls == 0 {
            Taken::Finished
        } else {
            Taken::Nothing
        }
    }

    fn changed(&self) -> &Notify {
        &self.changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Channel;

    const REQUEST: Window = Window { calls: 1, bytes: 30 };

    /// A queue of 100 bytes for responses of up to 80 bytes.
    fn small_queue() -> ResponseQueue {
        let limits = ChannelLimits::for_channel(Channel::Bulk);
        ResponseQueue::new(&ChannelLimits { response_queue_bytes_max: 100, ..limits }, 80)
    }

    fn take(queue: &ResponseQueue) -> Vec<Frame> {
        let mut frames = Vec::new();
        queue.take(&mut frames);
        frames
    }

    #[test]
    fn responses_beyond_the_limit_fail() {
        let queue = small_queue();
        let payload = Bytes::from(vec![0; 60]);
        for id in 0..3 {
            queue.add_request(REQUEST);
            queue.respond(id, REQUEST, payload.clone());
        }
        let failed = |id| Frame::NoResponse { id, failure: Failure::QueueFull };
        assert_eq!(take(&queue), [Frame::Response { id: 0, payload }, failed(1), failed(2)]);
    }

    #[test]
    fn oversized_response_fails() {
        let queue = small_queue();
        queue.add_request(REQUEST);
        queue.respond(1, REQUEST, vec![0; 81].into());
        assert_eq!(take(&queue), [Frame::NoResponse { id: 1, failure: Failure::TooLarge }]);
    }

    #[test]
    fn one_pong_answers_many_pings() {
        let queue = small_queue();
        for stamp in 0..1_000 {
            queue.send_pong(stamp);
        }
        assert_eq!(take(&queue), [Frame::Pong { stamp: 999 }]);
        assert_eq!(take(&queue), []);
    }
}
