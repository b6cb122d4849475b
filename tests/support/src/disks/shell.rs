//! A shell on a disk. `sync FILE` calls `fsync`, and `put FILE TEXT` appends to a file.

use std::fs;
use std::path::Path;

use peer::exploration::{Acks, Coverage, CrashState, Exploration};
use peer::prelude::*;

use crate::installed::skip_unavailable;
use crate::{DEADLINE, command, run};

pub fn shell_options() -> StartOptions {
    let script = r#"put() { printf %s "$2" >>"$1"; }; while read -r line; do (set -e; eval "$line"); echo "status $?"; done"#;
    StartOptions::new()
        .program(("sh", ["-c", script]))
        .env_var("LC_ALL", "C")
        .input(Input::Fed)
        .disk(true)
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

pub async fn try_script(shell: &Peer, script: &str) -> Result<(), String> {
    shell.input(format!("{script}\n")).unwrap();
    wait_for_script(shell).await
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

/// Starts a shell, and runs a script in it.
pub async fn shell_after(script: &str) -> Peer {
    let shell = ct_peer!(shell_options()).await.unwrap();
    run_script(&shell, script).await;
    shell
}

/// Cuts the power, and lists what is left.
pub async fn power_off_and_list(peer: &Peer) -> String {
    peer.power_off().await.unwrap();
    list_files(&peer.priv_dir().unwrap())
}

/// Checks what is left after each script.
pub async fn assert_survivors(cases: &[(&str, &str)]) {
    for (script, left) in cases {
        assert_eq!(
            power_off_and_list(&shell_after(script).await).await,
            *left,
            "{script}"
        );
    }
}

/// Describes a directory as `file=text link->target directory(..) other`.
pub fn list_files(directory: &Path) -> String {
    let describe = |entry: fs::DirEntry| {
        let (name, path) = (entry.file_name().display().to_string(), entry.path());
        match entry.file_type().unwrap() {
            kind if kind.is_dir() => format!("{name}({})", list_files(&path)),
            kind if kind.is_symlink() => format!("{name}->{}", path.read_link().unwrap().display()),
            kind if kind.is_file() => format!("{name}={}", fs::read_to_string(path).unwrap()),
            _ => name,
        }
    };
    let mut entries: Vec<_> = fs::read_dir(directory)
        .unwrap()
        .map(Result::unwrap)
        .map(describe)
        .collect();
    entries.sort();
    entries.join(" ")
}

/// Compiles the program. Returns a script that lacks only its argument.
pub fn calls_script() -> String {
    let (program, source) = (
        priv_dir().unwrap().join("calls"),
        crate::root().join("tests/fixtures/programs/disks/calls.c"),
    );
    run(command("cc").arg("-o").args([program, source])).passed();
    "put a old; sync a; ../calls".to_owned()
}

/// Explores a script, which is acknowledged as a whole.
pub async fn explore_script(
    script: &str,
    check: impl AsyncFn(CrashState<()>) -> peer::Result,
) -> peer::Result<Coverage> {
    let shell = shell_after("true").await;
    let workload = async |acks: Acks<()>| {
        run_script(&shell, script).await;
        acks.record(());
        Ok(())
    };
    Exploration::new(&shell).run(workload, check).await
}
