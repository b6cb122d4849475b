//! Too few descriptors or processes for all peers: some starts fail with an error, and the other
//! peers work.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;

use peer::prelude::*;
use support::cgroups::LimitedGroup;
use support::nodes::processes_of_user;
use support::*;

use super::under_ulimit;

#[peer_test]
fn a_shortage_of_descriptors_is_reported_and_temporary() {
    let subject = test_name(module_path!(), "starts_until_descriptors_run_out");
    let ran = run(&mut under_ulimit("-n 60", &subject)).passed();
    ran.says(&["1 passed"]);
}

#[peer_test]
fn too_few_descriptors_in_the_middle_of_a_start() {
    for keeper_start in ["before the limit", "after the limit"] {
        let mut subject = under_libtest!("concurrent_starts_with_few_descriptors");
        let ran = run(subject.env("PEER_TEST_KEEPER", keeper_start)).passed();
        print!("{}", ran.stdout);
    }
}

fn user_without_processes() -> u32 {
    let mut users = (50_000..60_000).rev();
    users
        .find(|user| processes_of_user(*user).is_empty())
        .unwrap()
}

#[peer_test]
async fn too_few_processes_in_the_middle_of_a_start() -> peer::Result {
    // The limit counts the threads of other tests, too, so the subject needs a user of its own.
    needs::root("change the user");
    let user = user_without_processes();

    // That user may have no access to the target directory.
    let folder = Folder::new();
    fs::set_permissions(folder.path(""), Permissions::from_mode(0o755))?;
    let executable = folder.path("limits");
    copy_program(&Harness::Libtest.executable(), &executable);

    let name = test_name(module_path!(), "concurrent_starts_with_few_processes");
    let mut subject = command(executable);
    subject
        .args(Harness::Libtest.arguments(&name))
        .current_dir(folder.path(""))
        .uid(user)
        .gid(user);
    print!("{}", run(&mut subject).passed().stdout);

    // The keeper ends a moment after its origin.
    for pid in processes_of_user(user) {
        ended(pid).await;
    }
    Ok(())
}

/// Each further task lets the start get one step further: the test's threads, the keeper, the node,
/// and its threads.
#[peer_test]
async fn each_step_of_a_start_names_the_limit_of_a_cgroup() {
    let subject = test_name(module_path!(), "starts_one_node");
    for limit in 1.. {
        let group = LimitedGroup::with_tasks(limit);
        let ran = run(&mut group.subject(&subject));
        let limit_file = group.limit_file().to_owned();
        group.remove_when_empty().await;

        if ran.code == Some(0) {
            assert!(limit > 4, "the limit has no effect");
            break;
        }
        ran.says(&[&format!("limit of {limit} processes"), &limit_file]);
        assert!(!ran.text().contains("ulimit"), "{}", ran.text());
    }
}

#[peer_test]
async fn a_program_that_cannot_fork_gets_the_limit_of_its_cgroup() {
    let group = LimitedGroup::with_tasks(30);
    let subject = test_name(module_path!(), "starts_a_program_with_many_children");
    let ran = run(&mut group.subject(&subject)).failed();
    ran.says(&["limit of 30 processes", group.limit_file()]);
    group.remove_when_empty().await;
}

// The command has a time limit, which `LIMITS_FULL` extends.
#[peer_test(timetrap = "off")]
fn no_descriptor_is_lost() {
    let ran = run(&mut under_libtest!("counts_descriptors_over_many_starts")).passed();
    print!("{}", ran.stdout);
}
