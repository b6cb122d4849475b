//! Applies a network's fault rules to its frames. This module does no I/O, and the caller passes in
//! the current time.
//!
//! The forwarder combines the effects of all rules that match a frame. The `Link` from the sender
//! to the receiver then decides how many copies arrive, and when. A frame that arrives later waits
//! here until the caller releases it. With a delay of 20 ms, and a cut from 25 ms on:
//!
//! ```text
//!  0 ms    receive(A)    A is delayed until 20 ms
//! 10 ms    receive(B)    B is delayed until 30 ms
//! 20 ms    release()     A is delivered
//! 30 ms    release()     B is dropped, because the link was cut while B was on its way
//! ```
//!
//! # Resets
//!
//! TCP accepts a RST only if it has exactly the sequence number that the receiver expects. The
//! forwarder does not follow sequence numbers. So to reset one end of a connection, it poses as the
//! other end, and provokes an answer that reveals the number:
//!
//! ```text
//! forwarder ──▶ member    ACK with a sequence number outside the window (one of the `PROBES`)
//! forwarder ◀── member    ACK that says "I expect 4711"; it is not forwarded
//! forwarder ──▶ member    RST with the sequence number 4711
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::SocketAddrV4;
use std::time::Instant;

use crate::capture::Capture;
use crate::frame::{self, ConnectionEnd, FirstFragments, Headers, Segment, TcpKind};
use crate::link::{Link, LinkConditions};
use crate::protocol::{Hits, Traffic};
use crate::rule::{Direction, Effect, MemberSet, Rule};
use crate::subnet::Subnet;

/// The memory limit for delayed frames. Frames beyond the limit are dropped and counted as
/// overload.
pub(crate) const MAX_DELAYED_BYTES: usize = 32 << 20;

/// The bookkeeping overhead of one delayed frame, in bytes.
const DELAYED_FRAME_OVERHEAD: usize = 160;

/// The segments that make a member reveal the sequence number that it expects, in the order in
/// which to try them.
///
/// A member answers an ACK that is outside its window, and no window contains both of these. Only
/// an unfinished handshake needs the SYN. An established connection answers a SYN too, but only
/// within `tcp_challenge_ack_limit`.
pub const PROBES: [Segment; 3] = [Segment::Ack(0), Segment::Ack(1 << 31), Segment::Syn];

/// A callback that sends a frame to a member. It returns false if the member's buffer had no room
/// for the frame.
pub(crate) type Transmit<'a> = &'a mut dyn FnMut(u8, &[u8]) -> bool;

pub struct Forwarder {
    subnet: Subnet,
    seed: u64,
    pub members: MemberSet,
    /// The active rules, keyed by rule number. A newer rule has a higher number.
    rules: BTreeMap<u64, ActiveRule>,
    links: BTreeMap<Direction, Link>,
    delayed: BTreeMap<ArrivalOrder, DelayedFrame>,
    /// The estimated memory that `delayed` uses.
    delayed_bytes: usize,
    /// The last serial number that was assigned to a rule or to a delayed frame.
    last_serial: u64,
    /// The ends of connections that were reset, or are being reset.
    resets: BTreeMap<ConnectionEnd, ResetProgress>,
    first_fragments: FirstFragments,
    pub(crate) capture: Capture,
}

struct ActiveRule {
    rule: Rule,
    /// How many frames the rule has matched.
    hits: u64,
}

/// The sort key of a delayed frame. Frames with the same arrival time keep the order in which they
/// were sent.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ArrivalOrder {
    time: Instant,
    serial: u64,
}

struct DelayedFrame {
    direction: Direction,
    sent_at: Instant,
    headers: Headers,
    frame: Vec<u8>,
}

impl DelayedFrame {
    fn estimated_bytes(&self) -> usize {
        self.frame.len() + DELAYED_FRAME_OVERHEAD
    }
}

#[derive(PartialEq, Eq)]
enum ResetProgress {
    ProbeSent,
    RstSent,
}

/// What became of a frame.
#[derive(Clone, Copy)]
enum FrameOutcome {
    Passed,
    /// A fault dropped the frame. The text is the comment in the capture.
    Dropped(&'static str),
    /// A buffer had no room for the frame.
    Overload,
}

impl FrameOutcome {
    const CUT: Self = Self::Dropped("dropped: cut");
    const LOSS: Self = Self::Dropped("dropped: loss");
    const RATE: Self = Self::Dropped("dropped: rate");
    const RESET: Self = Self::Dropped("dropped: reset");
}

impl Forwarder {
    pub fn new(subnet: Subnet, seed: u64) -> Self {
        Self {
            subnet,
            seed,
            members: MemberSet::new(),
            rules: BTreeMap::new(),
            links: BTreeMap::new(),
            delayed: BTreeMap::new(),
            delayed_bytes: 0,
            last_serial: 0,
            resets: BTreeMap::new(),
            first_fragments: FirstFragments::default(),
            capture: Capture::default(),
        }
    }

    /// Processes a frame that the member `from` has sent.
    pub fn receive(&mut self, from: u8, frame: &[u8], now: Instant, transmit: Transmit<'_>) {
        let Some(headers) = Headers::parse(frame) else {
            return;
        };
        let headers = self.first_fragments.complete_ports(headers);

        let destination = *headers.destination.ip();
        if let Some(to) = self.subnet.member(destination)
            && self.members.contains(&to)
        {
            self.forward(Direction { from, to }, headers, frame, now, transmit);
        } else if self.subnet.is_for_all_members(destination) {
            for to in self.members.clone() {
                if to != from {
                    self.forward(Direction { from, to }, headers, frame, now, transmit);
                }
            }
        } else {
            self.capture
                .add(frame::ip_packet(frame), Some("dropped: no such host"));
        }
    }

    /// Drops, delays or delivers a frame for one receiver.
    fn forward(
        &mut self,
        direction: Direction,
        headers: Headers,
        frame: &[u8],
        now: Instant,
        transmit: Transmit<'_>,
    ) {
        let is_reset = self.answer_if_reset(direction.from, &headers, transmit);
        if is_reset {
            self.record(direction, frame, FrameOutcome::RESET);
            return;
        }

        let conditions = self.apply_rules(direction, &headers, |_| true);
        if conditions.effect.is_cut {
            self.record(direction, frame, FrameOutcome::CUT);
            return;
        }
        let copies = self.link(direction).draw_copies(&conditions.effect);
        if copies == 0 {
            self.record(direction, frame, FrameOutcome::LOSS);
            return;
        }

        let packet_bytes = frame::ip_packet(frame).len();
        for _ in 0..copies {
            let arrival = self
                .link(direction)
                .schedule(&conditions, packet_bytes, now);
            let Some(arrival) = arrival else {
                self.record(direction, frame, FrameOutcome::RATE);
                continue;
            };

            if arrival <= now {
                // This frame must not overtake delayed frames that are already due.
                self.release(now, transmit);
                self.deliver(direction, frame, transmit);
            } else if self.delayed_bytes > MAX_DELAYED_BYTES {
                self.record(direction, frame, FrameOutcome::Overload);
            } else {
                let delayed = DelayedFrame {
                    direction,
                    sent_at: now,
                    headers,
                    frame: frame.to_vec(),
                };
                self.delay_until(arrival, delayed);
            }
        }
    }

    /// Finds the rules that match a frame and whose effect `is_relevant`. Increments their hit
    /// counts, and returns their combined effect.
    fn apply_rules(
        &mut self,
        direction: Direction,
        headers: &Headers,
        is_relevant: fn(&Effect) -> bool,
    ) -> LinkConditions {
        let mut conditions = LinkConditions::default();
        for (number, active) in &mut self.rules {
            let effect = &active.rule.effect;
            if is_relevant(effect) && active.rule.matches(direction, headers.ports()) {
                active.hits += 1;
                conditions.add_newer_rule(*number, effect);
            }
        }
        conditions
    }

    fn delay_until(&mut self, time: Instant, delayed: DelayedFrame) {
        let serial = self.next_serial();
        self.delayed_bytes += delayed.estimated_bytes();
        self.delayed.insert(ArrivalOrder { time, serial }, delayed);
    }

    fn next_serial(&mut self) -> u64 {
        self.last_serial += 1;
        self.last_serial
    }

    /// Returns when the next delayed frame arrives.
    pub fn next_arrival(&self) -> Option<Instant> {
        let (order, _) = self.delayed.first_key_value()?;
        Some(order.time)
    }

    /// Delivers the delayed frames that are due.
    pub fn release(&mut self, now: Instant, transmit: Transmit<'_>) {
        while let Some(first) = self.delayed.first_entry()
            && first.key().time <= now
        {
            let delayed = first.remove();
            self.delayed_bytes -= delayed.estimated_bytes();
            self.deliver_delayed(&delayed, transmit);
        }
    }

    /// Delivers a delayed frame, unless the link was cut or the connection was reset in the
    /// meantime.
    fn deliver_delayed(&mut self, delayed: &DelayedFrame, transmit: Transmit<'_>) {
        let direction = delayed.direction;

        let cuts = self.apply_rules(direction, &delayed.headers, |effect| effect.is_cut);
        if cuts.effect.is_cut {
            self.record(direction, &delayed.frame, FrameOutcome::CUT);
            return;
        }

        let is_reset = self.answer_if_reset(direction.from, &delayed.headers, transmit);
        if is_reset {
            self.record(direction, &delayed.frame, FrameOutcome::RESET);
            return;
        }

        self.deliver(direction, &delayed.frame, transmit);
    }

    fn deliver(&mut self, direction: Direction, frame: &[u8], transmit: Transmit<'_>) {
        let had_room = transmit(direction.to, frame);
        let outcome = if had_room {
            FrameOutcome::Passed
        } else {
            FrameOutcome::Overload
        };
        self.record(direction, frame, outcome);
    }

    /// Counts a frame, and adds it to the capture.
    fn record(&mut self, direction: Direction, frame: &[u8], outcome: FrameOutcome) {
        let counts = &mut self.link(direction).counts;
        let comment = match outcome {
            FrameOutcome::Passed => {
                counts.passed += 1;
                None
            }
            FrameOutcome::Dropped(comment) => {
                counts.dropped += 1;
                Some(comment)
            }
            FrameOutcome::Overload => {
                counts.overload += 1;
                Some("lost: overload")
            }
        };
        self.capture.add(frame::ip_packet(frame), comment);
    }

    fn link(&mut self, direction: Direction) -> &mut Link {
        self.links
            .entry(direction)
            .or_insert_with(|| Link::new(self.seed, direction))
    }

    /// Activates a rule, and returns its number.
    pub fn inject(&mut self, rule: Rule) -> u64 {
        let number = self.next_serial();
        self.rules.insert(number, ActiveRule { rule, hits: 0 });
        number
    }

    /// Removes rules, and returns their hit counts. Frames that those rules were delaying are
    /// rescheduled according to the remaining rules.
    pub(crate) fn heal(&mut self, numbers: &[u64], now: Instant, transmit: Transmit<'_>) -> Hits {
        let mut hits = Hits::new();
        let mut healed_delays = Vec::new();
        for &number in numbers {
            let Some(healed) = self.rules.remove(&number) else {
                continue;
            };
            hits.insert(number, healed.hits);
            if healed.rule.effect.slows_link() {
                healed_delays.push(healed.rule);
            }
        }

        self.reschedule_frames_of(&healed_delays);
        self.release(now, transmit);
        hits
    }

    /// Gives each delayed frame that matches one of the `healed` rules the arrival time that it
    /// would have had without them.
    fn reschedule_frames_of(&mut self, healed: &[Rule]) {
        let mut cleared_links = BTreeSet::new();

        for (mut order, delayed) in mem::take(&mut self.delayed) {
            let direction = delayed.direction;
            let ports = delayed.headers.ports();
            if healed.iter().any(|rule| rule.matches(direction, ports)) {
                let conditions = self.apply_rules(direction, &delayed.headers, Effect::slows_link);
                let link = self.link(direction);

                // The queues of the link still have the old times of its frames.
                let is_first_of_link = cleared_links.insert(direction);
                if is_first_of_link {
                    link.clear_queues();
                }

                // If a rate limit would drop the frame now, the frame keeps its old time.
                let packet_bytes = frame::ip_packet(&delayed.frame).len();
                if let Some(time) = link.schedule(&conditions, packet_bytes, delayed.sent_at) {
                    order.time = time;
                }
            }
            self.delayed.insert(order, delayed);
        }
    }

    /// Begins to reset the `local` end of a TCP connection, by sending `probe`, one of the
    /// [`PROBES`]. If the member answers, [`receive`](Self::receive) sends the RST.
    pub fn begin_reset(
        &mut self,
        member: u8,
        local: SocketAddrV4,
        remote: SocketAddrV4,
        probe: Segment,
        transmit: Transmit<'_>,
    ) {
        let end = ConnectionEnd { local, remote };
        self.resets.insert(end, ResetProgress::ProbeSent);
        self.send_as_remote_end(member, end, probe, transmit);
    }

    pub(crate) fn has_sent_reset(&self, end: ConnectionEnd) -> bool {
        self.resets.get(&end) == Some(&ResetProgress::RstSent)
    }

    /// Answers a frame of the member `from` with a RST, if its end of the connection was reset.
    /// Returns whether it did, in which case the frame must be dropped.
    fn answer_if_reset(&mut self, from: u8, headers: &Headers, transmit: Transmit<'_>) -> bool {
        let sender = ConnectionEnd {
            local: headers.source,
            remote: headers.destination,
        };

        match headers.tcp {
            Some(TcpKind::Open) => {
                // A new connection is reusing these ports, so stop treating them as reset.
                self.resets.remove(&sender);
                self.resets.remove(&sender.other_end());
                false
            }
            Some(TcpKind::Acknowledge(expected)) if self.resets.contains_key(&sender) => {
                self.resets.insert(sender, ResetProgress::RstSent);
                self.send_as_remote_end(from, sender, Segment::Rst(expected), transmit);
                true
            }
            _ => false,
        }
    }

    /// Sends a segment to `end`, which is on `member`, as if the other end had sent it.
    fn send_as_remote_end(
        &mut self,
        member: u8,
        end: ConnectionEnd,
        segment: Segment,
        transmit: Transmit<'_>,
    ) {
        let frame = frame::build_segment(end.remote, end.local, segment);
        // It is harmless if the member's buffer has no room for this frame, because
        // `answer_if_reset` answers the connection's next segment with a RST.
        transmit(member, &frame);
        self.capture
            .add(frame::ip_packet(&frame), Some("injected: reset"));
    }

    pub(crate) fn needs_small_frames(&self, member: u8) -> bool {
        self.rules
            .values()
            .any(|active| active.rule.needs_small_frames(member))
    }

    /// Returns the counts of the frames that reached the forwarder. `Traffic::unread` is empty.
    pub(crate) fn traffic(&self) -> Traffic {
        let pairs = self
            .links
            .iter()
            .map(|(direction, link)| ((direction.from, direction.to), link.counts))
            .collect();
        let hits = self
            .rules
            .iter()
            .map(|(number, active)| (*number, active.hits))
            .collect();

        Traffic {
            pairs,
            hits,
            ..Traffic::default()
        }
    }
}
