//! The directory of a program, which is removed when the program exits.

use std::sync::{Arc, OnceLock};

use super::console::Console;
use crate::node;
use crate::os;
use crate::resources::Resources;
use crate::util::mutex::Mutex;

/// The pid of the process that owns the directory, its resources and its console.
static PROGRAM: OnceLock<(u32, Arc<Resources>, Arc<Console>)> = OnceLock::new();

/// What ends the scope of the program.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    /// Its exit. The keeper ends the peers.
    Exit,
    /// The harness: at the exit, it stops the peers, reports their crashes and removes the directory.
    Harness,
    /// The harness is doing that.
    HarnessBegun { has_crash: bool },
}

static END: Mutex<End> = Mutex::new(End::Exit);

/// Declares that this process runs tests, so that the harness ends the scope of the program.
pub(crate) fn let_harness_end() {
    *END.lock() = End::Harness;
}

pub(super) fn is_ended_by_harness() -> bool {
    *END.lock() != End::Exit
}

/// Runs `end` if the harness is to end the scope of the program. Returns whether a peer with `PeerDown::Crash` went down meanwhile.
pub(crate) fn end_by_harness(end: impl FnOnce()) -> bool {
    if replace(End::Harness, End::HarnessBegun { has_crash: false }) {
        end();
    }
    *END.lock() == End::HarnessBegun { has_crash: true }
}

/// Whether the I/O thread may call `exit` for a peer that went down. It must not block there while the harness needs it.
pub(super) fn may_exit_after_crash() -> bool {
    let mut end = END.lock();
    *end = if matches!(*end, End::HarnessBegun { .. }) { End::HarnessBegun { has_crash: true } } else { End::Exit };
    *end == End::Exit
}

fn replace(old: End, new: End) -> bool {
    let mut end = END.lock();
    let is_old = *end == old;
    if is_old {
        *end = new;
    }
    is_old
}

/// Runs before each use of the program's resources. In a node, the origin has chosen the directory, and removes it.
pub(super) fn prepare(resources: &Arc<Resources>, console: &Arc<Console>) {
    if let Some(given) = node::directory() {
        resources.priv_dir.give(given);
    }
    PROGRAM.get_or_init(|| {
        os::at_exit(remove);
        (std::process::id(), Arc::clone(resources), Arc::clone(console))
    });
}

extern "C" fn remove() {
    let Some((pid, resources, console)) = PROGRAM.get() else { return };
    // A forked child must not remove it.
    if *pid == std::process::id() && !is_ended_by_harness() {
        match resources.priv_dir.end(false) {
            Ok(None) => {}
            Ok(Some(path)) => console.note("", &format!("directory: {}", path.display())),
            Err(error) => console.note("", &error.to_string()),
        }
    }
}
