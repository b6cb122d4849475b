//! The ssh configuration of the user applies, and the connections of the user survive.

use std::io::{BufRead, BufReader};
use std::net::{TcpListener, TcpStream};
use std::process::Stdio;

use peer::prelude::*;
use support::hosts::HostSpec;
use support::sshd::Sshd;
use support::{DEADLINE, Folder, Ran, says};

use super::origin::Origin;
use super::subjects::{STARTS_A_NODE, assert_passes, start_a_node_on, subject_on};
use super::wrappers::wrap;

/// Writes a configuration, and returns the argument of `ssh` that selects it.
fn write_config(text: &str) -> peer::Result<String> {
    let path = priv_dir()?.join(peer::random_name("config"));
    std::fs::write(&path, text)?;
    Ok(format!("-F{}", path.display()))
}

/// The host `db` of a configuration with this text.
fn db_with_config(text: &str) -> peer::Result<HostSpec> {
    Ok(HostSpec::new("ssh:db").args([write_config(text)?]))
}

/// Starts `count` test processes at once, which must all pass.
fn assert_concurrent_runs_pass(host: &HostSpec, count: usize) {
    std::thread::scope(|threads| {
        for _ in 0..count {
            threads.spawn(|| assert_passes(subject_on(host, STARTS_A_NODE)));
        }
    });
}

#[peer_test(timetrap = "5m", weight = 4)]
async fn a_connection_of_the_user_survives_tests_behind_its_jump_host() -> peer::Result {
    let bastion = Sshd::start()?;
    let db = Sshd::start()?;

    for (proxy, concurrent_runs) in [
        ("ProxyJump bastion", 24),
        ("ProxyJump bastion,inner", 0),
        ("ProxyCommand ssh JUMP_CONFIG -W %h:%p bastion", 0),
    ] {
        let sockets = Folder::new();
        let jump_hosts = format!(
            "ControlMaster auto\nControlPersist 10\nControlPath {}\n{}{}",
            sockets.path("%n").display(),
            bastion.entry("bastion"),
            bastion.entry("inner"),
        );
        let proxy = proxy.replace("JUMP_CONFIG", &write_config(&jump_hosts)?);
        let config = write_config(&format!("{jump_hosts}{}{proxy}\n", db.entry("db")))?;
        let host = HostSpec::new("ssh:db").args([&config]);

        // The user must not be able to share a connection that ends with a test.
        let first = Origin::start(&host)?;
        let socket_count = std::fs::read_dir(sockets.path(""))?.count();
        assert_eq!(socket_count, 0, "{proxy}: a test offers its connection");
        assert_concurrent_runs_pass(&host, concurrent_runs);

        let session = ct_peer!({
            program: "ssh",
            args: [&config, "bastion", "echo open; cat"],
            input: Input::Fed,
            ready: Ready::Line("open"),
        })
        .await?;
        assert!(sockets.path("bastion").exists());

        first.kill();
        assert_concurrent_runs_pass(&host, concurrent_runs.max(1));
        session.input("still there\n")?;
        session.wait_for_line("still there").await?;
        session.kill().await?;
    }
    Ok(())
}

/// Opens connections that never log in. By default, the server drops each further connection while
/// there are 100 of them.
fn exhaust_max_startups(sshd: &Sshd) -> peer::Result<Vec<TcpStream>> {
    let mut accepted = Vec::new();
    while accepted.len() < 100 {
        let stream = TcpStream::connect((&*sshd.address, sshd.port))?;
        let banner = BufReader::new(&stream).lines().next();
        if matches!(banner, Some(Ok(line)) if line.starts_with("SSH-")) {
            accepted.push(stream);
        }
    }
    Ok(accepted)
}

#[peer_test]
async fn a_connection_beyond_max_startups_is_retried() -> peer::Result {
    let sshd = Sshd::start()?;
    let idle_connections = exhaust_max_startups(&sshd)?;

    // Each attempt to connect adds one byte to this file.
    let attempts = priv_dir()?.join("attempts");
    let count_attempt = format!(
        "case $* in *BatchMode*) echo >>'{}';; esac",
        attempts.display()
    );
    let host = db_with_config(&sshd.entry("db"))?.env("PATH", wrap("ssh", &count_attempt)?);
    let origin = subject_on(&host, STARTS_A_NODE)
        .stdout(Stdio::piped())
        .spawn()?;

    // The harness itself tries twice.
    let has_retried = async || attempts.metadata().is_ok_and(|file| file.len() > 3);
    eventually(DEADLINE, has_retried).await?;
    drop(idle_connections);

    let ran = Ran::new(&origin.wait_with_output()?);
    ran.passed().says(&[&format!("{STARTS_A_NODE} ... ok")]);
    Ok(())
}

#[peer_test]
async fn options_for_interactive_sessions_are_off() -> peer::Result {
    let sshd = Sshd::start()?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let taken_address = listener.local_addr()?;
    let mark = priv_dir()?.join("mark");

    let config = format!(
        "{}RemoteCommand tmux\n\
         RequestTTY force\n\
         LocalForward {taken_address} {taken_address}\n\
         ExitOnForwardFailure yes\n\
         PermitLocalCommand yes\n\
         LocalCommand touch '{}'\n\
         SessionType none\n\
         StdinNull yes\n",
        sshd.entry("db"),
        mark.display()
    );
    let peer = ct_peer!({ on: Host::ssh("db").args([write_config(&config)?]) }).await?;
    peer.stop().await?;
    assert!(!mark.exists(), "the `LocalCommand` has run");

    // A forwarding in the arguments still applies.
    let port = free_port()?;
    let forwarding = format!("-CL{port}:{taken_address}");
    let peer = ct_peer!({ on: sshd.host("hu").args([forwarding]) }).await?;
    TcpStream::connect(("127.0.0.1", port))?;

    let with_terminal = ct_peer!({ on: sshd.host("hu").args(["-tt"]) });
    says(with_terminal.await.unwrap_err(), &["remove `-t`"]);
    Ok(peer.stop().await?)
}

#[peer_test]
fn the_connect_timeout_and_the_shell_of_the_user_apply() -> peer::Result {
    let sshd = Sshd::start()?;
    // The wrapper prints the time-out of the connection instead of making it.
    let path = wrap(
        "ssh",
        r#"case $* in *BatchMode*) ssh -G "$@" | grep ^connectt >&2; exit 1;; esac"#,
    )?;
    let only_for_bash = "Match exec \"[[ $SHELL = /bin/bash ]]\"\nConnectTimeout 40\n";

    for (lines, seconds) in [("", 5), (only_for_bash, 40)] {
        let host = db_with_config(&(sshd.entry("db") + lines))?
            .env("PATH", &path)
            .env("SHELL", "/bin/bash");
        let ran = start_a_node_on(&host).failed();
        ran.says(&[&format!("connecttimeout {seconds}\n")]);
    }
    Ok(())
}
