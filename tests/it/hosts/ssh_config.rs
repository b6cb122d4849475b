//! The ssh configuration of the user applies, and the connections of the user survive.

use std::io::{BufRead, BufReader};
use std::net::{TcpListener, TcpStream};
use std::process::Stdio;

use peer::prelude::*;
use support::sshd::Sshd;
use support::*;

use crate::kills::Origin;
use crate::machine::wrap;
use crate::survivors::drive;

/// Writes a configuration, and returns the argument that selects it.
fn config(text: &str) -> peer::Result<String> {
    let path = priv_dir()?.join(peer::random_name("config"));
    std::fs::write(&path, text)?;
    Ok(format!("-F{}", path.display()))
}

/// Starts test processes at once, which must all pass.
fn all_pass(count: usize, config: &str) {
    std::thread::scope(|threads| {
        for _ in 0..count {
            threads.spawn(|| {
                run(&mut drive("failures::driven", "ssh:db", &[config]))
                    .passed()
                    .says(&[" 1 passed"])
            });
        }
    });
}

#[peer_test(timetrap = "5m", weight = 4)]
async fn a_connection_of_the_user_survives_tests_behind_its_jump_host() -> peer::Result {
    let (bastion, db) = (Sshd::start()?, Sshd::start()?);
    for (proxy, count) in [
        ("ProxyJump bastion", 24),
        ("ProxyJump bastion,inner", 0),
        ("ProxyCommand ssh JUMP -W %h:%p bastion", 0),
    ] {
        let sockets = Folder::new();
        let shared = format!(
            "ControlMaster auto\nControlPersist 10\nControlPath {}\n",
            sockets.path("%n").display()
        );
        let jump = shared + &bastion.entry("bastion") + &bastion.entry("inner");
        let config = config(&format!(
            "{jump}{}{}\n",
            db.entry("db"),
            proxy.replace("JUMP", &config(&jump)?)
        ))?;
        let first = Origin::spawn("ssh:db", &[&config], |command| command)?.started();
        assert_eq!(
            std::fs::read_dir(sockets.path(""))?.count(),
            0,
            "{proxy}: a test offers its connection"
        );
        all_pass(count, &config);

        let args = [&config, "bastion", "echo open; cat"];
        let user =
            ct_peer!({ program: "ssh", args: args, input: Input::Fed, ready: Ready::Line("open") })
                .await?;
        assert!(sockets.path("bastion").exists());
        first.kill();
        all_pass(count.max(1), &config);
        user.input("still there\n")?;
        user.wait_for_line("still there").await?;
        user.kill().await?;
    }
    Ok(())
}

#[peer_test]
async fn a_connection_beyond_max_startups_is_retried() -> peer::Result {
    let sshd = Sshd::start()?;
    // By default, the server drops every connection while 100 others have not logged in.
    let mut waiting = Vec::new();
    while waiting.len() < 100 {
        let (stream, mut banner) = (
            TcpStream::connect((&*sshd.address, sshd.port))?,
            String::new(),
        );
        if BufReader::new(&stream).read_line(&mut banner).is_ok() && banner.starts_with("SSH-") {
            waiting.push(stream);
        }
    }
    let attempts = priv_dir()?.join("attempts");
    let path = wrap(
        "ssh",
        &format!(
            "case $* in *BatchMode*) echo >>'{}';; esac",
            attempts.display()
        ),
    )?;
    let mut command = drive("failures::driven", "ssh:db", &[&config(&sshd.entry("db"))?]);
    let origin = command.env("PATH", path).stdout(Stdio::piped()).spawn()?;
    // The harness itself tries twice.
    eventually(DEADLINE, async || {
        attempts.metadata().is_ok_and(|file| file.len() > 3)
    })
    .await?;
    drop(waiting);
    Ran::new(&origin.wait_with_output()?)
        .passed()
        .says(&["driven ... ok"]);
    Ok(())
}

#[peer_test]
async fn options_for_interactive_sessions_are_off() -> peer::Result {
    let (sshd, taken, mark) = (
        Sshd::start()?,
        TcpListener::bind("127.0.0.1:0")?,
        priv_dir()?.join("mark"),
    );
    let interactive = format!(
        "RemoteCommand tmux\nRequestTTY force\nLocalForward {0} {0}\nExitOnForwardFailure yes\n\
         PermitLocalCommand yes\nLocalCommand touch '{1}'\nSessionType none\nStdinNull yes\n",
        taken.local_addr()?,
        mark.display()
    );
    ct_peer!({ on: Host::ssh("db").args([config(&(sshd.entry("db") + &interactive))?]) })
        .await?
        .stop()
        .await?;
    assert!(!mark.exists());

    // Arguments still apply.
    let port = free_port()?;
    let peer =
        ct_peer!({ on: sshd.host("hu").args([format!("-CL{port}:{}", taken.local_addr()?)]) })
            .await?;
    TcpStream::connect(("127.0.0.1", port))?;
    says(
        ct_peer!({ on: sshd.host("hu").args(["-tt"]) })
            .await
            .unwrap_err(),
        &["remove `-t`"],
    );
    Ok(peer.stop().await?)
}

#[peer_test]
async fn the_connect_timeout_and_the_shell_of_the_user_apply() -> peer::Result {
    let sshd = Sshd::start()?;
    // Shows the options of the connection in place of making it.
    let path = wrap(
        "ssh",
        r#"case $* in *BatchMode*) ssh -G "$@" | grep ^connectt >&2; exit 1;; esac"#,
    )?;
    for (lines, seconds) in [
        ("", 5),
        (
            "Match exec \"[[ $SHELL = /bin/bash ]]\"\nConnectTimeout 40\n",
            40,
        ),
    ] {
        let mut command = drive(
            "failures::driven",
            "ssh:db",
            &[&config(&(sshd.entry("db") + lines))?],
        );
        run(command.env("PATH", &path).env("SHELL", "/bin/bash"))
            .failed()
            .says(&[&format!("connecttimeout {seconds}\n")]);
    }
    Ok(())
}
