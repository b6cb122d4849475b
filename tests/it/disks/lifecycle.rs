//! A disk over the starts and ends of its peer.

use std::fs::{self, File};

use peer::prelude::*;
use support::disks::shell::{
    power_off_and_list, run_script, shell_after, shell_options, start_shell,
};
use support::{Harness, command, needs, run, says, test_name};

#[peer_test]
async fn a_kill_or_stop_syncs_nothing() -> peer::Result {
    let shell = shell_after("put a 1; sync a; put a 2; put b 3; put c 4").await;
    shell.kill().await?;
    shell.restart().await?;
    run_script(&shell, "[ $(cat a) = 12 ]; sync b .").await;
    shell.stop().await?;
    assert_eq!(power_off_and_list(&shell).await, "a=1 b=3 c=");

    let second_loss = shell.power_off().await?;
    assert!(second_loss.files().is_empty(), "{second_loss}");

    shell.restart().await?;
    run_script(&shell, "put a 5; put b 6; sync b").await;
    shell.pause().await?;
    assert_eq!(power_off_and_list(&shell).await, "a=1 b=36 c=");
    Ok(())
}

#[peer_test]
async fn what_the_test_prepares_is_durable() -> peer::Result {
    let seed = priv_dir()?.join("seed");
    fs::write(&seed, "0")?;
    let shell = ct_peer!(shell_options().files([seed])).await?;
    let directory = shell.priv_dir()?;
    let script = "put a 1; put b 2; put c 3; sync a b c; put c 4; put seed 5";
    run_script(&shell, script).await;

    // The test changes single files while the peer is down.
    shell.kill().await?;
    fs::write(directory.join("a"), "x")?;
    fs::remove_file(directory.join("b"))?;
    fs::write(directory.join("d"), "y")?;
    shell.restart().await?;
    assert_eq!(power_off_and_list(&shell).await, "a=x c=3 d=y seed=0");

    // It replaces the whole directory, and then adds a file while the peer is running.
    fs::remove_dir_all(directory.canonicalize()?)?;
    fs::write(shell.priv_dir()?.join("backup"), "6")?;
    shell.restart().await?;
    fs::write(directory.join("late"), "7")?;
    shell.disk().sync().await?;
    run_script(&shell, "put late 8").await;
    assert_eq!(power_off_and_list(&shell).await, "backup=6 late=7");
    Ok(())
}

#[peer_test]
async fn a_restart_with_other_options_keeps_the_disk() -> peer::Result {
    let seed = priv_dir()?.join("seed");
    fs::write(&seed, "0")?;
    let shell = shell_after("put a 1; sync a; put a 2").await;

    let with_file = shell.options().clone().files([seed]);
    shell.restart_with(with_file).await?;

    let without_disk = shell.options().clone().disk(false);
    let error = shell.restart_with(without_disk).await.unwrap_err();
    assert!(error.is_bad_option(), "{error}");
    assert_eq!(power_off_and_list(&shell).await, "a=1 seed=0");

    let successor = ct_peer!(shell.options().clone()).await?;
    assert_eq!(power_off_and_list(&successor).await, "a=1 seed=0");
    Ok(())
}

#[remote]
fn write_unsynced() -> peer::Result {
    Ok(fs::write("a", "1")?)
}

#[remote]
fn write_and_sync() -> peer::Result {
    write_unsynced()?;
    Ok(File::open("a")?.sync_all()?)
}

#[peer_test(nodes = 3, disks, peer_down = "crash")]
async fn each_node_has_its_own_disk(nodes: Nodes) -> peer::Result {
    nodes[0].call(write_and_sync, ()).await?;
    nodes[1].call(write_unsynced, ()).await?;
    nodes[2].call(write_unsynced, ()).await?;

    assert_eq!(power_off_and_list(&nodes[0]).await, "a=1");
    assert_eq!(power_off_and_list(&nodes[1]).await, "");
    assert_eq!(nodes[0].state(), PeerState::Down(Reason::Killed(9)));
    assert!(nodes[2].priv_dir()?.join("a").exists());
    Ok(())
}

#[track_caller]
fn assert_bad_option<T: std::fmt::Debug>(result: Result<T, peer::Error>, hint: &str) {
    let error = result.unwrap_err();
    assert!(error.is_bad_option(), "{error}");
    says(error, &[hint]);
}

#[peer_test]
async fn misuse_is_refused_by_name() -> peer::Result {
    let plain = ct_peer!().await?;
    assert_bad_option(plain.power_off().await, "add `disks`");
    assert_bad_option(plain.disk().hold_syncs().await, "add `disks`");
    assert_eq!(plain.state(), PeerState::Running);

    let shell = start_shell().await;
    assert_bad_option(shell.disk().fill().await, "add `fillable`");
    let error = shell.disk().held().await.unwrap_err();
    says(error, &["`hold_syncs` was not called"]);

    let in_other_directory = ct_peer!({ disk: true, current_dir: priv_dir()? }).await;
    assert_bad_option(in_other_directory, "remove `current_dir`");
    let on_other_host = ct_peer!({ disk: true, on: Host::command("env") }).await;
    assert_bad_option(on_other_host, "on this machine");
    Ok(())
}

/// Tries to start a peer with a disk, and returns the error.
#[remote]
async fn start_nested() -> String {
    let started = peer::start(StartOptions::new().disk(true)).await;
    started.unwrap_err().to_string()
}

#[peer_test(nodes = 1, disks)]
async fn a_second_seccomp_listener_is_refused_by_name(nodes: Nodes) -> peer::Result {
    let error = nodes[0].call(start_nested, ()).await?;
    let reason = "the kernel refuses the seccomp listener that the option `disk` needs";
    says(error, &[reason, "WSL2"]);
    Ok(())
}

#[peer_test]
fn a_disk_closes_the_descriptors_of_its_files() {
    // The second subject checks what the first one has left, so they share a process.
    let mut subjects = command(Harness::Main.executable());
    subjects.arg(test_name(module_path!(), "descriptors::"));
    run(&mut subjects).passed().says(&["ok. 2 passed"]);
}

#[peer_group]
mod in_a_network {
    use super::*;

    #[init_per_group]
    async fn needs_networks() {
        needs::networks().await;
    }

    #[peer_test(nodes = 1, network, disks, fillable)]
    async fn disks_work_alike(nodes: Nodes) -> peer::Result {
        nodes[0].call(write_and_sync, ()).await?;
        nodes[0].disk().fill().await?;
        let error = nodes[0].call(write_and_sync, ()).await.unwrap_err();
        says(error, &["No space left"]);
        assert_eq!(power_off_and_list(&nodes[0]).await, "a=1");

        let script = "mkdir d; put d/a 1; sync d/a; printf 2 | dd of=$PWD/b oflag=sync; put c 3";
        let shell = shell_after(script).await;
        assert!(!shell.ip().is_loopback());
        shell.restart().await?;
        run_script(&shell, "mv d/a .; sync d; rm b").await;
        assert_eq!(power_off_and_list(&shell).await, "a=1 b=2 d()");
        Ok(())
    }
}
