//! One accepted connection: passes requests to the handler and sends the responses.

use std::sync::Arc;

use tracing::{debug, info, warn};

use super::response_queue::ResponseQueue;
use crate::{
    DisconnectKind, DisconnectReason, Responder,
    frame::{Failure, Frame},
    frame_stream::{FrameReader, FrameWriter},
    handshake::ServerConnection,
    liveness::{LivenessTimeouts, TrafficMeter, watch},
    shared::Shared,
    window::Window,
};

/// Serves a connection until it ends.
pub(super) async fn serve(shared: &Shared, connection: ServerConnection) {
    let (client, channel) = (connection.client, connection.channel);
    let node = client.node.short();
    debug!(%node, epoch = client.epoch, %channel, address = %client.address, "a client connected");
    if let Some(peer) = shared.peer(client.node) {
        peer.mark_alive(client.epoch);
    }
    let reason = exchange_frames(shared, connection).await;
    match reason.kind() {
        DisconnectKind::ProtocolError => warn!(%node, %channel, %reason, "disconnected a client"),
        DisconnectKind::Unresponsive => info!(%node, %channel, %reason, "disconnected a client"),
        DisconnectKind::Closed | DisconnectKind::Reset | DisconnectKind::Refused => {
            debug!(%node, %channel, %reason, "a client disconnected");
        }
    }
}

/// Closes the queue when the connection ends, also by a panic of the handler.
struct CloseOnDrop(Arc<ResponseQueue>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

async fn exchange_frames(shared: &Shared, connection: ServerConnection) -> DisconnectReason {
    let ServerConnection { read, write, client, channel, registration, payload_max, link } =
        connection;
    let (limits, timing) = (shared.config.limits.get(channel), &shared.config.timing);
    let responses = Arc::new(ResponseQueue::new(limits, payload_max));
    let _close = CloseOnDrop(Arc::clone(&responses));
    let meter = TrafficMeter::default();
    let mut reader = FrameReader::new(read, limits.payload_bytes_max, &meter, &link);
    let mut writer = FrameWriter::new(write, &meter, &link);
    let receive = async {
        let mut last_id = 0;
        loop {
            responses.wait_for_room().await;
            let (id, payload) = match reader.next().await {
                Ok(Frame::Request { id, payload }) if id > last_id => (id, payload),
                Ok(Frame::Request { id, .. }) => {
                    let error = format!("request {id} came after request {last_id}");
                    return DisconnectReason::ProtocolError(error);
                }
                Ok(Frame::Ping { stamp }) => {
                    responses.send_pong(stamp);
                    continue;
                }
                Ok(Frame::Goodbye) => {
                    responses.receive_goodbye();
                    continue;
                }
                Ok(Frame::Response { .. } | Frame::NoResponse { .. } | Frame::Pong { .. }) => {
                    return DisconnectReason::ProtocolError("a client sent a response".to_owned());
                }
                Err(error) => return error.into(),
            };
            last_id = id;
            let request = Window::of(&payload);
            responses.add_request(request);
            if shared.is_stopping() {
                responses.fail(id, request, Failure::Stopping);
            } else {
                let responder = Responder::new(Arc::clone(&responses), id, request);
                shared.handler.handle(&client, channel, payload, responder);
            }
        }
    };
    let say_goodbye = async {
        shared.stopping.cancelled().await;
        responses.send_goodbye();
        std::future::pending::<DisconnectReason>().await
    };
    let idle = timing.server_idle_timeout;
    let timeouts = LivenessTimeouts { interval: idle / 4, idle, write: timing.write_timeout };
    // Receiving comes first, so that waiting data is read before the liveness check.
    tokio::select! {
        biased;
        reason = receive => reason,
        reason = writer.run(&*responses) => reason,
        () = registration.replaced.cancelled() => DisconnectReason::Closed,
        reason = say_goodbye => reason,
        reason = watch(timeouts, &meter, || {}) => reason,
    }
}
