//! A shell on a disk. `sync FILE` calls `fsync`, and `put FILE TEXT` appends to a file.

use std::fs;
use std::path::Path;

use peer::prelude::*;
use support::DEADLINE;

pub(crate) fn options() -> StartOptions {
    let script = r#"put() { printf %s "$2" >>"$1"; }; while read -r line; do (set -e; eval "$line"); echo "status $?"; done"#;
    StartOptions::new()
        .program(("sh", ["-c", script]))
        .env_var("LC_ALL", "C")
        .input(Input::Fed)
        .disk(true)
}

/// Waits for the end of a script. The error is its output.
pub(crate) async fn outcome(shell: &Peer) -> Result<(), String> {
    let mut output = String::new();
    loop {
        match shell.next_line().timeout(DEADLINE).await.unwrap().text() {
            "status 0" => return Ok(()),
            line if line.starts_with("status ") => return Err(output),
            line => output += line,
        }
    }
}

pub(crate) async fn attempt(shell: &Peer, script: &str) -> Result<(), String> {
    shell.input(format!("{script}\n")).unwrap();
    outcome(shell).await
}

pub(crate) async fn run(shell: &Peer, script: &str) {
    assert_eq!(attempt(shell, script).await, Ok(()), "{script}");
}

/// Runs a script that not every file system supports. If it fails, the test is skipped.
pub(crate) async fn run_or_skip(shell: &Peer, script: &str) {
    if let Err(error) = attempt(shell, script).await {
        support::installed::skip_unavailable(format!(
            "`{script}` failed, so this file system may not support it: {error}"
        ));
    }
}

/// Starts a shell, and runs a script in it.
pub(crate) async fn after(script: &str) -> Peer {
    let shell = ct_peer!(options()).await.unwrap();
    run(&shell, script).await;
    shell
}

/// Cuts the power, and lists what is left.
pub(crate) async fn survivors(peer: &Peer) -> String {
    peer.power_off().await.unwrap();
    list(&peer.priv_dir().unwrap())
}

/// Checks what is left after each script.
pub(crate) async fn check(cases: &[(&str, &str)]) {
    for (script, left) in cases {
        assert_eq!(survivors(&after(script).await).await, *left, "{script}");
    }
}

/// Describes a directory as `file=text link->target directory(..) other`.
pub(crate) fn list(directory: &Path) -> String {
    let describe = |entry: fs::DirEntry| {
        let (name, path) = (entry.file_name().display().to_string(), entry.path());
        match entry.file_type().unwrap() {
            kind if kind.is_dir() => format!("{name}({})", list(&path)),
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
