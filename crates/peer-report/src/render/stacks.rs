//! Lists all threads and tasks of the nodes.

use std::fmt::Write;

use peer_base::diag::stack_frame::StackFrame;
use peer_base::diag::stacks::{NodeStacks, StackGroup};

use crate::facts::place::RunningFunction;

/// Describes where the nodes' threads were, and where their async functions were waiting.
pub fn listing(nodes: &[NodeStacks], awaits: &[RunningFunction]) -> String {
    let awaits = awaits.iter().map(|it| {
        format!(
            "\n{}\n  `{}` waits {}\n",
            it.node, it.function, it.place.path
        )
    });
    nodes.iter().map(text).collect::<Vec<_>>().join("\n") + &awaits.collect::<String>()
}

fn text(all @ NodeStacks { node, stacks, .. }: &NodeStacks) -> String {
    let mut text = format!("{node}\n");
    for StackGroup {
        kind,
        count,
        evidence,
        frames,
    } in stacks
    {
        let which = if *count == 1 {
            format!("a {kind}")
        } else {
            format!("{count} {kind}s")
        };
        let why = if evidence.is_empty() {
            String::new()
        } else {
            format!(" ({})", evidence.join("; "))
        };
        let _ = match frames[..] {
            [] => writeln!(text, "  {kind}s that run none of your code: {count}"),
            _ => write!(
                text,
                "  {which}{why}:\n{}",
                frames
                    .iter()
                    .map(StackFrame::format_for_listing)
                    .collect::<String>()
            ),
        };
    }
    text.extend(
        all.all_notes()
            .iter()
            .map(|note| format!("  note: {note}\n")),
    );
    text
}
