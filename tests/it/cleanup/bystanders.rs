//! The end of a peer spares the processes and the files that only look like its own.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use peer::prelude::*;
use support::*;

use super::printed_value;

/// Starts a child that stays in the node's process group, and writes its pid to `pid_file`.
#[remote]
fn start_child(pid_file: PathBuf) {
    let script = r#"sleep 1000 </dev/null >/dev/null 2>&1 & echo $! >"$0""#;
    let status = Command::new("sh")
        .args(["-c", script])
        .arg(pid_file)
        .status();
    assert!(status.unwrap().success());
}

/// Starts and halts a node below a shell with job control, which makes the node the leader of a
/// process group. `script` runs the node as `"$@"`. Fails unless the node's child ends while the
/// shell runs, which is before the keeper would kill that child.
async fn halt_below_shell(script: &str) -> peer::Result {
    let folder = Folder::new();
    let script = format!(
        r#"cd "$0"; set -m; {script} || exit
        while kill -0 $(<child); do :; done 2>&-; : >finished"#
    );
    let args = [
        "-c".into(),
        script.into(),
        folder.path(""),
        std::env::current_exe()?,
    ];
    let shutdown = Shutdown::HaltWithin(DEADLINE);
    let peer = ct_peer!({ exec: ("bash", args), shutdown: shutdown }).await?;
    peer.call(start_child, (folder.path("child"),)).await?;

    peer.stop().await?;
    assert!(folder.path("finished").exists());
    Ok(())
}

#[peer_test]
async fn a_halting_node_kills_its_group_unless_that_is_a_pipeline() -> peer::Result {
    halt_below_shell(r#""$@""#).await?;
    halt_below_shell(r#""$@" | { cat; kill $(<child); }"#).await
}

/// Runs each line of its input as a job in its own process group, as the server of a compiler
/// cache does for its clients.
const JOB_SERVER: &str = r#"while read -r line; do eval "$line"; done"#;

#[remote]
fn tags() -> String {
    std::env::var("PEER_TAGS").unwrap_or_default()
}

#[peer_test]
async fn a_server_that_runs_a_job_with_the_environment_of_a_peer_survives() -> peer::Result {
    let mut server = Command::new("setsid")
        .args(["sh", "-c", JOB_SERVER])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut answers = BufReader::new(server.stdout.take().unwrap()).lines();
    let mut ask = |line: String| {
        writeln!(server.stdin.as_ref().unwrap(), "{line}").unwrap();
        answers.next().expect("the server was killed").unwrap()
    };

    let folder = Folder::new();
    let peer = ct_peer!().await?;
    peer.call(start_child, (folder.path("child"),)).await?;
    let child = fs::read_to_string(folder.path("child"))?.trim().parse()?;
    let tags = peer.call(tags, ()).await?;
    let job_line = format!("PEER_TAGS={tags} sh -c 'echo $$; exec sleep 1000 >&-' &");
    let job = ask(job_line).parse()?;

    peer.kill().await?;
    ended(child).await;
    assert!(!is_gone(job));
    assert_eq!(ask(format!("kill {job} && echo ended")), "ended");
    server.wait()?;
    Ok(())
}

/// Starts a daemon that has a session of its own, no parent and no pipe of the peer. It clears its
/// environment, as a server does that sets its title. Only its worker keeps the peer's tag.
#[remote]
fn start_daemon() -> String {
    let daemon = r#"sleep 1000 >&- & exec env -i sh -c "echo $$ $!; exec sleep 1000 >&-""#;
    let output = Command::new("sh")
        .args(["-c", r#"setsid sh -c "$0" 2>/dev/null &"#, daemon])
        .output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

#[peer_test]
async fn a_daemon_without_an_environment_is_not_taken_for_a_foreign_server() -> peer::Result {
    let peer = ct_peer!().await?;
    let pids = peer.call(start_daemon, ()).await?;
    let (daemon, worker) = pids.trim().split_once(' ').unwrap();

    peer.kill().await?;
    ended(worker.parse()?).await;
    ended(daemon.parse()?).await;
    Ok(())
}

#[peer_test]
async fn the_keeper_removes_only_the_temp_directory_of_its_killed_origin() -> peer::Result {
    // In a directory of its own, no other test removes what the origin has left.
    let base = Folder::short_and_searchable();
    let ran = run(under_libtest!("kills_itself").env("TMPDIR", base.path("")));
    ended(printed_value(&ran, "keeper").parse()?).await;

    let of_scope = printed_value(&ran, "directory");
    assert!(Path::new(&of_scope).starts_with(base.path("")));
    assert!(!Path::new(&of_scope).exists());
    let of_user = printed_value(&ran, "look-alike");
    assert!(Path::new(&of_user).join("thesis").exists());
    Ok(fs::remove_dir_all(of_user)?)
}
