//! Hosts that cannot be reached: each failure has its words, its hint and its verdict.

use std::process::Command;

use peer::prelude::*;
use support::outcomes::failed_result;
use support::sshd::Sshd;
use support::*;

use crate::docker::Image;
use crate::survivors::{drive, host_of_variables};

/// The verdict of a test whose node may start a moment later.
pub(crate) const INFRASTRUCTURE: &str = "infrastructure";
pub(crate) const FAILED: &str = "failed";

/// Only the hint tells that the error of an engine was taken for a missing image.
pub(crate) const NO_IMAGE: &str = "check the name of the image";

#[peer_test]
#[ignore = "run by the tests of failures"]
async fn driven() -> peer::Result {
    ct_peer!({ on: host_of_variables()? }).await?;
    Ok(())
}

/// Starts a node on the host. `expected` has the verdict, and then parts of the report.
pub(crate) fn fails(
    host: &str,
    args: &[&str],
    expected: &[&str],
    set: impl FnOnce(&mut Command) -> &mut Command,
) {
    let result = failed_result(set(&mut drive("failures::driven", host, args)));
    let report = result["stdout"].as_str().unwrap();
    assert_eq!(result["verdict"], expected[0], "{report}");
    says(report, &[&format!("`{host}`")]);
    says(report, &expected[1..]);
}

fn as_it_is(command: &mut Command) -> &mut Command {
    command
}

#[peer_test]
async fn ssh() -> peer::Result {
    let sshd = Sshd::start()?;
    let parts = sshd.parts("hu");
    let [host, f, config] = &*parts else {
        unreachable!()
    };
    let with = |more: &[&str], says: &[&str]| {
        fails(host, &[&[&**f, config], more].concat(), says, as_it_is)
    };
    let closed = peer::free_port()?.to_string();
    with(
        &["-p", &closed],
        &[
            INFRASTRUCTURE,
            "cannot reach host `",
            "Connection refused",
            "the host's server is running",
        ],
    );
    fails(
        "ssh:none@sshd",
        &[f, config],
        &[FAILED, "Permission denied (", "`ssh-agent`"],
        as_it_is,
    );
    with(
        &["-o", "UserKnownHostsFile=/none"],
        &[
            FAILED,
            "Host key verification failed",
            "connect once by hand",
        ],
    );
    let changed = peer::priv_dir()?.join("known_hosts");
    std::fs::write(&changed, sshd.known_hosts_of_another()?)?;
    let changed = format!("UserKnownHostsFile={}", changed.display());
    with(
        &["-o", &changed],
        &[
            FAILED,
            "REMOTE HOST IDENTIFICATION HAS CHANGED",
            "`ssh-keygen -R HOST`",
        ],
    );
    with(
        &["-o", "HostName=none.invalid"],
        &[FAILED, "Could not resolve hostname", "check the name"],
    );
    with(
        &["-o", "ProxyCommand=none-such"],
        &[FAILED, "install the program that `ProxyCommand` names"],
    );
    Ok(())
}

#[peer_test]
async fn a_host_that_says_nothing() -> peer::Result {
    let sshd = Sshd::start_behind_a_cable()?;
    sshd.cut();
    let parts = sshd.parts("hu");
    let begin = std::time::Instant::now();
    fails(
        &parts[0],
        &[&parts[1], &parts[2]],
        &[INFRASTRUCTURE, "timed out", "does not answer"],
        as_it_is,
    );
    assert!(
        begin.elapsed() < Duration::from_secs(12),
        "{:?}: two attempts of 5 s each",
        begin.elapsed()
    );
    Ok(())
}

#[peer_test]
async fn docker() -> peer::Result {
    let image = Image::empty()?;
    let name = image.name();
    fails(
        "docker:localhost:1/none-such",
        &[],
        &[FAILED, "Unable to find image", NO_IMAGE],
        as_it_is,
    );
    let says = [
        INFRASTRUCTURE,
        "Cannot connect to the Docker daemon",
        "DOCKER_HOST",
    ];
    fails(&name, &[], &says, |command| {
        command.env("DOCKER_HOST", "unix:///none")
    });
    fails(&name, &["-t"], &[FAILED, "TTY", "remove `-t`"], as_it_is);
    fails(
        &name,
        &["--network=none-such"],
        &[FAILED, "network none-such not found"],
        as_it_is,
    );
    Ok(())
}

#[peer_test]
async fn a_launcher_that_is_not_installed() {
    let error = ct_peer!({ on: Host::command("none-such") })
        .await
        .unwrap_err();
    says(
        error,
        &[
            "cannot reach host `\"none-such\"`: cannot execute `none-such`",
            "install `none-such` on this machine",
        ],
    );
}

#[peer_test(timetrap = "5m")]
async fn a_launcher_that_prints_for_ever() -> peer::Result {
    let babble = Host::command((
        "sh",
        [
            "-c",
            "head -c 300000000 /dev/zero; head -c 300000000 /dev/zero >&2; exit 7",
        ],
    ));
    // On a busy machine, reading that much takes longer than the default limit.
    let babble = babble.timeout(Duration::from_secs(4 * 60));
    let other = ct_peer!().await?;
    let failed = tokio::spawn(ct_peer!({ on: babble }));
    // The I/O thread is free for others.
    for _ in 0..100 {
        other.call(crate::checks::pid, ()).await?;
    }
    says(
        failed.await?.unwrap_err(),
        &[&format!("ended: {}", Reason::Exited(7))],
    );
    Ok(())
}

#[peer_test]
async fn a_missing_client_has_its_hint() -> peer::Result {
    let folder = priv_dir()?;
    for program in ["sh", "timeout", "date", "grep"] {
        std::os::unix::fs::symlink(
            support::installed::installed(program, "coreutils"),
            folder.join(program),
        )?;
    }
    for (host, client) in [
        ("ssh:db", "ssh"),
        ("docker:db", "docker"),
        ("srun", "srun"),
        ("kubectl:db.yaml", "kubectl"),
    ] {
        fails(
            host,
            &[],
            &[FAILED, &format!("install `{client}` on this machine")],
            |command| command.env("PATH", &folder),
        );
    }
    Ok(())
}

#[peer_test]
async fn the_wait_for_a_host_can_be_set() {
    let silent = Host::command(("sh", ["-c", "exec sleep 1000"])).timeout(Duration::from_secs(1));
    says(
        ct_peer!({ on: silent }).await.unwrap_err(),
        &["within 1s", "`Host::timeout`"],
    );
}
