//! Cleans up the root scope when this process exits. In this module, "the program" means this
//! process.

use std::sync::{Arc, OnceLock};

use peer_base::util::mutex::Mutex;
use peer_node::node;

use crate::os;
use crate::output::transcript::Transcript;
use crate::resources::ScopeResources;

/// The pid of the process that owns the root scope's directory, and the root scope's resources and
/// transcript.
static ROOT_RESOURCES: OnceLock<(u32, Arc<ScopeResources>, Arc<Transcript>)> = OnceLock::new();

/// How the program's scope is ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RootScopeEnd {
    /// The program simply exits, and the keeper ends the peers.
    Exit,
    /// When the program exits, the harness stops the peers, reports their crashes and removes the
    /// directory.
    Harness,
    /// The harness has begun to end the scope.
    HarnessBegun { has_crash: bool },
}

static ROOT_SCOPE_END: Mutex<RootScopeEnd> = Mutex::new(RootScopeEnd::Exit);

/// Declares that the harness ends the scope of the program when this process exits.
pub fn let_harness_end_root() {
    *ROOT_SCOPE_END.lock() = RootScopeEnd::Harness;
}

pub(super) fn is_ended_by_harness() -> bool {
    *ROOT_SCOPE_END.lock() != RootScopeEnd::Exit
}

/// Runs `end` if the harness is responsible for ending the program's scope. Returns whether a peer
/// with `PeerDown::Crash` went down while `end` ran.
pub fn run_harness_cleanup(end: impl FnOnce()) -> bool {
    if compare_and_set(
        RootScopeEnd::Harness,
        RootScopeEnd::HarnessBegun { has_crash: false },
    ) {
        end();
    }
    *ROOT_SCOPE_END.lock() == RootScopeEnd::HarnessBegun { has_crash: true }
}

/// Returns whether the I/O thread may call `exit` because a peer went down. Returns false once the
/// harness has begun to end the scope. The harness does that in an exit handler, so a second call
/// of `exit` would block the I/O thread, which the harness still needs.
pub(crate) fn may_exit_after_crash() -> bool {
    let mut end = ROOT_SCOPE_END.lock();
    *end = if matches!(*end, RootScopeEnd::HarnessBegun { .. }) {
        RootScopeEnd::HarnessBegun { has_crash: true }
    } else {
        RootScopeEnd::Exit
    };
    *end == RootScopeEnd::Exit
}

fn compare_and_set(old: RootScopeEnd, new: RootScopeEnd) -> bool {
    let mut end = ROOT_SCOPE_END.lock();
    let is_old = *end == old;
    if is_old {
        *end = new;
    }
    is_old
}

/// Prepares the program's resources; called before each use of them. If the program is a node, its
/// origin chooses and removes the directory.
pub(crate) fn prepare_resources(resources: &Arc<ScopeResources>, transcript: &Arc<Transcript>) {
    if let Some(given) = node::directory() {
        resources.priv_dir.assign_path(given);
    }
    ROOT_RESOURCES.get_or_init(|| {
        os::at_exit(remove_directory_at_exit);
        (
            std::process::id(),
            Arc::clone(resources),
            Arc::clone(transcript),
        )
    });
}

extern "C" fn remove_directory_at_exit() {
    let Some((pid, resources, transcript)) = ROOT_RESOURCES.get() else {
        return;
    };
    // A forked child must not remove its parent's directory.
    if *pid == std::process::id() && !is_ended_by_harness() {
        match resources.end(false) {
            Ok(None) => {}
            Ok(Some(path)) => transcript.add_note("", &format!("directory: {}", path.display())),
            Err(error) => transcript.add_note("", &error.to_string()),
        }
    }
}
