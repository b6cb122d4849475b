//! Sorts the evidence about a failure into proofs, paths and candidates. `docs/src/causes.md` has the same table.

use std::cmp::Reverse;
use std::time::Duration;

use super::evidence::{Evidence, Exit, Panic, Relation, Role};
use super::first_cause::{Counted, Finding, FirstCause};
use super::node_facts::NodeFacts;
use crate::diag::node_id::NodeId;
use crate::stacks::hang::{Chain, Cycle, End, Party, State, WayOut};

#[cfg(test)]
mod tests;

/// A process that ends within this time after a panic has ended because of it.
const FATAL_WITHIN: Duration = Duration::from_secs(1);

/// How many findings of each class are listed.
const LISTED: usize = 3;

/// What a report says about the cause.
#[derive(Debug, Default)]
pub(super) struct Diagnosis {
    pub(super) cause: Option<FirstCause>,
    /// What may have nothing to do with the failure.
    pub(super) asides: Vec<Counted>,
}

pub(super) fn rank(evidence: &Evidence) -> Diagnosis {
    let Evidence { symptom, hang, .. } = evidence;
    let (mut proofs, mut paths) = (proofs(evidence), paths(evidence));
    let finished = evidence.exits.iter().find(|exit| exit.relation == Relation::Linked && !exit.is_crash);
    let is_awaited = |path: &Finding| match path {
        Finding::Request(_) => !symptom.is_polling,
        path => !matches!(path, Finding::Test(_)),
    };
    let has_request = symptom.has_waited && paths.iter().any(is_awaited);
    if proofs.is_empty() && !has_request && evidence.returned.is_none() {
        // A tool may just have finished its work, so it comes last.
        proofs.extend(finished.map(|exit| of_exit(evidence, exit)));
    }
    // A request that does not lead to a proof may be a subscription, and one that does says enough.
    let meets_proof = |path: &Finding| path.parties().iter().any(|party| proofs.iter().any(|proof| proof.shows(party)));
    let mut unrelated = Vec::new();
    if let Some(path) = paths.iter().find(|path| meets_proof(path)) {
        paths = vec![path.clone()];
    } else if symptom.is_polling {
        unrelated.extend(paths.extract_if(.., |path| matches!(path, Finding::Request(_))));
    }
    let mut proofs = counted(proofs);
    // What else is wrong after a crash may follow from it.
    let has_crash = proofs.first().is_some_and(|proof| is_end(&proof.finding));
    let mut asides = proofs.split_off(proofs.len().min(if has_crash { 1 } else { LISTED }));
    asides.retain(|aside| !has_crash || aside.finding.before().is_some());
    asides.extend(counted(unrelated).into_iter().take(if proofs.is_empty() { LISTED } else { 0 }));
    let shown: Vec<&Finding> = proofs.iter().chain(&asides).map(|it| &it.finding).chain(&paths).collect();
    let mut candidates = counted(candidates(evidence, &shown));
    asides.extend(counted(events(evidence, proofs.iter().chain(&asides))));
    if has_crash || !symptom.has_waited {
        // Without a time-out, an open request may be a subscription, and contention is no reason for a wrong result.
        let requests = paths.drain(..).filter(|path| matches!(path, Finding::Request(_)) && !path.parties().is_empty());
        let all = counted(requests.collect()).into_iter().chain(candidates.drain(..));
        asides.extend(all.take(if proofs.is_empty() { LISTED } else { 0 }));
    }
    paths.splice(0..0, evidence.returned.clone().filter(|_| !has_crash).map(Finding::Returned));
    let mut paths = counted(paths);
    paths.truncate(LISTED);
    let is_open = proofs.is_empty() && !symptom.is_explained;
    candidates.truncate(if is_open { LISTED } else { 0 });
    let missing = hang.missing.iter().take(if is_open { LISTED } else { 0 }).cloned().collect();
    let facts = if is_open { evidence.facts.clone() } else { NodeFacts::default() };
    let cause = FirstCause { proofs, paths, candidates, missing, facts };
    let is_empty =
        cause.head().is_none() && cause.candidates.is_empty() && cause.missing.is_empty() && cause.facts.is_empty();
    Diagnosis { cause: (!is_empty).then_some(cause), asides }
}

/// What is wrong whatever the test saw, in the order of the book.
fn proofs(evidence: &Evidence) -> Vec<Finding> {
    let Evidence { symptom, exits, panics, hang, .. } = evidence;
    let crashes = exits.iter().filter(|exit| exit.relation == Relation::Linked && exit.is_crash);
    let mut all: Vec<_> = crashes.map(|exit| of_exit(evidence, exit)).collect();
    // A test may stop a node with a signal, to see what the others do.
    all.extend(hang.stopped.iter().filter(|_| symptom.has_waited).cloned().map(Finding::Stopped));
    let mut cycles: Vec<_> = hang.cycles.iter().filter(|cycle| is_deadlock(cycle, symptom.has_waited)).collect();
    cycles.sort_by_key(|cycle| !cycle.holds_up_request);
    all.extend(cycles.iter().map(|cycle| Finding::Cycle(from_named_node(evidence, cycle))));
    // One that waits for a deadlock, or for another stall, only follows from that.
    let is_stall = |party: &Party| matches!(party.state, State::Spins | State::BlocksRuntime);
    let is_in_deadlock = |party: &Party| cycles.iter().flat_map(|it| &it.members).any(|it| it.is_alike(party));
    let mut stalls: Vec<_> = hang.stalls.iter().filter(|chain| !chain.parties.iter().any(is_in_deadlock)).collect();
    stalls.sort_by_key(|chain| chain.parties.iter().filter(|party| is_stall(party)).count());
    let (awaited, other): (Vec<&Chain>, _) = stalls.into_iter().partition(|chain| is_awaited(evidence, chain));
    all.extend(awaited.into_iter().cloned().map(Finding::Chain));
    let has_original = |panic: &Panic| {
        panics.iter().any(|it| it.role == Role::Original && it.node == panic.node && it.before >= panic.before)
    };
    let is_cause = |panic: &&Panic| match panic.role {
        Role::Original => true,
        Role::Consequence | Role::InCleanup => !has_original(panic),
        Role::Past => false,
    };
    let survived = panics.iter().filter(is_cause).filter(|panic| !all.iter().any(|it| is_panic(it, panic)));
    all.extend(survived.cloned().map(Finding::Panic).collect::<Vec<_>>());
    all.extend(other.into_iter().cloned().map(Finding::Chain));
    if let Some(exit) = unlinked_exit(evidence) {
        // The test may not use that peer, so what is certain on its own nodes comes first.
        let at = all.iter().position(|it| it.node() == Some(&exit.node) || matches!(it, Finding::Chain(_)));
        all.insert(at.unwrap_or(all.len()), Finding::Exit(exit.clone()));
    }
    all
}

/// Something that can end the waits of a cycle may be meant to.
fn is_deadlock(cycle: &Cycle, has_waited: bool) -> bool {
    let lasts = match cycle.way_out {
        None => true,
        Some(WayOut::Timer) => has_waited,
        Some(WayOut::Other) => false,
    };
    cycle.holds_up_request || lasts && cycle.age.is_none()
}

/// Begins a cycle on the node that the test has asked.
fn from_named_node(evidence: &Evidence, cycle: &Cycle) -> Cycle {
    let request = evidence.hang.requests.iter().find(|request| request.chain.end == End::Cycle);
    let asked = evidence.symptom.nodes.first().or(request.map(|request| &request.node));
    let mut cycle = cycle.clone();
    let on_node = |at: usize| Some(&cycle.members[at % cycle.members.len()].node) == asked;
    let first = (0..cycle.members.len()).find(|at| on_node(*at) && !on_node(at + cycle.members.len() - 1));
    cycle.members.rotate_left(first.unwrap_or(0));
    cycle
}

/// Whether a request or a call leads to the node of a stall. A blocked runtime does not even begin to handle it.
fn is_awaited(evidence: &Evidence, stall: &Chain) -> bool {
    let Some(Party { node, .. }) = stall.parties.first() else { return false };
    let reaches = |chain: &Chain| {
        chain.parties.iter().any(|party| party.node == *node)
            || matches!(&chain.end, End::Unaccepted(it) | End::Unread(it) | End::Unseen(it) if it == node)
    };
    evidence.hang.requests.iter().any(|request| request.node == *node || reaches(&request.chain))
        || evidence.calls.iter().any(|call| call.is_awaited && (call.node == *node || reaches(&call.chain)))
}

/// The first exit of a peer that is not linked, if the failure looks like the loss of a server.
fn unlinked_exit(evidence: &Evidence) -> Option<&Exit> {
    let unexpected = evidence.exits.iter().filter(|exit| matches!(exit.relation, Relation::Only | Relation::Unlinked));
    let (exit, symptom) = (unexpected.min_by_key(|exit| !exit.is_crash)?, &evidence.symptom);
    let is_missed = symptom.has_waited || symptom.is_lost_connection || symptom.nodes.contains(&exit.node);
    (exit.relation == Relation::Only || is_missed).then_some(exit)
}

/// An exit, or the first of the panics that led to it.
fn of_exit(evidence: &Evidence, exit: &Exit) -> Finding {
    let own: Vec<&Panic> =
        evidence.panics.iter().filter(|panic| exit.may_follow_panic && panic.node == exit.node).collect();
    let is_fatal = |panic: &&Panic| {
        let is_named = |it| exit.location.as_ref().is_some_and(|named| named.is_same_line(it));
        let is_near = panic.before.abs_diff(exit.before) <= FATAL_WITHIN;
        is_near || panic.role == Role::InCleanup || panic.raised_at.iter().chain([&panic.location]).any(is_named)
    };
    let Some(fatal) = own.iter().position(is_fatal) else { return Finding::Exit(exit.clone()) };
    let is_first = |panic: &&&Panic| !matches!(panic.role, Role::Consequence | Role::InCleanup);
    let first = own[..=fatal].iter().rfind(is_first).unwrap_or(&own[fatal]);
    Finding::Panic(Panic { status: Some(exit.status.clone()), ..(*first).clone() })
}

/// Where the test was waiting: for the call that its failure names, for requests, for other calls, or else by itself.
fn paths(evidence: &Evidence) -> Vec<Finding> {
    let Evidence { symptom, hang, .. } = evidence;
    // Nobody waits for a cast, except at a barrier.
    let mut calls: Vec<_> = evidence.calls.iter().filter(|call| call.is_awaited || symptom.is_barrier).collect();
    calls.sort_by_key(|call| Reverse((call.is_named, symptom.nodes.contains(&call.node), call.is_awaited)));
    // The call itself may have travelled on such a connection.
    let is_call = |node: &NodeId| calls.iter().any(|call| call.node == *node);
    let requests = hang.requests.iter().filter(|it| !it.chain.parties.is_empty() || !is_call(&it.node));
    let mut all: Vec<Finding> = requests.cloned().map(Finding::Request).collect();
    if let Some(call) = calls.first() {
        all.insert(if call.is_named { 0 } else { all.len() }, Finding::Call((*call).clone()));
    }
    // A request that the servers only suggest says less than the place of the test. Any request may be a subscription.
    if calls.is_empty() {
        let is_seen = |it: &Finding| matches!(it, Finding::Request(request) if request.waited.is_some());
        let at = usize::from(all.first().is_some_and(is_seen));
        all.splice(at..at, evidence.place.clone().map(Finding::Test));
    }
    all
}

/// What looks stuck, and is not among the `shown` findings.
fn candidates(evidence: &Evidence, shown: &[&Finding]) -> Vec<Finding> {
    let Evidence { hang, calls, .. } = evidence;
    let mut all: Vec<Finding> = Vec::new();
    // The longest chains come first, since they show others.
    let mut suspects = hang.suspects.clone();
    suspects.sort_by_key(|chain| Reverse(chain.parties.len()));
    for finding in hang.cycles.iter().cloned().map(Finding::Cycle).chain(suspects.into_iter().map(Finding::Chain)) {
        let is_shown = |party| shown.iter().copied().chain(&all).any(|it| it.shows(party));
        if !finding.parties().first().is_some_and(is_shown) {
            all.push(finding);
        }
    }
    let others = calls.iter().filter(|call| call.is_awaited).cloned().map(Finding::Call);
    all.extend(others.filter(|call| !shown.contains(&call)));
    all
}

/// The panics and the ends of unlinked peers that are not among the `shown` findings. The newest panic comes first.
fn events<'a>(evidence: &Evidence, shown: impl Iterator<Item = &'a Counted> + Clone) -> Vec<Finding> {
    let is_shown = |finding: &Finding| shown.clone().any(|it| is_equal(&it.finding, finding));
    let panics = evidence.panics.iter().rev().cloned().map(Finding::Panic).filter(|it| !is_shown(it)).take(LISTED);
    let unlinked = evidence.exits.iter().filter(|exit| exit.relation != Relation::Linked).cloned().map(Finding::Exit);
    panics.chain(unlinked.filter(|exit| !is_shown(exit))).collect()
}

/// Folds equal findings into the first of them.
fn counted(findings: Vec<Finding>) -> Vec<Counted> {
    let mut all: Vec<Counted> = Vec::new();
    for finding in findings {
        let Some(first) = all.iter_mut().find(|it| is_equal(&it.finding, &finding)) else {
            all.push(Counted { finding, others: Vec::new() });
            continue;
        };
        let members = if let Finding::Cycle(cycle) = &first.finding { &cycle.members[..] } else { &[] };
        let is_shown = |node| first.finding.node() == Some(node) || members.iter().any(|it| it.node == *node);
        let node = finding.node().filter(|node| !is_shown(node) && !first.others.contains(node));
        first.others.extend(node.cloned());
    }
    all
}

/// Whether two findings say the same, perhaps of different nodes.
fn is_equal(a: &Finding, b: &Finding) -> bool {
    let has_places_of =
        |a: &Finding, b: &Finding| b.parties().iter().all(|b| a.parties().iter().any(|a| a.trace == b.trace));
    match (a, b) {
        (Finding::Exit(a), Finding::Exit(b)) => a.what == b.what,
        (Finding::Panic(a), Finding::Panic(b)) => a.location == b.location,
        (Finding::Stopped(_), Finding::Stopped(_)) => true,
        (Finding::Call(a), Finding::Call(b)) => (&a.function, &a.place) == (&b.function, &b.place),
        (Finding::Cycle(_), Finding::Cycle(_)) | (Finding::Chain(_), Finding::Chain(_)) => {
            has_places_of(a, b) && has_places_of(b, a)
        }
        (Finding::Request(_), Finding::Request(_)) => has_places_of(a, b) && has_places_of(b, a),
        _ => a == b,
    }
}

fn is_panic(finding: &Finding, panic: &Panic) -> bool {
    matches!(finding, Finding::Panic(it) if (&it.node, &it.location) == (&panic.node, &panic.location))
}

/// Whether it is the end of a process.
fn is_end(finding: &Finding) -> bool {
    matches!(finding, Finding::Exit(_) | Finding::Panic(Panic { status: Some(_), .. }))
}
