//! Decides which processes are traced with ptrace, which finds the location of a crash.
//!
//! A server may close any descriptor and replace any signal handler, so code inside it cannot
//! report a crash reliably. The verdict therefore comes from the exit status, and the location from
//! a tracer in the origin or in the relay.

use peer_base::util::setting;
use peer_base::util::timeouts::debugged_node;
use peer_inspect::{Tracing, is_traceable};

use crate::options::EnvValue;
use crate::os::processes;
use crate::process::client::request::SpawnRequest;

/// Chooses the tracing mode for a new process. A node that runs the origin's own executable reports
/// its crashes itself. By default, such a node is therefore not traced from its start, unless a
/// relay starts it on another host. It then boots faster, and a debugger can attach to it.
pub(super) fn choose_mode(request: &SpawnRequest, is_relayed: bool) -> Tracing {
    let variable = |name: &str| match request.env.iter().rfind(|(key, _)| key == name) {
        Some((_, EnvValue::Set(value))) if !value.is_empty() => {
            Some(value.to_string_lossy().into_owned())
        }
        Some(_) => None,
        None => setting::read_text(name),
    };
    let is_wanted = variable("PEER_TRACE").map(|value| !setting::is_off(&value));
    // A thread can have only one tracer. Do not trace if a debugger, or a sanitizer's leak check,
    // needs to attach.
    let is_debugged = debugged_node().is_some()
        || variable("PEER_DEBUG").is_some_and(|node| !setting::is_off(&node));
    if is_wanted == Some(false) || is_debugged {
        return Tracing::Never;
    }
    let is_lasting = is_wanted
        .unwrap_or(is_relayed || request.program != processes::own_executable())
        && !variable("LD_PRELOAD").is_some_and(|libraries| libraries.contains("san"))
        && is_traceable(&request.program);
    if is_lasting {
        Tracing::Lasting
    } else {
        Tracing::OnSuspicion
    }
}
