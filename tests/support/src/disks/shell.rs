//! A shell on a disk. In its scripts, `sync FILE` calls `fsync`, and `put FILE TEXT` appends to a
//! file.

use std::fs;
use std::path::Path;

use peer::exploration::{Acks, Coverage, CrashState, Exploration};
use peer::prelude::*;

use crate::installed::skip_unavailable;
use crate::{DEADLINE, says};

/// The options of a shell that runs each line of its input as a script, and prints its status.
pub fn shell_options() -> StartOptions {
    let script = r#"put() { printf %s "$2" >>"$1"; }; while read -r line; do (set -e; eval "$line"); echo "status $?"; done"#;
    StartOptions::new()
        .program(("sh", ["-c", script]))
        .env_var("LC_ALL", "C")
        .input(Input::Fed)
        .disk(true)
}

/// Starts a shell that has run no script.
pub async fn start_shell() -> Peer {
    ct_peer!(shell_options()).await.unwrap()
}

/// Starts a shell, and runs a script in it.
pub async fn shell_after(script: &str) -> Peer {
    let shell = start_shell().await;
    run_script(&shell, script).await;
    shell
}

pub async fn run_script(shell: &Peer, script: &str) {
    assert_eq!(try_script(shell, script).await, Ok(()), "{script}");
}

/// Runs a script that not every file system supports. If it fails, the test is skipped.
pub async fn run_script_or_skip(shell: &Peer, script: &str) {
    if let Err(error) = try_script(shell, script).await {
        skip_unavailable(format!(
            "`{script}` failed, so this file system may not support it: {error}"
        ));
    }
}

/// Runs a script that may fail. The error is its output.
pub async fn try_script(shell: &Peer, script: &str) -> Result<(), String> {
    shell.input(format!("{script}\n")).unwrap();
    wait_for_script(shell).await
}

/// Waits for the end of a script. The error is its output.
pub async fn wait_for_script(shell: &Peer) -> Result<(), String> {
    let mut output = String::new();
    loop {
        match shell.next_line().timeout(DEADLINE).await.unwrap().text() {
            "status 0" => return Ok(()),
            line if line.starts_with("status ") => return Err(output),
            line => output += line,
        }
    }
}

/// Asserts that a script fails with the error of a failed sync.
pub async fn assert_io_error(shell: &Peer, script: &str) {
    let output = try_script(shell, script).await.expect_err(script);
    says(output, &["Input/output error"]);
}

/// Cuts the power, and lists what is left.
pub async fn power_off_and_list(peer: &Peer) -> String {
    peer.power_off().await.unwrap();
    list_files(&peer.priv_dir().unwrap())
}

/// Runs a script in a new shell, and asserts that a power loss then leaves `expected`, in the
/// format of [`list_files`].
pub async fn assert_survivors(script: &str, expected: &str) {
    let shell = shell_after(script).await;
    assert_eq!(power_off_and_list(&shell).await, expected, "{script}");
}

/// Describes a directory as `file=text link->target directory(..) other`.
pub fn list_files(directory: &Path) -> String {
    let mut entries: Vec<_> = fs::read_dir(directory)
        .unwrap()
        .map(|entry| describe_entry(&entry.unwrap()))
        .collect();
    entries.sort();
    entries.join(" ")
}

fn describe_entry(entry: &fs::DirEntry) -> String {
    let name = entry.file_name().display().to_string();
    let path = entry.path();
    let kind = entry.file_type().unwrap();
    if kind.is_dir() {
        format!("{name}({})", list_files(&path))
    } else if kind.is_symlink() {
        format!("{name}->{}", path.read_link().unwrap().display())
    } else if kind.is_file() {
        format!("{name}={}", fs::read_to_string(path).unwrap())
    } else {
        name
    }
}

/// Explores a script, which is acknowledged as a whole.
pub async fn explore_script(
    script: &str,
    check: impl AsyncFn(CrashState<()>) -> peer::Result,
) -> peer::Result<Coverage> {
    let shell = start_shell().await;
    let workload = async |acks: Acks<()>| {
        run_script(&shell, script).await;
        acks.record(());
        Ok(())
    };
    Exploration::new(&shell).run(workload, check).await
}
