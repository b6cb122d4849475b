//! A node that the kernel kills because memory runs out.

use std::fs;
use std::hint::black_box;
use std::path::PathBuf;

use peer::prelude::*;
use support::cgroups::LimitedGroup;
use support::dumps::{below, bundles, dumping, text};
use support::{Folder, run, says, test_name};

const ALLOCATED_BYTES: usize = 1 << 30;

#[remote]
fn join_and_allocate(members_file: PathBuf) -> usize {
    fs::write(members_file, std::process::id().to_string()).unwrap();
    black_box(vec![1_u8; ALLOCATED_BYTES]).len()
}

#[peer_test(crashes = "ignore")]
async fn the_kernel_is_named_when_memory_runs_out() -> peer::Result {
    let group = LimitedGroup::with_memory(64 << 20);
    let node = ct_peer!({ peer_down: PeerDown::Continue }).await?;

    let call = node.call(join_and_allocate, (group.members_file(),));
    let error = call.await.unwrap_err();
    says(error, &[&format!("{}: memory ran out", Reason::Killed(9))]);
    node.gone().await;
    Ok(())
}

#[peer_test]
async fn the_crash_dump_has_the_use_and_the_limit() {
    let group = LimitedGroup::with_memory(200 << 20);
    let folder = Folder::new();
    let subject = group.subject(&test_name(module_path!(), "allocates_too_much"));
    let ran = run(&mut dumping(subject, &folder)).failed();
    ran.says(&["200 MiB"]);

    let [(bundle, _summary)] = bundles(&folder);
    let is_dump = |file: &PathBuf| file.to_str().unwrap().contains("/crash_dump.");
    let dump = text(below(&bundle).into_iter().find(is_dump).unwrap());
    says(&dump, &[&format!("200 MiB in `{}`", group.limit_file())]);

    let (_, from_peak) = dump.split_once("at most ").unwrap();
    let (peak, _) = from_peak.split_once(" MiB").unwrap();
    // The pages of the executable count for the process, but may belong to another group.
    assert!((100..300).contains(&peak.parse().unwrap()), "{dump}");
    group.remove_when_empty().await;
}
