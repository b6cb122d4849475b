//! Gets the core file of a process that has crashed, or the reason why there is none.
//!
//! If the user wants core files, `peer-inspect` writes one for a node or a traced server. For any
//! other process, only the kernel can.

use std::sync::Arc;

use peer_base::diag::crash_report::CrashReport;
use peer_base::util::interrupt;
use peer_base::util::timeouts::BACKTRACE_TIMEOUT;
use peer_inspect::CrashWatch;
use tokio::task::spawn_blocking;

use super::kernel_core::KernelCoreSearch;
use crate::os;
use crate::process::core_settings::are_cores_wanted;
use crate::snapshot::file_search::FileSearchInfo;
use crate::state::address;
use crate::state::crash_log::CoreEvidence;
use crate::state::handle::LaunchSpec;
use crate::state::incarnation::Incarnation;
use crate::state::peer_state::PeerState;
use crate::verdicts::ending::{ExitCause, ProcessEnding};

/// Writes the core file of a process that is about to be killed because its crash handler does not
/// end.
pub(super) async fn write_if_stuck(peer: &Incarnation) {
    if let Some(watch) = peer.process.crash_watch() {
        watch.write_stuck_core().await;
    }
}

/// Returns `None` if the process has not ended in a way that leaves a core file. Call it before the
/// peer can restart, because the next crash may replace the kernel's file.
pub(super) async fn collect(
    launch_spec: &LaunchSpec,
    peer: &Incarnation,
    ending: &ProcessEnding,
) -> Option<CoreEvidence> {
    let signal = ending.exit.direct_or_shell_signal();
    let core_signal = signal.filter(|signal| os::dumps_core(*signal));
    // A crash handler may end its process with an exit status. But a node may also survive the fault
    // that it has announced, and then end normally.
    let has_failed = !matches!(ending.cause(), ExitCause::Requested | ExitCause::Finished);
    if core_signal.is_none() && !has_failed {
        return None;
    }

    let write_error = match peer.process.crash_watch().and_then(CrashWatch::take_core) {
        Some(Ok(dump)) => {
            let dump = Arc::new(dump);
            return Some(CoreEvidence::Open { dump, path: None });
        }
        Some(Err(error)) => Some(CoreEvidence::Missing(error.to_string())),
        None => None,
    };
    let Some(signal) = core_signal else {
        return write_error;
    };

    match find_kernel_core(launch_spec, peer, ending, signal).await {
        found @ Some(CoreEvidence::Open { .. }) => found,
        not_found => write_error.or(not_found),
    }
}

/// Returns `None` on a system whose core files this library does not know.
async fn find_kernel_core(
    launch_spec: &LaunchSpec,
    peer: &Incarnation,
    ending: &ProcessEnding,
    signal: i32,
) -> Option<CoreEvidence> {
    let pattern = os::core_pattern()?;
    let Some(pid) = address::local_pid(peer) else {
        let why = "core files are not collected from other hosts";
        return Some(CoreEvidence::Missing(why.to_owned()));
    };

    let files = FileSearchInfo::for_peer(peer, PeerState::Down(ending.exit.clone()));
    let scope_directory = launch_spec.owner.owned_resources().priv_dir.created_path();
    let search = KernelCoreSearch {
        pattern,
        pid,
        session: peer.process.pid,
        signal,
        modified_since: files.modified_since,
        directory: files.directory,
        mentioned_paths: files.mentioned_paths,
        scope_directory,
        are_cores_wanted: are_cores_wanted(),
        is_limit_raised: peer.process.is_core_limit_raised(),
    };
    interrupt::within(BACKTRACE_TIMEOUT, spawn_blocking(move || search.run()))
        .await?
        .ok()
}

/// Reads the stack of the crash from a core file, for a process that was not seen at its crash.
pub(super) async fn read_stack(core: Option<&CoreEvidence>) -> Option<CrashReport> {
    let Some(CoreEvidence::Open { dump, .. }) = core else {
        return None;
    };

    let dump = Arc::clone(dump);
    let lookup = spawn_blocking(move || peer_inspect::describe_core(&dump));
    interrupt::within(BACKTRACE_TIMEOUT, lookup).await?.ok()?
}
