//! The key `peer:lease:N` of database 0, which lists the tests that use database N.
//!
//! The marker outlasts a lost connection, so it protects a test that is paused and cannot connect
//! again. It never expires. Its value has one word for each test: `PID@HOST/TOKEN/LOCK` for one
//! that may still run, and `ended` for one that has left keys.
//!
//! Earlier releases keep a time in this key, and flush a database whose keys are older than that
//! time. So a marker must never be a number. A number that they have left counts as `ended`.

use std::fmt;
use std::hash::{BuildHasher, RandomState};

use rustix::system::uname;

use super::local_lock::LockId;

const ENDED_TEST_WORD: &str = "ended";

/// The name of the marker, and of the channel of the lease.
pub(super) fn lease_name(number: u16) -> String {
    format!("peer:lease:{number}")
}

/// The word with which one lease appears in a marker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LeaseHolder(String);

impl LeaseHolder {
    /// Returns a new word for this process, which holds `lock`.
    pub(super) fn new(lock: Option<LockId>) -> Self {
        let pid = std::process::id();
        let host = uname()
            .nodename()
            .to_string_lossy()
            .replace([' ', '/'], "-");
        let token = RandomState::new().hash_one(pid);
        let lock = lock.map(|lock| lock.to_string()).unwrap_or_default();
        Self(format!("{pid}@{host}/{token:016x}/{lock}"))
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    /// Says which process this is, as in "process 12 on build-3".
    pub(super) fn describe_process(&self) -> String {
        let process = self.0.split('/').next().unwrap_or_default();
        match process.split_once('@') {
            Some((pid, host)) => format!("process {pid} on {host}"),
            None => "an unknown process".to_owned(),
        }
    }

    /// Whether the test has ended for certain, given that this process has got `own_lock`.
    fn has_ended(&self, own_lock: Option<LockId>) -> bool {
        let is_time_of_earlier_release = self.0.parse::<u64>().is_ok();
        let had_own_lock = own_lock.is_some_and(|lock| self.0.ends_with(&format!("/{lock}")));
        self.0 == ENDED_TEST_WORD || is_time_of_earlier_release || had_own_lock
    }
}

/// The value of a marker. That of a missing one is empty.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LeaseMarker(Vec<LeaseHolder>);

impl LeaseMarker {
    pub(super) fn parse(value: &str) -> Self {
        let words = value.split_whitespace();
        Self(words.map(|word| LeaseHolder(word.to_owned())).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, holder: &LeaseHolder) -> bool {
        self.0.contains(holder)
    }

    pub(super) fn has_other_than(&self, holder: &LeaseHolder) -> bool {
        self.0.iter().any(|other| other != holder)
    }

    /// Returns a test that may still run, given that this process has got `own_lock`.
    pub(super) fn possibly_live_holder(&self, own_lock: Option<LockId>) -> Option<&LeaseHolder> {
        self.0.iter().find(|holder| !holder.has_ended(own_lock))
    }

    pub(super) fn remove(&mut self, holder: &LeaseHolder) {
        self.0.retain(|other| other != holder);
    }

    /// Records that a test has left keys. Another test in the same database then does not flush it.
    pub(super) fn add_ended_test(&mut self) {
        self.0.push(LeaseHolder(ENDED_TEST_WORD.to_owned()));
    }
}

impl fmt::Display for LeaseMarker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words: Vec<&str> = self.0.iter().map(LeaseHolder::as_str).collect();
        f.write_str(&words.join(" "))
    }
}
