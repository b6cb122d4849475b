//! The ways to sync besides `fsync`, and calls that only resemble a sync.

use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;

use peer::prelude::*;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use support::disks::shell::{
    assert_survivors, calls_script, list_files, power_off_and_list, shell_after,
};
use support::{DEADLINE, run, says, under_main};

#[peer_test]
async fn every_way_to_sync_is_seen() {
    let script = calls_script();
    let opens = [
        "O_SYNC",
        "O_DSYNC",
        "reopen",
        "openat2",
        "O_CREAT",
        "O_TMPFILE",
        "O_TMPFILE+O_SYNC",
    ];
    for way in opens
        .iter()
        .chain(&["RWF_DSYNC", "RWF_SYNC", "MS_SYNC", "aio_fsync", "aio_dsync"])
    {
        assert_survivors(&[(&format!("{script} {way}"), "a=new")]).await;
    }
    assert_survivors(&[
        ("printf 1 | dd of=$PWD/a oflag=dsync; put b 2", "a=1"),
        ("ln -s a link; printf 1 | dd of=link oflag=sync", "a=1"),
    ])
    .await;
}

fn create_with_o_sync(name: &str) -> std::io::Result<File> {
    File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .custom_flags(libc::O_SYNC)
        .open(name)
}

/// Takes the name from each file as soon as `open` has returned.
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
    let names = Vec::from_iter((100..300).map(|number| number.to_string()));
    nodes[0]
        .call(open_and_unlink, (names.clone(),))
        .timeout(DEADLINE)
        .await?;
    assert_eq!(power_off_and_list(&nodes[0]).await, names.join("= ") + "=");
    Ok(())
}

#[remote]
fn open_without_a_free_descriptor() -> peer::Result {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: Some(0),
            ..limit
        },
    )?;
    assert_eq!(
        create_with_o_sync("a").unwrap_err().raw_os_error(),
        Some(libc::EMFILE)
    );
    setrlimit(Resource::Nofile, limit)?;
    Ok(create_with_o_sync("b").map(drop)?)
}

#[peer_test(nodes = 1, disks)]
async fn a_failed_open_with_o_sync_leaves_no_file(nodes: Nodes) -> peer::Result {
    nodes[0].call(open_without_a_free_descriptor, ()).await?;
    assert_eq!(power_off_and_list(&nodes[0]).await, "b=");
    Ok(())
}

#[peer_test]
async fn a_file_from_outside_keeps_what_it_has_synced() {
    let script = calls_script();
    for way in ["mapped_outside", "moved_in", "linked_in"] {
        assert_survivors(&[(&format!("{script} {way}"), "a=new")]).await;
    }
}

#[peer_test]
async fn other_calls_sync_nothing() {
    let script = calls_script();
    for way in [
        "pwritev2",
        "MS_ASYNC",
        "aio_write",
        "sync_file_range",
        "O_PATH",
        "io_uring",
    ] {
        assert_survivors(&[(&format!("{script} {way}"), "a=old")]).await;
    }
    assert_survivors(&[(&format!("{script} reused_inode"), "a=")]).await;
}

#[peer_test]
async fn a_sync_that_cannot_be_inspected_is_not_lost() -> peer::Result {
    let shell = shell_after(&format!("{} undumpable", calls_script())).await;
    match shell.power_off().await {
        Ok(_) => assert!(rustix::process::geteuid().is_root()),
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
    let shell = shell_after(&format!("{} pwritev2", calls_script())).await;
    shell.disk().hold_syncs().await?;
    shell.input("../calls undumpable\n")?;
    shell.disk().held().await?;
    Ok(shell.kill().await?)
}

#[peer_test]
async fn a_file_that_gets_its_name_later_loses_what_it_has_not_synced() {
    assert_survivors(&[
        (&format!("{} footer", calls_script()), "a=new"),
        (
            "put ../x 1; sync ../x; put ../x 2; mv ../x a; sync .",
            "a=1",
        ),
    ])
    .await;
}

#[peer_test]
async fn a_power_loss_mentions_sync_file_range() -> peer::Result {
    let script = format!("{} sync_file_range", calls_script());
    let loss = shell_after(&script).await.power_off().await?;
    assert_eq!(loss.bytes(), 3);
    says(loss, &[r#""a""#, "the node called `sync_file_range`"]);
    let loss = shell_after(&format!("{script}; sync a; put a 1"))
        .await
        .power_off()
        .await?;
    assert!(!loss.to_string().contains("sync_file_range"), "{loss}");
    Ok(())
}

/// Like Linux before 5.19, the filter refuses the flag that protects a suspended call from signals.
#[peer_test]
fn a_delayed_sync_returns_although_signals_restart_it() -> peer::Result {
    use seccompiler::{
        SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule,
    };
    let flag = 1 << 5;
    let rule = SeccompRule::new(vec![SeccompCondition::new(
        1,
        SeccompCmpArgLen::Dword,
        SeccompCmpOp::MaskedEq(flag),
        flag,
    )?])?;
    let (rules, refuse) = (
        [(libc::SYS_seccomp, vec![rule])].into(),
        SeccompAction::Errno(libc::EINVAL as u32),
    );
    let filter: seccompiler::BpfProgram = SeccompFilter::new(
        rules,
        SeccompAction::Allow,
        refuse,
        std::env::consts::ARCH.try_into()?,
    )?
    .try_into()?;
    let mut test = under_main!("delays_a_sync_under_a_timer");
    let filtered =
        std::thread::spawn(move || seccompiler::apply_filter(&filter).map(|()| run(&mut test)));
    filtered.join().unwrap()?.passed();
    Ok(())
}
