//! What is left of System V segments and directories after a test has passed, failed or been
//! killed.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use peer::prelude::*;
use support::daemons::{SegmentCreator, segment_exists};
use support::installed::{installed, skip_unavailable};
use support::programs::{output_of, strict_sh};
use support::*;

use super::{needs_extended_attributes, printed_value};
use crate::programs::users::as_in_docker;

/// Tells a subject how to end: `pass`, `fail` or `kill`.
const END: &str = "LEFTOVERS_END";

/// The time that a keeper has to clean up after its origin.
const PATIENCE: Duration = Duration::from_secs(60);

fn subject_arguments(name: &str) -> [String; 4] {
    Harness::Main.arguments(&test_name(module_path!(), name))
}

fn subject(name: &str, end: &str) -> Command {
    let mut subject = as_in_docker(&Harness::Main.executable());
    subject.args(subject_arguments(name)).env(END, end);
    subject
}

#[peer_test(timetrap = "5m")]
async fn only_the_segments_of_peers_are_removed() -> peer::Result {
    // This segment stays until this test ends.
    let own = SegmentCreator::start().await?;
    own.peer.kill().await?;
    own.peer.restart().await?;
    own.peer.kill().await?;

    for end in ["pass", "fail", "kill", "lose the keeper"] {
        let ran = run(&mut subject("creates_segments", end));
        let of_peer = printed_value(&ran, "segment");
        let removal = eventually(PATIENCE, async || !segment_exists(&of_peer)).await;

        // `ipcrm` fails if the keeper has removed the segment that no peer has created.
        let foreign = printed_value(&ran, "foreign");
        run(command("ipcrm").args(["-m", &foreign])).passed();
        assert!(removal.is_ok(), "{end}: {}", ran.text());
        assert!(segment_exists(&own.segment), "{end}: {}", ran.text());
    }
    Ok(())
}

#[peer_test(repeat = 2)]
async fn a_segment_ends_with_its_scope_while_the_keeper_goes_on() -> peer::Result {
    static OF_FIRST_ROUND: std::sync::OnceLock<String> = std::sync::OnceLock::new();

    let creator = SegmentCreator::start().await?;
    creator.peer.kill().await?;

    let of_first_round = OF_FIRST_ROUND.get_or_init(|| creator.segment.clone());
    let is_first_round = *of_first_round == creator.segment;
    assert_eq!(segment_exists(of_first_round), is_first_round);
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn the_files_of_another_user_stay_only_after_a_failure() -> peer::Result {
    needs::root("change the user");
    // `/dev/shm` is a file system of its own.
    for (end, tmp) in [
        ("pass", "/tmp"),
        ("fail", "/tmp"),
        ("fail", "/dev/shm"),
        ("kill", "/tmp"),
    ] {
        let bundles = Folder::new();
        let mut subject = subject("logs_as_another_user", end);
        let ran = run(subject
            .env("TMPDIR", tmp)
            .env("PEER_DUMP_DIR", bundles.path("")));

        let in_tmp = PathBuf::from(printed_value(&ran, "directory in tmp"));
        assert!(in_tmp.starts_with(tmp), "{in_tmp:?}");
        eventually(PATIENCE, async || !in_tmp.exists()).await?;

        let usual = PathBuf::from(printed_value(&ran, "usual directory"));
        let mut find = command("find");
        find.arg(bundles.path(""))
            .args(["-path", "*/files/db*/logs/db.log"]);
        let log_in_bundle = PathBuf::from(run(&mut find).stdout.trim());
        let expected = (end == "fail").then_some("why\n");
        for log in [usual.join("logs/db.log"), log_in_bundle] {
            let content = fs::read_to_string(log).ok();
            assert_eq!(content.as_deref(), expected, "{}", ran.text());
        }

        let was_kept = fs::remove_dir_all(usual.parent().unwrap()).is_ok();
        assert_eq!(was_kept, end != "pass", "{end}");
    }
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn the_directories_of_old_runs_are_pruned() -> peer::Result {
    let place = Folder::short_and_searchable();
    needs_extended_attributes(&place);
    // Outside cargo's target directory, an executable has its directories in `TMPDIR`.
    copy_program(&Harness::Main.executable(), &place.path("subject"));

    let directory_of_run = |end, keep_dirs| {
        let mut subject = command(place.path("subject"));
        subject
            .args(subject_arguments("prints_its_directory"))
            .current_dir(place.path(""))
            .env("TMPDIR", place.path(""))
            .env(END, end)
            .env("PEER_KEEP_DIRS", keep_dirs);
        let directory = PathBuf::from(printed_value(&run(&mut subject), "directory"));
        assert!(directory.starts_with(place.path("")), "{directory:?}");
        directory
    };
    let left_by = |end| directory_of_run(end, "0");
    let kept_on_request_by = |end| directory_of_run(end, "1");

    let old = [left_by("fail"), left_by("kill"), left_by("node")];
    let replaced = left_by("fail");
    // With the last run below, these are the ten most recent ones.
    let recent = ["kill"; 9].map(left_by);

    // The user renames one directory, and creates another one in its place.
    let renamed = replaced.with_extension("saved");
    let spared = [
        renamed.clone(),
        replaced.clone(),
        kept_on_request_by("pass"),
        kept_on_request_by("node"),
    ];
    fs::rename(&replaced, renamed)?;
    fs::create_dir(&replaced)?;
    for directory in old.iter().chain(&spared) {
        File::open(directory)?.set_modified(SystemTime::UNIX_EPOCH)?;
    }

    kept_on_request_by("fail");
    for directory in &old {
        assert!(directory.exists(), "`PEER_KEEP_DIRS` pruned {directory:?}");
    }

    let last = left_by("fail");
    for directory in &old {
        assert!(!directory.exists(), "{directory:?} was not pruned");
    }
    for directory in spared.iter().chain(&recent).chain([&last]) {
        assert!(directory.exists(), "{directory:?} was pruned");
    }
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn a_later_scope_removes_the_tmp_of_an_origin_without_a_keeper() -> peer::Result {
    let tmp_of_run = |end| printed_value(&run(&mut subject("kills_its_keeper", end)), "tmp");
    let own = output_of(strict_sh("echo $TMPDIR").own_tmp(true)).await?;
    let abandoned = tmp_of_run("kill");

    // Either this run removes it, or a concurrent test does.
    tmp_of_run("pass");
    eventually(PATIENCE, async || !Path::new(&abandoned).exists()).await?;
    assert!(Path::new(&own).exists());
    Ok(())
}

#[peer_test(timetrap = "5m")]
fn one_look_finds_the_segments_of_many_orphans() -> peer::Result {
    if !Path::new("/proc/self/io").exists() {
        skip_unavailable("the kernel does not count reads");
    }
    installed("perl", "perl-base");

    let ran = run(&mut subject("has_200_orphans", "pass"));
    let reads_of_keeper: u32 = printed_value(&ran, "reads").parse()?;
    assert!(reads_of_keeper < 400, "{}", ran.text());
    let segment = printed_value(&ran, "segment");
    assert!(!segment_exists(&segment), "{}", ran.text());
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn a_kill_during_initdb_leaves_no_segment() -> peer::Result {
    installed("initdb", "postgresql");
    installed("pg_config", "postgresql");

    for end in ["pass", "kill"] {
        let ran = run(&mut subject("interrupts_initdb", end));
        let segment = printed_value(&ran, "segment");
        eventually(PATIENCE, async || !segment_exists(&segment)).await?;

        let was_kept = fs::remove_dir_all(printed_value(&ran, "directory")).is_ok();
        assert_eq!(was_kept, end == "kill", "{end}");
    }
    Ok(())
}
