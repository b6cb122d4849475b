//! Builds the servers in `servers/`, and prepares the installed ones.

use std::hash::{Hash, Hasher};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, Folder, root, run, scratch};

pub(crate) fn source(name: &str) -> PathBuf {
    root().join("tests/incidents/servers").join(name)
}

/// Returns the folder into which `compile` has built the source `name`. Each version of a source is
/// built once.
fn built(name: &str, variant: &str, compile: impl FnOnce(&Path, &Path) -> Command) -> PathBuf {
    let mut hasher = std::hash::DefaultHasher::new();
    (std::fs::read(source(name)).unwrap(), variant).hash(&mut hasher);
    let folder = scratch().join(format!("server-{:x}", hasher.finish()));
    if !folder.exists() {
        let unfinished = scratch().join(peer::random_name("server"));
        std::fs::create_dir(&unfinished).unwrap();
        run(&mut compile(&source(name), &unfinished)).passed();
        // The renaming fails if another test has been faster.
        std::fs::rename(&unfinished, &folder)
            .or_else(|_| std::fs::remove_dir_all(&unfinished))
            .unwrap();
    }
    folder
}

/// `sanitizer` is `address`, `thread`, or empty.
pub(crate) fn c(sanitizer: &str) -> PathBuf {
    let folder = built("victim.c", sanitizer, |source, folder| {
        let mut cc = Command::new("cc");
        cc.args(["-g", "-pthread"])
            .args((!sanitizer.is_empty()).then(|| format!("-fsanitize={sanitizer}")));
        cc.arg(source).arg("-o").arg(folder.join("victim"));
        cc
    });
    folder.join("victim")
}

/// Skips the test where the C compiler lacks this sanitizer, or the kernel does not suit it.
pub(crate) fn needs_sanitizer(sanitizer: &str) {
    let folder = Folder::new();
    let script = r#"echo 'int main() { return 0; }' | cc -fsanitize="$0" -x c -o "$1" - && "$1""#;
    let ran = run(Command::new("sh")
        .args(["-c", script, sanitizer])
        .arg(folder.path("empty")));
    if ran.code != Some(0) {
        support::installed::skip_unavailable(format!(
            "`cc -fsanitize={sanitizer}` does not work here: {}",
            ran.text()
        ));
    }
}

pub(crate) fn sh(script: &str) -> StartOptions {
    StartOptions::new().program(("sh", ["-c", script]))
}

pub(crate) fn python() -> Vec<PathBuf> {
    vec![installed("python3", "python3"), source("victim.py")]
}

pub(crate) fn java() -> Vec<PathBuf> {
    let javac = installed("javac", "default-jdk-headless");
    let classes = built("Victim.java", "", |source, folder| {
        let mut javac = Command::new(javac);
        javac.arg("-d").args([folder, source]);
        javac
    });
    vec![
        installed("java", "default-jdk-headless"),
        "-XX:-UsePerfData".into(),
        "-cp".into(),
        classes,
        "Victim".into(),
    ]
}

pub(crate) fn go() -> PathBuf {
    let go = installed("go", "golang-go");
    let folder = built("healthy.go", "", |source, folder| {
        let mut go = Command::new(go);
        go.args(["build", "-o"])
            .arg(folder.join("healthy"))
            .arg(source)
            .env("GOCACHE", scratch().join("go"));
        go
    });
    folder.join("healthy")
}

/// Creates a cluster of databases in `folder`, and returns the options of its server.
pub(crate) fn postgres(folder: &Folder) -> StartOptions {
    let is_root = std::fs::metadata("/proc/self").unwrap().uid() == 0;
    // These programs refuse to run as root.
    let as_user = |program| {
        let mut command = Command::new(if is_root { "setpriv" } else { "env" });
        command.args(
            ["--reuid=postgres", "--regid=postgres", "--clear-groups"]
                .iter()
                .filter(|_| is_root),
        );
        command
            .arg(installed(program, "postgresql"))
            .current_dir(folder.path(""));
        command
    };
    let (mut init, mut server) = (as_user("initdb"), as_user("postgres"));
    if is_root {
        run(Command::new("chown").arg("postgres").arg(folder.path(""))).passed();
    }
    run(init.args(["--no-sync", "--auth=trust", "--locale=C", "-D", "data"])).passed();
    server.args([
        "-D",
        "data",
        "-h",
        "127.0.0.1",
        "-k",
        "",
        "-c",
        "dynamic_shared_memory_type=mmap",
        "-c",
        "fsync=off",
    ]);
    server.args([
        "-c",
        "shared_buffers=1MB",
        "-p",
        &free_port().unwrap().to_string(),
    ]);
    let options = StartOptions::from(server).ready(Ready::Line("ready to accept connections"));
    options
        .shutdown(Shutdown::Signal(Signal::Int, DEADLINE))
        .wait_boot(WaitBoot::For(DEADLINE))
}
