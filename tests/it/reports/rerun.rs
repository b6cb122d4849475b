//! The command that reruns a failed test.

use std::env::consts::EXE_SUFFIX;
use std::fs;
use std::path::MAIN_SEPARATOR;

use peer::{Reason, peer_test};
use serde_json::Value;
use support::dumps::{bundles, dumping, location_in, text};
use support::fixtures::cargo;
use support::runs::{BOTH_SUITES, assert_has_line};
use support::{Folder, command, root, run};

use crate::harness::events::{JSON, results, string};
use crate::harness::suites::copy_main_suite;

/// The package of the suites.
const PACKAGE: &str = "peer-fixtures";

/// The variable in which cargo names its target directory.
const LIBRARY_PATH: &str = if cfg!(unix) {
    "LD_LIBRARY_PATH"
} else {
    "PATH"
};

/// This test fails, and its rerun needs `--ignored`.
const IGNORED_TEST: &str = "cases::is_ignored";

#[cfg(unix)] // Needs cargo.
#[peer_test]
fn the_report_ends_with_the_command_that_cargo_needs() {
    let test = "lanes::prints_and_polls";
    let profile = if cfg!(debug_assertions) {
        ""
    } else {
        " --release"
    };
    let location = location_in("main/lanes.rs", &["Err(error.into())"]);
    let line_number = location.split(':').nth(1).unwrap();

    for target in BOTH_SUITES {
        let folder = Folder::new();
        let mut cargo_test = dumping(cargo(&["test"], &[target]), &folder);
        let ran = run(cargo_test.args(["--", test]).env("PEER_SEED", "7")).failed();
        ran.says(&[
            &format!(" {line_number} | Err(error.into())\n"),
            " | ERROR kv: no quorum\n",
        ]);
        assert_has_line(
            &ran.text(),
            &["cluster[1]: ", &Reason::Exited(3).to_string()],
        );

        let rerun = format!(
            "PEER_SEED=7 cargo test -p {PACKAGE} --test {target}{profile} -- --exact {test}"
        );
        let line_after_page = ran
            .stdout
            .lines()
            .skip_while(|line| !line.ends_with("/index.html"))
            .nth(1);
        assert!(
            line_after_page.is_some_and(|line| line.ends_with(&rerun)),
            "{}",
            ran.text()
        );

        let [(bundle, summary)] = bundles(&folder);
        assert_eq!(summary["rerun"], rerun);
        let report = text(bundle.join("report.txt"));
        assert!(report.ends_with(&format!(" {rerun}\n")), "{report}");
    }
}

#[cfg(unix)] // Needs a POSIX shell.
#[peer_test]
fn without_cargo_the_command_starts_the_executable_and_a_shell_can_run_it() {
    let folder = Folder::new();
    let copy = folder.path("it's a suite");
    copy_main_suite(&copy);
    let mut suite = command(&copy);
    suite.args(["--ignored", IGNORED_TEST, JSON]);

    let first_run = run(suite.env_remove("CARGO_PKG_NAME")).failed();
    let result = results(&first_run).remove(0);
    let mut shell = command("sh");
    shell
        .args(["-c", string(&result["rerun"])])
        .env_remove("CARGO_PKG_NAME");
    run(&mut shell)
        .failed()
        .says(&["test cases::is_ignored ... FAILED", "0 passed; 1 failed"]);

    // The arguments that cargo needs for this copy are unknown.
    let as_under_cargo = run(suite.env("CARGO_PKG_NAME", PACKAGE)).failed();
    assert_eq!(results(&as_under_cargo)[0]["rerun"], Value::Null);
}

#[cfg(unix)] // Needs a POSIX shell.
#[peer_test]
fn the_command_has_a_chosen_toolchain_but_not_the_arguments_of_the_hosts() {
    let rerun_command = |toolchain_source: &str| {
        let folder = Folder::new();
        let mut subject = dumping(support::under_libtest!("fails_without_peers"), &folder);
        subject
            .env("CARGO_PKG_NAME", PACKAGE)
            .env("CARGO_MANIFEST_DIR", root().join("tests/fixtures"))
            .env("RUSTUP_TOOLCHAIN", "nightly")
            .env("RUSTUP_TOOLCHAIN_SOURCE", toolchain_source)
            // Nothing marks this value as a secret, so a report would not mask it.
            .env("PEER_PLACEMENT_ARGS", "-e FLOWER=tulip-4711");

        let output = run(&mut subject).failed().text();
        assert!(!output.contains("tulip"), "{output}");
        let [(_, summary)] = bundles(&folder);
        assert!(!summary.to_string().contains("tulip"), "{summary:#}");
        string(&summary["rerun"]).to_owned()
    };

    support::says(rerun_command("cli"), &["cargo +nightly test "]);
    support::says(rerun_command("default"), &["cargo test "]);
}

#[peer_test]
fn the_bundle_and_the_rerun_command_need_only_the_variables_of_cargo() {
    for (profile, layout, flags) in [
        ("debug", "deps", ""),
        ("debug", "build/peer-fixtures/0123456789abcdef/out", ""),
        (
            "aarch64-apple-darwin/debug",
            "a/layout/of/the/future",
            " --target aarch64-apple-darwin",
        ),
    ] {
        // Cargo's build directory is not its target directory here.
        let folder = Folder::new();
        let build_dir = folder.path("cache").join(profile);
        let target_dir = folder.path("target").join(profile);
        for directory in [
            &build_dir.join("build"),
            &target_dir,
            &folder.path("target/debug"),
            &folder.path("cache/debug"),
        ] {
            fs::create_dir_all(directory).unwrap();
        }
        let copy = build_dir
            .join(layout)
            .join(format!("suite_main-0123456789abcdef{EXE_SUFFIX}"));
        copy_main_suite(&copy);

        let ran = run(command(&copy)
            .args(["--ignored", "--exact", IGNORED_TEST])
            .env_remove("PEER_DUMP_DIR")
            .env(LIBRARY_PATH, target_dir)
            .env("CARGO_PKG_NAME", PACKAGE)
            .env("CARGO_MANIFEST_DIR", root().join("tests/fixtures")));

        let dumps = folder.path("target").join("peer-dumps");
        let cargo_test = format!("cargo test -p {PACKAGE} --test suite_main{flags}");
        ran.failed().says(&[
            &format!(" {}{MAIN_SEPARATOR}", dumps.display()),
            &format!(" {cargo_test} -- --ignored --exact {IGNORED_TEST}\n"),
        ]);
    }
}
