//! gdb on a node that waits for it.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use peer::prelude::*;
use support::installed::installed;
use support::*;

#[remote]
fn answer() -> u32 {
    line!() // gdb stops here
}

/// The time limits are much shorter than gdb needs.
#[peer_test(nodes = 2, timetrap = "10ms", wait_boot = WaitBoot::For(Duration::from_millis(10)))]
#[ignore = "run by `a_node_is_debugged_from_its_start`"]
async fn driven(nodes: Nodes) -> peer::Result {
    assert!(
        nodes[1]
            .call(answer, ())
            .timeout(Duration::from_millis(10))
            .await?
            > 0
    );
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn a_node_is_debugged_from_its_start() -> peer::Result {
    let gdb = installed("gdb", "gdb");
    let mut run = command(std::env::current_exe()?);
    run.args(["--ignored", "--exact", "gdb::driven"])
        .env("PEER_DEBUG", "driven-2");
    let mut run = run.stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(run.stderr.take().ok_or("it has a standard error")?).lines();
    let line = lines
        .find(|line| line.as_ref().is_ok_and(|line| line.contains("gdb -p")))
        .ok_or("no node waits")??;
    let pid = line
        .split_once("gdb -p ")
        .and_then(|(_, rest)| rest.split(',').next())
        .ok_or("it names the process")?;

    let commands = [
        &*format!("break gdb.rs:{}", answer()),
        "continue",
        "backtrace 1",
        "continue",
    ];
    let commands = commands.iter().flat_map(|command| ["-ex", command]);
    let debugged = support::run(command(gdb).args(["-p", pid, "-batch"]).args(commands));
    says(
        debugged.stdout,
        &["hit Breakpoint 1, ", "#0  programs::gdb::answer"],
    );
    assert!(run.wait()?.success());
    Ok(())
}
