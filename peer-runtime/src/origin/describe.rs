//! Describes a peer for the reader of a report.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::address;
use super::backtraces;
use super::erlang;
use super::incarnation::Incarnation;
use super::kind::PeerKind;
use super::pending_calls::CallInFlight;
use super::returned_error::{ReceivedError, ReturnedError};
use super::timeline::{Activity, ActivityKind};
use crate::api::options::StartOptions;
use crate::diag::node_id::NodeId;
use crate::diag::state::PeerState;
use crate::util::sanitize;
use crate::util::timeouts::{self, Deadline};

/// The lines of output in the description of a peer.
const LINES: usize = 20;
/// The most calls in flight in such a description, and the most barriers.
const SHOWN: usize = 5;

/// A peer at one moment, such as the failure of a test.
#[derive(Clone)]
pub(crate) struct Snapshot {
    peer: Arc<Incarnation>,
    state: PeerState,
    at: Instant,
    paused: bool,
    calls: Vec<CallInFlight>,
    last_err: Option<ReceivedError>,
    /// At which barriers it waited, and for how long.
    barriers: Vec<(String, Duration)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Description {
    pub(crate) id: NodeId,
    /// The full name, `name@host`.
    pub(crate) node: String,
    /// The process id, and the host if it is another machine.
    pub(crate) process: String,
    /// The state at that moment, and whether the peer was paused.
    pub(crate) state: String,
    pub(crate) is_running: bool,
    /// Why it crashed, if it did.
    pub(crate) crash: Option<String>,
    /// What only a crash dump has: its memory, and the stack of the thread that crashed.
    pub(crate) crash_details: String,
    pub(crate) calls: Vec<String>,
    /// The last function that returned an `Err`, and when.
    pub(crate) last_err: Option<String>,
    /// At which barriers it waited, and for how long.
    pub(crate) barriers: Vec<String>,
    pub(crate) command_line: String,
    /// The options that are not the defaults; `{}` if there are none.
    pub(crate) options: String,
    /// How to reach it, if its host has a network of its own.
    pub(crate) network: Option<String>,
    pub(crate) output: String,
}

impl Snapshot {
    pub(crate) fn of(peer: &Arc<Incarnation>) -> Self {
        let (state, paused, calls) = (peer.life.state(), peer.pause.is_paused(), peer.link.calls.in_flight());
        let last_err = peer.link.calls.last_err();
        Self { state, at: Instant::now(), paused, calls, last_err, barriers: Vec::new(), peer: Arc::clone(peer) }
    }

    /// The state at that moment, even if the origin learned of it later.
    fn state(&self) -> PeerState {
        self.peer.life.ended_by(self.at).map_or_else(|| self.state.clone(), PeerState::Down)
    }

    /// Asks where the async functions wait that it runs: their names, and the places.
    pub(crate) fn places(&self, deadline: Deadline) -> Vec<(String, String)> {
        let may_run = !self.calls.is_empty() || self.peer.history.has_cast.load(Ordering::Relaxed);
        if !may_run || self.state() != PeerState::Running {
            return Vec::new();
        }
        let places = if self.peer.identity.kind == PeerKind::Erlang { erlang::places } else { backtraces::places };
        places(&self.peer, deadline)
    }

    /// Asks whether its program has caught its last panic at this place. One that is down has not.
    pub(crate) fn has_caught(&self, location: &str, deadline: Deadline) -> bool {
        self.state() == PeerState::Running && backtraces::is_caught(&self.peer, location, deadline)
    }

    /// Asks for the backtrace of its panic with this number. Empty if it does not answer.
    pub(crate) fn backtrace(&self, panic: u64, deadline: Deadline) -> String {
        if self.state() == PeerState::Running {
            backtraces::of_panic(&self.peer, panic, deadline)
        } else {
            String::new()
        }
    }

    /// Asks for the stacks of its threads.
    pub(crate) fn copied_stacks(&self, deadline: Deadline) -> Vec<u8> {
        backtraces::stacks(&self.peer, deadline)
    }

    /// Its name, if its stacks can be understood here, and its process id, if it runs on this machine. `None` if the test
    /// has paused it.
    pub(crate) fn process(&self) -> Option<(String, Option<u32>)> {
        let is_here = self.peer.process.is_here();
        let is_known =
            if is_here { address::check_here(&self.peer, "look").is_ok() } else { self.peer.link.same_build() };
        let is_running = is_known && !self.paused && self.state() == PeerState::Running;
        is_running.then(|| (self.name().to_owned(), is_here.then(|| self.peer.identity.os_pid())))
    }

    /// The id of its process, if that is on this machine and has not ended.
    pub(crate) fn local_pid(&self) -> Option<u32> {
        address::local_pid(&self.peer).filter(|_| !self.peer.process.has_ended())
    }

    /// The last error that one of its remote functions has returned, if anything in it can be recognised in a text.
    pub(crate) fn returned_error(&self) -> Option<ReturnedError> {
        self.last_err.as_ref()?.decode()
    }

    /// Whether it is the peer `name`, and its process of the time `at` has crashed by the time `until`.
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

    /// The functions that were called and had not returned.
    pub(crate) fn called(&self) -> impl Iterator<Item = &str> {
        self.calls.iter().map(|call| &*call.function)
    }

    /// What it did from `since` to that moment, oldest first.
    pub(crate) fn activities(&self, since: Instant) -> Vec<Activity> {
        let mut all = self.peer.history.all();
        // The others are among the calls of that moment.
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

    /// What a bundle needs to find its files.
    #[cfg(feature = "harness")]
    pub(crate) fn footprint(&self) -> super::footprint::Footprint {
        super::footprint::Footprint::of(&self.peer, self.state(), self.at)
    }

    /// Says how tracing may have changed its behaviour.
    pub(crate) fn tracing_remark(&self) -> Option<String> {
        Some(format!("{}: {}", self.id(), self.peer.process.tracing_remark()?))
    }

    /// Whether it waits for other nodes.
    pub(crate) fn is_at_barrier(&self) -> bool {
        !self.barriers.is_empty()
    }

    /// The state, and what it is doing, in one line.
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
            // The origin does not know what a program does.
            PeerState::Running if doing.is_empty() && !self.paused && self.peer.identity.kind.dialect().is_some() => {
                format!("{state}, idle")
            }
            _ => state + &doing,
        }
    }

    /// The moment that it shows.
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
        let state = self.state();
        let paused = self.paused && !matches!(state, PeerState::Down(_));
        let calls = first(self.calls.iter().map(|CallInFlight { function, time, has_caller }| {
            let more = if *has_caller { "" } else { ", its caller has stopped waiting" };
            doing_for(function, *time) + more
        }));
        let barriers = first(self.barriers.iter().map(|(name, time)| doing_for(name, *time)));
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
        // The name is a part of `node`.
        options: sanitize::without_cookies(&StartOptions { name: None, ..(*peer.identity.given).clone() }.to_string()),
        network: address::loopback_hint(peer),
        output: peer.console.tail().lines(LINES),
    }
}

impl Description {
    /// The label, if it has one, and the full name.
    pub(crate) fn title(&self) -> String {
        self.id.label.as_ref().map_or_else(|| self.node.clone(), |label| format!("{label} {}", self.node))
    }

    /// The description without the output, and for a running peer without the command line.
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

fn doing_for(name: &str, time: Duration) -> String {
    format!("`{name}`, for {}", timeouts::tenths(time))
}

/// The first [`SHOWN`], and the number of the others.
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
