//! Each layout leaves its bundle in its target directory, and with the book's workflow in the one
//! that this uploads. In each, a server reaches another host, the option `release` works, and the
//! `rerun:` line rebuilds and runs the test.
//!
//! The layouts take turns with one build of the dependencies, so they are one test.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const WORKFLOW: &str = include_str!("../../../../docs/src/ci.md");
const UPLOADED: &str = "target/peer-dumps";

/// A workspace with a copy of `server`. Its directory `cache` stays between runs.
struct Checkout(PathBuf);

/// What a run of the failing test has left.
struct FailedRun {
    /// It has the path that the server had.
    server_log: String,
    /// The command that reruns the test.
    rerun: String,
}

impl Checkout {
    fn new() -> Self {
        let checkout = Self(Path::new(env!("CARGO_TARGET_TMPDIR")).join("layouts"));
        fs::create_dir_all(checkout.0.join("cache")).unwrap();
        checkout.prepare(
            r#"find . -mindepth 1 -maxdepth 1 ! -name cache -exec rm -rf {} +
            cp -r "$SOURCE/../Cargo.lock" "$SOURCE/server" .
            sed -i "s|path = \"|&$SOURCE/server/|" server/Cargo.toml
            mkdir -p .cargo toy/src
            echo 'package = { name = "toy", edition = "2024" }' > toy/Cargo.toml
            echo 'fn main() { println!("the toy of v1") }' > toy/src/main.rs
            echo 'workspace = { members = ["server", "toy"], resolver = "3" }' > Cargo.toml
            git init --quiet
            git add Cargo.* server toy
            git -c user.name=test -c user.email=test@localhost commit --quiet --message v1
            git tag v1
            rm -r toy
            echo 'workspace = { members = ["server"], resolver = "3" }' > Cargo.toml
            cargo update --workspace --quiet"#,
        );
        checkout
    }

    /// Returns whether the script has succeeded, and its output.
    fn shell(&self, script: &str) -> (bool, String) {
        let mut shell = Command::new("timeout");
        for (name, _) in std::env::vars() {
            let outer = [
                "NEXTEST",
                "CARGO_TARGET_DIR",
                "CARGO_BUILD_",
                "PEER_",
                "GITHUB_",
            ];
            if outer.iter().any(|prefix| name.starts_with(prefix)) {
                shell.env_remove(name);
            }
        }
        shell
            .args(["20m", "sh", "-ec", &format!("exec 2>&1; {script}")])
            .env("SOURCE", env!("CARGO_MANIFEST_DIR"));
        // These settings shorten the builds, and move no file.
        shell
            .env("CARGO_INCREMENTAL", "0")
            .env("CARGO_PROFILE_DEV_DEBUG", "0");
        let output = shell.current_dir(&self.0).output().unwrap();
        (
            output.status.success(),
            String::from_utf8_lossy(&output.stdout).into_owned(),
        )
    }

    /// Runs a script that must succeed, and returns its output.
    fn prepare(&self, script: &str) -> String {
        let (succeeded, output) = self.shell(script);
        assert!(succeeded, "{script}\n{output}");
        output
    }

    /// Runs the failing test without and with the workflow's variable. Returns the second
    /// run.
    fn check(&self, command: &str, target: &str) -> FailedRun {
        self.check_bundle(command, &format!("{target}/peer-dumps"));

        let in_workflow = format!("export PEER_DUMP_DIR=\"$PWD/{UPLOADED}\"; {command}");
        self.check_bundle(&in_workflow, UPLOADED)
    }

    /// Runs the failing test, and expects its bundle in `dumps`. Then removes that directory.
    fn check_bundle(&self, command: &str, dumps: &str) -> FailedRun {
        let (_, output) = self.shell(command);
        assert!(
            output.contains("the servers have started"),
            "{command}\n{output}"
        );
        let line = format!("its bundle: {}/", self.0.join(dumps).display());
        assert!(output.contains(&line), "{command}: {line}\n{output}");

        let server_log = self.prepare(&format!(
            "cat {dumps}/*/*/fails/files/here/server.log; rm -r {dumps}"
        ));
        let rerun = output
            .lines()
            .find_map(|line| line.trim().strip_prefix("rerun: "))
            .expect(&output)
            .to_owned();
        FailedRun { server_log, rerun }
    }

    /// Edits the test, and expects `rerun` to show the edit.
    fn check_rerun(&self, rerun: &str, target: &str) {
        let edition = self.prepare("date +%s%N | tee server/tests/edition");
        let (_, output) = self.shell(&format!(
            "export PEER_DUMP_DIR= CARGO_TARGET_DIR={target}; {rerun}"
        ));
        assert!(
            output.contains(&format!("started in edition {edition}")),
            "{rerun}\n{output}"
        );
    }

    fn check_runners(&self, variables: &str, flags: &str, target: &str) {
        // Cargo does not notice that `CARGO_BIN_EXE_` has changed.
        self.prepare("touch server/tests/cluster.rs");
        let test = format!(
            "--locked -p layout-server --test cluster --features chosen {flags} -- --ignored"
        );
        for runner in ["test", "nextest run"] {
            let command = format!("{variables} cargo {runner} {test}");
            let rerun = self.check(&command, target).rerun;
            assert!(
                rerun.starts_with(&format!("cargo {runner} -p layout-server --test cluster ")),
                "{rerun}"
            );
            assert_eq!(
                rerun.contains("--target "),
                flags.contains("--target "),
                "{rerun}"
            );
            self.check_rerun(&rerun, target);
        }
    }

    /// The archive has the server, whether the build is still there or not.
    fn check_archive(&self, flags: &str) {
        self.prepare(&format!(
            "cargo nextest archive -p layout-server --test cluster --features chosen {flags} \
             --archive-file tests.tar.zst"
        ));
        let run = "cargo nextest run --archive-file tests.tar.zst --workspace-remap . -- --ignored";
        let server_log = self.check(run, "target").server_log;
        assert!(server_log.contains("/nextest-archive-"), "{server_log}");

        self.prepare("mv cache gone; rm -r target");
        let FailedRun { server_log, rerun } = self.check(run, "target");
        assert!(server_log.contains("/nextest-archive-"), "{server_log}");

        self.prepare("mv gone cache");
        assert_eq!(
            rerun.contains("--target "),
            flags.contains("--target "),
            "{rerun}"
        );
        // An archive does not record the features.
        self.check_rerun(&format!("{rerun} --features chosen"), "cache");
    }
}

#[test]
fn every_layout_leaves_its_bundle_where_the_workflow_uploads() {
    assert!(WORKFLOW.contains(&format!(
        "PEER_DUMP_DIR: ${{{{ github.workspace }}}}/{UPLOADED}\n"
    )));
    assert!(WORKFLOW.contains(&format!("path: {UPLOADED}\n")));
    let checkout = Checkout::new();

    // A directory that existed before has no tag.
    checkout.prepare("rm -rf cache/CACHEDIR.TAG cache/peer-dumps; mv cache target");
    checkout.check_runners("", "", "target");
    checkout.prepare("mv target cache");

    checkout.check_runners("CARGO_TARGET_DIR=cache", "", "cache");
    checkout.check_archive("--target-dir cache");

    checkout.prepare("echo 'build.target-dir = \"cache\"' > .cargo/config.toml");
    checkout.check_runners("cd server;", "", "cache");

    checkout.prepare("echo 'build.build-dir = \"cache\"' > .cargo/config.toml");
    checkout.check_runners("", "", "target");
    checkout.check_archive("");
    // No socket fits below this one.
    let long = "long".repeat(20);
    checkout.check_runners("", &format!("--target-dir {long}"), &long);

    let platform = "--target $(rustc --print host-tuple)";
    checkout.check_runners("", platform, "target");
    checkout.prepare("rm .cargo/config.toml");
    checkout.check_runners("", &format!("--target-dir cache {platform}"), "cache");
    checkout.check_archive(&format!("--target-dir cache {platform}"));
}
