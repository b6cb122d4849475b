//! Cleans up the root scope when this process exits. In this module, "the program" means this
//! process.

use std::sync::{Arc, OnceLock};

use peer_base::util::mutex::Mutex;
use peer_node::node;

use crate::os;
use crate::output::transcript::Transcript;
use crate::resources::Resources;

/// The pid of the process that owns the root scope's directory, and the root scope's resources and
/// transcript.
static PROGRAM: OnceLock<(u32, Arc<Resources>, Arc<Transcript>)> = OnceLock::new();

/// How the program's scope is ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ProgramEnd {
    /// The program simply exits, and the keeper ends the peers.
    Exit,
    /// When the program exits, the harness stops the peers, reports their crashes and removes the
    /// directory.
    Harness,
    /// The harness has begun to end the scope.
    HarnessBegun { has_crash: bool },
}

static END: Mutex<ProgramEnd> = Mutex::new(ProgramEnd::Exit);

/// Declares that the harness ends the scope of the program when this process exits.
pub fn let_harness_end() {
    *END.lock() = ProgramEnd::Harness;
}

pub(super) fn is_ended_by_harness() -> bool {
    *END.lock() != ProgramEnd::Exit
}

/// Runs `end` if the harness is responsible for ending the program's scope. Returns whether a peer
/// with `PeerDown::Crash` went down while `end` ran.
pub fn end_by_harness(end: impl FnOnce()) -> bool {
    if replace(
        ProgramEnd::Harness,
        ProgramEnd::HarnessBegun { has_crash: false },
    ) {
        end();
    }
    *END.lock() == ProgramEnd::HarnessBegun { has_crash: true }
}

/// Returns whether the I/O thread may call `exit` because a peer went down. Returns false once the
/// harness has begun to end the scope. The harness does that in an exit handler, so a second call
/// of `exit` would block the I/O thread, which the harness still needs.
pub(crate) fn may_exit_after_crash() -> bool {
    let mut end = END.lock();
    *end = if matches!(*end, ProgramEnd::HarnessBegun { .. }) {
        ProgramEnd::HarnessBegun { has_crash: true }
    } else {
        ProgramEnd::Exit
    };
    *end == ProgramEnd::Exit
}

fn replace(old: ProgramEnd, new: ProgramEnd) -> bool {
    let mut end = END.lock();
    let is_old = *end == old;
    if is_old {
        *end = new;
    }
    is_old
}

/// Prepares the program's resources; called before each use of them. If the program is a node, its
/// origin chooses and removes the directory.
pub(crate) fn prepare(resources: &Arc<Resources>, transcript: &Arc<Transcript>) {
    if let Some(given) = node::directory() {
        resources.priv_dir.give(given);
    }
    PROGRAM.get_or_init(|| {
        os::at_exit(remove);
        (
            std::process::id(),
            Arc::clone(resources),
            Arc::clone(transcript),
        )
    });
}

extern "C" fn remove() {
    let Some((pid, resources, transcript)) = PROGRAM.get() else {
        return;
    };
    // A forked child must not remove its parent's directory.
    if *pid == std::process::id() && !is_ended_by_harness() {
        match resources.end(false) {
            Ok(None) => {}
            Ok(Some(path)) => transcript.note("", &format!("directory: {}", path.display())),
            Err(error) => transcript.note("", &error.to_string()),
        }
    }
}
