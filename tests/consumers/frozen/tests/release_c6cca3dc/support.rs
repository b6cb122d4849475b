//! Runs this executable again, and reads what it has stored.
#![allow(dead_code, reason = "each target and each set of features uses a part")]

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use peer::prelude::*;
use serde_json::Value;

pub const LONG: Duration = Duration::from_secs(90);
/// The exit code of a run in which a test failed.
pub const FAILED: i32 = 101;
/// The exit code of a run with an invalid flag or variable.
pub const REFUSED: i32 = 2;
/// A program that does nothing.
pub const IDLE: (&str, [&str; 1]) = ("sleep", ["1000"]);

pub const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

pub fn stored(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/release_c6cca3dc/stored").join(name)
}

#[track_caller]
pub fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.as_ref().display()))
}

pub fn json(path: impl AsRef<Path>) -> Value {
    read(path).parse().unwrap()
}

pub fn json_lines(path: impl AsRef<Path>) -> Vec<Value> {
    read(path).lines().map(|line| line.parse().unwrap()).collect()
}

/// Whether the test that runs this input has set `MODE` to `mode`.
pub fn is_mode(mode: &str) -> bool {
    std::env::var("MODE").is_ok_and(|value| value == mode)
}

/// Adds a line to the [`Run::marks`] of the test that runs this input.
pub fn mark(line: &str) {
    if let Some(path) = std::env::var_os("MARKS") {
        File::options().append(true).open(path).unwrap().write_all(format!("{line}\n").as_bytes()).unwrap();
    }
}

/// Sends a signal without `peer`. Returns whether the process exists.
pub fn kill(signal: &str, pid: u32) -> bool {
    Command::new("sh").args(["-c", &format!("kill -{signal} {pid}")]).output().unwrap().status.success()
}

/// Waits for the end of a process, without observing it through `peer`.
pub async fn ended(pid: u32) -> peer::Result {
    eventually(LONG, async || !kill("0", pid)).await?;
    Ok(())
}

/// A server that runs `setup`, and then each line of its input.
pub fn shell(setup: &str) -> StartOptions {
    let script = format!("ulimit -c 0\n{setup}\necho up\nwhile read -r line; do eval \"$line\"; done");
    let options = StartOptions::new().program(("sh", ["-c", &script])).input(Input::Fed);
    options.ready(Ready::Line("up")).wait_boot(WaitBoot::For(LONG))
}

/// Causes a warning of the kind `answer`.
pub async fn unclear_answer() -> peer::Result {
    eventually(LONG, async || Ok::<Option<u8>, String>(None)).await?;
    Ok(())
}

/// A run of ignored tests of this executable, with slots and bundles of its own.
pub struct Run {
    pub child: Child,
    pub directory: PathBuf,
    /// Its path is short enough for the socket of a shared fixture.
    runtime: PathBuf,
}

/// Runs the ignored tests that the arguments select, and checks the exit code.
#[track_caller]
pub fn run(arguments: &str, variables: &[(&str, &str)], code: i32) -> Run {
    let mut run = Run::start(arguments, variables);
    assert_eq!(run.child.wait().unwrap().code(), Some(code), "{arguments} {variables:?}");
    run
}

impl Run {
    pub fn start(arguments: &str, variables: &[(&str, &str)]) -> Self {
        let name = peer::random_name("frozen");
        let (directory, runtime) = (priv_dir().unwrap().join(&name), Path::new("/tmp").join(name));
        for path in [&directory, &runtime] {
            fs::create_dir_all(path).unwrap();
        }
        let [output, _] = ["output", "marks"].map(|name| File::create(directory.join(name)).unwrap());
        let child = Command::new(std::env::current_exe().unwrap())
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .env("CARGO_MANIFEST_DIR", env!("CARGO_MANIFEST_DIR"))
            .env("XDG_RUNTIME_DIR", &runtime)
            .env("PEER_DUMP_DIR", directory.join("dumps"))
            .env("MARKS", directory.join("marks"))
            .envs(variables.iter().copied())
            .current_dir(&directory)
            .arg("--ignored")
            .args(arguments.split(' '))
            .stdout(output.try_clone().unwrap())
            .stderr(output)
            .spawn();
        Self { child: child.unwrap(), directory, runtime }
    }

    pub fn marks(&self) -> Vec<String> {
        read(self.directory.join("marks")).lines().map(str::to_owned).collect()
    }

    /// Returns the files with this name below `PEER_DUMP_DIR`.
    pub fn files(&self, name: &str) -> Vec<PathBuf> {
        let (mut found, mut rest) = (Vec::new(), vec![self.directory.join("dumps")]);
        while let Some(path) = rest.pop() {
            let entries = path.read_dir().into_iter().flatten().flatten();
            rest.extend(entries.map(|entry| entry.path()).filter(|path| !path.is_symlink()));
            found.extend(path.ends_with(name).then_some(path));
        }
        found
    }

    #[track_caller]
    pub fn bundle(&self, test: &str) -> PathBuf {
        let summary = self.files("summary.json").into_iter().find(|file| json(file)["name"] == test);
        summary.unwrap_or_else(|| panic!("`{test}` has left no bundle")).with_file_name("")
    }

    #[track_caller]
    pub fn summary(&self, test: &str) -> Value {
        json(self.bundle(test).join("summary.json"))
    }
}

/// Also removes the directories that the failed attempts have kept.
impl Drop for Run {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
        let _ = fs::remove_dir_all(&self.runtime);
        if std::thread::panicking() {
            return eprintln!("{}", fs::read_to_string(self.directory.join("output")).unwrap_or_default());
        }
        for file in self.files("summary.json") {
            let _ = json(file)["directory"].as_str().map(fs::remove_dir_all);
        }
    }
}

/// Skips the group if the kernel refuses networks, disks or clocks. With `CI`, fails it.
#[cfg(feature = "faults")]
pub async fn require_kernel() -> peer::Result {
    #[remote]
    async fn refusal() -> Option<String> {
        let error = match peer::Net::create().await {
            Ok(_) => ct_peer!({ program: IDLE, disk: true, clock: true }).await.err(),
            Err(error) => Some(error),
        };
        error.map(|error| error.to_string())
    }

    if !cfg!(all(target_os = "linux", target_arch = "x86_64")) {
        skip("clocks need Linux on x86-64");
    }
    // In a node, the network does not become that of the group.
    let probe = ct_peer!().await?;
    if let Some(why) = probe.call(refusal, ()).timeout(LONG).await? {
        assert!(std::env::var_os("CI").is_none(), "{why}");
        skip(why);
    }
    Ok(probe.stop().await?)
}
