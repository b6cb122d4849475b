//! Validates the sides of a network fault, and injects the fault on behalf of a scope.

use std::sync::Arc;

use peer_node::diag::error::{DetailedKind, Error};
use peer_runtime::facade::faults::FaultBand;
use peer_runtime::facade::scope::Scope;
use peer_runtime::{Endpoint, Peer};
use peer_switch::rule::{MemberSet, Rule};
use peer_switch::subnet::member_name;
use tokio::sync::oneshot;

use crate::switched::session::NetworkSession;

/// A fault of a [`Net`](crate::Net). It lasts until it is healed or its test ends, even if this
/// handle is dropped.
///
/// Needs the feature `faults`.
///
/// ```no_run
/// # use peer::prelude::*;
/// # async fn test(nodes: Nodes, net: peer::Net) -> peer::Result {
/// net.link(&nodes, &nodes)
///     .delay(Duration::from_millis(5))
///     .await?;
/// let isolation: peer::NetFault = net.isolate(&nodes[0]).await?;
/// isolation.heal().await?; // the delay stays
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct NetFault {
    session: Arc<NetworkSession>,
    /// The number of the fault's rule in the switch.
    number: u64,
    pub(crate) band: Option<FaultBand>,
}

impl NetFault {
    /// Ends this fault, and leaves other faults in place. Does nothing if the fault has already
    /// ended.
    ///
    /// # Errors
    /// Fails with `ErrorKind::NoScope` if the fault's test has ended.
    pub async fn heal(&self) -> Result<(), Error> {
        self.session.heal(Some(self.number)).await
    }

    /// Ends this fault, and returns whether it has met traffic. If it has not, the caller decides
    /// about a warning.
    pub(crate) async fn heal_without_warning(&self) -> Result<bool, Error> {
        self.session.heal_without_warning(self.number).await
    }
}

/// One side of a fault: for each member, its name in error messages and its endpoint.
pub(super) type Side = Vec<(String, Option<Endpoint>)>;

/// Whether a member of the network may be on several sides of a fault.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Overlap {
    Allowed,
    Forbidden,
}

/// One call of a `Net` method, with the scope on whose behalf it runs.
#[derive(Debug)]
pub(super) struct Operation {
    pub(super) name: &'static str,
    pub(super) scope: Scope,
    pub(super) session: Arc<NetworkSession>,
}

impl Operation {
    pub(super) fn bad_option(&self, problem: impl Into<String>) -> Error {
        Error::new(DetailedKind::BadOption, self.name, problem)
    }

    /// Returns the endpoint of a peer, which must be in this network.
    pub(super) fn endpoint_of(&self, peer: &Peer) -> Result<Endpoint, Error> {
        let name = format!("node `{}`", peer.name());
        self.check_endpoint(&name, peer.options().endpoint())
    }

    /// Checks that `endpoint` is in this network. The error calls it `name`.
    fn check_endpoint(&self, name: &str, endpoint: Option<Endpoint>) -> Result<Endpoint, Error> {
        match endpoint {
            Some(endpoint) if endpoint.network == self.session.client().network => Ok(endpoint),
            Some(_) => Err(self.bad_option(format!("{name} is in another network"))),
            None => Err(self.bad_option(format!("{name} is in no network"))),
        }
    }

    /// Validates the sides of a fault, which are the groups of endpoints that it affects. Returns
    /// the network members of each side.
    pub(super) fn resolve_sides(
        &self,
        sides: &[Side],
        overlap: Overlap,
    ) -> Result<Vec<MemberSet>, Error> {
        let mut resolved: Vec<MemberSet> = Vec::new();
        for side in sides {
            let mut members = MemberSet::new();
            for (name, endpoint) in side {
                let member = self.check_endpoint(name, *endpoint)?.host();
                let is_on_earlier_side = resolved.iter().any(|side| side.contains(&member));
                if is_on_earlier_side && overlap == Overlap::Forbidden {
                    let host_name = member_name(member);
                    return Err(self.bad_option(format!("{name} ({host_name}) is on two sides")));
                }
                members.insert(member);
            }

            if members.is_empty() {
                return Err(self.bad_option("a side has no node"));
            }
            resolved.push(members);
        }

        if resolved.len() > 1 && union(&resolved).len() == 1 {
            return Err(self.bad_option(
                "both sides are the same endpoint, and traffic from an endpoint to itself never \
                 enters the network",
            ));
        }
        Ok(resolved)
    }

    /// Formats the sides as reports show them, such as `nodes[0] nodes[1] | n3`.
    pub(super) fn format_sides(&self, sides: &[MemberSet], separator: &str) -> String {
        let sides: Vec<_> = sides.iter().map(|side| self.format_side(side)).collect();
        sides.join(separator)
    }

    fn format_side(&self, side: &MemberSet) -> String {
        let names: Vec<_> = side
            .iter()
            .map(|member| self.session.display_name(*member))
            .collect();
        names.join(" ")
    }

    /// Injects the fault `rule`. The report's timeline shows the fault as an interval labelled
    /// `text`, across the peers on `members`.
    pub(super) async fn inject(
        self,
        rule: Rule,
        text: String,
        members: MemberSet,
    ) -> Result<NetFault, Error> {
        let Self {
            name,
            scope,
            session,
        } = self;

        // The callback adds the band to the scope, so that the timeline has the fault even if this
        // future is dropped.
        let (sender, mut receiver) = oneshot::channel();
        let on_begin = move |band: &FaultBand| {
            scope.faults().add_band(band);
            // The receiver is gone if the caller has stopped waiting.
            let _ = sender.send(band.clone());
        };
        let number = session.inject(name, rule, text, members, on_begin).await?;

        Ok(NetFault {
            session,
            number,
            band: receiver.try_recv().ok(),
        })
    }
}

/// Returns the members of all sides.
pub(super) fn union(sides: &[MemberSet]) -> MemberSet {
    sides.iter().flatten().copied().collect()
}
