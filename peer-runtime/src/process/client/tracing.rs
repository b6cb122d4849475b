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
use crate::process::client::request::{SpawnRequest, SpawnRole};

/// Chooses the tracing mode for a new process. A node that runs the origin's own executable reports
/// its crashes itself. By default, such a node is therefore not traced from its start, unless a
/// relay starts it on another host. It then boots faster, and a debugger can attach to it.
pub(super) fn choose_mode(request: &SpawnRequest, role: SpawnRole) -> Tracing {
    let user_choice = variable(request, "PEER_TRACE").map(|value| !setting::is_off(&value));
    // A thread can have only one tracer. Do not trace if a debugger, or a sanitizer's leak check,
    // needs to attach.
    let is_debugged = debugged_node().is_some()
        || variable(request, "PEER_DEBUG").is_some_and(|node| !setting::is_off(&node));
    if user_choice == Some(false) || is_debugged {
        return Tracing::Never;
    }

    let is_traced_by_default =
        role == SpawnRole::Relayed || request.program != processes::own_executable();
    let is_wanted = user_choice.unwrap_or(is_traced_by_default);
    if is_wanted && !preloads_sanitizer(request) && is_traceable(&request.program) {
        Tracing::Lasting
    } else {
        Tracing::OnSuspicion
    }
}

/// Whether `LD_PRELOAD` names a library such as `libasan.so` or `liblsan.so`.
fn preloads_sanitizer(request: &SpawnRequest) -> bool {
    variable(request, "LD_PRELOAD").is_some_and(|libraries| libraries.contains("san"))
}

/// Returns the value that a variable will have in the new process, unless it is unset or empty.
fn variable(request: &SpawnRequest, name: &str) -> Option<String> {
    match request.env.iter().rfind(|(changed, _)| changed == name) {
        Some((_, EnvValue::Set(value))) if !value.is_empty() => {
            Some(value.to_string_lossy().into_owned())
        }
        // The request removes the variable, or sets it to an empty value.
        Some(_) => None,
        None => setting::read_text(name),
    }
}
