//! The options `user` and `own_tmp`.

mod as_root;

use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use peer::prelude::*;
use rustix::process::geteuid;
use support::installed::{installed, skip_unavailable};
use support::programs::{strict_sh, succeeds};
use support::*;

/// Makes `setpriv` keep only the capabilities of a default Docker container.
const DOCKER_CAPABILITIES: &str = "--bounding-set=-all,+chown,+dac_override,+fowner,+fsetid,+kill,\
                                   +setgid,+setuid,+setpcap,+sys_chroot";

/// Returns a command that runs a test executable in strict mode. As root, it has the capabilities
/// of a default Docker container.
pub(crate) fn as_in_docker(tests: &Path) -> Command {
    let mut setpriv = command(installed("setpriv", "util-linux"));
    if geteuid().is_root() {
        setpriv.arg(DOCKER_CAPABILITIES);
    }
    setpriv.arg(tests).env("PEER_STRICT", "1");
    setpriv
}

#[remote]
fn temp_dir() -> PathBuf {
    std::env::temp_dir()
}

#[peer_test(nodes = 2, own_tmp, user = geteuid().as_raw())]
async fn each_peer_keeps_its_own_tmp_across_restarts(nodes: Nodes) -> peer::Result {
    let tmp = nodes[0].call(temp_dir, ()).await?;
    assert_ne!(tmp, nodes[1].call(temp_dir, ()).await?);
    UnixListener::bind(tmp.join("socket"))?;

    nodes[0].restart_with(StartOptions::new()).await?;
    let tmp = nodes[0].call(temp_dir, ()).await?;
    assert!(tmp.join("socket").exists());

    let as_other_user = nodes[0].restart_with(StartOptions::new().user(4711)).await;
    says(as_other_user.unwrap_err(), &["`user:", "cannot change"]);
    Ok(())
}

#[peer_test]
async fn what_cannot_work_is_refused_by_name() {
    let program = || strict_sh(":");
    let mut cases = vec![
        (program().user("no such name"), "no such user"),
        (program().user(u32::MAX), "reserves this number"),
        (
            program().own_tmp(true).env_var("TMPDIR", "/tmp"),
            "also sets `TMPDIR`",
        ),
    ];
    if !geteuid().is_root() {
        cases.push((program().user(0), "only root"));
    }

    for (options, problem) in cases {
        let error = refused(peer::start_link(options)).await;
        assert!(error.is_bad_option(), "{error}");
        says(error, &[problem]);
    }
}

#[peer_test]
async fn a_peer_in_a_network_has_its_user() -> peer::Result {
    needs::root("change the user");
    let net = match peer::Net::create().await {
        Err(error) if error.is_not_available() => skip_unavailable(error.to_string()),
        net => net?,
    };

    let options = strict_sh("echo $(id -un) $(ls /sys/class/net | grep eth)")
        .user("daemon")
        .network(net.reserve()?);
    match ct_peer!(options).await {
        Ok(tool) => assert_eq!(succeeds(&tool).await, "daemon eth0"),
        Err(error) => says(error, &["`user:", "`network`", "CAP_SYS_ADMIN"]),
    }
    Ok(())
}

#[peer_test(timetrap = "10m")]
fn the_capabilities_of_a_default_container_are_enough() -> peer::Result {
    needs::root("change the user");
    let mut tests = as_in_docker(&std::env::current_exe()?);
    tests
        .arg(test_name(module_path!(), "as_root::"))
        .env(fixtures::ALREADY_BUILT, "1");
    run(&mut tests).passed();
    Ok(())
}
