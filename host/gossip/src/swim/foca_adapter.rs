//! An adapter for foca, the SWIM implementation.
//!
//! Foca takes datagrams and timers and requests datagrams and timers. It has no API for urgent
//! probes, for suspicions from outside, or for excusing a probe. The adapter builds those from
//! foca's own messages. For that it needs the pending probe and foca's incarnation number, which it
//! reads from the messages that foca sends.

use std::time::Duration;

use foca::{
    Codec, Foca, Header, Incarnation, Message, Notification, PostcardCodec, ProbeNumber, Runtime,
    State, TimerToken,
};
use rand::{SeedableRng, rngs::Xoshiro256PlusPlus};

use crate::{config::Config, identity::Identity};

type Member = foca::Member<Identity>;

/// The datagrams and timers that foca requests.
#[derive(Debug, Default)]
pub(super) struct Requests {
    /// Receivers and messages.
    pub(super) sends: Vec<(Identity, Vec<u8>)>,
    /// Delays and timers.
    pub(super) timers: Vec<(Duration, foca::Timer<Identity>)>,
    /// Whether this node was declared down and can't rejoin.
    pub(super) is_defunct: bool,
}

impl Runtime<Identity> for Requests {
    /// Foca reports no suspicions, so events come from comparing the members instead.
    fn notify(&mut self, notification: Notification<'_, Identity>) {
        self.is_defunct |= notification == Notification::Defunct;
    }

    fn send_to(&mut self, to: Identity, data: &[u8]) {
        self.sends.push((to, data.to_vec()));
    }

    fn submit_after(&mut self, event: foca::Timer<Identity>, after: Duration) {
        self.timers.push((after, event));
    }
}

pub(super) struct FocaAdapter {
    foca: Foca<Identity, PostcardCodec, Xoshiro256PlusPlus, foca::NoCustomBroadcast>,
    requests: Requests,
    /// The adapter's own messages. They are kept apart, because a probe among them must not be
    /// taken for foca's pending probe.
    own_sends: Vec<(Identity, Vec<u8>)>,
    /// Foca's current timer token. Foca ignores timers with another one.
    token: TimerToken,
    /// The incarnation number in foca's last message.
    incarnation: Incarnation,
    /// The target and number of foca's last probe.
    pending_probe: Option<(Identity, ProbeNumber)>,
}

impl FocaAdapter {
    pub(super) fn new(identity: Identity, config: &Config, seed: u64) -> Self {
        let random = Xoshiro256PlusPlus::seed_from_u64(seed);
        Self {
            foca: Foca::new(identity, config.for_foca(), random, PostcardCodec),
            requests: Requests::default(),
            own_sends: Vec::new(),
            token: TimerToken::default(),
            incarnation: Incarnation::default(),
            pending_probe: None,
        }
    }

    pub(super) fn identity(&self) -> &Identity {
        self.foca.identity()
    }

    /// All known members, at most one per address.
    pub(super) fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.foca.iter_membership_state()
    }

    pub(super) fn at_address_of(&self, identity: &Identity) -> Option<&Member> {
        self.members().find(|member| member.id().gossip == identity.gossip)
    }

    /// The number of members that are not down.
    pub(super) fn alive_members(&self) -> usize {
        self.foca.num_members()
    }

    pub(super) fn is_alive(&self, identity: &Identity) -> bool {
        self.at_address_of(identity)
            .is_some_and(|member| member.id() == identity && member.state() != State::Down)
    }

    /// Takes the requests since the last call.
    pub(super) fn take_requests(&mut self) -> Requests {
        let mut requests = std::mem::take(&mut self.requests);
        for (to, bytes) in &requests.sends {
            let header: Result<Header<Identity>, _> =
                PostcardCodec.decode_header(&mut bytes.as_slice());
            let Ok(header) = header else { continue };
            self.incarnation = header.src_incarnation;
            if let Message::Ping(number) = header.message {
                self.pending_probe = Some((to.clone(), number));
            }
        }
        for (_, timer) in &requests.timers {
            if let foca::Timer::ProbeRandomMember(token) = timer {
                self.token = *token;
            }
        }
        requests.sends.append(&mut self.own_sends);
        requests
    }

    pub(super) fn handle_data(&mut self, body: &[u8]) -> Result<(), foca::Error> {
        self.foca.handle_data(body, &mut self.requests)
    }

    pub(super) fn handle_timer(&mut self, timer: foca::Timer<Identity>) -> Result<(), foca::Error> {
        self.foca.handle_timer(timer, &mut self.requests)
    }

    /// Asks the node at the address of `to` for its member list. It then also knows this node.
    pub(super) fn announce(&mut self, to: Identity) -> Result<(), foca::Error> {
        self.foca.announce(to, &mut self.requests)
    }

    /// Sends pending updates to some members at once.
    pub(super) fn gossip(&mut self) -> Result<(), foca::Error> {
        self.foca.gossip(&mut self.requests)
    }

    pub(super) fn leave(&mut self) -> Result<(), foca::Error> {
        self.foca.leave_cluster(&mut self.requests)
    }

    /// Continues in an incarnation after `epoch`, unless the epochs are exhausted.
    pub(super) fn start_next_incarnation(&mut self, epoch: u64) -> Result<(), foca::Error> {
        let Some(identity) = self.identity().next_incarnation(epoch) else { return Ok(()) };
        self.foca.change_identity(identity, &mut self.requests)
    }

    /// Treats foca's pending probe as answered, by passing it a forged response. The response's
    /// incarnation number 0 doesn't change what foca knows of the member.
    pub(super) fn excuse_pending_probe(&mut self) -> Result<(), foca::Error> {
        let Some((target, number)) = self.pending_probe.clone() else { return Ok(()) };
        if !self.is_alive(&target) {
            return Ok(());
        }
        let response = Header {
            src: target,
            src_incarnation: Incarnation::default(),
            dst: self.identity().clone(),
            message: Message::Ack(number),
        };
        let bytes = encode(&response, &[])?;
        self.foca.handle_data(&bytes, &mut self.requests)
    }

    /// Suspects a member, and declares it down after `timeout` unless it refutes the suspicion.
    pub(super) fn suspect(
        &mut self,
        identity: &Identity,
        timeout: Duration,
    ) -> Result<(), foca::Error> {
        let Some(member) = self.at_address_of(identity).filter(|member| member.id() == identity)
        else {
            return Ok(());
        };
        let incarnation = member.incarnation();
        let suspect = Member::new(identity.clone(), incarnation, State::Suspect);
        self.foca.apply_many(std::iter::once(suspect.clone()), true, &mut self.requests)?;
        let (member_id, token) = (identity.clone(), self.token);
        let declare_down = foca::Timer::ChangeSuspectToDown { member_id, incarnation, token };
        self.requests.timers.push((timeout, declare_down));
        self.notify_suspect(suspect)
    }

    /// Tells up to `max` suspected members of the suspicion, so that they can refute it.
    pub(super) fn notify_suspects(&mut self, max: usize) -> Result<(), foca::Error> {
        let is_suspect = |member: &&Member| member.state() == State::Suspect;
        let suspects: Vec<_> = self.members().filter(is_suspect).take(max).cloned().collect();
        suspects.into_iter().try_for_each(|suspect| self.notify_suspect(suspect))
    }

    fn notify_suspect(&mut self, suspect: Member) -> Result<(), foca::Error> {
        let number = self.unused_probe_number();
        self.send(suspect.id().clone(), Message::Ping(number), &[suspect])
    }

    /// Probes a member directly and through `helpers`, independently of foca's own probes.
    pub(super) fn probe(
        &mut self,
        target: &Identity,
        helpers: &[Identity],
    ) -> Result<(), foca::Error> {
        let probe_number = self.unused_probe_number();
        self.send(target.clone(), Message::Ping(probe_number), &[])?;
        for helper in helpers {
            let request = Message::PingReq { target: target.clone(), probe_number };
            self.send(helper.clone(), request, &[])?;
        }
        Ok(())
    }

    /// A probe number that foca will not use for its next 127 probes. So foca never takes a
    /// response to the adapter's probe for one to its own.
    fn unused_probe_number(&self) -> ProbeNumber {
        let last = self.pending_probe.as_ref().map_or(0, |(_, number)| *number);
        last.wrapping_add(ProbeNumber::MAX / 2 + 1)
    }

    fn send(
        &mut self,
        to: Identity,
        message: Message<Identity>,
        updates: &[Member],
    ) -> Result<(), foca::Error> {
        let header = Header {
            src: self.identity().clone(),
            src_incarnation: self.incarnation,
            dst: to.clone(),
            message,
        };
        let bytes = encode(&header, updates)?;
        self.own_sends.push((to, bytes));
        Ok(())
    }
}

/// A decoded message of foca.
#[derive(Debug)]
pub(super) struct GossipMessage {
    pub(super) header: Header<Identity>,
    pub(super) updates: Vec<Member>,
}

impl GossipMessage {
    /// Decodes a message. Returns `None` if foca would refuse it, or if it has content that Stead
    /// never sends.
    pub(super) fn decode(mut body: &[u8]) -> Option<Self> {
        let header = PostcardCodec.decode_header(&mut body).ok()?;
        if header.message == Message::Broadcast {
            return None;
        }
        let mut updates = Vec::new();
        if !body.is_empty() {
            let (count, rest) = body.split_first_chunk()?;
            body = rest;
            for _ in 0..u16::from_be_bytes(*count) {
                updates.push(PostcardCodec.decode_member(&mut body).ok()?);
            }
        }
        body.is_empty().then_some(Self { header, updates })
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>, foca::Error> {
        encode(&self.header, &self.updates)
    }
}

fn encode(header: &Header<Identity>, updates: &[Member]) -> Result<Vec<u8>, foca::Error> {
    let mut bytes = Vec::new();
    let to_error = |error: postcard::Error| foca::Error::Encode(Box::new(error));
    PostcardCodec.encode_header(header, &mut bytes).map_err(to_error)?;
    if let Ok(count @ 1..) = u16::try_from(updates.len()) {
        bytes.extend_from_slice(&count.to_be_bytes());
        for member in updates {
            PostcardCodec.encode_member(member, &mut bytes).map_err(to_error)?;
        }
    }
    Ok(bytes)
}
