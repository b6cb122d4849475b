//! The cards of the nodes: their states, their calls and their stacks.

use std::fmt::Write;

use peer_base::diag::stacks::{NodeStacks, StackGroup};

use crate::cause::first_cause::{CauseClass, Finding, FirstCause};
use crate::facts::description::PeerDescription;
use crate::page::html::escape_text;
use crate::phrases::count_with_noun;
use crate::render::result::RenderedReport;
use crate::render::short_names::without_host;

/// Renders a card for each node. A test without nodes gets no heading either.
pub(super) fn render_section(result: &RenderedReport<'_>) -> String {
    let attempt = result.last_attempt;
    let short_names = result.details.short_names();
    let cause = result.diagnosis.cause.as_ref();

    let mut cards = String::new();
    for node in attempt.nodes.all() {
        let name = without_host(&node.node);
        let is_blamed = is_blamed(name, node.crash.is_some(), cause);
        let _ = writeln!(
            cards,
            "<div class=\"card{}\" data-node=\"{}\">{}{}</div>",
            if is_blamed { " blamed" } else { "" },
            escape_text(name),
            render_heading(node, short_names.get(&node.id.name)),
            render_body(node, attempt.stacks_of(node)),
        );
    }

    if cards.is_empty() {
        return String::new();
    }
    format!("<h2>Nodes</h2><div class=\"cards\">\n{cards}</div>")
}

/// Whether the node `name` has crashed or is part of the cause. A cause without a proof blames no
/// node.
fn is_blamed(name: &str, has_crashed: bool, cause: Option<&FirstCause>) -> bool {
    let Some(cause) = cause else {
        return has_crashed;
    };
    if cause.class() != CauseClass::Proof {
        return false;
    }

    let sites = cause.main_finding().map(Finding::sites).unwrap_or_default();
    let mut nodes = sites.iter().map(|(node, _)| *node).chain(cause.node());
    has_crashed || nodes.any(|node| without_host(&node.name) == name)
}

fn render_heading(node: &PeerDescription, short_name: &str) -> String {
    format!(
        "<div class=\"row\"><h3>{}</h3> <span class=\"{}\">{}</span> <small>{}</small></div>",
        escape_text(short_name),
        if node.crash.is_some() { "crash" } else { "" },
        escape_text(&node.state),
        escape_text(&node.node)
    )
}

fn render_body(node: &PeerDescription, stacks: Option<&NodeStacks>) -> String {
    let mut activities = Vec::from_iter(node.crash.clone());
    activities.extend(node.barriers.iter().map(|at| format!("at barrier {at}")));
    activities.extend(node.calls.iter().map(|call| format!("in call {call}")));

    let mut html = render_text(&activities.join("\n"));
    if !node.crash_details.is_empty() {
        html += &render_folded("stack at the crash", &render_text(&node.crash_details));
    }
    if let Some(stacks) = stacks {
        html += &render_stacks(stacks);
    }

    let invocation = escape_text(&format!("{}\n{}", node.command_line, node.options));
    html + &render_folded(
        "command line and options",
        &format!("<pre>{invocation}</pre>"),
    )
}

/// Renders the suspects, and folds the other threads and tasks.
fn render_stacks(stacks: &NodeStacks) -> String {
    let (idle, suspects): (Vec<_>, Vec<_>) = stacks
        .stacks
        .iter()
        .partition(|stack| stack.evidence.is_empty());
    let mut html: String = suspects.into_iter().map(render_stack).collect();

    for kind in ["thread", "task"] {
        let of_kind = || idle.iter().copied().filter(|stack| stack.kind == kind);
        let count: usize = of_kind().map(|stack| stack.count).sum();
        if count == 0 {
            continue;
        }

        // A thread of a program in another language may be busy without any evidence.
        let adjective = if stacks.is_rust { "idle " } else { "" };
        let title = count_with_noun(count, &format!("{adjective}{kind}"));
        html += &render_folded(&title, &of_kind().map(render_stack).collect::<String>());
    }

    let notes = escape_text(&stacks.all_notes().join("\n"));
    html + &format!("<pre class=\"dim\">{notes}</pre>")
}

fn render_stack(stack: &StackGroup) -> String {
    let lines: Vec<String> = stack
        .frames
        .iter()
        .map(|frame| match &frame.location {
            Some(location) => format!("{}  {location}", frame.function),
            None => frame.function.clone(),
        })
        .collect();
    let frames = if lines.is_empty() {
        "<span class=\"dim\">outside your code</span>".to_owned()
    } else {
        render_text(&lines.join("\n"))
    };

    format!(
        "<div class=\"stack\">{} <span class=\"suspect\">{}</span> {frames}</div>",
        count_with_noun(stack.count, stack.kind),
        escape_text(&stack.evidence.join(", "))
    )
}

/// Renders a text whose source locations the script turns into links.
fn render_text(text: &str) -> String {
    format!("<pre class=\"located\">{}</pre>", escape_text(text))
}

fn render_folded(title: &str, html: &str) -> String {
    format!("<details><summary class=\"dim\">{title}</summary>{html}</details>")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cause::first_cause::MergedFinding;
    use crate::cause::samples;

    #[test]
    fn a_cause_without_a_proof_blames_no_node() {
        let findings = vec![MergedFinding {
            finding: Finding::Call(samples::call("a", 1)),
            other_nodes: Vec::new(),
        }];
        let blamed = |cause: Option<FirstCause>| {
            [("a", false), ("crashed", true), ("healthy", false)]
                .map(|(name, has_crashed)| is_blamed(name, has_crashed, cause.as_ref()))
        };

        let proof = FirstCause {
            proofs: findings.clone(),
            ..FirstCause::default()
        };
        let path = FirstCause {
            paths: findings,
            ..FirstCause::default()
        };
        assert_eq!(blamed(Some(proof)), [true, true, false]);
        assert_eq!(blamed(Some(path)), [false; 3]);
        assert_eq!(blamed(Some(FirstCause::default())), [false; 3]);
        assert_eq!(blamed(None), [false, true, false]);
    }
}
