//! Fault injection: holds back the datagrams from other regions, as a long cable would.
//!
//! An identity has no region. So a node with delays puts a label before each datagram: [`MAGIC`], then
//! the time and its region in postcard. The time is that of the system's clock, which the nodes of one
//! machine share. A receiver that reads its socket late therefore adds no further delay.

use std::{
    borrow::Cow,
    collections::BTreeMap,
    net::SocketAddr,
    time::{Duration, SystemTime},
};

use stead_model::{LinkDelays, Region};

/// No packet begins like this, and an encrypted one only with a chance of 2^-64.
const MAGIC: &[u8] = b"STEADdly";

/// The most datagrams on their way. Further ones are lost.
const DATAGRAMS_MAX: usize = 4_096;

/// The received datagrams that are not due yet.
#[derive(Debug)]
pub(crate) struct DelayLine {
    delays: Option<LinkDelays>,
    /// By the time at which they are due, and in the order of their arrival.
    datagrams: BTreeMap<(Duration, u64), (SocketAddr, Vec<u8>)>,
    arrivals: u64,
}

impl DelayLine {
    pub(crate) fn new(delays: Option<LinkDelays>) -> Self {
        Self { delays, datagrams: BTreeMap::new(), arrivals: 0 }
    }

    /// Adds the label to an outgoing datagram, if this node has delays.
    pub(crate) fn label<'a>(&self, datagram: &'a [u8], clock: SystemTime) -> Cow<'a, [u8]> {
        let Some(delays) = &self.delays else { return datagram.into() };
        let label = postcard::to_allocvec(&(micros(clock), &delays.own));
        [MAGIC, &label.expect("plain data can be encoded"), datagram].concat().into()
    }

    /// Takes a datagram from the socket. Returns it without its label, unless it is held back.
    pub(crate) fn receive<'a>(
        &mut self,
        from: SocketAddr,
        bytes: &'a [u8],
        now: Duration,
        clock: SystemTime,
    ) -> Option<&'a [u8]> {
        let labelled = bytes.strip_prefix(MAGIC).map(postcard::take_from_bytes::<(u64, Region)>);
        let Some(Ok(((sent, region), datagram))) = labelled else { return Some(bytes) };
        let Some(delay) = self.delays.as_ref().and_then(|delays| delays.to(&region)) else {
            return Some(datagram);
        };
        let age = Duration::from_micros(micros(clock).saturating_sub(sent));
        let due = now + delay.one_way(now).saturating_sub(age);
        if self.datagrams.len() < DATAGRAMS_MAX {
            self.arrivals += 1;
            self.datagrams.insert((due, self.arrivals), (from, datagram.to_vec()));
        }
        None
    }

    pub(crate) fn next_due(&self) -> Option<Duration> {
        self.datagrams.first_key_value().map(|((due, _), _)| *due)
    }

    /// Takes the next datagram that is due, with its sender.
    pub(crate) fn pop_due(&mut self, now: Duration) -> Option<(SocketAddr, Vec<u8>)> {
        let first = self.datagrams.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }
}

fn micros(clock: SystemTime) -> u64 {
    let time = clock.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const FROM: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);

    fn line(region: &str) -> DelayLine {
        DelayLine::new(region.parse().ok().map(|own| LinkDelays {
            own,
            round_trips: BTreeMap::new(),
            default_round_trip: 80 * MS,
            jitter: Duration::ZERO,
        }))
    }

    #[test]
    fn datagrams_pass_at_once_unless_regions_differ() {
        let clock = SystemTime::now();
        assert_eq!(*line("").label(b"packet", clock), *b"packet");
        for (from, to) in [("eu", "eu"), ("eu", ""), ("", "eu")] {
            let sent = line(from).label(b"packet", clock);
            assert_eq!(line(to).receive(FROM, &sent, MS, clock), Some(&b"packet"[..]));
        }
    }

    #[test]
    fn time_in_the_socket_counts_towards_the_delay() {
        let clock = SystemTime::now();
        let sent = line("eu").label(b"packet", clock);
        for (age, left) in [(0, 40), (25, 15), (900, 0)] {
            let mut receiver = line("us");
            assert_eq!(receiver.receive(FROM, &sent, 100 * MS, clock + age * MS), None);
            assert_eq!(receiver.pop_due((99 + left) * MS), None);
            assert_eq!(receiver.pop_due((100 + left) * MS), Some((FROM, b"packet".to_vec())));
        }
    }

    #[test]
    fn held_datagrams_are_limited() {
        let (clock, mut receiver) = (SystemTime::now(), line("us"));
        let sent = line("eu").label(b"packet", clock);
        (0..2 * DATAGRAMS_MAX).for_each(|_| _ = receiver.receive(FROM, &sent, MS, clock));
        assert_eq!(receiver.datagrams.len(), DATAGRAMS_MAX);
    }
}
