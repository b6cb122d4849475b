//! The keeper: a supervisor process that the origin starts, and that is the parent of all peers.
//!
//! It spawns the processes that the origin requests, and reports their exits. It also adopts
//! orphans, so every process that a peer starts remains its descendant. When the origin exits for
//! any reason, the keeper kills all its descendants.
//!
//! The keeper is a separate process, because whatever cleans up after a killed origin must outlive
//! the origin. No kernel mechanism does that for a whole process tree:
//!
//! - Parent-death signals reach only direct children.
//! - A daemon leaves its process group and its session with `setsid`.
//! - `env -i` removes a marker from the environment.
//! - Control groups and pid namespaces need privileges that a test run often lacks.
//!
//! The keeper needs no privileges. On Linux, it is a child subreaper, and watches the origin
//! through a pidfd. It blocks signals and runs in its own session, so a signal that is meant for
//! the origin does not end it.
//!
//! If the keeper itself is killed on Linux, parent-death signals end its children, and the origin
//! kills all other processes that have their tags.
//!
//! The keeper never traces a process, because it would mistake the stops of traced threads for
//! exits of its children.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use peer_base::util::timeouts::UNLIMITED;
use peer_node::diag::panic;
use rustix::process::Signal;

use crate::os::tree;
use crate::os::{self, BeforeMain, OrphanTracker, PreExecHookFactory, ProcessHandle};
use crate::wire::{FromKeeper, ProcessRequest, ToKeeper};

mod origin_socket;
mod spawn;
mod supervisor;

use origin_socket::{OriginRequest, OriginSocket, ReceiveOutcome};
use supervisor::Supervisor;

/// When the test runner (cargo or nextest) exits, the keeper kills the origin after this delay.
/// `KILL_DELAY_AFTER_INTERRUPT` applies instead if the origin reports an interrupt.
const KILL_DELAY_AFTER_RUNNER_EXIT: Duration = Duration::from_millis(500);
/// The delay that replaces `KILL_DELAY_AFTER_RUNNER_EXIT` if the origin has reported an interrupt and is shutting
/// down cleanly. It is longer than all of the origin's cleanup steps take.
const KILL_DELAY_AFTER_INTERRUPT: Duration = Duration::from_secs(30);

/// The first file descriptor after the standard streams.
const FIRST_NON_STDIO_FD: u32 = 3;

const HIGHEST_PRIORITY: i32 = -20;

/// Runs the keeper. It serves the origin over the socket on standard input, and exits when the
/// origin exits.
pub fn serve(start: &BeforeMain, interceptor: PreExecHookFactory) -> ! {
    if let Err(error) = set_up_and_serve(start, interceptor) {
        // Report the error to the origin. Sending fails if the origin has already exited.
        let unable = FromKeeper::Failed {
            why: error.to_string(),
        };
        let _ = OriginSocket::take_stdin().and_then(|mut socket| socket.send(&unable));
    }
    os::exit_now(0)
}

/// Sets this process up as a keeper, and handles the origin's requests until the origin exits.
/// Returns an error if the setup fails.
fn set_up_and_serve(start: &BeforeMain, interceptor: PreExecHookFactory) -> io::Result<()> {
    let with = |what: &'static str| move |error| io::Error::other(format!("{what}: {error}"));
    os::close_from(start, FIRST_NON_STDIO_FD);
    os::open_files::raise_to(os::open_files::KEEPER_LIMIT);
    let signals = os::block_signals(start).map_err(with("signalfd"))?;
    // Start a new session, so that an interrupt from the origin's terminal does not kill the
    // keeper.
    rustix::process::setsid()
        .map_err(io::Error::from)
        .map_err(with("setsid"))?;
    let orphans = OrphanTracker::adopt()?;
    let origin = std::os::unix::process::parent_id();
    let handle = ProcessHandle::open(origin).map_err(with(ProcessHandle::FACILITY))?;
    let nice = raise_priority().map_err(with("getpriority"))?;
    let mut supervisor = Supervisor::new(
        OriginSocket::take_stdin()?,
        signals,
        orphans,
        nice,
        interceptor,
    );
    let served = catch_unwind(AssertUnwindSafe(|| {
        run_event_loop(&mut supervisor, &handle, origin)
    }));
    let mut origin_goes_on = false;
    if let Err(error) =
        served.unwrap_or_else(|payload| Err(io::Error::other(panic::message(&*payload))))
    {
        // Sending fails if the origin has already exited.
        origin_goes_on = supervisor
            .socket
            .send(&FromKeeper::Failed {
                why: error.to_string(),
            })
            .is_ok();
    }
    supervisor.end_all(origin_goes_on);
    Ok(())
}

/// Raises the keeper to the highest scheduling priority, and returns the previous nice value.
///
/// A process that keeps forking can use most of the CPU time, and the keeper needs enough CPU time
/// to kill it.
fn raise_priority() -> io::Result<i32> {
    let before = rustix::process::getpriority_process(None)?;
    os::set_session_priority(HIGHEST_PRIORITY);
    // Often fails for lack of permission.
    let _ = rustix::process::setpriority_process(None, HIGHEST_PRIORITY);
    Ok(before)
}

fn run_event_loop(
    supervisor: &mut Supervisor,
    handle: &ProcessHandle,
    origin: u32,
) -> io::Result<()> {
    let mut runner: Option<ProcessHandle> = None;
    let mut runner_gone: Option<Instant> = None;
    let mut is_interrupted = false;
    loop {
        let grace = if is_interrupted {
            KILL_DELAY_AFTER_INTERRUPT
        } else {
            KILL_DELAY_AFTER_RUNNER_EXIT
        };
        let left = runner_gone.map_or(UNLIMITED, |at| grace.saturating_sub(at.elapsed()));
        let limit = supervisor.poll_children()?.min(left);
        let (socket, signals) = supervisor.poll_fds();
        let watched: Vec<_> = std::iter::once(handle).chain(&runner).collect();
        let ready = ProcessHandle::poll(&watched, vec![socket, signals], limit);
        let ready = ready.map_err(|error| io::Error::other(format!("poll: {error}")))?;
        if ready.get(3) == Some(&true) {
            runner = None;
            runner_gone = Some(Instant::now());
        }
        if ready[2] {
            return Ok(());
        }
        if !ready[0] {
            // Kill the origin only when no request is pending. A pending request may report an
            // interrupt, which extends the delay before the kill.
            if left.is_zero() {
                return handle.signal(Signal::KILL);
            }
            continue;
        }
        let requests = match supervisor.receive()? {
            ReceiveOutcome::Nothing => continue,
            ReceiveOutcome::Closed => return Ok(()),
            ReceiveOutcome::Requests(requests) => requests,
        };
        for OriginRequest {
            message,
            descriptors,
        } in requests
        {
            match message {
                ToKeeper::Hello {
                    origin: pid,
                    runner: None,
                } if pid == origin => {}
                ToKeeper::Hello {
                    origin: pid,
                    runner: Some(pid_of_runner),
                } if pid == origin => {
                    runner = open_runner(pid_of_runner, origin);
                    if runner.is_none() {
                        return handle.signal(Signal::KILL);
                    }
                }
                // The origin that the request names is not the keeper's parent process, so stop
                // serving.
                ToKeeper::Hello { .. } => return Ok(()),
                ToKeeper::Spawn(spawn) => supervisor.spawn(&spawn, descriptors)?,
                ToKeeper::Process { tag, request } => match request {
                    ProcessRequest::Release => supervisor.release(tag),
                    // Ignore this request, because the origin examines local processes itself.
                    ProcessRequest::Examine(_) => {}
                    ProcessRequest::Kill => supervisor.kill(tag),
                    ProcessRequest::Signal { pid, signal } => supervisor.signal(tag, pid, signal),
                    ProcessRequest::Pause { turn } => supervisor.pause(tag, turn),
                    ProcessRequest::Resume { turn } => supervisor.resume(tag, turn)?,
                },
                // `receive` has recorded it.
                ToKeeper::RemoveAtExit(_) => {}
                ToKeeper::Interrupted => is_interrupted = true,
            }
        }
    }
}

/// Opens a handle to the test runner. Returns `None` if the runner is no longer the origin's
/// parent.
fn open_runner(runner: u32, origin: u32) -> Option<ProcessHandle> {
    let handle = ProcessHandle::open(runner).ok()?;
    (tree::ProcessTableEntry::read(origin)?.parent == runner).then_some(handle)
}
