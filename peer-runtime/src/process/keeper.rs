//! The keeper: the process between an origin and its peers, and the parent of all peers.
//!
//! It spawns the processes that the origin requests, and reports how they end. It inherits orphans, so everything that
//! a peer starts stays below it. When the origin ends, for whatever reason, the keeper ends everything below itself.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::diag::panic;
use crate::os::tree;
use crate::os::{self, Orphans, ProcessHandle, Start};
use crate::protocol::wire::keeper::{FromKeeper, ProcessRequest, ToKeeper};
use crate::util::timeouts::UNLIMITED;

mod origin_socket;
mod spawn;
mod supervisor;

use origin_socket::{OriginSocket, Received, Request};
use supervisor::Supervisor;

/// From the end of an origin's test runner until the keeper kills the origin, unless the origin reports an interrupt.
const RUNNER_GONE: Duration = Duration::from_millis(500);
/// From the end of an origin's test runner until the keeper kills an origin that reported an interrupt and ends in
/// order; more than its nested cleanup takes.
const RUNNER_INTERRUPTED: Duration = Duration::from_secs(30);

/// The descriptors below this one are the standard ones.
const FIRST_FREE: u32 = 3;

const MOST_URGENT: i32 = -20;

/// Serves the origin, whose socket is standard input, and ends with it.
pub(crate) fn serve(start: &Start) -> ! {
    if let Err(error) = begin(start) {
        // Fails if the origin has ended.
        let unable = FromKeeper::Unable { why: error.to_string() };
        let _ = OriginSocket::take_stdin().and_then(|mut socket| socket.send(&unable));
    }
    os::exit_now(0)
}

/// Sets this process up as a keeper, and serves until the origin ends. The error says why it cannot be a keeper.
fn begin(start: &Start) -> io::Result<()> {
    let with = |what: &'static str| move |error| io::Error::other(format!("{what}: {error}"));
    os::close_from(start, FIRST_FREE);
    let signals = os::block_signals(start).map_err(with("signalfd"))?;
    // An interrupt at the origin's terminal must not end this process.
    rustix::process::setsid().map_err(io::Error::from).map_err(with("setsid"))?;
    let orphans = Orphans::adopt()?;
    let origin = std::os::unix::process::parent_id();
    let handle = ProcessHandle::open(origin).map_err(with(ProcessHandle::FACILITY))?;
    let nice = raise_priority().map_err(with("getpriority"))?;
    let mut supervisor = Supervisor::new(OriginSocket::take_stdin()?, signals, orphans, nice);
    let served = catch_unwind(AssertUnwindSafe(|| run(&mut supervisor, &handle, origin)));
    if let Err(error) = served.unwrap_or_else(|payload| Err(io::Error::other(panic::message(&*payload)))) {
        // Fails if the origin has ended.
        let _ = supervisor.socket.send(&FromKeeper::Unable { why: error.to_string() });
    }
    supervisor.end_all();
    Ok(())
}

/// Takes the highest priority, and returns the previous nice value.
///
/// A process that keeps forking takes many shares of the processors. The keeper needs enough of them to end it.
fn raise_priority() -> io::Result<i32> {
    let before = rustix::process::getpriority_process(None)?;
    os::set_session_priority(MOST_URGENT);
    // Often fails for lack of permission.
    let _ = rustix::process::setpriority_process(None, MOST_URGENT);
    Ok(before)
}

fn run(supervisor: &mut Supervisor, handle: &ProcessHandle, origin: u32) -> io::Result<()> {
    let mut runner: Option<ProcessHandle> = None;
    let mut runner_gone: Option<Instant> = None;
    let mut is_interrupted = false;
    loop {
        let grace = if is_interrupted { RUNNER_INTERRUPTED } else { RUNNER_GONE };
        let left = runner_gone.map_or(UNLIMITED, |at| grace.saturating_sub(at.elapsed()));
        let limit = supervisor.poll_children()?.min(left);
        let (socket, signals) = supervisor.awaited();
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
            // Kills the origin only if no request is left to read: one may report an interrupt, which extends the time.
            if left.is_zero() {
                return handle.signal(Signal::KILL);
            }
            continue;
        }
        let requests = match supervisor.socket.receive()? {
            Received::Nothing => continue,
            Received::End => return Ok(()),
            Received::Some(requests) => requests,
        };
        for Request { message, descriptors } in requests {
            match message {
                ToKeeper::Keep { origin: pid, runner: None } if pid == origin => {}
                ToKeeper::Keep { origin: pid, runner: Some(pid_of_runner) } if pid == origin => {
                    runner = open_runner(pid_of_runner, origin);
                    if runner.is_none() {
                        return handle.signal(Signal::KILL);
                    }
                }
                // The origin is not the parent of this process.
                ToKeeper::Keep { .. } => return Ok(()),
                ToKeeper::Spawn(spawn) => supervisor.spawn(&spawn, descriptors)?,
                ToKeeper::Process { tag, request } => match request {
                    ProcessRequest::Release => supervisor.release(tag),
                    // On this machine the origin looks at its processes itself.
                    ProcessRequest::Examine(_) => {}
                    ProcessRequest::Kill => supervisor.kill(tag),
                    ProcessRequest::Signal { pid, signal } => supervisor.signal(tag, pid, signal.native()),
                    ProcessRequest::Pause { turn } => supervisor.pause(tag, turn),
                    ProcessRequest::Resume { turn } => supervisor.resume(tag, turn)?,
                },
                ToKeeper::Interrupted => is_interrupted = true,
            }
        }
    }
}

/// Opens the runner above the origin, if the origin is still its child.
fn open_runner(runner: u32, origin: u32) -> Option<ProcessHandle> {
    let handle = ProcessHandle::open(runner).ok()?;
    (tree::Seen::read(origin)?.parent == runner).then_some(handle)
}
