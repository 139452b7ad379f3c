//! The payload limits between nodes: everything that one node may hold under its settings must
//! be able to reach another.

use stead_backup::READ_BYTES;
use stead_delivery::LEASE_BYTES_MAX;
use stead_node::{NodeOptions, PAGE_BYTES_MAX, SUBSCRIBED_BYTES_MAX};
use stead_transport::{Channel, ChannelLimits, PAYLOAD_BYTES_MAX, PerChannel};

/// Room for names, addresses and lengths around the largest content.
const ENVELOPE_BYTES: u64 = 1 << 20;

/// The settings that determine the largest messages, in bytes.
#[derive(Debug, Clone, Copy)]
struct SizeLimits {
    batch: u64,
    outcome: u64,
    snapshot: u64,
    body: u64,
    reply: u64,
}

/// Derives the channels' limits from a node's settings.
///
/// # Errors
/// If the settings allow something that is too large for the transport.
pub fn channel_limits(options: &NodeOptions) -> Result<PerChannel<ChannelLimits>, String> {
    let (guests, engine) = (&options.sandbox.limits, &options.engine);
    for_sizes(SizeLimits {
        batch: engine.batch_bytes_max as u64,
        outcome: guests.outcome_bytes_max as u64,
        snapshot: engine.snapshot_bytes_max as u64,
        body: engine.requests.body_bytes_max as u64,
        reply: guests.reply_bytes_max as u64,
    })
}

fn for_sizes(limits: SizeLimits) -> Result<PerChannel<ChannelLimits>, String> {
    let SizeLimits { batch, outcome, snapshot, body, reply } = limits;
    // An almost full batch takes one more outcome, and the snapshot after it. Then come the messages of subscriptions,
    // the last of which may have a whole outcome in base64.
    let messages =
        (SUBSCRIBED_BYTES_MAX as u64).saturating_add(outcome.saturating_add(outcome / 2));
    let entry = batch.saturating_add(outcome).saturating_add(snapshot).saturating_add(messages);
    let event_page = (PAGE_BYTES_MAX as u64).saturating_add(outcome);
    let leased = (LEASE_BYTES_MAX as u64).saturating_add(outcome.saturating_add(outcome / 2));
    let backup = (READ_BYTES as u64).saturating_add(entry.saturating_add(entry / 4));
    let bytes_max = |channel| {
        let content = match channel {
            Channel::Control => 0,
            // Entries are read until they exceed the limit, so one more may follow. Encoded
            // small events are up to a quarter larger than counted.
            Channel::Log => {
                stead_consensus::ENTRIES_BYTES_MAX.saturating_add(entry.saturating_add(entry / 4))
            }
            Channel::Bulk => {
                stead_consensus::SNAPSHOT_CHUNK_BYTES.saturating_add(outcome.max(snapshot))
            }
            Channel::Requests => event_page.max(leased).max(body).max(reply).max(backup),
        };
        content.saturating_add(ENVELOPE_BYTES)
    };
    let too_large = |bytes: &u64| *bytes > u64::from(PAYLOAD_BYTES_MAX);
    if let Some(bytes) = Channel::ALL.map(bytes_max).into_iter().find(too_large) {
        return Err(format!(
            "the limits of outcomes ({outcome} bytes), snapshots ({snapshot}), bodies ({body}) \
             and replies ({reply}) allow messages of {bytes} bytes between nodes, and the maximum \
             is {PAYLOAD_BYTES_MAX}: lower guests.outcome-size-max, guests.snapshot-size-max, \
             guests.reply-size-max or requests.body-size-max"
        ));
    }
    Ok(PerChannel::from_fn(|channel| {
        // Checked above: the maximum is a u32.
        let bytes = u32::try_from(bytes_max(channel)).unwrap_or(PAYLOAD_BYTES_MAX);
        ChannelLimits::for_channel(channel).with_payload_bytes(bytes)
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn limits() -> SizeLimits {
        SizeLimits { batch: 4 * MIB, outcome: 4 * MIB, snapshot: 4 * MIB, body: MIB, reply: MIB }
    }

    #[test]
    fn everything_within_the_settings_fits() {
        for factor in [1, 3, 8] {
            let limits = SizeLimits {
                outcome: factor * 4 * MIB,
                snapshot: factor * 5 * MIB,
                body: factor * 6 * MIB,
                ..limits()
            };
            let channels = for_sizes(limits).expect("it is within the cap");
            let payload = |channel| u64::from(channels.get(channel).payload_bytes_max);
            let entry = limits.batch + limits.outcome + limits.snapshot;
            assert!(payload(Channel::Log) > stead_consensus::ENTRIES_BYTES_MAX + entry);
            assert!(
                payload(Channel::Bulk) > stead_consensus::SNAPSHOT_CHUNK_BYTES + limits.snapshot
            );
            assert!(payload(Channel::Requests) > limits.body.max(limits.snapshot));
            for channel in Channel::ALL {
                let limits = channels.get(channel);
                let payload = u64::from(limits.payload_bytes_max);
                assert!(limits.window_bytes > payload);
                assert!(limits.queue_bytes_max >= payload);
                assert!(limits.response_queue_bytes_max >= payload);
                assert!(
                    limits.payload_bytes_max
                        >= ChannelLimits::for_channel(channel).payload_bytes_max
                );
            }
        }
    }

    #[test]
    fn settings_beyond_the_transport_are_refused() {
        let huge = SizeLimits { snapshot: 1 << 30, ..limits() };
        let error = for_sizes(huge).expect_err("it is over the cap");
        assert!(error.contains("guests.snapshot-size-max"), "{error}");
        assert!(for_sizes(SizeLimits { body: u64::MAX, ..limits() }).is_err());
    }
}
