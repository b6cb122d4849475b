//! Finds out whether the boot specification has reached an executable that sent no hello.
//!
//! An executable with `peer-node` reads that specification from its standard input before `main`.
//! So if the specification is still in the pipe, a missing call of `enter` is not the cause.

use std::path::PathBuf;

use peer_base::diag::reason::Reason;
use peer_base::os::byte_stream::ByteStream;

use super::executable_check::contains_node_runtime;
use crate::options::Exec;
use crate::options::peer_kind::PeerKind;
use crate::os::PipeBacklog;
use crate::state::boot_failure::BootSpecFate;
use crate::state::incarnation::Incarnation;

/// Watches the standard input of a node from the option `exec`, until its hello arrives.
#[derive(Default)]
pub(crate) struct BootInputWatch(Option<PipeBacklog>);

impl BootInputWatch {
    /// `stdin` is the origin's end of the standard input of `peer`.
    pub(crate) fn new(peer: &Incarnation, stdin: &ByteStream) -> Self {
        if peer.identity.kind != PeerKind::Server || !peer.process.is_local() {
            return Self::default();
        }
        Self(PipeBacklog::watch(stdin))
    }

    /// Says what has become of the boot specification of `peer`, which has ended for `reason`.
    pub(super) async fn conclude(self, peer: &Incarnation, reason: &Reason) -> BootSpecFate {
        let (Some(backlog), Some(exec)) = (&self.0, &peer.identity.options.exec) else {
            return BootSpecFate::Unknown;
        };
        if !backlog.has_unread_bytes() {
            return BootSpecFate::Read;
        }
        // A node exits with status 1 if its standard input is empty, and a wrapper may turn that
        // into 0. Any other end is a failure of the wrapper itself.
        if !matches!(reason, Reason::Exited(0 | 1) | Reason::BootTimeout) {
            return BootSpecFate::Unknown;
        }

        // Search off the I/O thread, because an executable may be large.
        let paths = wrapped_paths(exec);
        let names_node = move || paths.iter().any(|path| contains_node_runtime(path));
        match tokio::task::spawn_blocking(names_node).await {
            Ok(true) => BootSpecFate::WithheldByWrapper,
            Ok(false) | Err(_) => BootSpecFate::Unknown,
        }
    }
}

/// Returns what may be the path of the executable behind a wrapper: each argument of `exec`, and
/// each word of an argument that is a script.
fn wrapped_paths(exec: &Exec) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for arg in &exec.args {
        paths.push(arg.into());

        let script = arg.to_string_lossy();
        let words = script.split([' ', '\n', '"', '\'']);
        paths.extend(words.filter(|word| *word != script).map(PathBuf::from));
    }
    paths
}
