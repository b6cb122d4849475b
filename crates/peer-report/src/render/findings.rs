//! Renders the first cause of a failure, and each kind of finding.
//!
//! [`FirstCause`] has three classes of findings, which are rendered in this order: the *proofs* of
//! defects, the *paths* on which the test was waiting, and the *candidates* for the cause.

use std::fmt::Write;

use peer_base::diag::hang::{ChainEnd, MissingActors, ReportedActor, UnansweredRequest};
use peer_base::diag::node_id::NodeId;
use peer_base::util::timeouts::format_tenths;

use super::shortened::CUT_MARK;
use super::waits;
use crate::cause::evidence::{Call, LostError, Panic};
use crate::cause::first_cause::{CauseClass, Finding, FirstCause, MergedFinding};
use crate::phrases::{join_with_and, more_nodes};

#[cfg(test)]
mod tests;

const UNKNOWN_CAUSE: &str = "the cause is unknown";

/// Whether the text of an event, such as a panic, says how long before the failure it happened.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EventAge {
    Shown,
    Omitted,
}

/// Renders all findings of the first cause.
pub(crate) fn render_first_cause(cause: &FirstCause) -> String {
    let mut parts = Vec::new();
    let proofs: Vec<&Finding> = cause.proofs.iter().map(|proof| &proof.finding).collect();

    // After a single event, the failure itself says how much later it happened.
    let age = if is_one_event(cause) {
        EventAge::Omitted
    } else {
        EventAge::Shown
    };
    for (index, proof) in cause.proofs.iter().enumerate() {
        let prefix = if index == 0 { "" } else { "also, " };
        let text = render_after(proof, &proofs[..index], age);
        parts.push(format!("{prefix}{text}"));
    }

    for path in &cause.paths {
        parts.push(render_path(path, &proofs));
    }
    if let Some(candidates) = render_candidates(cause) {
        parts.push(candidates);
    }
    parts.join("\n")
}

/// Whether the cause is a single exit or panic, so that the report can say how much later the test
/// failed.
pub(super) fn is_one_event(cause: &FirstCause) -> bool {
    cause.time_before_failure().is_some() && cause.proofs.len() == 1 && cause.paths.is_empty()
}

/// Renders where a request, a call or the test was waiting. If one of the `proofs` already shows
/// that point, its source lines are not repeated.
fn render_path(path: &MergedFinding, proofs: &[&Finding]) -> String {
    let is_in_proof = |actor: &ReportedActor| {
        proofs
            .iter()
            .flat_map(|proof| proof.actors())
            .any(|shown| shown.has_same_node_and_trace(actor))
    };

    match (&path.finding, path.finding.actors()) {
        (Finding::Request(request), [actor]) if is_in_proof(actor) => {
            format!("{} because of this", describe_request(request))
        }
        (Finding::Call(call), [actor]) if is_in_proof(actor) => first_line(&describe_call(call)),
        _ => render_after(path, proofs, EventAge::Omitted),
    }
}

/// Lists the candidates, and says that the cause is unknown where a reader might think otherwise.
fn render_candidates(cause: &FirstCause) -> Option<String> {
    // Say that the cause is unknown if there are only candidates. Also say so if the first finding
    // is an unanswered request, because a reader could mistake that request for the cause. A
    // finding that only gives the source location of a call or of the test needs no such warning.
    let needs_warning = matches!(cause.main_finding(), None | Some(Finding::Request(_)));
    if cause.candidates.is_empty() {
        return needs_warning
            .then(|| format!("{UNKNOWN_CAUSE}: a healthy server can wait like this, too"));
    }

    let candidates: Vec<String> = cause
        .candidates
        .iter()
        .map(|candidate| render_with_other_nodes(candidate, EventAge::Shown))
        .collect();
    let list = indent(&candidates.join("\n"));
    if needs_warning {
        Some(format!("{UNKNOWN_CAUSE}; candidates:\n{list}"))
    } else {
        Some(format!("candidates:\n{list}"))
    }
}

/// Renders the cause in one line. Returns `None` if there is no finding to show.
pub(crate) fn render_in_one_line(cause: &FirstCause) -> Option<String> {
    let first_finding = cause.main_finding()?;
    let line = match first_finding {
        Finding::Request(request) => render_request_in_one_line(request),
        Finding::Cycle(cycle) => waits::render_cycle_in_one_line(cycle),
        finding => {
            let mut line = first_line(&render_finding(finding, EventAge::Omitted));
            if has_message_of_several_lines(finding) {
                line.push_str(CUT_MARK);
            }
            line
        }
    };

    if let Some(proof) = cause.proofs.first()
        && !proof.other_nodes.is_empty()
    {
        Some(format!("{line} (and {})", more_nodes(&proof.other_nodes)))
    } else if cause.class() == CauseClass::Path && matches!(first_finding, Finding::Request(_)) {
        Some(format!("{UNKNOWN_CAUSE}; {line}"))
    } else {
        Some(line)
    }
}

fn has_message_of_several_lines(finding: &Finding) -> bool {
    let message = match finding {
        Finding::Exit(exit) => &exit.description,
        Finding::Panic(panic) => &panic.message,
        Finding::LostError(error) => &error.text,
        _ => return false,
    };
    message.trim_end().contains('\n')
}

/// Names only the end of a request's wait chain, which is its most informative part.
fn render_request_in_one_line(request: &UnansweredRequest) -> String {
    let node = &request.node;
    match (&request.chain.end, request.chain.actors.last()) {
        (ChainEnd::Child(child), _) if child.is_busy => {
            let child = waits::describe_child(child);
            format!("a request to {node} waited for {child}")
        }
        (ChainEnd::Unaccepted(_), None) => {
            format!("{node} did not accept the connection of a request")
        }
        (_, None) => format!("a request to {node} was waiting for its answer"),
        (_, Some(last)) => {
            let location = last.trace.format_location();
            if last.node == *node {
                format!("a request to {node} waited {location}")
            } else {
                format!("a request to {node} waited on {} {location}", last.node)
            }
        }
    }
}

/// Renders a finding that may be unrelated to the failure, for the report's comments.
pub(super) fn render_aside(aside: &MergedFinding) -> String {
    if matches!(aside.finding, Finding::Panic(_)) {
        return render_with_other_nodes(aside, EventAge::Shown);
    }
    let text = render_with_other_nodes(aside, EventAge::Omitted);
    format!("perhaps unrelated: {text}")
}

/// Renders a defect that does not explain the failure.
pub(super) fn render_bystander(bystander: &MergedFinding) -> String {
    let mut text = render_with_other_nodes(bystander, EventAge::Shown);
    if let Finding::Panic(panic) = &bystander.finding {
        let _ = write!(
            text,
            "\n  the nodes served about {} requests or connections after that",
            panic.later_replies
        );
    }
    format!("perhaps unrelated: {text}")
}

/// Renders a finding, without the possible holders of a lock if the `earlier` findings show them.
fn render_after(merged: &MergedFinding, earlier: &[&Finding], age: EventAge) -> String {
    let without_repeats = MergedFinding {
        finding: merged.finding.without_repeated_holders(earlier),
        other_nodes: merged.other_nodes.clone(),
    };
    render_with_other_nodes(&without_repeats, age)
}

/// Renders a finding, and names the other nodes that have the same finding.
fn render_with_other_nodes(merged: &MergedFinding, age: EventAge) -> String {
    let mut text = render_finding(&merged.finding, age);
    if !merged.other_nodes.is_empty() {
        let opening = match merged.finding {
            Finding::Request(_) => "equal requests went to",
            _ => "and",
        };
        let count = more_nodes(&merged.other_nodes);
        let names = join_with_and(&merged.other_nodes);
        let _ = write!(text, "\n  {opening} {count}: {names}");
    }
    text
}

fn render_finding(finding: &Finding, age: EventAge) -> String {
    let age_suffix = match finding.time_before_failure() {
        Some(before) if age == EventAge::Shown => {
            format!(" ({} before the failure)", format_tenths(before))
        }
        _ => String::new(),
    };

    match finding {
        Finding::Exit(exit) => format!("{} {}{age_suffix}", exit.node, exit.description),
        Finding::Panic(panic) => render_panic(panic, &age_suffix),
        Finding::LostError(error) => render_lost_error(error) + &age_suffix,
        Finding::Stopped(node) => {
            format!("{node} is suspended: a signal such as SIGSTOP has stopped it")
        }
        Finding::Cycle(cycle) => waits::render_cycle(cycle),
        Finding::Chain(chain) => waits::render_chain(chain),
        Finding::Request(request) => render_request(request),
        Finding::Call(call) => describe_call(call) + &waits::render_steps_of_call(call),
        Finding::AbsentFromBarrier {
            node,
            barrier,
            call,
        } => render_missed_barrier(node, barrier, call.as_ref()),
        Finding::TestPlace(place) => format!("the test was still waiting {}", place.with_callers),
    }
}

fn render_panic(panic: &Panic, age_suffix: &str) -> String {
    let mut text = format!(
        "{} panicked at {}: {}",
        panic.node, panic.location, panic.message
    );
    if let Some(status) = &panic.status {
        let _ = write!(text, " ({status})");
    }
    text.push_str(age_suffix);

    if let Some(library_location) = &panic.raised_at {
        let _ = write!(text, "\n  raised at {library_location}");
    } else if panic.lacks_backtrace {
        text.push_str("\n  help: set `RUST_BACKTRACE=1` to see the line of your code");
    }
    text
}

fn render_lost_error(error: &LostError) -> String {
    let text = &error.text;
    match &error.node {
        Some(node) if error.is_certainly_lost => {
            format!("{node} had an error that the test never received: {text}")
        }
        Some(node) => format!("{node} had an error that went to a spawned task: {text}"),
        None => format!("a message of the test was lost: {text}"),
    }
}

/// Renders an unanswered request with its wait chain.
fn render_request(request: &UnansweredRequest) -> String {
    let description = describe_request(request);
    let steps = waits::render_steps(&request.chain);
    if steps.is_empty() {
        return description;
    }

    match request.age {
        Some(age) => format!(
            "{description}; this was the request's chain of waits {} before the failure:{steps}",
            format_tenths(age)
        ),
        None => format!("{description}:{steps}"),
    }
}

/// Says where a request went, and how long it had no answer.
fn describe_request(request: &UnansweredRequest) -> String {
    let server = match &request.port_name {
        Some(name) => format!("{} (port {}, {name:?})", request.node, request.port),
        None => format!("{} (port {})", request.node, request.port),
    };
    let until = match request.ended {
        Some(ended) => format!(", until {} before the failure", format_tenths(ended)),
        None => String::new(),
    };

    let mut text = match request.waited.map(format_tenths) {
        Some(waited) if request.is_answered => {
            format!("a request to {server} was slow: it took more than {waited}")
        }
        Some(waited) => format!("a request to {server} had no answer for {waited}{until}"),
        // The request was seen only on the server's side of the connection.
        None => format!("a client of {server} may not have received an answer"),
    };
    if let ChainEnd::Child(child) = &request.chain.end
        && child.is_busy
    {
        let _ = write!(text, ", behind `{}` in {}", child.title, child.node);
    }
    text
}

fn describe_call(call: &Call) -> String {
    format!(
        "{} still runs `{}`, {}",
        call.node, call.function, call.place.with_callers
    )
}

/// Says that a node has not arrived at a barrier. Its `call` shows where it is instead.
fn render_missed_barrier(node: &NodeId, barrier: &str, call: Option<&Call>) -> String {
    let mut text = format!("{node} did not arrive at the barrier `{barrier}`");
    if let Some(call) = call {
        let _ = write!(
            text,
            ": it still runs `{}`, {}{}",
            call.function,
            call.place.with_callers,
            waits::render_steps_of_call(call)
        );
    }
    text
}

/// Says that a node lacks a kind of thread or task that the other nodes have.
pub(super) fn render_missing_actors(missing: &MissingActors) -> String {
    let example = &missing.example;
    let kind = example.kind();
    let in_function = match identifying_function(example) {
        Some(function) => format!(" in `{function}`"),
        None => String::new(),
    };

    let [own_count, usual_count] = missing.counts;
    let shortage = if own_count == 0 {
        format!("lacks a {kind}{in_function} that all other nodes have")
    } else {
        format!(
            "has only {own_count} of the {usual_count} {kind}s{in_function} that every other node \
             has"
        )
    };
    format!(
        "{} {shortage}: either that work has ended, or the node has another role; on {} it is {}",
        missing.node,
        example.node,
        example.trace.format_location()
    )
}

/// Returns the outermost named function of a thread or task, preferring one other than `main`.
///
/// If the task is a closure or an async block, the function that it calls describes it better than
/// the function that spawned it.
fn identifying_function(actor: &ReportedActor) -> Option<&str> {
    let outermost_first: Vec<&str> = actor
        .trace
        .frames
        .iter()
        .rev()
        .map(|frame| frame.function.as_str())
        .filter(|function| !function.is_empty())
        .collect();
    let preferred = outermost_first.iter().find(|function| **function != "main");
    preferred.or(outermost_first.first()).copied()
}

fn first_line(text: &str) -> String {
    text.lines().next().unwrap_or_default().to_owned()
}

fn indent(text: &str) -> String {
    format!("  {}", text.replace('\n', "\n  "))
}
