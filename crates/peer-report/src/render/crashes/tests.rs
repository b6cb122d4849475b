use std::time::Duration;

use peer_base::diag::node_id::NodeId;

use super::*;
use crate::facts::description::PeerDescription;
use crate::facts::line::LineKind;

fn crash(name: &str, number: usize, core: Option<Core>) -> Crash {
    let node = PeerDescription {
        id: NodeId::named(name),
        nickname: name.to_owned(),
        node: format!("{name}@host"),
        process: "os pid 7".to_owned(),
        state: "down".to_owned(),
        is_running: false,
        has_started: true,
        has_hung: false,
        crash: Some("killed by signal 11".to_owned()),
        crash_location: None,
        crash_frames: Vec::new(),
        crash_details: String::new(),
        calls: Vec::new(),
        last_err: None,
        barriers: Vec::new(),
        command_line: name.to_owned(),
        options: "{}".to_owned(),
        network: None,
        output: String::new(),
        activities: Vec::new(),
        limits: None,
        is_foreign: false,
    };
    let start = Duration::from_secs(number as u64);
    Crash {
        node,
        number,
        at: start,
        lifetime: start..=start + Duration::from_millis(900),
        core,
    }
}

fn stored() -> Option<Core> {
    Some(Core::Stored(StoredCore {
        files: Vec::new(),
        source: None,
        lost_binaries: Vec::new(),
        crashing_frame: None,
    }))
}

fn missing() -> Option<Core> {
    Some(Core::Missing("the reason".to_owned()))
}

#[test]
fn each_crash_has_files_of_its_own() {
    let crashes = [
        crash("kv", 1, None),
        crash("kv", 2, missing()),
        crash("../db", 1, stored()),
    ];
    let listed = list(&crashes);

    assert_eq!(listed[1].dump_file, "crash_dump.2.kv.txt");
    assert!(!listed[2].dump_file.contains('/'));
    let paths: Vec<_> = listed.iter().map(ListedCrash::core_path).collect();
    assert_eq!(paths, [None, None, Some("cores/2/core".to_owned())]);
}

#[test]
fn a_report_names_each_core_file_and_the_skipped_crashes() {
    let crashes = [
        crash("kv", 1, stored()),
        crash("db", 1, missing()),
        crash("kv", 9, None),
    ];
    let expected = [
        "core file of `kv`, crash 1: cores/1/core; in the directory of the bundle, run \
         `gdb -x cores/1/open.gdb`",
        "core file of `db`: none; the reason",
        "`kv` has crashed so often that the bundle skips from its crash 1 to crash 9",
    ];

    assert_eq!(report_comments(&crashes, true), expected);
    assert_eq!(report_comments(&crashes[1..2], false), [""; 0]);
}

#[test]
fn a_dump_has_only_the_output_of_its_own_process() {
    let line = |node: &str, millis, text: &str| Line {
        node: node.to_owned(),
        at: Duration::from_millis(millis),
        text: text.into(),
        is_shown: false,
        kind: LineKind::Output,
    };
    let output = [
        line("kv", 1_500, "first process"),
        line("kv", 2_500, "second process"),
        line("db", 2_600, "other peer"),
        line("kv", 3_500, "third process"),
    ];

    let crashes = [crash("kv", 2, None)];
    let dump = list(&crashes)[0].render_dump(&output);
    let shown: Vec<_> = output
        .iter()
        .map(|line| dump.contains(&*line.text))
        .collect();
    assert_eq!(shown, [false, true, false, false], "{dump}");
}
