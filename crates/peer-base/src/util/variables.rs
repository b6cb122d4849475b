//! The table of the environment variables that users set, and the record of those that this process
//! has used.
//!
//! Both serve to tell the user of a variable that is set, but has no effect.

use std::sync::OnceLock;

use crate::util::mutex::Mutex;

/// What a variable needs in order to have an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prerequisite {
    /// A feature of the crate `peer`.
    Feature(&'static str),
    /// Another variable.
    Variable(&'static str),
    /// A test that does what the text says. The code that does it calls [`mark_used`].
    Test(&'static str),
}

#[derive(Debug)]
pub struct KnownVariable {
    pub name: &'static str,
    /// Whether it is either on or off.
    pub is_switch: bool,
    pub needs: &'static [Prerequisite],
}

/// Describes a variable that is either on or off.
const fn switch(name: &'static str, needs: &'static [Prerequisite]) -> KnownVariable {
    KnownVariable {
        name,
        is_switch: true,
        needs,
    }
}

/// Describes a variable that takes a number, a path or another text.
const fn value(name: &'static str, needs: &'static [Prerequisite]) -> KnownVariable {
    KnownVariable {
        name,
        is_switch: false,
        needs,
    }
}

const FAULTS: Prerequisite = Prerequisite::Feature("faults");
const HARNESS: Prerequisite = Prerequisite::Feature("harness");
const SERVERS: Prerequisite = Prerequisite::Feature("servers");
const NEMESIS: Prerequisite = Prerequisite::Test("runs a nemesis");

pub const KNOWN_VARIABLES: &[KnownVariable] = &[
    switch("PEER_BOOT_DEBUG", &[]),
    value("PEER_BUILD_PORTABLE", &[]),
    value("PEER_CAMPAIGN", &[FAULTS, NEMESIS]),
    value(
        "PEER_CRASH_STATE",
        &[
            FAULTS,
            Prerequisite::Test("reaches the exploration that saved the state"),
        ],
    ),
    value(
        "PEER_DEBUG",
        &[Prerequisite::Test(
            "starts a node whose name contains it (time limits are lifted anyway)",
        )],
    ),
    switch("PEER_DUMP_CORES", &[HARNESS]),
    value(
        "PEER_DUMP_CORES_LIMIT",
        &[HARNESS, Prerequisite::Variable("PEER_DUMP_CORES")],
    ),
    value("PEER_DUMP_DIR", &[HARNESS]),
    switch("PEER_FAIL_ON_SKIP", &[]),
    switch("PEER_FULL_REPORT", &[]),
    switch(
        "PEER_GUIDE",
        &[FAULTS, Prerequisite::Variable("PEER_CAMPAIGN")],
    ),
    value("PEER_HOST_TIMEOUT", &[Prerequisite::Feature("hosts")]),
    value("PEER_IP", &[]),
    value("PEER_JOBS", &[]),
    switch("PEER_KEEP_DIRS", &[]),
    // It has no effect, and is accepted because earlier releases read it.
    value("PEER_KNOWN_MESSAGES", &[]),
    value("PEER_NEMESIS", &[FAULTS, NEMESIS]),
    switch("PEER_NET_FILTER", &[FAULTS]),
    switch("PEER_OTP", &[]),
    value(
        "PEER_PLACEMENT",
        &[Prerequisite::Test(
            "starts a node that is free to run on any host",
        )],
    ),
    value(
        "PEER_PLACEMENT_ARGS",
        &[Prerequisite::Variable("PEER_PLACEMENT")],
    ),
    value("PEER_PLAIN_TIMETRAP", &[]),
    value("PEER_POSTGRES_BIN", &[SERVERS]),
    value("PEER_POSTGRES_URL", &[SERVERS]),
    value("PEER_REDIS_BIN", &[SERVERS]),
    value("PEER_REDIS_URL", &[SERVERS]),
    value(
        "PEER_SEED",
        &[Prerequisite::Test(
            "is shuffled, or has random faults or clients",
        )],
    ),
    value(
        "PEER_SHRINK",
        &[
            FAULTS,
            Prerequisite::Test("has `#[peer_test]` and runs a nemesis"),
        ],
    ),
    switch("PEER_STRICT", &[]),
    value("PEER_TIMETRAP_FACTOR", &[]),
    switch("PEER_TRACE", &[]),
];

static USED: Mutex<Vec<&str>> = Mutex::new(Vec::new());

/// Called at the first use of each variable, so that the other processes of the run learn of it.
pub static ON_USE: OnceLock<fn(&str)> = OnceLock::new();

/// Records that a test has met the [`Prerequisite::Test`] of this variable.
pub fn mark_used(name: &'static str) {
    let mut used = USED.lock();
    if used.contains(&name) {
        return;
    }
    used.push(name);
    drop(used);

    if let Some(on_use) = ON_USE.get() {
        on_use(name);
    }
}

pub fn is_used(name: &str) -> bool {
    USED.lock().contains(&name)
}
