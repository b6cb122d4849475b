//! Finds what went wrong on a node before a test failed.

use std::time::{Duration, Instant};

use super::fault::Fault;
use super::peers::Peers;
use crate::harness::declare::BodyError;
use crate::scope::{Line, Scope};

/// The first thing that went wrong on a node before a test failed: a panic, an exit that the test did not ask for, or a
/// node that hangs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FirstCause {
    /// The node, and what happened to it.
    pub(crate) what: String,
    /// The time from then until the test failed. `None` for a node that still hangs.
    pub(crate) before: Option<Duration>,
}

impl Fault {
    /// When it happened: at the panic, or at the `?` that returned the error. If that is unknown, now.
    pub(crate) fn at(&self) -> Instant {
        let at = match self.innermost() {
            Self::Panicked(panic) => panic.at,
            Self::Returned(BodyError::Failed { at, .. }) => Some(*at),
            _ => None,
        };
        let since = at.and_then(|at| at.elapsed().ok()).unwrap_or_default();
        Instant::now().checked_sub(since).unwrap_or_else(Instant::now)
    }
}

impl FirstCause {
    /// The node that it blames. `None` if it only lists candidates, or says where the test waited.
    pub(crate) fn node(&self) -> Option<&str> {
        Some(self.what.strip_prefix('`')?.split_once('`')?.0)
    }

    /// The source locations that it names, most important first: `file:line` or `file:line:column`.
    pub(crate) fn locations(&self) -> Vec<&str> {
        let words = self.what.split_whitespace().map(|word| word.trim_end_matches([',', ':']));
        words.filter(|word| word.contains(".rs:")).collect()
    }

    /// Returns the cause, and notes on weaker evidence.
    pub(crate) fn find(
        scope: &Scope,
        (peers, _): (&Peers, &[Line]),
        fault: &Fault,
        failed_at: Instant,
    ) -> (Option<Self>, Vec<String>) {
        (Self::of_event(scope, peers, fault, failed_at).or_else(|| Self::of_hang(peers, fault)), Vec::new())
    }

    /// Finds the earliest event in this scope and those around it that may have caused `fault`. Leaves out events that
    /// the test knows of or that `fault` mentions.
    fn of_event(scope: &Scope, peers: &Peers, fault: &Fault, failed_at: Instant) -> Option<Self> {
        if !matches!(
            fault.innermost(),
            Fault::Panicked(_) | Fault::Returned(_) | Fault::Rank(_) | Fault::Boot(_) | Fault::TimedOut(_)
        ) {
            return None;
        }
        let (text, location) = (fault.to_string(), fault.location().unwrap_or_default());
        let exits: Vec<_> = scope
            .and_outer()
            .flat_map(|scope| scope.incidents().unknown_exits())
            .filter(|exit| exit.at <= failed_at)
            .collect();
        // A panic that the test received may have left a lock that later calls cannot take.
        let all = if text.contains("PoisonError") { Scope::printed_panics } else { Scope::unknown_panics };
        let panics = scope
            .and_outer()
            .flat_map(all)
            // A panic in a group before the test started did not cause its failure.
            .filter(|panic| panic.at >= scope.since())
            .filter(|panic| panic.location != location && !text.contains(&panic.location))
            .filter(|panic| !peers.caught.iter().any(|(node, at)| (node, at) == (&panic.node, &panic.location)));
        let panic = panics.min_by_key(|panic| panic.at).filter(|panic| panic.at <= failed_at);
        let exit = exits.iter().min_by_key(|exit| exit.at);
        let (at, what) = match (panic, exit) {
            (Some(panic), exit) if exit.is_none_or(|exit| panic.at <= exit.at) => {
                let end = exits.iter().find(|exit| exit.node == panic.node).map(|exit| format!(" ({})", exit.reason));
                (panic.at, panic.to_string() + &end.unwrap_or_default())
            }
            (_, exit) => exit.map(|exit| (exit.at, exit.to_string()))?,
        };
        Some(Self { what, before: Some(failed_at.saturating_duration_since(at)) })
    }

    /// Finds the node that hung when the test timed out with `fault`.
    pub(crate) fn of_hang(peers: &Peers, fault: &Fault) -> Option<Self> {
        if !fault.is_timeout() {
            return None;
        }
        let text = fault.to_string();
        let blocked = peers.stacks.blocked(&peers.functions(), &text);
        let waits = || {
            let awaits = || peers.awaits.iter();
            // The failure may name one of several nodes that wait.
            let named = awaits().find(|(node, ..)| text.contains(node.as_str()));
            let (node, function, place) = named.or_else(|| awaits().next())?;
            Some(format!("`{node}` still runs `{function}`, {place}"))
        };
        let itself = || Some(format!("the test was still waiting {}", peers.place.as_ref()?));
        Some(Self { what: blocked.or_else(waits).or_else(itself)?, before: None })
    }
}
