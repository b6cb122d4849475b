//! Writes a node's resource usage and logged errors to `summary.json`. `docs/src/formats.md`
//! documents the fields.

use peer_base::text::sanitize;

use crate::cause::node_facts::LogMessage;
use crate::facts::limits::{Limits, Listener, MemoryLimit, Usage};
use crate::foreign::log_lines::LogLevel;
use crate::json::object::JsonObject;

/// How many of the earliest distinct errors are written. The latest error is written in addition.
const MAX_EARLIEST_ERRORS: usize = 2;

/// Adds the errors among a node's `messages` to its JSON object.
pub(super) fn add_errors<'a>(node: JsonObject<'a>, messages: &[LogMessage<'_>]) -> JsonObject<'a> {
    let errors: Vec<&LogMessage<'_>> = messages
        .iter()
        .filter(|message| message.level == LogLevel::Error)
        .collect();
    let (earliest, later) = errors.split_at(MAX_EARLIEST_ERRORS.min(errors.len()));

    let mut written = earliest.to_vec();
    if let Some(latest) = later.iter().max_by_key(|error| error.last_at()) {
        written.push(latest);
    }
    let omitted_count = errors.len() - written.len();
    node.with_all("errors", written.into_iter().map(error_json))
        .with("other_errors", omitted_count)
}

/// Adds a node's resource usage to its JSON object.
pub(super) fn add_limits<'a>(node: JsonObject<'a>, limits: &Limits) -> JsonObject<'a> {
    let memory_limits = limits
        .memory
        .iter()
        .map(|&(kind, usage)| usage_json(usage).with("kind", memory_limit_name(kind)));
    node.with_some("descriptors", limits.descriptors.map(usage_json))
        .with_some("resident_bytes", limits.resident)
        .with_all("memory_limits", memory_limits)
        .with_all("listeners", limits.listeners.iter().map(listener_json))
}

fn usage_json<'a>(usage: Usage) -> JsonObject<'a> {
    JsonObject::default()
        .with("used", usage.used)
        .with("limit", usage.limit)
}

fn memory_limit_name(kind: MemoryLimit) -> &'static str {
    match kind {
        MemoryLimit::AddressSpace => "address_space",
        MemoryLimit::Data => "data",
        MemoryLimit::ControlGroup => "cgroup",
    }
}

fn listener_json<'a>(listener: &Listener) -> JsonObject<'a> {
    JsonObject::default()
        .with("port", u32::from(listener.port))
        .with("unaccepted", listener.unaccepted)
}

fn error_json<'a>(error: &LogMessage<'_>) -> JsonObject<'a> {
    JsonObject::default()
        .with("text", sanitize::text(&error.text()).into_owned())
        .with("count", error.lines.len())
        .with("first", error.first_at().as_secs_f64())
        .with("last", error.last_at().as_secs_f64())
}
