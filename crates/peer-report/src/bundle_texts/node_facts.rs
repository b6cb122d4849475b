//! Writes a node's resource usage and logged errors to `summary.json`. `docs/src/formats.md`
//! documents the fields.

use peer_base::text::sanitize;

use crate::cause::node_facts::Message;
use crate::facts::limits::{Limits, Listener, MemoryLimit, Usage};
use crate::foreign::log_lines::Level;
use crate::json::object::Object;

/// How many of the earliest distinct errors are written. The latest error is written in addition.
const FIRST: usize = 2;

/// Adds the errors among its `messages`, and the resource usage, to the JSON object of a node.
pub(super) fn add<'a>(
    node: Object<'a>,
    limits: Option<&Limits>,
    messages: &[Message<'_>],
) -> Object<'a> {
    let errors: Vec<_> = messages
        .iter()
        .filter(|message| message.level == Level::Error)
        .collect();
    let (first, others) = errors.split_at(FIRST.min(errors.len()));
    let kept = first
        .iter()
        .chain(others.iter().max_by_key(|error| error.last()));
    let node = node
        .with_all("errors", kept.map(|it| error(it)))
        .with("other_errors", others.len().saturating_sub(1));
    let Some(Limits {
        descriptors,
        resident,
        memory,
        listeners,
        ..
    }) = limits
    else {
        return node;
    };
    node.with_some("descriptors", descriptors.map(usage))
        .with_some("resident_bytes", *resident)
        .with_all(
            "memory_limits",
            memory
                .iter()
                .map(|(kind, bytes)| usage(*bytes).with("kind", name(*kind))),
        )
        .with_all("listeners", listeners.iter().map(listener))
}

fn usage<'a>(Usage { used, limit }: Usage) -> Object<'a> {
    Object::default().with("used", used).with("limit", limit)
}

fn name(kind: MemoryLimit) -> &'static str {
    match kind {
        MemoryLimit::AddressSpace => "address_space",
        MemoryLimit::Data => "data",
        MemoryLimit::ControlGroup => "cgroup",
    }
}

fn listener<'a>(listener: &Listener) -> Object<'a> {
    Object::default()
        .with("port", u32::from(listener.port))
        .with("unaccepted", listener.unaccepted)
}

fn error<'a>(error: &Message<'_>) -> Object<'a> {
    Object::default()
        .with("text", sanitize::text(&error.text()).into_owned())
        .with("count", error.lines.len())
        .with("first", error.first().as_secs_f64())
        .with("last", error.last().as_secs_f64())
}
