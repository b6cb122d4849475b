//! The end of a peer spares the processes and the files that only look like its own.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use peer::prelude::*;
use support::*;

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
    let job = ask(format!(
        "PEER_TAGS={tags} sh -c 'echo $$; exec sleep 1000 >&-' &"
    ));
    let job = job.parse()?;

    peer.kill().await?;
    ended(child).await;
    assert!(!is_gone(job));
    assert_eq!(ask(format!("kill {job} && echo ended")), "ended");
    server.wait()?;
    Ok(())
}

#[remote]
fn temp_dir() -> PathBuf {
    std::env::temp_dir()
}

#[peer_test(nodes = 1, own_tmp)]
#[ignore = "run by `the_keeper_removes_only_the_temp_directory_of_its_killed_origin`"]
async fn driven_killed(nodes: Nodes) -> peer::Result {
    let tmp = nodes[0].call(temp_dir, ()).await?;
    let of_scope = tmp.parent().unwrap();
    let of_user = of_scope.with_file_name("peer-tmp-0123456789ab");
    fs::create_dir(&of_user)?;
    fs::write(of_user.join("thesis"), "")?;
    symlink(&of_user, tmp.join("link"))?;

    println!("\ndirectory={}", of_scope.display());
    signal("KILL", std::process::id());
    Ok(())
}

#[peer_test]
async fn the_keeper_removes_only_the_temp_directory_of_its_killed_origin() {
    let base = Folder::new();
    let ran = run(driven!("driven_killed").env("TMPDIR", base.path("")));
    let of_scope = ran
        .stdout
        .lines()
        .find_map(|it| it.strip_prefix("directory="));
    let of_scope = PathBuf::from(of_scope.unwrap_or_else(|| panic!("{}", ran.text())));

    until("the removal", async || !of_scope.exists()).await;
    let of_user = of_scope.with_file_name("peer-tmp-0123456789ab");
    assert!(of_user.join("thesis").exists());
    fs::remove_dir_all(of_user).unwrap();
}
