//! Detects an executable that cannot become a node because it does not contain this crate.

use std::fs::File;
use std::future::pending;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use peer_base::os::file::is_program;
use peer_base::util::timeouts::Deadline;
use peer_node::protocol::wire::NODE_WITH_MAIN_ARG;

use crate::os::{self, processes};
use crate::state::incarnation::Incarnation;

/// How long the origin waits after spawning an executable before it checks whether the executable
/// can become a node.
const CHECK_DELAY: Duration = Duration::from_secs(1);

const READ_BLOCK_BYTES: usize = 1 << 20;

/// Completes if the peer cannot become a node: it has not sent its hello message after
/// `CHECK_DELAY`, and the executable in the option `exec` does not contain this crate.
///
/// Never completes for a script or for a command prefix such as `ssh`. These can start a node even
/// though they do not contain this crate.
pub(super) async fn detect_non_node(peer: &Incarnation) {
    if !is_certainly_no_node(peer).await {
        pending::<()>().await;
    }
}

async fn is_certainly_no_node(peer: &Incarnation) -> bool {
    let Some(exec) = &peer.identity.options.exec else {
        return false;
    };
    if !exec.args.is_empty() {
        return false;
    }
    Deadline::after(CHECK_DELAY).wait().await;
    if peer.link.hello.get().is_some() {
        return false;
    }

    let pid = peer.process.pid;
    let program = exec.program.clone();
    // Search off the I/O thread, because the executable may be large.
    let search = tokio::task::spawn_blocking(move || lacks_node_runtime(pid, &program));
    search.await.unwrap_or(false)
}

/// Whether the process runs `program`, and that executable lacks the argument for which every node
/// looks. Returns `false` if the executable cannot be read.
fn lacks_node_runtime(pid: u32, program: &Path) -> bool {
    runs_directly(pid, program)
        && file_contains(&processes::executable(pid), NODE_WITH_MAIN_ARG.as_bytes())
            .is_ok_and(|is_found| !is_found)
}

/// Whether `path` is an executable file that has the argument for which every node looks. No other
/// file is read, because it may be huge, such as a disk image.
pub(super) fn contains_node_runtime(path: &Path) -> bool {
    is_program(path) && file_contains(path, NODE_WITH_MAIN_ARG.as_bytes()).unwrap_or(false)
}

/// Whether the process executes `program` directly, as opposed to an interpreter that runs
/// `program` as a script.
fn runs_directly(pid: u32, program: &Path) -> bool {
    processes::arguments(pid)
        .first()
        .is_some_and(|first| first == program.as_os_str().as_encoded_bytes())
}

fn file_contains(path: &Path, text: &[u8]) -> io::Result<bool> {
    let mut file = File::open(path)?;
    let mut block = Vec::with_capacity(READ_BLOCK_BYTES + text.len());
    loop {
        // Keep the tail of the previous block, because `text` may span two blocks.
        block.drain(..block.len().saturating_sub(text.len()));

        let bytes_read = file
            .by_ref()
            .take(READ_BLOCK_BYTES as u64)
            .read_to_end(&mut block)?;
        if bytes_read == 0 {
            return Ok(false);
        }
        if os::find_bytes(&block, text).is_some() {
            return Ok(true);
        }
    }
}
