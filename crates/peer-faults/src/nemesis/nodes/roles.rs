//! Finds the nodes that have the roles of a test, and aims recorded faults at them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{Deadline, UNLIMITED};
use peer_runtime::control::peer::Peer;
use peer_runtime::scope::eventually;
use tokio::sync::Mutex;

use super::board::Board;
use crate::nemesis::bad_fault::BadFault;
use crate::nemesis::schedule::{Holder, is_role};

/// How long a fault waits for the one answer with which it records a role.
const GLANCE: Duration = Duration::from_millis(500);
/// How long a fault waits for a role that its ranks assume. After that it hits those ranks.
const ASSUMED: Duration = Duration::from_secs(2);

/// Makes one attempt to find the node with a role.
pub(crate) type Finder<'a> =
    Box<dyn Fn() -> Pin<Box<dyn Future<Output = Result<Peer, String>> + 'a>> + 'a>;

#[derive(Default)]
pub(crate) struct Roles<'a> {
    finders: Vec<(String, Finder<'a>)>,
    /// Locked during each call of a finder, because the finders may share a connection.
    turn: Mutex<()>,
    /// The roles that were looked up, in lower case, each with whether it ever had a node.
    pub(crate) asked: RefCell<BTreeMap<String, bool>>,
}

impl<'a> Roles<'a> {
    /// Adds a role, in place of an earlier one with the same name.
    pub(crate) fn define(&mut self, role: &str, finder: Finder<'a>) {
        self.finders
            .retain(|(name, _)| !name.eq_ignore_ascii_case(role));
        self.finders.push((role.to_owned(), finder));
    }

    /// Returns the roles that a schedule can name.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.finders
            .iter()
            .map(|(name, _)| &**name)
            .filter(|name| is_role(name))
    }

    pub(crate) fn finder(&self, role: &str) -> Result<&Finder<'a>, BadFault> {
        if !is_role(role) {
            return Err(BadFault::RoleName(role.to_owned()));
        }
        let found = self
            .finders
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(role));
        let known = || self.names().map(str::to_owned).collect();
        found
            .map(|(_, finder)| finder)
            .ok_or_else(|| BadFault::UnknownRole {
                role: role.to_owned(),
                known: known(),
            })
    }

    async fn find(&self, role: &str) -> Result<Peer, String> {
        let _turn = self.turn.lock().await;
        self.asked
            .borrow_mut()
            .entry(role.to_ascii_lowercase())
            .or_default();
        let finder = self.finder(role).map_err(|why| why.to_string())?;
        finder().await.inspect(|_| {
            _ = self
                .asked
                .borrow_mut()
                .insert(role.to_ascii_lowercase(), true)
        })
    }

    /// Returns the node that has `role`, or `None` if the role is still vacant after `limit`.
    pub(crate) async fn holder_within(&self, role: &str, limit: Duration) -> Option<Peer> {
        io_thread::within(
            Deadline::after(limit),
            eventually(UNLIMITED, || self.find(role)),
        )
        .await?
        .ok()
    }

    /// Returns the node that has `role`, or else why the last attempt failed. `limit` counts only
    /// while no fault is on the board, because a fault may keep the role vacant.
    pub(crate) async fn holder(
        &self,
        role: &str,
        board: &Board,
        limit: Duration,
    ) -> Result<Peer, Option<String>> {
        let problem = Cell::new(None);
        let find = async || {
            self.find(role)
                .await
                .inspect_err(|why| problem.set(Some(why.clone())))
        };
        loop {
            let found = tokio::select! {
                biased;
                () = board.until_empty() => board.while_empty(eventually(limit, &find)).await,
                found = eventually(UNLIMITED, &find) => Some(found),
            };
            if let Some(found) = found {
                return found.map_err(|_| problem.take());
            }
        }
    }

    /// Returns the roles that have a node now, other than the role `known`. Asks once for each, but
    /// waits a little for those in `assumed`.
    pub(crate) async fn holders(&self, known: &str, assumed: &[Holder]) -> Vec<(String, Peer)> {
        let mut holders = Vec::new();
        for role in self
            .names()
            .filter(|role| !role.eq_ignore_ascii_case(known))
        {
            let node = if assumed
                .iter()
                .any(|holder| holder.role.eq_ignore_ascii_case(role))
            {
                self.holder_within(role, ASSUMED).await
            } else {
                io_thread::within(Deadline::after(GLANCE), self.find(role))
                    .await
                    .and_then(Result::ok)
            };
            holders.extend(node.map(|node| (role.to_owned(), node)));
        }
        holders
    }
}

/// Translates `ranks` among `nodes` from the holders that they assume to the `actual` ones. The two
/// holders of each role change places. If the roles disagree, the earlier one wins.
pub(crate) fn recast(
    ranks: &[usize],
    nodes: usize,
    assumed: &[Holder],
    actual: &[Holder],
) -> Vec<usize> {
    let (mut places, mut settled): (Vec<usize>, _) = ((0..nodes).collect(), Vec::new());
    for Holder { role, rank } in assumed {
        let now = actual
            .iter()
            .find(|holder| holder.role.eq_ignore_ascii_case(role));
        if let Some(place) = now.and_then(|now| places.iter().position(|it| *it == now.rank))
            && !settled.contains(rank)
            && !settled.contains(&place)
        {
            places.swap(*rank, place);
            settled.push(*rank);
        }
    }
    ranks.iter().map(|rank| places[*rank]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holders(ranks: &[usize]) -> Vec<Holder> {
        ["leader", "spare"]
            .iter()
            .zip(ranks)
            .map(|(role, rank)| Holder {
                role: (*role).into(),
                rank: *rank,
            })
            .collect()
    }

    #[test]
    fn a_fault_hits_or_spares_the_leader_as_it_did_before() {
        for (ranks, then, now) in (0..4).flat_map(|then| (0..4).map(move |now| ([0, 1], then, now)))
        {
            let hit = recast(&ranks, 4, &holders(&[then]), &holders(&[now]));
            assert_eq!(
                (hit.contains(&now), hit[0] != hit[1]),
                (ranks.contains(&then), true),
                "{then} {now}"
            );
        }
    }

    #[test]
    fn each_role_is_followed_unless_it_is_vacant_or_disagrees() {
        assert_eq!(
            recast(&[0, 1, 2], 3, &holders(&[0, 1]), &holders(&[1, 2])),
            [1, 2, 0]
        );
        assert_eq!(
            recast(&[0, 1, 2], 3, &holders(&[0, 1]), &holders(&[])),
            [0, 1, 2]
        );
        assert_eq!(recast(&[0], 3, &holders(&[0, 0]), &holders(&[1, 2])), [1]);
        assert_eq!(
            recast(&[0, 1], 3, &holders(&[0, 1]), &holders(&[2, 2])),
            [2, 1]
        );
    }
}
