//! gdb on a node that waits for it.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use peer::prelude::*;
use support::installed::installed;
use support::*;

use super::marked_line;

/// The pid in the line that says how to attach to a node.
fn pid_to_attach(line: &str) -> Option<String> {
    let (_, rest) = line.split_once("gdb -p ")?;
    rest.split(',').next().map(str::to_owned)
}

#[peer_test(timetrap = "off")]
fn a_node_is_debugged_from_its_start() -> peer::Result {
    let mut gdb = command(installed("gdb", "gdb"));
    let mut subject = under_main!("debugged")
        .env("PEER_DEBUG", "debugged-2")
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    // This pipe stays open until the subject has ended.
    let mut stderr = BufReader::new(subject.stderr.take().unwrap()).lines();
    let pid = stderr
        .find_map(|line| pid_to_attach(&line.ok()?))
        .ok_or("no node waits")?;

    let line = marked_line("under_main/processes/gdb.rs", "// gdb stops here");
    let breakpoint = format!("break gdb.rs:{line}");
    gdb.args(["-p", &pid, "-batch"]);
    for gdb_command in [&breakpoint, "continue", "backtrace 1", "continue"] {
        gdb.args(["-ex", gdb_command]);
    }
    let output = run(&mut gdb).stdout;
    says(&output, &["hit Breakpoint 1, "]);

    // Some versions of gdb show a hash after the name of the crate.
    let first_frame = output
        .lines()
        .find(|line| line.starts_with("#0  under_main"));
    says(
        first_frame.ok_or("gdb shows no frame of the node")?,
        &["::processes::gdb::answer ()"],
    );
    assert!(subject.wait()?.success());
    Ok(())
}
