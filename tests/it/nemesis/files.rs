//! The faults that damage files.

use std::fs;
use std::future::pending;
use std::os::unix::fs::{PermissionsExt, symlink};

use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use peer_runtime::verdicts::pending_warning::WarningMessage;
use support::dumps::{bundles, dumping, text};
use support::outcomes::{assert_crash_under_nemesis, faults_in};
use support::{Folder, run, says, sum, under_main};

use support::schedules::{playing, server};

const ZEROS: [u8; 5000] = [0; 5000];

#[peer_test(nodes = 2, own_dirs)]
async fn one_matching_file_of_the_target_is_damaged(nodes: Nodes) -> peer::Result {
    let names = ["Wal #1/a.Log", "Wal #1/b.log", "snapshot"];
    for node in nodes.iter() {
        fs::create_dir(node.priv_dir()?.join("Wal #1"))?;
        names
            .iter()
            .try_for_each(|name| fs::write(node.priv_dir().unwrap().join(name), ZEROS))?;
    }
    let file = |rank: usize, name: usize| nodes[rank].priv_dir().unwrap().join(names[name]);
    fs::set_permissions(file(0, 0), fs::Permissions::from_mode(0o440))?;
    let before = nodes[0].os_pid();
    let nemesis = playing(
        &nodes,
        "flip_bit 7 \"Wal #1/*.Log\" 0 for 1ms\ntruncate 7 snap* 1 for 1ms",
    );
    nemesis.run(Duration::ZERO, pending()).await?;
    let read = |rank, name| fs::read(file(rank, name)).unwrap();
    assert!(
        [(0, 1), (0, 2), (1, 0), (1, 1)]
            .into_iter()
            .all(|(rank, name)| read(rank, name) == ZEROS)
    );
    // A seed gives the same damage in every release.
    let flipped: Vec<_> = read(0, 0)
        .into_iter()
        .enumerate()
        .filter(|(_, byte)| *byte != 0)
        .collect();
    assert_eq!((flipped, read(1, 2).len()), (vec![(860, 4)], 2128));
    assert_eq!(file(0, 0).metadata()?.permissions().mode() & 0o777, 0o440);
    assert_ne!(nodes[0].os_pid(), before);
    assert_eq!(nodes.call_all(sum, (vec![1, 2],)).await?, [3; 2]);
    Ok(())
}

#[peer_test(nodes = 1, own_dirs)]
async fn no_link_leads_the_damage_outside_and_a_miss_fails(nodes: Nodes) -> peer::Result {
    let (own, outside) = (nodes[0].priv_dir()?, priv_dir()?.join("outside"));
    fs::create_dir(&outside)?;
    let files = ["a.log", "b.log"].map(|name| outside.join(name));
    files.iter().try_for_each(|file| fs::write(file, ZEROS))?;
    symlink(&outside, own.join("directory"))?;
    symlink(&files[0], own.join("soft.log"))?;
    fs::hard_link(&files[1], own.join("hard.log"))?;
    fs::write(own.join("unwritten.log"), "")?;
    let nemesis = playing(
        &nodes,
        "flip_bit 1 **/*.log 0 for 1ms\ntruncate 1 directory/* 0 for 1ms",
    );
    says(
        nemesis.run(Duration::ZERO, pending()).await.unwrap_err(),
        &[
            "`flip_bit \"**/*.log\"` tested nothing",
            "\"directory\" is a symbolic link; \"hard.log\" has another hard link; \"soft.log\" is \
             a symbolic link",
        ],
    );
    assert!(files.iter().all(|file| fs::read(file).unwrap() == ZEROS));
    Ok(())
}

#[peer_test(nodes = 1, own_dirs)]
async fn a_directory_that_became_a_link_is_refused(nodes: Nodes) -> peer::Result {
    let (own, moved) = (
        nodes[0].priv_dir()?.canonicalize()?,
        priv_dir()?.join("moved"),
    );
    fs::write(own.join("data"), ZEROS)?;
    fs::rename(&own, &moved)?;
    symlink(&moved, &own)?;
    let failure = playing(&nodes, "truncate 1 data 0 for 1h")
        .run(Duration::ZERO, pending())
        .await
        .unwrap_err();
    says(
        failure,
        &[
            "could not inject `truncate 1 \"data\" 0 for 3600s`",
            "it is no longer a directory",
        ],
    );
    assert_eq!(fs::read(moved.join("data"))?, ZEROS);
    Ok(())
}

#[peer_test(nodes = 1, own_dirs)]
async fn nodes_that_share_a_directory_are_refused(nodes: Nodes) -> peer::Result {
    let lodger = ct_peer!({ current_dir: nodes[0].priv_dir()? }).await?;
    let nemesis = Nemesis::new(&[nodes[0].clone(), lodger]).faults([Fault::flip_bit("*")]);
    says(
        nemesis.run(Duration::ZERO, pending()).await.unwrap_err(),
        &["shares its directory with"],
    );
    Ok(())
}

#[peer_test(crashes = "ignore")]
async fn a_later_crash_names_the_damage() -> peer::Result {
    let nodes = [ct_peer!(server("echo rows >data")).await?];
    let pid = |node: Peer| node.os_pid().unwrap();
    let read = Fault::custom(
        "read",
        async move |node| {
            support::signal("KILL", pid(node));
            Ok(())
        },
        async |_| Ok(()),
    );
    let nemesis = playing(&nodes, "truncate 1 data 0 for 1ms\ncustom read 0 for 1h").faults([read]);
    let failure = nemesis.run(Duration::ZERO, pending()).await.unwrap_err();
    assert_crash_under_nemesis(&failure, &nodes[0], &Reason::Killed(9));
    says(
        failure,
        &[
            "after `truncate 1 \"data\" 0 for 1ms` had damaged",
            "from 5 to",
        ],
    );
    Ok(())
}

#[peer_test(weight = 2)]
async fn the_report_names_the_fault_the_file_and_the_bit() {
    let folder = Folder::new();
    let ran =
        run(dumping(under_main!("refuses_a_damaged_file"), &folder).env("PEER_SHRINK", "10m"))
            .failed();
    let flipped = "flipped bit 0 of byte 3 in \"data\" (5 bytes)";
    ran.says(&[flipped]);
    let [(bundle, summary)] = bundles(&folder);
    says(
        summary["headline"].as_str().unwrap(),
        &[
            "`flip_bit 1 \"data\" 0 for 1ms`",
            &Reason::Exited(3).to_string(),
        ],
    );
    assert_eq!(faults_in(bundle.join("shrunk.txt")), ["flip_bit"]);
    says(
        text(bundle.join("timeline.jsonl")),
        &["flip_bit (flipped bit"],
    );
}

#[peer_test]
async fn a_line_of_a_schedule_that_damaged_nothing_is_named() {
    let ran = run(&mut under_main!("only_one_node_has_the_file")).passed();
    ran.says(&[&WarningMessage::FaultIdle("flip_bit 1 \"data\" 1 for 1ms".into()).to_string()]);
}
