//! Describes a peer for the reader of a report.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use peer_base::diag::node_id::NodeId;
use peer_base::util::sanitize;
use peer_base::util::timeouts::{self, Deadline};

use super::address;
use super::backtraces;
use super::erlang;
use super::incarnation::Incarnation;
use super::kind::PeerKind;
use super::pending_calls::CallInFlight;
use super::returned_error::{ReceivedError, ReturnedError};
use super::timeline::{Activity, ActivityKind};
use crate::api::options::StartOptions;
use crate::diag::state::PeerState;
use crate::os::stack_copy::ProcessCopy;

/// Number of output lines in the description of a peer.
const LINES: usize = 20;
/// Maximum number of calls in flight, and of barriers, that the description of a peer lists.
const SHOWN: usize = 5;

/// The state of a peer at one moment, for example when a test failed.
#[derive(Clone)]
pub(crate) struct Snapshot {
    peer: Arc<Incarnation>,
    state: PeerState,
    at: Instant,
    paused: bool,
    calls: Vec<CallInFlight>,
    last_err: Option<ReceivedError>,
    /// The barriers at which the peer was waiting, and for how long.
    barriers: Vec<(String, Duration)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Description {
    pub(crate) id: NodeId,
    /// The full name, `name@host`.
    pub(crate) node: String,
    /// The process id, and the host if it is another machine.
    pub(crate) process: String,
    /// The state of the peer at the time of the snapshot, and whether the peer was paused.
    pub(crate) state: String,
    pub(crate) is_running: bool,
    /// Why the peer crashed, if it did.
    pub(crate) crash: Option<String>,
    /// Details that appear only in a crash dump: the peer's memory, and the stack of the thread that crashed.
    pub(crate) crash_details: String,
    pub(crate) calls: Vec<String>,
    /// The last remote function that returned an `Err`, and how long ago it returned.
    pub(crate) last_err: Option<String>,
    /// The barriers at which the peer was waiting, and for how long.
    pub(crate) barriers: Vec<String>,
    pub(crate) command_line: String,
    /// The options that are not the defaults; `{}` if there are none.
    pub(crate) options: String,
    /// A hint on how to reach the peer, if its host has its own network.
    pub(crate) network: Option<String>,
    pub(crate) output: String,
}

impl Snapshot {
    pub(crate) fn of(peer: &Arc<Incarnation>) -> Self {
        let (state, paused, calls) = (peer.life.state(), peer.pause.is_paused(), peer.link.calls.in_flight());
        let last_err = peer.link.calls.last_err();
        Self { state, at: Instant::now(), paused, calls, last_err, barriers: Vec::new(), peer: Arc::clone(peer) }
    }

    /// Returns the state at the time of the snapshot, including an exit that the origin learned of only later.
    fn state(&self) -> PeerState {
        self.peer.life.ended_by(self.at).map_or_else(|| self.state.clone(), PeerState::Down)
    }

    /// Asks the peer where its running async functions are waiting. Returns the name and the source location of each
    /// function.
    pub(crate) fn places(&self, deadline: Deadline) -> Vec<(String, String)> {
        let may_run = !self.calls.is_empty() || self.peer.history.has_cast.load(Ordering::Relaxed);
        if !may_run || self.state() != PeerState::Running {
            return Vec::new();
        }
        let places = if self.peer.identity.kind == PeerKind::Erlang { erlang::places } else { backtraces::places };
        places(&self.peer, deadline)
    }

    /// Asks the peer whether its program has caught the most recent panic at this source location. Returns `false` if
    /// the peer is down.
    pub(crate) fn has_caught(&self, location: &str, deadline: Deadline) -> bool {
        self.state() == PeerState::Running && backtraces::is_caught(&self.peer, location, deadline)
    }

    /// Asks the peer for the backtrace of the panic with this number. Returns an empty string if the peer does not
    /// answer.
    pub(crate) fn backtrace(&self, panic: u64, deadline: Deadline) -> String {
        if self.state() == PeerState::Running {
            backtraces::of_panic(&self.peer, panic, deadline)
        } else {
            String::new()
        }
    }

    /// Asks the peer for the stacks of its threads.
    pub(crate) fn copied_stacks(&self, deadline: Deadline) -> Option<ProcessCopy> {
        backtraces::stacks(&self.peer, deadline)
    }

    /// Returns the peer's name and, if the peer runs on this machine, its process id. Returns `None` if the origin
    /// cannot interpret the peer's stacks, or if the peer is paused or not running.
    pub(crate) fn process(&self) -> Option<(String, Option<u32>)> {
        let is_here = self.peer.process.is_here();
        let is_known =
            if is_here { address::check_here(&self.peer, "look").is_ok() } else { self.peer.link.same_build() };
        let is_running = is_known && !self.paused && self.state() == PeerState::Running;
        is_running.then(|| (self.name().to_owned(), is_here.then(|| self.peer.identity.os_pid())))
    }

    /// Returns the peer's process id, if the process runs on this machine and has not exited.
    pub(crate) fn local_pid(&self) -> Option<u32> {
        address::local_pid(&self.peer).filter(|_| !self.peer.process.has_ended())
    }

    /// Returns the last error that a remote function of the peer returned, provided that the error has content that
    /// could be recognised in a failure message.
    pub(crate) fn returned_error(&self) -> Option<ReturnedError> {
        self.last_err.as_ref()?.decode()
    }

    /// Whether this peer is named `name`, and the process that it was running at time `at` had crashed by time `until`.
    pub(crate) fn crashed_between(&self, name: &str, at: Instant, until: Instant) -> bool {
        let has_crashed = || match at < self.peer.identity.since {
            true => self.peer.history.crashed_after(at),
            false => self.peer.has_crashed() && self.peer.life.unexpected.get().is_some_and(|exit| exit.at <= until),
        };
        &*self.peer.identity.name == name && has_crashed()
    }

    pub(crate) fn at_barriers(mut self, barriers: Vec<(String, Duration)>) -> Self {
        self.barriers = barriers;
        self
    }

    /// Returns the names of the functions whose calls were in flight at the time of the snapshot.
    pub(crate) fn called(&self) -> impl Iterator<Item = &str> {
        self.calls.iter().map(|call| &*call.function)
    }

    /// Returns the peer's activities between `since` and the time of the snapshot, oldest first.
    pub(crate) fn activities(&self, since: Instant) -> Vec<Activity> {
        let mut all = self.peer.history.all();
        // Drop the activities that finished after the snapshot. Those that were in flight are added from `self.calls`.
        all.retain(|activity| activity.since + activity.took <= self.at);
        all.extend(self.calls.iter().map(|CallInFlight { function, time, .. }| Activity {
            kind: ActivityKind::Call,
            name: Arc::clone(function),
            since: self.at.checked_sub(*time).unwrap_or(self.at),
            took: *time,
        }));
        all.retain(|activity| activity.since + activity.took >= since);
        all.sort_by_key(|activity| activity.since);
        all
    }

    /// Returns the information that a bundle needs to find the peer's files.
    #[cfg(feature = "harness")]
    pub(crate) fn footprint(&self) -> super::footprint::Footprint {
        super::footprint::Footprint::of(&self.peer, self.state(), self.at)
    }

    /// Returns a remark on how tracing may have changed the peer's behaviour.
    pub(crate) fn tracing_remark(&self) -> Option<String> {
        Some(format!("{}: {}", self.id(), self.peer.process.tracing_remark()?))
    }

    /// Whether the peer is waiting at a barrier for other nodes.
    pub(crate) fn is_at_barrier(&self) -> bool {
        !self.barriers.is_empty()
    }

    /// Describes the peer's state and current activity in one line.
    pub(crate) fn doing(&self) -> String {
        let Description { state, barriers, calls, .. } = self.description();
        let at = barriers.iter().map(|barrier| format!(", at barrier {barrier}"));
        let doing: String = at.chain(calls.iter().map(|call| format!(", in call {call}"))).collect();
        match self.state() {
            PeerState::Booting => {
                format!(
                    "{state}, for {}{doing}",
                    timeouts::tenths(self.at.saturating_duration_since(self.peer.identity.since))
                )
            }
            // Only a node can be reported as idle, because the origin does not know what a program is doing.
            PeerState::Running if doing.is_empty() && !self.paused && self.peer.identity.kind.dialect().is_some() => {
                format!("{state}, idle")
            }
            _ => state + &doing,
        }
    }

    /// Returns the time at which the snapshot was taken.
    pub(crate) fn at(&self) -> Instant {
        self.at
    }

    pub(crate) fn name(&self) -> &str {
        &self.peer.identity.name
    }

    pub(crate) fn id(&self) -> NodeId {
        self.peer.identity.id()
    }

    pub(crate) fn node(&self) -> String {
        self.peer.identity.node()
    }

    pub(crate) fn description(&self) -> Description {
        self.description_with_places(|_| None)
    }

    /// Describes the peer. For the function name of each listed call, `place_of` returns where the call is waiting.
    pub(crate) fn description_with_places<'a>(&self, mut place_of: impl FnMut(&str) -> Option<&'a str>) -> Description {
        let state = self.state();
        let paused = self.paused && !matches!(state, PeerState::Down(_));
        let calls = first(self.calls.iter().map(|CallInFlight { function, time, has_caller }| {
            let more = if *has_caller { "" } else { ", its caller has stopped waiting" };
            doing_for(function, place_of(function), *time) + more
        }));
        let barriers = first(self.barriers.iter().map(|(name, time)| doing_for(name, None, *time)));
        let last_err = self.last_err.as_ref().filter(|error| error.is_result()).map(|error| {
            format!("`{}`, {} ago", error.function, timeouts::tenths(self.at.saturating_duration_since(error.at)))
        });
        Description { calls, last_err, barriers, ..describe(&self.peer, &state, if paused { ", paused" } else { "" }) }
    }
}

/// Shows the description, in several lines.
impl fmt::Display for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.description(), f)
    }
}

/// The command line, quoted for a shell.
pub(super) fn command_line(peer: &Incarnation) -> String {
    let words: Vec<_> = peer.identity.command_line.iter().map(|part| quote(&part.to_string_lossy())).collect();
    sanitize::without_cookies(&words.join(" "))
}

/// Describes a peer in this `state`, without its calls and barriers. `more` is appended to the state.
pub(super) fn describe(peer: &Incarnation, state: &PeerState, more: &str) -> Description {
    let host = address::other_host(peer).map(|host| format!(" on {host}")).unwrap_or_default();
    Description {
        id: peer.identity.id(),
        node: peer.identity.node(),
        process: format!("os pid {}{host}", peer.identity.os_pid()),
        state: format!("{state}{more}"),
        is_running: *state == PeerState::Running,
        crash: match state {
            PeerState::Down(reason) if peer.has_crashed() => Some(peer.explain(reason)),
            _ => None,
        },
        crash_details: peer.crash_site.details(),
        calls: Vec::new(),
        last_err: None,
        barriers: Vec::new(),
        command_line: command_line(peer),
        // Omit the option `name`, because the field `node` already contains the name.
        options: sanitize::without_cookies(&StartOptions { name: None, ..(*peer.identity.given).clone() }.to_string()),
        network: address::loopback_hint(peer),
        output: peer.console.tail().lines(LINES),
    }
}

impl Description {
    /// Returns the peer's full name, preceded by its label if it has one.
    pub(crate) fn title(&self) -> String {
        self.id.label.as_ref().map_or_else(|| self.node.clone(), |label| format!("{label} {}", self.node))
    }

    /// Returns the description without the peer's output. For a running peer, the command line is omitted too.
    pub(crate) fn head(&self) -> String {
        let Self { process, state, command_line, options, calls, last_err, barriers, .. } = self;
        let barriers = barriers.iter().map(|barrier| format!("  at barrier:   {barrier}\n"));
        let calls = calls.iter().map(|call| format!("  in call:      {call}\n"));
        let last_err = last_err.iter().map(|call| format!("  last `Err`:   {call}\n"));
        let doing: String = barriers.chain(calls).chain(last_err).collect();
        let options = if options == "{}" { String::new() } else { format!("  options:      {options}\n") };
        let command = if self.is_running { String::new() } else { format!("  command line: {command_line}\n") };
        let network = self.network.as_ref().map(|hint| format!("  network:      {hint}\n")).unwrap_or_default();
        format!("{} ({process}): {state}\n{doing}{command}{options}{network}", self.title())
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.head())?;
        if self.output.is_empty() {
            return Ok(());
        }
        f.write_str("  last output:\n")?;
        self.output.lines().try_for_each(|line| writeln!(f, "    | {line}"))
    }
}

fn doing_for(name: &str, place: Option<&str>, time: Duration) -> String {
    let place = place.map(|place| format!(" {place}")).unwrap_or_default();
    format!("`{name}`{place}, for {}", timeouts::tenths(time))
}

/// Returns the first [`SHOWN`] items, followed by a count of the omitted items.
fn first(all: impl ExactSizeIterator<Item = String>) -> Vec<String> {
    let others = all.len().saturating_sub(SHOWN);
    let mut first: Vec<String> = all.take(SHOWN).collect();
    if others > 0 {
        first.push(format!("and {others} more"));
    }
    first
}

fn quote(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./=:,@%+".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}
