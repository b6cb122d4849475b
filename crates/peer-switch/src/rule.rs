//! A network fault as data: which frames it matches, and what it does to them.
//!
//! A rule divides members into *sides*, and matches the frames between different sides:
//!
//! ```text
//! sides                      options          matched frames
//! {1}, {2, 3}                                 1 ⇄ 2, 1 ⇄ 3
//! {1}, {2, 3}                is_one_way       1 → 2, 1 → 3
//! {1}, {2}, {3}, {4}         ring_reach: 1    1 ⇄ 3, 2 ⇄ 4; neighbors in the ring are spared
//! ```

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use peer_base::util::timeouts;
use serde::{Deserialize, Serialize};

/// The maximum delay and jitter. For a longer outage, a test should cut the link instead.
const MAX_DELAY: Duration = Duration::from_secs(3600);

/// A set of members, identified by their member numbers.
pub type MemberSet = BTreeSet<u8>;

/// The sending and the receiving member of a frame.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Direction {
    pub(crate) from: u8,
    pub(crate) to: u8,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Rule {
    /// Groups of members. The rule matches frames sent from one group to a different group.
    pub sides: Vec<MemberSet>,
    /// Match only frames sent from an earlier entry of `sides` to a later one.
    pub is_one_way: bool,
    /// Place the sides in a ring, and match no frames between sides that are at most this many
    /// places apart.
    pub ring_reach: usize,
    /// Match only frames with this source or destination port.
    pub port: Option<u16>,
    pub effect: Effect,
}

impl Rule {
    /// Whether the rule matches a frame. `ports` has its source port and its destination port.
    pub(crate) fn matches(&self, direction: Direction, ports: [u16; 2]) -> bool {
        if let Some(port) = self.port
            && !ports.contains(&port)
        {
            return false;
        }

        // A member may be on several sides.
        self.sides_with(direction.from).any(|from_side| {
            (0..self.sides.len()).any(|to_side| {
                self.separates(from_side, to_side) && self.sides[to_side].contains(&direction.to)
            })
        })
    }

    /// Returns the indices of the sides that have `member`.
    fn sides_with(&self, member: u8) -> impl Iterator<Item = usize> {
        (0..self.sides.len()).filter(move |side| self.sides[*side].contains(&member))
    }

    /// Whether the rule matches the frames from one side to another side.
    fn separates(&self, from_side: usize, to_side: usize) -> bool {
        if self.is_one_way && to_side < from_side {
            return false;
        }

        // The default reach of 0 spares only the frames within one side.
        let distance = from_side.abs_diff(to_side);
        let distance_in_ring = distance.min(self.sides.len() - distance);
        distance_in_ring > self.ring_reach
    }

    /// Whether this rule needs `member` to send frames of normal size. A member can otherwise batch
    /// many packets into one 64 KiB frame, which the rule would treat as a single packet.
    pub(crate) fn needs_small_frames(&self, member: u8) -> bool {
        let depends_on_frame_size = self.effect.loss.is_some()
            || self.effect.duplicate.is_some()
            || self.effect.reorder.is_some()
            || self.effect.rate.is_some();
        depends_on_frame_size && self.sides.iter().any(|side| side.contains(&member))
    }
}

/// What a rule does to the frames that it matches. `loss`, `duplicate` and `reorder` are the
/// probabilities with which that happens to each frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Effect {
    pub is_cut: bool,
    pub delay: Option<Duration>,
    pub jitter: Option<Duration>,
    pub loss: Option<f64>,
    pub duplicate: Option<f64>,
    pub reorder: Option<f64>,
    /// The bandwidth limit, in bytes per second.
    pub rate: Option<u64>,
}

impl Effect {
    pub fn cut() -> Self {
        Self {
            is_cut: true,
            ..Self::default()
        }
    }

    /// Combines two effects. If both set the same property, the value in `newer` wins.
    pub fn combined_with(self, newer: Self) -> Self {
        Self {
            is_cut: self.is_cut || newer.is_cut,
            delay: newer.delay.or(self.delay),
            jitter: newer.jitter.or(self.jitter),
            loss: newer.loss.or(self.loss),
            duplicate: newer.duplicate.or(self.duplicate),
            reorder: newer.reorder.or(self.reorder),
            rate: newer.rate.or(self.rate),
        }
    }

    /// Whether the effect sets a delay, a jitter or a rate limit.
    pub(crate) fn slows_link(&self) -> bool {
        self.delay.is_some() || self.jitter.is_some() || self.rate.is_some()
    }

    /// Returns the name and the value of each duration that is set.
    fn durations(&self) -> impl Iterator<Item = (&str, Duration)> {
        [("delay", self.delay), ("jitter", self.jitter)]
            .into_iter()
            .filter_map(|(name, duration)| Some((name, duration?)))
    }

    /// Returns the name and the value of each probability that is set.
    fn probabilities(&self) -> impl Iterator<Item = (&str, f64)> {
        let probabilities = [
            ("loss", self.loss),
            ("duplicate", self.duplicate),
            ("reorder", self.reorder),
        ];
        probabilities
            .into_iter()
            .filter_map(|(name, probability)| Some((name, probability?)))
    }

    /// Returns the reason why this effect is invalid, or `None` if it is valid.
    pub fn problem(&self) -> Option<String> {
        for (name, probability) in self.probabilities() {
            if !(0.0..=1.0).contains(&probability) {
                return Some(format!(
                    "`{name}({probability})` is not between 0 and 1: write 0.05 for 5 %"
                ));
            }
        }
        for (name, duration) in self.durations() {
            if duration > MAX_DELAY {
                return Some(format!(
                    "`{name}` is longer than an hour: to block the traffic completely, use `cut`"
                ));
            }
        }

        if self.rate == Some(0) {
            return Some("`rate(0)` lets nothing pass: use `cut`".to_owned());
        }
        if *self == Self::default() {
            return Some(
                "the fault has no effect: add `delay`, `jitter`, `loss`, `duplicate`, `reorder` or \
                 `rate`"
                    .to_owned(),
            );
        }
        None
    }
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if self.is_cut {
            parts.push("cut".to_owned());
        }
        for (name, duration) in self.durations() {
            parts.push(format!("{name} {}", timeouts::format_duration(duration)));
        }
        for (name, probability) in self.probabilities() {
            // As an `f64`, 0.07 would print as 7.000000000000001 %.
            let percent = (probability * 100.0) as f32;
            parts.push(format!("{name} {percent} %"));
        }
        if let Some(rate) = self.rate {
            parts.push(format!("rate {rate} B/s"));
        }
        f.write_str(&parts.join(", "))
    }
}
