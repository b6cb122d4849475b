//! The builder for a fault between two sides of a network.

use std::pin::Pin;
use std::time::Duration;

use peer_node::diag::error::Error;
use peer_switch::rule::{Effect, MemberSet, Rule};

use super::fault::{self, NetFault, Operation, Overlap, Side};

/// A fault between two sides of a [`Net`](crate::Net). Await it to inject it.
///
/// Needs the feature `faults`.
///
/// Each effect, such as a delay or a loss rate, applies separately to each direction between each
/// pair of endpoints. If two faults set the same effect for a frame, the newer fault wins. An
/// invalid value fails with `ErrorKind::BadOption`, and changes nothing.
///
/// ```no_run
/// # use peer::prelude::*;
/// # async fn test(nodes: Nodes, net: peer::Net) -> peer::Result {
/// net.link(&nodes[0], &nodes[1..])
///     .delay(Duration::from_millis(40))
///     .loss(0.01)
///     .await?;
/// net.cut(&nodes[1], &nodes[2]).one_way().port(2380).await?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
#[must_use = "the fault does not begin until you `.await` it"]
pub struct Link {
    operation: Operation,
    sides: [Side; 2],
    rule: Rule,
}

impl Link {
    pub(super) fn new(operation: Operation, sides: [Side; 2], effect: Effect) -> Self {
        Self {
            operation,
            sides,
            rule: Rule {
                effect,
                ..Rule::default()
            },
        }
    }

    /// Affects only frames from the first side to the second. A one-way cut stalls a TCP connection
    /// in both directions, because it also drops the acknowledgements. UDP still flows the other
    /// way.
    pub fn one_way(mut self) -> Self {
        self.rule.is_one_way = true;
        self
    }

    /// Affects only frames from or to this TCP or UDP port.
    pub fn port(mut self, port: u16) -> Self {
        self.rule.port = Some(port);
        self
    }

    /// Delays each frame by `delay`, which can be at most an hour. A round trip is delayed twice.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.rule.effect.delay = Some(delay);
        self
    }

    /// Varies the delay uniformly, by up to plus or minus `jitter`. Frames keep their order.
    pub fn jitter(mut self, jitter: Duration) -> Self {
        self.rule.effect.jitter = Some(jitter);
        self
    }

    /// Drops this fraction of the frames, from 0 to 1.
    pub fn loss(mut self, share: f64) -> Self {
        self.rule.effect.loss = Some(share);
        self
    }

    /// Delivers this fraction of the frames twice, from 0 to 1.
    pub fn duplicate(mut self, share: f64) -> Self {
        self.rule.effect.duplicate = Some(share);
        self
    }

    /// Holds back this fraction of the frames (from 0 to 1) for 10 ms, so that later frames
    /// overtake them.
    pub fn reorder(mut self, share: f64) -> Self {
        self.rule.effect.reorder = Some(share);
        self
    }

    /// Limits the throughput, counting IP headers. The link queues up to 200 ms of traffic or
    /// 64 KiB, whichever is more, and drops frames that do not fit.
    pub fn rate(mut self, bytes_per_second: u64) -> Self {
        self.rule.effect.rate = Some(bytes_per_second);
        self
    }

    async fn inject(self) -> Result<NetFault, Error> {
        let Self {
            operation,
            sides,
            mut rule,
        } = self;

        if let Some(problem) = rule.effect.problem() {
            return Err(operation.bad_option(problem));
        }
        if rule.effect.is_cut && rule.effect != Effect::cut() {
            return Err(operation.bad_option(
                "a cut drops every frame, so it cannot have other effects: use `link` for those",
            ));
        }
        let port = match rule.port {
            Some(0) => return Err(operation.bad_option("port 0 cannot match any traffic")),
            Some(port) => format!(", port {port}"),
            None => String::new(),
        };

        let overlap = if rule.effect.is_cut {
            Overlap::Forbidden
        } else {
            Overlap::Allowed
        };
        rule.sides = operation.resolve_sides(&sides, overlap)?;

        let arrow = if rule.is_one_way { " -> " } else { " <-> " };
        let names = operation.format_sides(&without_own_partners(&rule.sides), arrow);
        let text = format!("{}: {names}{port}", rule.effect);
        let members = fault::union(&rule.sides);
        operation.inject(rule, text, members).await
    }
}

/// Removes a member that is a side by itself from the larger sides. Its traffic to itself never
/// enters the network, so `a <-> a b c` affects the same traffic as `a <-> b c`.
fn without_own_partners(sides: &[MemberSet]) -> Vec<MemberSet> {
    let mut shown = sides.to_vec();
    if let [first, second] = shown.as_mut_slice() {
        if first.len() == 1 && second.len() > 1 {
            second.retain(|member| !first.contains(member));
        } else if second.len() == 1 && first.len() > 1 {
            first.retain(|member| !second.contains(member));
        }
    }
    shown
}

impl IntoFuture for Link {
    type Output = Result<NetFault, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.inject())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_not_shown_as_its_own_partner() {
        let shown = |first: &[u8], second: &[u8]| {
            let sides = [first, second].map(|side| side.iter().copied().collect());
            let shown = without_own_partners(&sides);
            Vec::from_iter(shown.into_iter().map(Vec::from_iter))
        };
        assert_eq!(shown(&[1], &[0, 1, 2]), [vec![1], vec![0, 2]]);
        assert_eq!(shown(&[0, 1, 2], &[1]), [vec![0, 2], vec![1]]);
        // Here the traffic between 0 and 1 is affected, too.
        assert_eq!(shown(&[0, 1], &[0, 1, 2]), [vec![0, 1], vec![0, 1, 2]]);
    }
}
