//! What the report of each case should name. The cases are model-labelled, from their source and
//! before any report.

use std::fs;
use std::path::Path;

use Kind::{Bug, Hang, Healthy};

use crate::rule::{Kind, Labels};

pub struct Case {
    pub name: &'static str,
    pub kind: Kind,
    /// The name in the comments `planted: NAME` and `waits: NAME`, which mark the fault and its
    /// endless waits.
    marker: Option<&'static str>,
    /// Parts of the log messages that show the fault.
    messages: &'static [&'static str],
}

pub const CASES: [Case; 20] = [
    faulty(
        "bugs::a_follower_catches_up",
        Bug,
        "frame",
        &["oversized frame"],
    ),
    faulty("bugs::a_deleted_key_stays_deleted", Bug, "tombstone", &[]),
    faulty(
        "bugs::many_short_connections_are_served",
        Bug,
        "leak",
        &["Too many open files"],
    ),
    faulty(
        "bugs::an_increment_counts_once",
        Bug,
        "resend",
        &["sending the request again"],
    ),
    faulty(
        "bugs::all_keys_survive_a_restart",
        Bug,
        "order",
        &["loading snapshot-8"],
    ),
    faulty(
        "bugs::a_rolling_restart_keeps_the_values",
        Bug,
        "length",
        &["malformed record"],
    ),
    faulty(
        "settings::the_old_primary_rejoins",
        Bug,
        "password",
        &["NOAUTH"],
    ),
    faulty(
        "settings::a_subscriber_gets_every_frame",
        Bug,
        "buffer",
        &["output buffer limits"],
    ),
    faulty("settings::jobs_outlast_a_full_cache", Bug, "eviction", &[]),
    faulty(
        "settings::a_message_reaches_every_server",
        Bug,
        "name",
        &[
            "Rejecting connection, cluster name",
            "Cluster Name Conflict",
            "cluster name from remote server conflicts",
        ],
    ),
    faulty("hangs::a_write_succeeds_during_a_scan", Hang, "reread", &[]),
    faulty("hangs::a_backup_has_all_data", Hang, "pipe", &[]),
    faulty("hangs::two_members_accept_writes", Hang, "quorum", &[]),
    faulty("hangs::a_purge_removes_its_keys", Hang, "select", &[]),
    healthy("healthy::a_wrong_expectation"),
    healthy("healthy::too_short_a_time_out"),
    healthy("healthy::a_forgotten_restart"),
    healthy("healthy::a_wait_for_the_wrong_line"),
    healthy("healthy::a_write_to_the_wrong_node"),
    healthy("healthy::a_subscription_after_the_message"),
];

const fn faulty(
    name: &'static str,
    kind: Kind,
    marker: &'static str,
    messages: &'static [&'static str],
) -> Case {
    Case {
        name,
        kind,
        marker: Some(marker),
        messages,
    }
}

const fn healthy(name: &'static str) -> Case {
    Case {
        name,
        kind: Healthy,
        marker: None,
        messages: &[],
    }
}

impl Case {
    pub fn labels(&self) -> Labels {
        Labels {
            places: self.marker.map(places).unwrap_or_default(),
            messages: self.messages,
        }
    }
}

/// The `file.rs:LINE` of each line with this marker.
fn places(marker: &str) -> Vec<String> {
    let comments = ["planted", "waits"].map(|word| format!("// {word}: {marker}"));
    let mut places = Vec::new();
    for folder in ["src/bin/tally", "tests/cases"] {
        for file in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)).unwrap() {
            let file = file.unwrap();
            for (number, line) in (1..).zip(fs::read_to_string(file.path()).unwrap().lines()) {
                if comments.iter().any(|comment| line.ends_with(comment)) {
                    places.push(format!("{}:{number}", file.file_name().display()));
                }
            }
        }
    }
    assert!(!places.is_empty(), "no line has the marker `{marker}`");
    places
}
