//! Applies a network's fault rules to its frames. This module does no I/O, and the caller passes in
//! the current time.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::time::Instant;

use crate::capture::Capture;
use crate::frame::{self, Fragments, Headers, PACKET, Segment, Tcp};
use crate::link::{Link, Queues};
use crate::protocol::{Hits, Traffic};
use crate::rule::{Effect, MemberSet, Rule};
use crate::subnet::Subnet;

/// The memory limit for delayed frames. Frames beyond the limit are dropped and counted as
/// overload.
pub(crate) const HELD_BYTES: usize = 32 << 20;
/// The bookkeeping overhead of one delayed frame, in bytes.
const HELD_OVERHEAD: usize = 160;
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
/// The sending and the receiving member.
type Pair = (u8, u8);

pub struct Forwarder {
    subnet: Subnet,
    seed: u64,
    pub members: MemberSet,
    /// The active rules, keyed by rule number. Each has a count of the frames that it has matched.
    rules: BTreeMap<u64, (Rule, u64)>,
    links: BTreeMap<Pair, Link>,
    /// The delayed frames, ordered by arrival time and then by serial number.
    held: BTreeMap<(Instant, u64), Held>,
    held_bytes: usize,
    /// The last serial number that was assigned to a rule or to a delayed frame.
    serial: u64,
    /// The sources and destinations of the connections that were reset, and whether the source has
    /// got its RST.
    reset: BTreeMap<(SocketAddrV4, SocketAddrV4), bool>,
    fragments: Fragments,
    pub(crate) capture: Capture,
}

struct Held {
    pair: Pair,
    sent: Instant,
    headers: Headers,
    frame: Vec<u8>,
}

#[derive(Clone, Copy)]
enum Fate {
    Passed,
    Dropped(&'static str),
    Overload,
}

impl Forwarder {
    pub fn new(subnet: Subnet, seed: u64) -> Self {
        let (members, rules, links, held, reset, fragments, capture) = Default::default();
        Self {
            subnet,
            seed,
            members,
            rules,
            links,
            held,
            held_bytes: 0,
            serial: 0,
            reset,
            fragments,
            capture,
        }
    }

    /// Processes a frame that the member `from` has sent.
    pub fn receive(&mut self, from: u8, frame: &[u8], now: Instant, transmit: Transmit<'_>) {
        let Some(headers) = Headers::of(frame).map(|headers| self.fragments.with_ports(headers))
        else {
            return;
        };
        let ip = *headers.destination.ip();
        if let Some(to) = self
            .subnet
            .member(ip)
            .filter(|to| self.members.contains(to))
        {
            self.forward((from, to), headers, frame, now, transmit);
        } else if self.subnet.is_for_all(ip) {
            for to in self.members.clone().into_iter().filter(|to| *to != from) {
                self.forward((from, to), headers, frame, now, transmit);
            }
        } else {
            self.capture
                .add(&frame[PACKET..], Some("dropped: no such host"));
        }
    }

    fn forward(
        &mut self,
        pair: Pair,
        headers: Headers,
        frame: &[u8],
        now: Instant,
        transmit: Transmit<'_>,
    ) {
        if self.rejects(pair.0, &headers, transmit) {
            return self.record(pair, frame, Fate::Dropped("dropped: reset"));
        }
        let (effect, queues) = self.effect(pair, &headers, |_| true);
        let copies = self.link(pair).copies(&effect);
        if copies == 0 {
            self.record(
                pair,
                frame,
                Fate::Dropped(if effect.is_cut {
                    "dropped: cut"
                } else {
                    "dropped: loss"
                }),
            );
        }
        for _ in 0..copies {
            match self
                .link(pair)
                .arrival(&effect, queues, frame.len() - PACKET, now)
            {
                None => self.record(pair, frame, Fate::Dropped("dropped: rate")),
                Some(at) if at <= now => {
                    self.release(now, transmit);
                    self.deliver(pair, frame, transmit);
                }
                Some(_) if self.held_bytes > HELD_BYTES => self.record(pair, frame, Fate::Overload),
                Some(at) => {
                    self.serial += 1;
                    self.held_bytes += frame.len() + HELD_OVERHEAD;
                    self.held.insert(
                        (at, self.serial),
                        Held {
                            pair,
                            sent: now,
                            headers,
                            frame: frame.to_vec(),
                        },
                    );
                }
            }
        }
    }

    /// Finds the rules that match a frame and whose effect `chosen` accepts. Increments their hit
    /// counts, and returns their combined effect.
    fn effect(
        &mut self,
        (from, to): Pair,
        headers: &Headers,
        chosen: fn(&Effect) -> bool,
    ) -> (Effect, Queues) {
        let (mut effect, mut queues) = (Effect::default(), Queues::default());
        for (number, (rule, hits)) in &mut self.rules {
            if chosen(&rule.effect) && rule.meets(from, to, headers.ports()) {
                *hits += 1;
                (effect, queues) = (effect.and(rule.effect), queues.and(*number, &rule.effect));
            }
        }
        (effect, queues)
    }

    /// When the next delayed frame arrives.
    pub fn next_arrival(&self) -> Option<Instant> {
        self.held.first_key_value().map(|((at, _), _)| *at)
    }

    /// Delivers the delayed frames that are due.
    pub fn release(&mut self, now: Instant, transmit: Transmit<'_>) {
        while let Some(first) = self.held.first_entry().filter(|first| first.key().0 <= now) {
            let held = first.remove();
            self.arrive(held, transmit);
        }
    }

    /// Delivers a delayed frame, unless the link was cut or the connection was reset in the
    /// meantime.
    fn arrive(
        &mut self,
        Held {
            pair,
            headers,
            frame,
            ..
        }: Held,
        transmit: Transmit<'_>,
    ) {
        self.held_bytes -= frame.len() + HELD_OVERHEAD;
        if self.effect(pair, &headers, |effect| effect.is_cut).0.is_cut {
            self.record(pair, &frame, Fate::Dropped("dropped: cut"));
        } else if self.rejects(pair.0, &headers, transmit) {
            self.record(pair, &frame, Fate::Dropped("dropped: reset"));
        } else {
            self.deliver(pair, &frame, transmit);
        }
    }

    fn deliver(&mut self, pair: Pair, frame: &[u8], transmit: Transmit<'_>) {
        self.record(
            pair,
            frame,
            if transmit(pair.1, frame) {
                Fate::Passed
            } else {
                Fate::Overload
            },
        );
    }

    fn record(&mut self, pair: Pair, frame: &[u8], fate: Fate) {
        let counts = &mut self.link(pair).counts;
        let (count, comment) = match fate {
            Fate::Passed => (&mut counts.passed, None),
            Fate::Dropped(why) => (&mut counts.dropped, Some(why)),
            Fate::Overload => (&mut counts.overload, Some("lost: overload")),
        };
        *count += 1;
        self.capture.add(&frame[PACKET..], comment);
    }

    fn link(&mut self, pair: Pair) -> &mut Link {
        self.links
            .entry(pair)
            .or_insert_with(|| Link::new(self.seed, pair))
    }

    /// Activates a rule, and returns its number.
    pub fn inject(&mut self, rule: Rule) -> u64 {
        self.serial += 1;
        self.rules.insert(self.serial, (rule, 0));
        self.serial
    }

    /// Removes rules. Frames that those rules were delaying are rescheduled according to the
    /// remaining rules.
    pub(crate) fn heal(&mut self, numbers: &[u64], now: Instant, transmit: Transmit<'_>) -> Hits {
        let healed: Vec<_> = numbers
            .iter()
            .filter_map(|number| self.rules.remove_entry(number))
            .collect();
        let delays =
            |effect: &Effect| effect.delay.or(effect.jitter).is_some() || effect.rate.is_some();
        let delaying: Vec<_> = healed
            .iter()
            .map(|(_, (rule, _))| rule)
            .filter(|rule| delays(&rule.effect))
            .collect();
        let mut cleared = BTreeSet::new();
        for ((mut at, number), held) in std::mem::take(&mut self.held) {
            if delaying
                .iter()
                .any(|rule| rule.meets(held.pair.0, held.pair.1, held.headers.ports()))
            {
                let (effect, queues) = self.effect(held.pair, &held.headers, delays);
                let link = self.link(held.pair);
                if cleared.insert(held.pair) {
                    link.clear();
                }
                at = link
                    .arrival(&effect, queues, held.frame.len() - PACKET, held.sent)
                    .unwrap_or(at);
            }
            self.held.insert((at, number), held);
        }
        self.release(now, transmit);
        healed
            .into_iter()
            .map(|(number, (_, hits))| (number, hits))
            .collect()
    }

    /// Resets the `local` side of a TCP connection. A RST must carry the exact sequence number, so
    /// this first sends one of the [`PROBES`]. If the member answers, `rejects` sends the RST.
    pub fn reset(
        &mut self,
        member: u8,
        local: SocketAddrV4,
        remote: SocketAddrV4,
        probe: Segment,
        transmit: Transmit<'_>,
    ) {
        self.reset.insert((local, remote), false);
        self.forge(member, &frame::segment(remote, local, probe), transmit);
    }

    pub(crate) fn has_sent_reset(&self, local: SocketAddrV4, remote: SocketAddrV4) -> bool {
        self.reset.get(&(local, remote)) == Some(&true)
    }

    /// Whether a frame belongs to a connection that was reset. If so, answers with a RST.
    fn rejects(&mut self, from: u8, headers: &Headers, transmit: Transmit<'_>) -> bool {
        let Headers {
            source,
            destination,
            tcp,
            ..
        } = *headers;
        match tcp {
            Some(Tcp::Open) => {
                // A new connection is reusing these ports, so stop treating them as reset.
                self.reset.remove(&(source, destination));
                self.reset.remove(&(destination, source));
                false
            }
            Some(Tcp::Acknowledge(expected)) if self.reset.contains_key(&(source, destination)) => {
                self.reset.insert((source, destination), true);
                self.forge(
                    from,
                    &frame::segment(destination, source, Segment::Rst(expected)),
                    transmit,
                );
                true
            }
            _ => false,
        }
    }

    fn forge(&mut self, to: u8, frame: &[u8], transmit: Transmit<'_>) {
        // It is harmless if the member's buffer has no room for this frame, because `rejects`
        // answers the connection's next segment with a RST.
        transmit(to, frame);
        self.capture.add(&frame[PACKET..], Some("injected: reset"));
    }

    pub(crate) fn needs_small_frames(&self, member: u8) -> bool {
        self.rules
            .values()
            .any(|(rule, _)| rule.needs_small_frames(member))
    }

    pub(crate) fn traffic(&self) -> Traffic {
        let pairs = self
            .links
            .iter()
            .map(|(pair, link)| (*pair, link.counts))
            .collect();
        let hits = self
            .rules
            .iter()
            .map(|(number, (_, hits))| (*number, *hits))
            .collect();
        Traffic {
            pairs,
            hits,
            ..Traffic::default()
        }
    }
}
