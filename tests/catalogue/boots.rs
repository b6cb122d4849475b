//! Nodes that do not start.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use peer::prelude::*;

/// Builds a program in the directory of the test, and returns its path.
fn build(script: &str) -> PathBuf {
    let dir = peer::priv_dir().unwrap();
    assert!(
        Command::new("sh")
            .args(["-c", script])
            .current_dir(&dir)
            .status()
            .unwrap()
            .success()
    );
    dir.join("kv")
}

#[peer_test]
#[ignore = "run by score.rs"]
async fn boot_exit_in_main() -> peer::Result {
    ct_peer!({ exec: ("sh", ["-c", "echo cannot read mydb.toml >&2; exit 78"]) }).await?;
    Ok(())
}

#[peer_test]
#[ignore = "run by score.rs"]
async fn boot_panic_before_enter() -> peer::Result {
    ct_peer!({
        exec: build("echo 'fn main() { panic!(\"cannot read mydb.toml\") }' | rustc --crate-name \
                     kv -o kv -"),
    })
    .await?;
    Ok(())
}

#[peer_test]
#[ignore = "run by score.rs"]
async fn boot_abort() -> peer::Result {
    ct_peer!({ exec: ("sh", ["-c", "kill -ABRT $$"]) }).await?;
    Ok(())
}

#[peer_test]
#[ignore = "run by score.rs"]
async fn boot_missing_library() -> peer::Result {
    let script = "echo 'int gone(void) { return 0; }' > gone.c && echo 'int gone(void); int \
                  main(void) { return gone(); }' > kv.c && cc -shared -fPIC -o libgone.so gone.c \
                  && cc -o kv kv.c -L. -lgone && rm libgone.so";
    ct_peer!({ exec: build(script) }).await?;
    Ok(())
}

#[peer_test]
#[ignore = "run by score.rs"]
async fn boot_missing_executable() -> peer::Result {
    ct_peer!({ exec: "/nowhere/mydb" }).await?;
    Ok(())
}

#[peer_test]
#[ignore = "run by score.rs"]
async fn boot_never_enters() -> peer::Result {
    ct_peer!({
        exec: ("sh", ["-c", "exec sleep 100"]),
        wait_boot: WaitBoot::For(Duration::from_millis(100)),
    })
    .await?;
    Ok(())
}

#[peer_test]
#[ignore = "run by score.rs"]
async fn boot_wrong_protocol() -> peer::Result {
    let exec = ("sh", ["-c", "echo welcome to mydb; exec sleep 100"]);
    // The shell must print within this time, also on a busy machine.
    ct_peer!({ exec: exec, wait_boot: WaitBoot::For(Duration::from_secs(3)) }).await?;
    Ok(())
}

#[peer_test]
#[ignore = "run by score.rs"]
async fn start_behind_expect() {
    ct_peer!({ exec: ("sh", ["-c", "echo ERROR cannot read mydb.toml >&2; exit 78"]) })
        .await
        .expect("no server");
}

#[peer_test(nodes = 1)]
#[ignore = "run by score.rs"]
async fn spawn_behind_unwrap(nodes: Nodes) {
    nodes[0].kill().await.unwrap();
    ct_peer!({ exec: "/nowhere/mydb" }).await.unwrap();
}

#[peer_test]
#[ignore = "run by score.rs"]
async fn restart_behind_text() -> Result<(), String> {
    let script = "mkdir lock || exit 78; echo listening; exec sleep 100";
    let start = ct_peer!({
        program: ("sh", ["-c", script]),
        own_dir: true,
        ready: Ready::Line("listening"),
    });
    start
        .await
        .unwrap()
        .restart()
        .await
        .map_err(|error| format!("no server: {error}"))
}

#[peer_test]
#[ignore = "run by score.rs"]
async fn expected_failure_of_a_start() {
    ct_peer!({ exec: ("sh", ["-c", "echo ERROR cannot read mydb.toml >&2; exit 78"]) })
        .await
        .unwrap_err();
    panic!("a row is missing");
}
