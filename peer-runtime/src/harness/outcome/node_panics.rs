//! Collects the panics in the nodes of a failed test. There are three sources: the panic messages in the nodes' output,
//! their log lines, and the lists that the nodes return on request.

use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime};

use peer_base::diag::backtrace::users_location;
use peer_base::diag::location::Location;
use peer_base::diag::stack_frame::StackFrame;
use peer_base::util::sanitize;
use peer_base::util::timeouts::Deadline;
use peer_base::util::truncate;
use peer_inspect::Stacks;
use peer_node::diag::panic::{self, LIST, Listed};

use crate::diag::foreign::logged_panic;
use crate::diag::foreign::printed_panic;
use crate::origin::Snapshot;
use crate::scope::{Line, PrintedPanic, Scope};
use crate::util::cargo;

/// How long the nodes of a failed test may take to list their panics.
const PANIC_LIST: Duration = Duration::from_millis(500);

/// The maximum number of panics that are read from log lines.
const LOGGED: usize = 256;
/// The maximum length of a panic message, in bytes.
const MESSAGE: usize = 300;

/// The information that the nodes returned when they were asked about their panics.
#[derive(Clone, Default)]
pub(crate) struct NodePanics {
    /// Panics that were not printed in the usual form, because the server installed its own panic hook.
    unprinted: Vec<PrintedPanic>,
    /// The node name and source location of each panic that the node's program caught.
    caught: BTreeSet<(String, String)>,
    /// For each panic inside a library: the node name, the panic's location, and the location of the call in the user's
    /// code.
    callers: Vec<(String, String, String)>,
}

impl NodePanics {
    /// Asks the nodes that are still running for their panics.
    pub(super) fn ask<'a>(scope: &Scope, peers: impl Iterator<Item = &'a Snapshot>, deadline: Deadline) -> Self {
        let (mut all, printed): (_, Vec<_>) =
            (Self::default(), scope.and_outer().flat_map(Scope::printed_panics).collect());
        for peer in peers {
            let (node, asked) = (peer.name(), SystemTime::now());
            let list = peer.backtrace(LIST, Deadline::after(PANIC_LIST.min(deadline.left())));
            let mut numbers = Vec::new();
            for Listed { number, age, location, message } in list.lines().filter_map(|line| Listed::parse(line, asked))
            {
                numbers.push((location, number));
                if let Some(at) = Instant::now().checked_sub(age)
                    && !printed.iter().any(|it| it.node == node && it.location == location)
                {
                    all.unprinted.push(PrintedPanic {
                        at,
                        node: node.into(),
                        location: location.into(),
                        message: Some(message.into()),
                    });
                }
            }
            let unknown = all.of_test(scope, &[], false).into_iter().filter(|panic| panic.node == node);
            for location in unknown.map(|panic| panic.location).collect::<BTreeSet<_>>() {
                if peer.has_caught(&location, deadline) {
                    all.caught.insert((node.into(), location));
                } else if let Some((_, number)) =
                    numbers.iter().rfind(|(at, _)| *at == location).filter(|_| is_in_library(&location))
                {
                    let root = cargo::workspace_root().unwrap_or_default();
                    let caller = users_location(&peer.backtrace(*number, deadline), &root.to_string_lossy());
                    all.callers.extend(caller.map(|caller| (node.into(), location, caller)));
                }
            }
        }
        all
    }

    /// Returns the uncaught panics since the start of the test, oldest first. Panics that a caller received as an error
    /// are included only if `with_received` is true.
    pub(super) fn of_test(&self, scope: &Scope, output: &[Line], with_received: bool) -> Vec<PrintedPanic> {
        let mut all: Vec<_> = scope.and_outer().flat_map(Scope::printed_panics).collect();
        // Avoid duplicates. A node may have listed a panic before the origin read that panic in the node's output. The
        // panic is then in both `self.unprinted` and `all`.
        let is_new = |all: &[PrintedPanic], it: &PrintedPanic| {
            let is_same = |known: &PrintedPanic| known.location.split(':').take(2).eq(it.location.split(':').take(2));
            !all.iter().any(|known| known.node == it.node && known.at >= scope.since() && is_same(known))
        };
        all.extend(self.unprinted.iter().filter(|it| is_new(&all, it)).cloned().collect::<Vec<_>>());
        all.extend(logged(scope.since(), output).filter(|it| is_new(&all, it)).collect::<Vec<_>>());
        scope.and_outer().filter(|_| !with_received).for_each(|scope| scope.incidents().retain_unknown(&mut all));
        all.retain(|it| it.at >= scope.since() && !self.caught.contains(&(it.node.clone(), it.location.clone())));
        all.sort_by_key(|panic| panic.at);
        all
    }

    /// Finds the line in the user's code that called the library in which `panic` happened.
    pub(super) fn caller(&self, panic: &PrintedPanic, output: &[Line], stacks: &Stacks) -> Caller {
        let PrintedPanic { node, location, .. } = panic;
        if !is_in_library(location) {
            return Caller::default();
        }
        let lines = output.iter().filter(|line| line.node == *node).map(|line| line.text.as_str());
        let backtrace = printed_panic::lines_behind(lines, location);
        let asked =
            self.callers.iter().find(|(of, at, _)| of == node && at == location).map(|(.., caller)| caller.clone());
        let caller = asked.or_else(|| users_location(&backtrace, stacks.root(node).unwrap_or_default()));
        let has_backtrace = printed_panic::has_backtrace(&backtrace) || backtrace.contains(panic::BACKTRACE_OF);
        Caller {
            lacks_backtrace: caller.is_none() && !has_backtrace,
            location: caller.as_deref().and_then(Location::parse),
        }
    }
}

/// The user code that called the library in which a panic happened.
#[derive(Default)]
pub(super) struct Caller {
    pub(super) location: Option<Location>,
    /// Whether the caller is unknown and the node has printed no backtrace. A backtrace would reveal the caller.
    pub(super) lacks_backtrace: bool,
}

fn is_in_library(location: &str) -> bool {
    location.contains(".rs:") && !StackFrame::at(String::new(), location, "").is_of_user()
}

/// Returns the most recent panics that appear in log lines. `since` is the start time of the scope that `output`
/// belongs to.
fn logged(since: Instant, output: &[Line]) -> impl Iterator<Item = PrintedPanic> {
    let lines =
        output.iter().enumerate().rev().filter(|(_, line)| !line.node.is_empty() && line.text.contains("panic"));
    let panics = lines.filter_map(move |(at, Line { at: time, node, text, .. })| {
        let next = output[at + 1..].iter().filter(|line| line.node == *node).take(2);
        let (text, next): (_, Vec<_>) = (sanitize::text(text), next.map(|line| sanitize::text(&line.text)).collect());
        let (location, message) = logged_panic::logged(&text, &next.iter().map(AsRef::as_ref).collect::<Vec<_>>())?;
        Some(PrintedPanic {
            at: since + *time,
            node: node.clone(),
            location,
            message: Some(truncate::start(message, MESSAGE).into()),
        })
    });
    panics.take(LOGGED)
}
