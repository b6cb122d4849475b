//! Hosts that cannot be reached: each failure has its message, its hint and its verdict.

use std::time::Instant;

use peer::prelude::*;
use support::hosts::HostSpec;
use support::installed::installed;
use support::outcomes::failed_result;
use support::sshd::Sshd;
use support::{goes_on, says};

use super::images::Image;
use super::subjects::{STARTS_A_NODE, subject_on};

/// Only this hint shows that the error of an engine was taken for a missing image.
pub(super) const NO_IMAGE_HINT: &str = "check the name of the image";

/// Asserts that a start on the host fails its test, with a report that has all of `parts`.
#[track_caller]
pub(super) fn assert_failure(host: &HostSpec, parts: &[&str]) {
    assert_verdict(host, "failed", parts);
}

/// Like [`assert_failure`], for a host on which a node may start a moment later.
#[track_caller]
pub(super) fn assert_infrastructure_failure(host: &HostSpec, parts: &[&str]) {
    assert_verdict(host, "infrastructure", parts);
}

#[track_caller]
fn assert_verdict(host: &HostSpec, verdict: &str, parts: &[&str]) {
    let result = failed_result(&mut subject_on(host, STARTS_A_NODE));
    let report = result["stdout"].as_str().unwrap();
    assert_eq!(result["verdict"], verdict, "{report}");
    says(report, &[&format!("`{}`", host.name())]);
    says(report, parts);
}

/// The name of an image in a registry on this machine that refuses each connection.
pub(super) fn unavailable_image() -> peer::Result<String> {
    Ok(format!("localhost:{}/none-such", peer::free_port()?))
}

#[peer_test]
fn each_failure_of_ssh_has_its_hint() -> peer::Result {
    let sshd = Sshd::start()?;
    let with_option = |option: &str| sshd.spec("hu").args(["-o", option]);

    let closed_port = peer::free_port()?.to_string();
    assert_infrastructure_failure(
        &sshd.spec("hu").args(["-p", &closed_port]),
        &[
            "cannot reach host `",
            "Connection refused",
            "the host's server is running",
        ],
    );

    assert_failure(&sshd.spec("none"), &["Permission denied (", "`ssh-agent`"]);

    assert_failure(
        &with_option("UserKnownHostsFile=/none"),
        &["Host key verification failed", "connect once by hand"],
    );

    let known_hosts = peer::priv_dir()?.join("known_hosts");
    std::fs::write(&known_hosts, sshd.known_hosts_with_wrong_key()?)?;
    assert_failure(
        &with_option(&format!("UserKnownHostsFile={}", known_hosts.display())),
        &[
            "REMOTE HOST IDENTIFICATION HAS CHANGED",
            "`ssh-keygen -R HOST`",
        ],
    );

    // The resolver refuses a name with an empty label without asking a name server.
    assert_failure(
        &with_option("HostName=none..invalid"),
        &["Could not resolve hostname", "check the name"],
    );

    assert_failure(
        &with_option("ProxyCommand=none-such"),
        &["install the program that `ProxyCommand` names"],
    );
    Ok(())
}

#[peer_test]
fn a_host_that_says_nothing() -> peer::Result {
    let sshd = Sshd::start_behind_a_cable()?;
    sshd.cut();

    let began = Instant::now();
    assert_infrastructure_failure(&sshd.spec("hu"), &["timed out", "does not answer"]);
    let elapsed = began.elapsed();
    assert!(
        elapsed < Duration::from_secs(12),
        "{elapsed:?} for two attempts of 5 s each"
    );
    Ok(())
}

#[peer_test]
fn each_failure_of_docker_has_its_hint() -> peer::Result {
    let image = Image::empty()?;

    assert_failure(
        &HostSpec::new(format!("docker:{}", unavailable_image()?)),
        &["Unable to find image", NO_IMAGE_HINT],
    );
    assert_infrastructure_failure(
        &image.spec().env("DOCKER_HOST", "unix:///none"),
        &["Cannot connect to the Docker daemon", "DOCKER_HOST"],
    );
    assert_failure(&image.spec().args(["-t"]), &["TTY", "remove `-t`"]);
    assert_failure(
        &image.spec().args(["--network=none-such"]),
        &["network none-such not found"],
    );
    Ok(())
}

#[peer_test]
async fn a_launcher_that_is_not_installed() {
    let start = ct_peer!({ on: Host::command("none-such") });
    says(
        start.await.unwrap_err(),
        &[
            "cannot reach host `\"none-such\"`: cannot execute `none-such`",
            "install `none-such` on this machine",
        ],
    );
}

#[peer_test(timetrap = "5m")]
async fn a_launcher_that_prints_for_ever() -> peer::Result {
    let script = "head -c 300000000 /dev/zero; head -c 300000000 /dev/zero >&2; exit 7";
    // On a busy machine, reading that much takes longer than the default limit.
    let noisy = Host::command(("sh", ["-c", script])).timeout(Duration::from_secs(4 * 60));
    let other = ct_peer!().await?;
    let start = tokio::spawn(ct_peer!({ on: noisy }));

    // The I/O thread stays free for other peers.
    for _ in 0..100 {
        goes_on(&other).await;
    }

    let error = start.await?.unwrap_err();
    says(error, &[&format!("ended: {}", Reason::Exited(7))]);
    Ok(())
}

#[peer_test]
fn a_missing_client_has_its_hint() -> peer::Result {
    let path_without_clients = priv_dir()?;
    for program in ["sh", "timeout", "date", "grep"] {
        let link = path_without_clients.join(program);
        std::os::unix::fs::symlink(installed(program, "coreutils"), link)?;
    }

    for (host, client) in [
        ("ssh:db", "ssh"),
        ("docker:db", "docker"),
        ("srun", "srun"),
        ("kubectl:db.yaml", "kubectl"),
    ] {
        assert_failure(
            &HostSpec::new(host).env("PATH", &path_without_clients),
            &[&format!("install `{client}` on this machine")],
        );
    }
    Ok(())
}

#[peer_test]
async fn the_wait_for_a_host_can_be_set() {
    let silent = Host::command(("sh", ["-c", "exec sleep 1000"])).timeout(Duration::from_secs(1));
    let error = ct_peer!({ on: silent }).await.unwrap_err();
    says(error, &["within 1s", "`Host::timeout`"]);
}
