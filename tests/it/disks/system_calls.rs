//! The ways to sync besides `fsync`, and calls that only resemble a sync.

use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;
use std::thread;

use peer::prelude::*;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use support::disks::calls_program::{calls_script, compile_calls};
use support::disks::shell::{assert_survivors, list_files, power_off_and_list, shell_after};
use support::{DEADLINE, run, says, under_main};

#[peer_test]
async fn every_way_to_sync_is_seen() {
    compile_calls();
    for way in [
        "O_SYNC",
        "O_DSYNC",
        "reopen",
        "openat2",
        "O_CREAT",
        "O_TMPFILE",
        "O_TMPFILE+O_SYNC",
        "RWF_DSYNC",
        "RWF_SYNC",
        "MS_SYNC",
        "aio_fsync",
        "aio_dsync",
    ] {
        assert_survivors(&calls_script(way), "a=new").await;
    }

    assert_survivors("printf 1 | dd of=$PWD/a oflag=dsync; put b 2", "a=1").await;
    assert_survivors("ln -s a link; printf 1 | dd of=link oflag=sync", "a=1").await;
}

fn create_with_o_sync(name: &str) -> std::io::Result<File> {
    File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .custom_flags(libc::O_SYNC)
        .open(name)
}

/// Removes each file as soon as `open` has returned.
#[remote]
fn open_and_unlink(names: Vec<String>) -> peer::Result {
    for name in names {
        create_with_o_sync(&name)?;
        fs::remove_file(name)?;
    }
    Ok(())
}

#[peer_test(nodes = 1, disks)]
async fn a_name_is_durable_when_an_open_with_o_sync_returns(nodes: Nodes) -> peer::Result {
    let names: Vec<_> = (100..300).map(|number| number.to_string()).collect();
    let empty_files: Vec<_> = names.iter().map(|name| format!("{name}=")).collect();

    nodes[0]
        .call(open_and_unlink, (names,))
        .timeout(DEADLINE)
        .await?;
    assert_eq!(power_off_and_list(&nodes[0]).await, empty_files.join(" "));
    Ok(())
}

/// Fails to create `a`, and then creates `b`.
#[remote]
fn open_without_a_free_descriptor() -> peer::Result {
    let limit = getrlimit(Resource::Nofile);
    let no_descriptors = Rlimit {
        current: Some(0),
        ..limit
    };
    setrlimit(Resource::Nofile, no_descriptors)?;
    let error = create_with_o_sync("a").unwrap_err();
    assert_eq!(error.raw_os_error(), Some(libc::EMFILE));

    setrlimit(Resource::Nofile, limit)?;
    create_with_o_sync("b")?;
    Ok(())
}

#[peer_test(nodes = 1, disks)]
async fn a_failed_open_with_o_sync_leaves_no_file(nodes: Nodes) -> peer::Result {
    nodes[0].call(open_without_a_free_descriptor, ()).await?;
    assert_eq!(power_off_and_list(&nodes[0]).await, "b=");
    Ok(())
}

#[peer_test]
async fn a_file_from_outside_keeps_what_it_has_synced() {
    compile_calls();
    for way in ["mapped_outside", "moved_in", "linked_in"] {
        assert_survivors(&calls_script(way), "a=new").await;
    }
}

#[peer_test]
async fn other_calls_sync_nothing() {
    compile_calls();
    for way in [
        "pwritev2",
        "MS_ASYNC",
        "aio_write",
        "sync_file_range",
        "O_PATH",
        "io_uring",
    ] {
        assert_survivors(&calls_script(way), "a=old").await;
    }
    assert_survivors(&calls_script("reused_inode"), "a=").await;
}

#[peer_test]
async fn a_sync_that_cannot_be_inspected_is_not_lost() -> peer::Result {
    compile_calls();
    let shell = shell_after(&calls_script("undumpable")).await;

    match shell.power_off().await {
        Ok(_) => assert!(
            rustix::process::geteuid().is_root(),
            "only root can inspect that process"
        ),
        Err(error) => says(
            error,
            &["cannot tell what the node has synced", "PR_SET_DUMPABLE"],
        ),
    }
    assert_eq!(list_files(&shell.priv_dir()?), "a=new");
    Ok(())
}

#[peer_test]
async fn a_sync_that_cannot_be_inspected_meets_the_fault() -> peer::Result {
    compile_calls();
    let shell = shell_after(&calls_script("pwritev2")).await;

    shell.disk().hold_syncs().await?;
    shell.input("../calls undumpable\n")?;
    shell.disk().held().await?;
    Ok(shell.kill().await?)
}

#[peer_test]
async fn a_file_that_gets_its_name_later_loses_what_it_has_not_synced() {
    compile_calls();
    assert_survivors(&calls_script("footer"), "a=new").await;

    let moves_in = "put ../x 1; sync ../x; put ../x 2; mv ../x a; sync .";
    assert_survivors(moves_in, "a=1").await;
}

#[peer_test]
async fn a_power_loss_mentions_sync_file_range() -> peer::Result {
    compile_calls();
    let script = calls_script("sync_file_range");

    let shell = shell_after(&script).await;
    let loss = shell.power_off().await?;
    assert_eq!(loss.bytes(), 3);
    says(loss, &[r#""a""#, "the node called `sync_file_range`"]);

    // After a real sync, that call no longer explains a loss.
    let shell = shell_after(&format!("{script}; sync a; put a 1")).await;
    let loss = shell.power_off().await?;
    assert!(!loss.to_string().contains("sync_file_range"), "{loss}");
    Ok(())
}

/// Like Linux before 5.19, it refuses the flag that protects a suspended call from signals.
fn filter_of_an_old_kernel() -> peer::Result<seccompiler::BpfProgram> {
    use seccompiler::{
        SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule,
    };

    const FLAGS_ARGUMENT: u8 = 1;
    const WAIT_KILLABLE_RECV: u64 = 1 << 5;

    let has_flag = SeccompCondition::new(
        FLAGS_ARGUMENT,
        SeccompCmpArgLen::Dword,
        SeccompCmpOp::MaskedEq(WAIT_KILLABLE_RECV),
        WAIT_KILLABLE_RECV,
    )?;
    let rules = [(libc::SYS_seccomp, vec![SeccompRule::new(vec![has_flag])?])].into();
    let refuse = SeccompAction::Errno(libc::EINVAL as u32);
    let architecture = std::env::consts::ARCH.try_into()?;
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, refuse, architecture)?;
    Ok(filter.try_into()?)
}

#[peer_test]
fn a_delayed_sync_returns_although_signals_restart_it() -> peer::Result {
    let filter = filter_of_an_old_kernel()?;
    let mut subject = under_main!("delays_a_sync_under_a_timer");

    // The filter applies only to this new thread, and to the process that it starts.
    let filtered = thread::spawn(move || {
        seccompiler::apply_filter(&filter).unwrap();
        run(&mut subject)
    });
    filtered.join().unwrap().passed();
    Ok(())
}
