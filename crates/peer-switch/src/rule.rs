//! A network fault as data: which frames it matches, and what it does to them.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use peer_base::util::timeouts;
use serde::{Deserialize, Serialize};

/// The maximum delay and jitter. For a longer outage, a test should cut the link instead.
const LONGEST_DELAY: Duration = Duration::from_secs(3600);

/// A set of members, identified by their member numbers.
pub type MemberSet = BTreeSet<u8>;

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
    pub(crate) fn meets(&self, from: u8, to: u8, ports: [u16; 2]) -> bool {
        let leads_there = |side: usize| {
            let is_far = |other: &usize| {
                let distance = side.abs_diff(*other);
                distance.min(self.sides.len() - distance) > self.ring_reach
            };
            let first = if self.is_one_way { side } else { 0 };
            (first..self.sides.len())
                .filter(is_far)
                .any(|other| self.sides[other].contains(&to))
        };
        self.port.is_none_or(|port| ports.contains(&port))
            && (0..self.sides.len())
                .any(|side| self.sides[side].contains(&from) && leads_there(side))
    }

    /// Whether this rule needs `member` to send frames of normal size. A member can otherwise batch
    /// many packets into one 64 KiB frame, which the rule would treat as a single packet.
    pub(crate) fn needs_small_frames(&self, member: u8) -> bool {
        let Effect {
            loss,
            duplicate,
            reorder,
            rate,
            ..
        } = self.effect;
        (loss.or(duplicate).or(reorder).is_some() || rate.is_some())
            && self.sides.iter().any(|it| it.contains(&member))
    }
}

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
    pub fn and(self, newer: Self) -> Self {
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

    fn times(&self) -> impl Iterator<Item = (&str, Duration)> {
        [("delay", self.delay), ("jitter", self.jitter)]
            .into_iter()
            .filter_map(|(name, time)| Some((name, time?)))
    }

    fn shares(&self) -> impl Iterator<Item = (&str, f64)> {
        let all = [
            ("loss", self.loss),
            ("duplicate", self.duplicate),
            ("reorder", self.reorder),
        ];
        all.into_iter()
            .filter_map(|(name, share)| Some((name, share?)))
    }

    /// Returns the reason why this effect is invalid, or `None` if it is valid.
    pub fn problem(&self) -> Option<String> {
        if let Some((name, share)) = self
            .shares()
            .find(|(_, share)| !(0.0..=1.0).contains(share))
        {
            return Some(format!(
                "`{name}({share})` is not between 0 and 1: write 0.05 for 5 %"
            ));
        }
        if let Some((name, _)) = self.times().find(|(_, time)| *time > LONGEST_DELAY) {
            return Some(format!(
                "`{name}` is longer than an hour: to block the traffic completely, use `cut`"
            ));
        }
        if self.rate == Some(0) {
            return Some("`rate(0)` lets nothing pass: use `cut`".to_owned());
        }
        let is_empty = *self == Self::default();
        is_empty.then(|| {
            "the fault has no effect: add `delay`, `jitter`, `loss`, `duplicate`, `reorder` or \
             `rate`"
                .to_owned()
        })
    }
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts: Vec<String> = self.is_cut.then(|| "cut".to_owned()).into_iter().collect();
        parts.extend(
            self.times()
                .map(|(name, time)| format!("{name} {}", timeouts::format_duration(time))),
        );
        parts.extend(
            self.shares()
                .map(|(name, share)| format!("{name} {} %", (share * 100.0) as f32)),
        );
        parts.extend(self.rate.map(|rate| format!("rate {rate} B/s")));
        f.write_str(&parts.join(", "))
    }
}
