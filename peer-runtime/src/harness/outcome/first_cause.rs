//! Chooses the cause of a failure by the evidence: a crash, a deadlock, a recent panic, or a thread or task that hangs.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::node_panics::unwound;
use super::peers::Peers;
use super::problem::Problem;
use crate::diag::reason::Reason;
use crate::scope::{self, Line, PrintedPanic, Scope, UnlinkedExit};
use crate::stacks::{Hang, Suspect};
use crate::util::setting;
use crate::util::timeouts::{self};

/// A panic that a node survived is the cause of a failure that follows within this time.
const RECENT_PANIC: Duration = Duration::from_secs(1);

/// How many candidates are listed, and how many survived panics.
const LISTED: usize = 3;

/// Errors that follow from an earlier panic in the same process.
const CONSEQUENCES: [&str; 5] = ["PoisonError", "poisoned", "SendError", "RecvError", "JoinError"];

/// How clients say that their server has gone.
const LOST_CONNECTION: [&str; 11] = [
    "connection",
    "to connect",
    "connect error",
    "connecterror",
    "(connect",
    "broken pipe",
    "brokenpipe",
    "closed",
    " eof",
    "unexpectedeof",
    "end of file",
];

/// The first thing that went wrong on a node before a test failed: a panic, an exit that the test did not ask for, or a
/// node that hangs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FirstCause {
    /// The node, and what happened to it.
    pub(crate) what: String,
    /// The time from then until the test failed. `None` for a node that still hangs.
    pub(crate) before: Option<Duration>,
}

impl FirstCause {
    /// Begins a list of candidates.
    pub(crate) const UNKNOWN: &str = "the cause is unknown; candidates:";

    /// The node that it blames. `None` if it only lists candidates, or says where the test waited.
    pub(crate) fn node(&self) -> Option<&str> {
        Some(self.what.strip_prefix('`')?.split_once('`')?.0)
    }

    /// The source locations that it names, most important first: `file:line` or `file:line:column`.
    pub(crate) fn locations(&self) -> Vec<&str> {
        let words = self.what.split_whitespace().map(|word| word.trim_end_matches([',', ':']));
        words.filter(|word| word.contains(".rs:")).collect()
    }

    /// Returns the cause, and notes on weaker evidence. Leaves out events that the test knows of or that `problem` mentions.
    pub(crate) fn find(
        scope: &Scope,
        (peers, output): (&Peers, &[Line]),
        problem: &Problem,
        failed_at: Instant,
    ) -> (Option<Self>, Vec<String>) {
        use Problem::{Boot, Interrupted, Panicked, Rank, Returned, TimedOut};
        if !matches!(problem.innermost(), Panicked(_) | Returned(_) | Rank(_) | Boot(_) | TimedOut(_) | Interrupted) {
            return (None, Vec::new());
        }
        let (text, location) = (problem.to_string(), problem.location().unwrap_or_default());
        // A panic that the test received may have left a lock that later calls cannot take.
        let mut panics = peers.panics.of_test(scope, output, text.contains("PoisonError"));
        panics.retain(|panic| panic.at <= failed_at && panic.location != location && !text.contains(&panic.location));
        // This one only says that another panic cannot unwind.
        panics.retain(|panic| !panic.location.contains("core/src/panicking.rs"));
        let hang = peers.stacks.hang(&text);
        // A failing test closes its connections, which a healthy server that only writes does not notice either.
        let is_blocked = hang.suspects.first().is_some_and(|suspect| suspect.is_strong && suspect.is_blocked);
        let has_waited = problem.is_timeout() || hang.ignores_client && is_blocked;
        let evidence = Evidence { peers, output, text, since: scope.since(), failed_at, panics, hang, has_waited };
        let mut unlinked = scope.unlinked_exits();
        unlinked.retain(|it| it.exit.at <= failed_at);
        let cause =
            evidence.exit(scope).or_else(|| evidence.unlinked_exit(&unlinked)).or_else(|| evidence.of_running_nodes());
        let said = cause.as_ref().map_or("", |cause| &cause.what);
        let mut notes = evidence.notes(said);
        notes.extend(
            unlinked
                .iter()
                .map(|it| it.exit.to_string())
                .filter(|exit| exit != said)
                .map(|exit| format!("perhaps unrelated: {exit}")),
        );
        if cause.is_none() && is_lost_connection(&evidence.text) {
            notes.extend(scope::stale_handles());
        }
        (cause, notes)
    }

    fn lasting(what: String) -> Self {
        Self { what, before: None }
    }
}

struct Evidence<'a> {
    peers: &'a Peers,
    output: &'a [Line],
    /// The failure that the test saw.
    text: String,
    /// When the scope began.
    since: Instant,
    failed_at: Instant,
    /// Oldest first.
    panics: Vec<PrintedPanic>,
    hang: Hang,
    /// Whether the test, or another client, waited in vain.
    has_waited: bool,
}

impl Evidence<'_> {
    /// The first exit that the test did not ask for, with the panic that led to it. A crash outranks any other panic.
    fn exit(&self, scope: &Scope) -> Option<FirstCause> {
        let exits = scope.and_outer().flat_map(|scope| scope.incidents().exits());
        let exit =
            exits.filter(|exit| exit.may_explain(self.failed_at)).min_by_key(|exit| (!exit.is_crash(), exit.at))?;
        // After a panic, a process exits or aborts. Another signal has another reason.
        let may_follow_panic =
            !matches!(exit.ending.exit, Reason::Killed(signal) if signal != rustix::process::Signal::ABORT.as_raw());
        let is_named =
            |panic: &PrintedPanic| exit.explanation.as_ref().is_some_and(|text| text.contains(&panic.location));
        // The last output of a node may be read after its end.
        let mut own = self
            .panics
            .iter()
            .filter(|panic| may_follow_panic && panic.node == exit.node && panic.at <= exit.at + RECENT_PANIC);
        if let Some(panic) =
            own.find(|panic| exit.at.saturating_duration_since(panic.at) <= RECENT_PANIC || is_named(panic))
        {
            return Some(self.of_panic(panic, &format!(" ({})", exit.ending.exit)));
        }
        // A tool may just have finished its work.
        let has_stronger = || {
            self.has_waited && self.strong().is_some()
                || self.proof().or_else(|| self.panic_within(RECENT_PANIC)).is_some()
        };
        (exit.is_crash() || !has_stronger())
            .then(|| FirstCause { what: exit.to_string(), before: Some(self.failed_at - exit.at) })
    }

    /// The first exit of a peer that is not linked to the test, unless a test has expected it. The test may not use that peer. So
    /// if it has nodes of its own, certain evidence on those comes first, and its failure must look like the loss of a server.
    fn unlinked_exit(&self, exits: &[UnlinkedExit]) -> Option<FirstCause> {
        let unexpected = exits.iter().filter(|it| it.may_explain(self.failed_at)).map(|it| &it.exit);
        let exit = unexpected.min_by_key(|exit| (!exit.is_crash(), exit.at))?;
        let has_own = self.peers.own.iter().chain(&self.peers.of_groups).any(|peer| peer.name() != exit.node);
        if has_own && !self.has_waited && !self.text.contains(&exit.node) && !is_lost_connection(&self.text) {
            return None;
        }
        let is_other = |cause: &FirstCause| cause.node() != Some(&exit.node);
        let own = self.proof().or_else(|| self.panic_within(RECENT_PANIC)).filter(is_other);
        own.or_else(|| Some(FirstCause { what: exit.to_string(), before: Some(self.failed_at - exit.at) }))
    }

    fn of_running_nodes(&self) -> Option<FirstCause> {
        let recent = if is_consequence(&self.text) && self.panics.iter().any(|panic| self.text.contains(&panic.node)) {
            Duration::MAX
        } else {
            RECENT_PANIC
        };
        let certain = self.proof().or_else(|| self.panic_within(recent));
        if certain.is_some() || !self.has_waited {
            return certain;
        }
        let stated = stated_wait(&self.text);
        let strong = self.strong();
        // What is stuck now says more than a panic at some time of a long wait. The panic is then a candidate.
        let during_wait =
            stated.filter(|_| strong.is_none()).and_then(|wait| self.panic_within(wait.saturating_add(RECENT_PANIC)));
        let running = self.peers.running();
        let names = |node: &str, function: &str| (self.text.contains(function), self.text.contains(node));
        let call = running.iter().min_by_key(|(node, function, _)| std::cmp::Reverse(names(node, function)));
        // A call that the test waits for says more than a suspect. A cast may run a whole server.
        let in_flight = self.peers.functions().in_flight;
        let call = call.filter(|(node, function, path)| {
            let is_there = |suspect: &Suspect| suspect.locations.iter().any(|at| path.contains(at));
            strong.is_none_or(is_there) || in_flight.contains(&(node.clone(), function.clone()))
        });
        let call = call.map(|(node, function, path)| format!("`{node}` still runs `{function}`, {path}"));
        let head = call.or_else(|| Some(strong?.text.clone())).map(FirstCause::lasting);
        let itself = || Some(FirstCause::lasting(format!("the test was still waiting {}", self.peers.place.as_ref()?)));
        let Some(mut cause) = during_wait.or(head).or_else(itself) else {
            let candidates = self.candidates("", stated.is_none());
            return (!candidates.is_empty())
                .then(|| FirstCause::lasting(format!("{}{candidates}", FirstCause::UNKNOWN)));
        };
        let candidates = self.candidates(&cause.what, stated.is_none() || strong.is_some());
        if !candidates.is_empty() {
            cause.what += &format!("\nother candidates:{candidates}");
        }
        Some(cause)
    }

    fn strong(&self) -> Option<&Suspect> {
        self.hang.suspects.first().filter(|suspect| suspect.is_strong)
    }

    /// What is wrong whatever the test saw.
    fn proof(&self) -> Option<FirstCause> {
        self.hang
            .stopped
            .clone()
            .filter(|_| self.has_waited)
            .or_else(|| self.hang.deadlock.clone().filter(|_| self.has_waited || !self.hang.deadlock_ends))
            .map(FirstCause::lasting)
    }

    fn panic_within(&self, time: Duration) -> Option<FirstCause> {
        self.panics
            .iter()
            .find(|panic| self.failed_at.saturating_duration_since(unwound(panic, self.since, self.output)) <= time)
            .map(|panic| self.of_panic(panic, ""))
    }

    /// Blames a panic, or the earlier one from which it follows.
    fn of_panic(&self, panic: &PrintedPanic, end: &str) -> FirstCause {
        let is_original = |it: &&PrintedPanic| !it.message.as_deref().is_some_and(is_consequence);
        let panic = self
            .panics
            .iter()
            .filter(|it| it.node == panic.node && it.at <= panic.at)
            .rfind(is_original)
            .unwrap_or(panic);
        FirstCause {
            what: self.peers.panics.describe(panic, (self.output, &self.peers.stacks), end),
            before: Some(self.failed_at - panic.at),
        }
    }

    /// The panics that `said` does not mention, newest first, each location once.
    fn other_panics(&self, said: &str) -> impl Iterator<Item = String> {
        let mut seen = BTreeSet::new();
        let panics = self
            .panics
            .iter()
            .rev()
            .filter(move |panic| !said.contains(&panic.location) && seen.insert(&panic.location));
        panics.take(LISTED).map(|panic| {
            let when = format!(" ({} before the failure)", timeouts::tenths(self.failed_at - panic.at));
            self.peers.panics.describe(panic, (self.output, &self.peers.stacks), &when)
        })
    }

    /// Indented lines with the suspects that `said` does not mention.
    fn candidates(&self, said: &str, with_panics: bool) -> String {
        let is_new = |suspect: &&Suspect| suspect.locations.iter().any(|at| !said.contains(at));
        let suspects = self.hang.suspects.iter().filter(is_new).take(LISTED).map(|suspect| suspect.text.clone());
        let all: Vec<String> = self.other_panics(said).filter(|_| with_panics).chain(suspects).collect();
        let lines = all.iter().flat_map(|text| text.lines()).filter(|line| !line.trim_start().starts_with("from "));
        lines.map(|line| format!("\n  {line}")).collect()
    }

    /// What is no part of the cause that is `said`, and what could not be seen.
    fn notes(&self, said: &str) -> Vec<String> {
        let mut notes: Vec<String> = self.other_panics(said).collect();
        if said.is_empty()
            && let Some(suspect) = self.strong()
        {
            notes.push(format!("perhaps unrelated: {}", suspect.text));
        }
        if self.has_waited {
            let mut missing: BTreeSet<String> =
                self.peers.stacks.nodes().into_iter().flat_map(|node| node.notes).collect();
            // Once a node is blamed, only the bundle says that tasks are missing.
            missing.retain(|note| !(said.starts_with('`') && note.starts_with("async tasks are missing")));
            notes.extend(missing);
        }
        notes
    }
}

fn is_lost_connection(text: &str) -> bool {
    let text = text.to_lowercase();
    LOST_CONNECTION.iter().any(|words| text.contains(words))
}

fn is_consequence(text: &str) -> bool {
    CONSEQUENCES.iter().any(|error| text.contains(error))
}

/// How long the test waited, if its failure says so: `no reply within 5s`.
fn stated_wait(text: &str) -> Option<Duration> {
    let (_, rest) = text.split_once(" within ").or_else(|| text.split_once("timed out after "))?;
    setting::duration(rest.split(|c: char| !c.is_alphanumeric() && c != '.').next()?).ok()
}
