//! Decides which processes are traced.

use std::path::Path;

use crate::api::options::EnvValue;
use crate::os::processes;
use crate::process::client::request::SpawnRequest;
use crate::util::setting;
use crate::util::timeouts::debugged;

/// When crash detection may use `ptrace` on a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tracing {
    /// Trace the process continuously from its start.
    Lasting,
    /// Trace only temporarily, to examine a thread that may be in a crash handler.
    OnSuspicion,
    Never,
}

impl Tracing {
    /// Chooses the tracing mode for a new process. Nodes that run the origin's own executable report their crashes
    /// themselves, so by default they are traced continuously only if a relay starts them.
    pub(crate) fn of(request: &SpawnRequest, is_relayed: bool) -> Self {
        let variable = |name: &str| match request.env.iter().rfind(|(key, _)| key == name) {
            Some((_, EnvValue::Set(value))) if !value.is_empty() => Some(value.to_string_lossy().into_owned()),
            Some(_) => None,
            None => setting::text(name),
        };
        let is_wanted = variable("PEER_TRACE").map(|value| !setting::is_off(&value));
        // A thread can have only one tracer. Do not trace if a debugger, or a sanitizer's leak check, needs to attach.
        let is_debugged = debugged().is_some() || variable("PEER_DEBUG").is_some_and(|node| !setting::is_off(&node));
        if is_wanted == Some(false) || is_debugged {
            return Self::Never;
        }
        let is_lasting = is_wanted.unwrap_or(is_relayed || request.program != processes::own_executable())
            && !variable("LD_PRELOAD").is_some_and(|libraries| libraries.contains("san"))
            && is_traceable(&request.program);
        if is_lasting { Self::Lasting } else { Self::OnSuspicion }
    }
}

/// Whether an executable contains Rust code and a symbol table, and was built without a sanitizer.
#[cfg(stacks)]
pub(super) fn is_traceable(program: &Path) -> bool {
    crate::os::elf::Elf::open(program).is_some_and(|elf| {
        let is_sanitized = || elf.has(".preinit_array") || elf.mentions(".dynstr", "san.so");
        elf.has(".symtab") && elf.mentions(".comment", "rustc") && !is_sanitized()
    })
}

#[cfg(not(stacks))]
fn is_traceable(_: &Path) -> bool {
    false
}
