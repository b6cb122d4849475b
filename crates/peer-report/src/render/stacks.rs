//! Lists all threads and tasks of the nodes.

use std::fmt::Write;

use peer_base::diag::stacks::{NodeStacks, StackGroup};

use crate::facts::place::RunningFunction;

/// Describes where the nodes' threads were, and where their async functions were waiting.
pub fn render_stacks(nodes: &[NodeStacks], waiting_functions: &[RunningFunction]) -> String {
    let node_listings: Vec<String> = nodes.iter().map(render_node).collect();
    let mut text = node_listings.join("\n");
    for waiting in waiting_functions {
        let _ = write!(
            text,
            "\n{}\n  `{}` waits {}\n",
            waiting.node, waiting.function, waiting.place.with_callers
        );
    }
    text
}

fn render_node(node: &NodeStacks) -> String {
    let mut text = format!("{}\n", node.node);
    for group in &node.stacks {
        text.push_str(&render_group(group));
    }
    for note in node.all_notes() {
        let _ = writeln!(text, "  note: {note}");
    }
    text
}

/// Renders the threads or tasks that have the same stack.
fn render_group(group: &StackGroup) -> String {
    let StackGroup {
        kind,
        count,
        evidence,
        frames,
    } = group;
    if frames.is_empty() {
        return format!("  {kind}s that run none of your code: {count}\n");
    }

    let mut text = if *count == 1 {
        format!("  a {kind}")
    } else {
        format!("  {count} {kind}s")
    };
    if !evidence.is_empty() {
        let _ = write!(text, " ({})", evidence.join("; "));
    }
    text.push_str(":\n");

    for frame in frames {
        text.push_str(&frame.format_for_listing());
    }
    text
}
