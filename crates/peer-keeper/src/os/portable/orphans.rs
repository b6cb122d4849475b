//! Finds the descendants of peers by scanning all processes. A descendant is either in the peer's
//! session, or has the peer's tag in its environment. The scan is needed because this back end has
//! no child subreaper.
//!
//! A descendant survives if it leaves the peer's session and also loses the variable `PEER_TAGS`,
//! which macOS hides in some system programs. A program that forks all the time may survive, too.
//! So do all programs if the origin and the keeper are killed together.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::{Duration, Instant};
use std::{env, io, thread};

use peer_base::util::timeouts::STOP_POLL;
use rustix::process::{Signal, kill_process_group};

use crate::os::process_tag::{self, ProcessTag};
use crate::os::processes::{self, Seen};

/// The environment variable that lists the tags of all peers among a process's ancestors, each
/// followed by a comma. There can be several tags, since a peer may start peers of its own.
pub(super) const TAGS: &str = "PEER_TAGS";
/// How long to wait for a process to finish `exec`, after which its environment can be read.
const LOADING: Duration = Duration::from_secs(1);
/// The maximum number of times that one search lists all processes. One listing is not enough: a
/// listed process may start a child and exit before it is read.
const LISTINGS: usize = 50;

pub(crate) struct Orphans {
    /// The keeper's start time. An older process cannot be a descendant of the keeper.
    since: u64,
    /// Each peer's pid and start time, by tag. The pid is also the id of the peer's session.
    peers: HashMap<ProcessTag, (u32, Option<u64>)>,
    /// The processes that the latest search found, with their tags. A process keeps the tag with
    /// which it was first found.
    known: BTreeMap<u32, (Seen, Option<ProcessTag>)>,
}

impl Orphans {
    pub(crate) fn adopt() -> io::Result<Self> {
        let own = Seen::read(std::process::id())
            .ok_or_else(|| io::Error::other("cannot read the process table"))?;
        Ok(Self {
            since: own.started,
            peers: HashMap::new(),
            known: BTreeMap::new(),
        })
    }

    pub(crate) fn track(&mut self, pid: u32, tag: ProcessTag) {
        self.peers
            .insert(tag, (pid, Seen::read(pid).map(|peer| peer.started)));
    }

    pub(crate) fn untrack(&mut self, tag: ProcessTag) {
        self.peers.remove(&tag);
    }

    /// Lists the roots of the process trees that belong to peers.
    pub(crate) fn list(&mut self) -> Vec<u32> {
        if self.peers.is_empty() {
            return Vec::new();
        }
        self.search();
        let own = std::process::id();
        let is_covered = |pid| {
            self.known
                .get(&pid)
                .is_some_and(|(seen, tag)| tag.is_some() && !seen.has_ended())
        };
        let tagged = self
            .known
            .values()
            .filter(|(_, tag)| tag.is_some())
            .map(|(seen, _)| seen);
        tagged
            .filter(|seen| seen.parent == own || !seen.has_ended() && !is_covered(seen.parent))
            .map(|seen| seen.pid)
            .collect()
    }

    pub(crate) fn tag(&mut self, pid: u32) -> Option<ProcessTag> {
        self.known.get(&pid)?.1
    }

    pub(crate) fn reaped(&mut self, pid: u32) {
        self.known.remove(&pid);
    }

    fn search(&mut self) {
        let (before, mut listed) = (std::mem::take(&mut self.known), HashSet::new());
        for _ in 0..LISTINGS {
            let new: Vec<u32> = processes::all().filter(|pid| listed.insert(*pid)).collect();
            if new.is_empty() {
                break;
            }
            for seen in new
                .into_iter()
                .filter_map(Seen::read)
                .filter(|seen| seen.started >= self.since)
            {
                let earlier = before
                    .get(&seen.pid)
                    .filter(|(earlier, _)| earlier.started == seen.started);
                let tag = earlier.map_or_else(|| self.identify(&seen), |(_, tag)| *tag);
                self.known.insert(seen.pid, (seen, tag));
            }
        }
    }

    fn identify(&self, seen: &Seen) -> Option<ProcessTag> {
        // A matching session id is not enough. Once the peer's session is empty, an unrelated
        // process may get the same pid and start a session with the same id.
        let is_reused =
            |pid, started| Seen::read(pid).is_some_and(|now| Some(now.started) != started);
        let peer = self
            .peers
            .iter()
            .find(|(_, (pid, started))| *pid == seen.session && !is_reused(*pid, *started));
        peer.map(|(tag, _)| *tag).or_else(|| {
            tags(seen.pid)
                .into_iter()
                .find(|tag| self.peers.contains_key(tag))
        })
    }
}

/// Returns the `PEER_TAGS` variable for a new peer, as `NAME=value`.
pub(super) fn variable(tag: ProcessTag) -> String {
    format!("{TAGS}={}{tag},", env::var(TAGS).unwrap_or_default())
}

fn tags(pid: u32) -> Vec<ProcessTag> {
    let begin = Instant::now();
    let environment = loop {
        match processes::environment(pid) {
            // Poll, since no event reports that an `exec` has finished.
            None if begin.elapsed() < LOADING && Seen::read(pid).is_some() => {
                thread::park_timeout(STOP_POLL)
            }
            read => break read.unwrap_or_default(),
        }
    };
    let value = environment
        .iter()
        .find_map(|variable| variable.strip_prefix(TAGS.as_bytes())?.strip_prefix(b"="));
    String::from_utf8_lossy(value.unwrap_or_default())
        .split(',')
        .filter_map(|tag| tag.parse().ok())
        .collect()
}

pub fn listed_children(_: u32) -> Option<Vec<u32>> {
    None
}

pub fn has_tag(pid: u32, wanted: &HashSet<ProcessTag>) -> bool {
    tags(pid).iter().any(|tag| wanted.contains(tag))
}

pub fn new_tag(number: u64) -> ProcessTag {
    process_tag::make(number, None)
}

pub fn is_below_a_peer() -> bool {
    env::var_os(TAGS).is_some()
}

/// Kills the process group of a peer whose keeper is lost. A search by tag would miss a server that
/// overwrites its environment.
pub fn kill_unkept(peer: u32) {
    // Fails if the group is empty.
    let _ = processes::pid(peer).map(|group| kill_process_group(group, Signal::KILL));
}
