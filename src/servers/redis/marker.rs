//! The key `peer:lease:N` of database 0, which lists the tests that use database N.
//!
//! The marker outlasts a lost connection, so it protects a test that is paused and cannot connect
//! again. It never expires. Its value has one word for each test: `PID@HOST/TOKEN/LOCK` for one
//! that may still run, and `ended` for one that has left keys.
//!
//! Earlier releases keep a time in this key, and flush a database whose keys are older than that
//! time. So a marker must never be a number. A number that they have left counts as `ended`.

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
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LeaseMarker(String);

impl LeaseMarker {
    pub(super) fn parse(value: &str) -> Self {
        Self(value.to_owned())
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    fn holders(&self) -> impl Iterator<Item = LeaseHolder> {
        let words = self.0.split_whitespace();
        words.map(|word| LeaseHolder(word.to_owned()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.holders().next().is_none()
    }

    pub(super) fn contains(&self, holder: &LeaseHolder) -> bool {
        self.holders().any(|other| other == *holder)
    }

    pub(super) fn has_other_than(&self, holder: &LeaseHolder) -> bool {
        self.holders().any(|other| other != *holder)
    }

    /// Returns a test that may still run, given that this process has got `own_lock`.
    pub(super) fn possibly_live_holder(&self, own_lock: Option<LockId>) -> Option<LeaseHolder> {
        self.holders().find(|holder| !holder.has_ended(own_lock))
    }

    pub(super) fn without(&self, holder: &LeaseHolder) -> Self {
        let others = self.holders().filter(|other| other != holder);
        let words: Vec<String> = others.map(|other| other.0).collect();
        Self(words.join(" "))
    }

    /// Records that a test has left keys. Another test in the same database then does not flush it.
    pub(super) fn add_ended_test(&mut self) {
        self.0 += &format!(" {ENDED_TEST_WORD}");
    }
}
