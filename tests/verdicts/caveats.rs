//! A test that tested nothing, or whose stop needed SIGKILL, passes with a line that says so.

use std::fs::File;
use std::future::ready;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use peer::history::{History, Registers};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use peer_runtime::verdicts::pending_warning::{StopEscalation, WarningMessage};
use support::outcomes::{ANY, lines_like};
use support::{driven, run, until};

/// Asserts that a driven test passes with exactly one line for each of these texts.
#[track_caller]
fn passes_with(test: &str, expected: &[&str]) {
    let text = run(&mut driven!(test)).passed().text();
    let lines: Vec<_> = text
        .lines()
        .filter(|line| line.starts_with("[peer] `caveats::"))
        .collect();
    assert_eq!(lines.len(), expected.len(), "{text}");
    for expected in expected {
        assert!(
            lines.iter().any(|line| lines_like(line, expected) == 1),
            "no `{expected}` in:\n{text}"
        );
    }
}

async fn needs_disks() {
    if !crate::has_disks().await {
        skip("the kernel refuses simulated disks");
    }
}

#[peer_test]
#[ignore = "other tests run it"]
async fn histories() -> peer::Result {
    let [never, early, last, _empty] = [(); 4].map(|()| History::<Registers<u64>>::new());
    let write = async |history: &History<Registers<u64>>| {
        history
            .client(0)
            .write("x", 1, ready(std::io::Result::Ok(())))
            .await
    };
    for history in [&never, &early, &last] {
        write(history).await;
        history
            .client(0)
            .read("x", ready(std::io::Result::Ok(Some(1))))
            .await;
    }
    early.check().await?;
    write(&early).await;
    last.check().await
}

#[peer_test]
async fn operations_that_no_check_has_seen_are_named() {
    passes_with(
        "histories",
        &[
            "a history was never checked",
            "has operations that were never checked",
        ],
    );
}

#[peer_test]
#[ignore = "other tests run it"]
async fn upgraded_files() -> peer::Result {
    let file = |path: &str, content: &str| {
        let path = priv_dir().unwrap().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, content).map(|()| path).unwrap()
    };
    let (data, old, new) = (
        file("data", "seed"),
        file("old/config", "1"),
        file("new/config", "2"),
    );
    let node = ct_peer!({ own_dir: true, files: [&data, &old] }).await?;
    std::fs::write(node.priv_dir()?.join("data"), "written by the server")?;
    node.restart_with(node.options().clone()).await?;
    Ok(node
        .restart_with(StartOptions::new().files([&data, &new]))
        .await?)
}

#[peer_test]
async fn a_changed_file_that_a_restart_does_not_copy_is_named() {
    passes_with("upgraded_files", &["restarted without the new \"config\""]);
}

#[peer_test(nodes = 1)]
#[ignore = "other tests run it"]
async fn short_workload(nodes: Nodes) -> peer::Result {
    let (first, hour) = (nodes[0].os_pid(), Duration::from_secs(3600));
    let workload = async {
        until("the first fault", async || {
            format!("{:?}", nodes[0]).contains("Down(")
        })
        .await;
        Ok(())
    };
    let faults = [Fault::kill(), Fault::pause().of("nobody")];
    let nemesis = Nemesis::new(&nodes)
        .role("nobody", || ready(None::<Peer>))
        .faults(faults)
        .seed(SEED_OF_KILL_FIRST);
    nemesis
        .gaps(Duration::ZERO..Duration::from_millis(1))
        .lasting(hour..2 * hour)
        .run(hour, workload)
        .await?;
    assert_ne!(nodes[0].os_pid(), first);
    Ok(())
}

/// The schedule of a seed never changes.
const SEED_OF_KILL_FIRST: u64 = 1;

#[peer_test]
async fn a_listed_fault_that_never_ran_is_named() {
    passes_with(
        "short_workload",
        &[
            "the fault `pause nobody` of the nemesis never ran",
            &format!("nemesis {ANY} 1 {ANY}PEER_SEED=1"),
        ],
    );
}

/// Returns whether that succeeded.
#[remote]
fn write(path: PathBuf, flags: i32, syncs: bool) -> bool {
    let file = File::options()
        .append(true)
        .create(true)
        .custom_flags(flags)
        .open(path);
    file.and_then(|mut file| {
        file.write_all(b"row")
            .and_then(|()| if syncs { file.sync_all() } else { Ok(()) })
    })
    .is_ok()
}

#[peer_test(nodes = 4, disks, fillable)]
#[ignore = "other tests run it"]
async fn idle_disks(nodes: Nodes) -> peer::Result {
    nodes[0].disk().hold_syncs().await?;
    nodes[0].disk().fail_syncs().await?;
    nodes[0].disk().fill().await?;
    nodes[0].power_off().await?;

    nodes[1].call(write, ("pid".into(), 0, false)).await?;
    nodes[1]
        .call(write, (priv_dir()?.join("outside"), 0, true))
        .await?;
    nodes[1].power_off().await?;

    nodes[2]
        .call(write, ("log".into(), libc::O_DSYNC, false))
        .await?;
    nodes[2].power_off().await?;

    // Each fault of this node meets something, and repeating it is no new fault.
    nodes[3].power_off().await?;
    nodes[3].restart().await?;
    nodes[3].disk().fail_syncs().await?;
    assert!(!nodes[3].call(write, ("rows".into(), 0, true)).await?);
    nodes[3].disk().fail_syncs().await?;
    nodes[3].disk().fill().await?;
    assert!(!nodes[3].call(write, ("rows".into(), 0, false)).await?);
    nodes[3].disk().fill().await?;
    nodes[3].power_off().await?;
    Ok(())
}

#[peer_test(nodes = 1, disks)]
#[ignore = "other tests run it"]
async fn only_a_pid_file(nodes: Nodes) -> peer::Result {
    nodes[0].call(write, ("pid".into(), 0, false)).await?;
    let nemesis = Nemesis::new(&nodes).schedule("peer schedule 1\npower_off all for 1ms\nend");
    nemesis.run(Duration::ZERO, std::future::pending()).await
}

#[peer_test]
async fn disk_faults_that_met_nothing_are_named() {
    needs_disks().await;
    let outside = "outside\", because the node syncs that file outside its directory";
    let exempt = "did not test \"log\", because the node opened that file for synchronous writes";
    let idle = [
        "are held` met no sync",
        "syncs fail` met no sync",
        "is full` met no write",
        "the node had no file",
        outside,
        exempt,
    ];
    passes_with("idle_disks", &idle);
    passes_with(
        "only_a_pid_file",
        &[
            "the power losses affected no data file",
            &format!("nemesis {ANY} 1 "),
        ],
    );
}

#[peer_test]
#[ignore = "other tests run it"]
async fn stubborn_servers() -> peer::Result {
    let stubborn = StartOptions::new()
        .program(("sh", ["-c", "trap '' TERM; echo up; exec sleep 1000"]))
        .ready(Ready::Line("up"));
    let stubborn = stubborn.shutdown(Shutdown::HaltWithin(Duration::from_secs(1)));
    ct_peer!(stubborn.clone().name(peer::random_name(Some("last")))).await?;
    ct_peer!({ program: ("sleep", ["1000"]) })
        .await?
        .stop()
        .await?;
    Ok(ct_peer!(stubborn.name(peer::random_name(Some("first"))))
        .await?
        .stop()
        .await?)
}

#[peer_test]
async fn a_stop_that_needed_sigkill_is_named() {
    let why = StopEscalation::Overdue(Duration::from_secs(1));
    let killed = |name: &str| {
        WarningMessage::Killed {
            node: name.to_owned(),
            why,
            place: None,
        }
        .to_string()
    };
    passes_with("stubborn_servers", &[&killed("first"), &killed("last")]);
}
