//! Receives the live output of shared servers from their fixture processes.
//!
//! The test process prints these lines, and not the fixture process, because only the test process
//! knows all secrets of its tests, and the format and the destination of its run.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_runtime::facade::os::local_connection::LocalStream;
use peer_runtime::facade::scope::LiveLine;

use super::wire::{self, ClientRequest, FixtureProcessAddress, LiveMessage};
use crate::event::{EventSink, RunEvent};

/// How long a fixture process may take to start and to accept a follower.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(10);

/// Where the lines go. It is set only if this process shows them.
static SINK: OnceLock<EventSink> = OnceLock::new();

/// Whether this is a fixture process of a run that shows the lines.
static IS_SHOWN_BY_CLIENTS: AtomicBool = AtomicBool::new(false);

/// The sockets of the shared functions whose output this process has asked for.
static FOLLOWED_FUNCTIONS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Makes this process send the output of the shared servers that it uses to `sink`. Only the first
/// call has an effect.
pub(crate) fn show_in(sink: &EventSink) {
    SINK.get_or_init(|| sink.clone());
}

/// Records in a fixture process that its run shows the output. Such a process follows no other one:
/// it would stay the only follower until the run ends, and keep the lines from later test processes.
pub(crate) fn enable_without_following() {
    IS_SHOWN_BY_CLIENTS.store(true, Ordering::SeqCst);
}

/// Whether the fixture processes that this process starts must queue their output.
pub(super) fn is_enabled() -> bool {
    SINK.get().is_some() || IS_SHOWN_BY_CLIENTS.load(Ordering::SeqCst)
}

/// Receives the output of the fixture process at `address` from now on, if this process shows it.
pub(super) fn follow(address: &FixtureProcessAddress) {
    let Some(sink) = SINK.get() else {
        return;
    };
    // A function has one process for the whole run. A hook may get a new one for each opening.
    if !address.is_hook {
        let is_new = FOLLOWED_FUNCTIONS.lock().insert(address.socket.clone());
        if !is_new {
            return;
        }
    }

    // After an error, the output is only in reports. The next request reports a lost process.
    if let Ok(stream) = subscribe(address) {
        let _ = threads::spawn("peer-output", move || {
            // This ends with an error when the fixture process exits.
            let _ = receive_lines(&stream, sink);
        });
    }
}

fn subscribe(address: &FixtureProcessAddress) -> io::Result<LocalStream> {
    let stream = LocalStream::connect(&address.socket)?;
    stream.set_read_timeout(Some(ACCEPT_TIMEOUT))?;
    wire::send(&stream, &ClientRequest::FollowOutput)?;
    wire::receive::<()>(&stream)?;

    stream.set_read_timeout(None)?;
    Ok(stream)
}

fn receive_lines(stream: &LocalStream, sink: &EventSink) -> io::Result<()> {
    loop {
        match wire::receive(stream)? {
            LiveMessage::Line {
                owner,
                node,
                label,
                text,
            } => {
                let show = sink.shared_output_callback(&owner);
                show(LiveLine { node, label, text });
            }
            LiveMessage::Dropped { lines } => sink.send(RunEvent::OutputDropped { lines }),
            LiveMessage::Flush => wire::send(stream, &())?,
        }
    }
}
