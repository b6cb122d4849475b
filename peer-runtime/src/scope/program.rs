//! The directory of a program, which is removed when the program exits.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use super::console::Console;
use crate::node;
use crate::os;
use crate::resources::Resources;

/// The pid of the process that owns the directory, its resources and its console.
static PROGRAM: OnceLock<(u32, Arc<Resources>, Arc<Console>)> = OnceLock::new();

static HAS_HARNESS: AtomicBool = AtomicBool::new(false);

/// Sets whether the harness ends the scope of the program: it stops the peers, reports their crashes and removes the directory.
pub(crate) fn let_harness_end(it_does: bool) {
    HAS_HARNESS.store(it_does, Ordering::Relaxed);
}

pub(crate) fn is_ended_by_harness() -> bool {
    HAS_HARNESS.load(Ordering::Relaxed)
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
