//! The options that limit how much crash detection may disturb a process, and the possible results
//! of a check.

use std::path::Path;

use serde::{Deserialize, Serialize};

/// When crash detection may use `ptrace` on a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tracing {
    /// Trace the process continuously from its start.
    Lasting,
    /// Trace only temporarily, to examine a thread that may be in a crash handler.
    OnSuspicion,
    /// Never trace the process.
    Never,
}

/// How much a check for a crash may disturb the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckDepth {
    /// Stops only a thread that shows a sign of a crash.
    Gentle,
    /// Also briefly stops the running threads of an untraced process. This can interrupt a system
    /// call, so use it only on a process that is about to be terminated or paused.
    Thorough,
}

/// Whether a process that has no exit status yet is healthy, crashing or exiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// There is no sign of a crash.
    Healthy,
    /// There is a sign of a crash, but no proof.
    Suspect,
    /// A thread runs the handler of this crash signal.
    InCrashHandler(i32),
    /// The process is certain to exit.
    Ending,
    /// The process could not be inspected.
    Unknown,
}

/// A note on how tracing may have changed the behaviour of a process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TracingNote {
    /// What has happened, and how to turn tracing off.
    pub text: String,
    /// The symptom beside which the note is worth reading.
    pub explains: TracingSymptom,
}

/// What a side effect of tracing can cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TracingSymptom {
    /// A system call that fails with `EINTR`, although the tracer knows of no such call.
    InterruptedCall,
    /// A crash without a source location.
    UnlocatedCrash,
    /// Any failure, because a system call has had a result that it would not have had otherwise.
    AnyFailure,
}

/// Whether an executable contains Rust code and a symbol table, and was built without a sanitizer.
#[cfg(stacks)]
pub fn is_traceable(program: &Path) -> bool {
    let Some(elf) = crate::elf::Elf::open(program) else {
        return false;
    };

    // A sanitizer's runtime is either linked in, and then runs before the constructors, or it is a
    // shared library such as `libasan.so`.
    let is_sanitized =
        || elf.has_section(".preinit_array") || elf.section_contains(".dynstr", "san.so");
    elf.has_section(".symtab") && elf.section_contains(".comment", "rustc") && !is_sanitized()
}

/// Returns `false`, because this build cannot trace processes.
#[cfg(not(stacks))]
pub fn is_traceable(_: &Path) -> bool {
    false
}
