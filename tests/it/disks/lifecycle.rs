//! A disk over the starts and ends of its peer.

use std::fs;

use peer::prelude::*;
use support::disks::shell::{power_off_and_list, run_script, shell_after, shell_options};
use support::{Harness, command, needs, run, says};

#[peer_test]
async fn a_kill_or_stop_syncs_nothing() -> peer::Result {
    let shell = shell_after("put a 1; sync a; put a 2; put b 3; put c 4").await;
    shell.kill().await?;
    shell.restart().await?;
    run_script(&shell, "[ $(cat a) = 12 ]; sync b .").await;
    shell.stop().await?;
    assert_eq!(power_off_and_list(&shell).await, "a=1 b=3 c=");
    assert!(shell.power_off().await?.files().is_empty());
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
    run_script(
        &shell,
        "put a 1; put b 2; put c 3; sync a b c; put c 4; put seed 5",
    )
    .await;
    shell.kill().await?;
    fs::write(directory.join("a"), "x")?;
    fs::remove_file(directory.join("b"))?;
    fs::write(directory.join("d"), "y")?;
    shell.restart().await?;
    assert_eq!(power_off_and_list(&shell).await, "a=x c=3 d=y seed=0");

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
    let shell = ct_peer!(shell_options()).await?;
    run_script(&shell, "put a 1; sync a; put a 2").await;
    shell
        .restart_with(shell.options().clone().files([seed]))
        .await?;
    assert!(
        shell
            .restart_with(shell.options().clone().disk(false))
            .await
            .unwrap_err()
            .is_bad_option()
    );
    assert_eq!(power_off_and_list(&shell).await, "a=1 seed=0");
    assert_eq!(
        power_off_and_list(&ct_peer!(shell.options().clone()).await?).await,
        "a=1 seed=0"
    );
    Ok(())
}

#[remote]
fn save(is_synced: bool) -> peer::Result {
    fs::write("a", "1")?;
    if is_synced {
        fs::File::open("a")?.sync_all()?;
    }
    Ok(())
}

#[peer_test(nodes = 3, disks, peer_down = "crash")]
async fn each_node_has_its_own_disk(nodes: Nodes) -> peer::Result {
    for (node, is_synced) in nodes.iter().zip([true, false, false]) {
        node.call(save, (is_synced,)).await?;
    }
    assert_eq!(
        [
            power_off_and_list(&nodes[0]).await,
            power_off_and_list(&nodes[1]).await
        ],
        ["a=1", ""]
    );
    assert_eq!(nodes[0].state(), PeerState::Down(Reason::Killed(9)));
    assert!(nodes[2].priv_dir()?.join("a").exists());
    Ok(())
}

#[peer_test]
async fn misuse_is_refused_by_name() -> peer::Result {
    let (plain, shell) = (ct_peer!().await?, shell_after("true").await);
    for (error, hint) in [
        (plain.power_off().await.unwrap_err(), "add `disks`"),
        (plain.disk().hold_syncs().await.unwrap_err(), "add `disks`"),
        (shell.disk().fill().await.unwrap_err(), "add `fillable`"),
        (
            ct_peer!({ disk: true, current_dir: priv_dir()? })
                .await
                .unwrap_err(),
            "remove `current_dir`",
        ),
        (
            ct_peer!({ disk: true, on: Host::command("env") })
                .await
                .unwrap_err(),
            "on this machine",
        ),
    ] {
        assert!(error.is_bad_option(), "{error}");
        says(error, &[hint]);
    }
    assert_eq!(plain.state(), PeerState::Running);
    says(
        shell.disk().held().await.unwrap_err(),
        &["`hold_syncs` was not called"],
    );
    Ok(())
}

#[remote]
async fn start_nested() -> String {
    peer::start(StartOptions::new().disk(true))
        .await
        .unwrap_err()
        .to_string()
}

#[peer_test(nodes = 1, disks)]
async fn a_second_seccomp_listener_is_refused_by_name(nodes: Nodes) -> peer::Result {
    says(
        nodes[0].call(start_nested, ()).await?,
        &[
            "the kernel refuses the seccomp listener that the option `disk` needs",
            "WSL2",
        ],
    );
    Ok(())
}

#[peer_test]
fn a_disk_closes_the_descriptors_of_its_files() {
    let mut subjects = command(Harness::Main.executable());
    subjects.arg("disks::lifecycle::descriptors::");
    run(&mut subjects).passed().says(&["2 passed"]);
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
        nodes[0].call(save, (true,)).await?;
        nodes[0].disk().fill().await?;
        says(
            nodes[0].call(save, (true,)).await.unwrap_err(),
            &["No space left"],
        );
        assert_eq!(power_off_and_list(&nodes[0]).await, "a=1");

        let shell = shell_after(
            "mkdir d; put d/a 1; sync d/a; printf 2 | dd of=$PWD/b oflag=sync; put c 3",
        )
        .await;
        assert!(!shell.ip().is_loopback());
        shell.restart().await?;
        run_script(&shell, "mv d/a .; sync d; rm b").await;
        assert_eq!(power_off_and_list(&shell).await, "a=1 b=2 d()");
        Ok(())
    }
}
