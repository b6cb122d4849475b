//! Builds the shell command that reruns one test of this executable with the current test runner.
//!
//! The command is derived after the failure, because a plain test has no macro that could record
//! its target.
//!
//! | the run | the command |
//! |---|---|
//! | `cargo test`, also with `peer::main!()` | `cargo test -p kv --test cluster -- --exact NAME` |
//! | nextest | `cargo nextest run -p kv --test cluster -E 'test(=NAME)'` |
//! | the executable itself | `/path/to/executable --exact NAME` |
//!
//! The command is for the workspace directory. It repeats the target, the features of the package,
//! the profiles, `--target`, and the flag for an ignored test. It sets `PEER_SEED` to the seed of
//! the nemesis, the exploration or the network, or else to the value of this run, and repeats those
//! of `REPEATED_VARIABLES` that are set. It names the toolchain if the run was started as
//! `cargo +TOOLCHAIN`. It has no other variable, such as `RUSTFLAGS`. A nextest archive does not
//! record the features of its build.
//!
//! There is no command for a hook, for a doctest, or for a test that ran after others of its
//! `sequence`.

use std::env;
use std::path::Path;

use peer_base::os::file::own_executable_path;
use peer_base::util::setting;
use peer_report::facts::replay::NEMESIS_VARIABLE;
use peer_report::shell;
use peer_runtime::facade::cargo::{self, ExecutableKind, TestTargetSelector};

use super::runner;
use crate::declare::Test;

/// The environment variables that change a test's behavior. The rerun command includes the
/// variables that are set. The URLs of existing databases are left out, because a report masks their
/// passwords. `PEER_PLACEMENT_ARGS` is left out, because it may hold secrets that a report does not
/// know and cannot mask, as in `-e API_TOKEN=abc123`.
const REPEATED_VARIABLES: [&str; 11] = [
    "PEER_CRASH_STATE",
    "PEER_NEMESIS",
    "PEER_PLACEMENT",
    "PEER_IP",
    "PEER_NET_FILTER",
    "PEER_TIMETRAP_FACTOR",
    "PEER_PLAIN_TIMETRAP",
    "PEER_FAIL_ON_SKIP",
    "PEER_STRICT",
    "PEER_POSTGRES_BIN",
    "PEER_REDIS_BIN",
];

/// Whether a test has `#[ignore]`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum IgnoreStatus {
    No,
    Yes,
    Unknown,
}

impl IgnoreStatus {
    pub fn of_test(test: &Test) -> Self {
        if test.ignore.is_some() {
            Self::Yes
        } else {
            Self::No
        }
    }

    /// Infers from the command line whether a plain test may have `#[ignore]`. This crate cannot
    /// see the attributes of a plain test.
    pub(crate) fn of_plain_test() -> Self {
        let runs_ignored_tests = env::args_os()
            .any(|argument| argument == "--ignored" || argument == "--include-ignored");
        if runs_ignored_tests {
            Self::Unknown
        } else {
            Self::No
        }
    }
}

/// Returns the result of [`command`], prefixed with this run's environment variables. `seed` is the
/// seed of the test's faults, and replaces `PEER_SEED`. `schedule` is a file of faults to replay,
/// and replaces `PEER_NEMESIS`, whose name is the constant `NEMESIS_VARIABLE`.
pub(crate) fn command_with_variables(
    test: &str,
    ignored: IgnoreStatus,
    seed: Option<u64>,
    schedule: Option<&Path>,
) -> Option<String> {
    let assignments = assign_variables(seed, |name| match schedule {
        Some(file) if name == NEMESIS_VARIABLE => Some(file.display().to_string()),
        _ => setting::read_text(name),
    });
    Some(assignments + &command(test, ignored)?)
}

/// Returns the command that replays a saved file, except for the assignment of `file_variable`,
/// which names that file. It has the same other variables as `command_with_variables`. If there is
/// no such command, it runs this executable directly.
pub fn replay_command(
    test: &str,
    ignored: IgnoreStatus,
    seed: Option<u64>,
    file_variable: &str,
) -> String {
    let assignments = assign_variables(seed, |name| {
        setting::read_text(name).filter(|_| name != file_variable)
    });
    assignments + &command_or_executable(test, ignored)
}

/// Returns the assignments of the seed, and of those `REPEATED_VARIABLES` that have a value.
fn assign_variables(seed: Option<u64>, value_of: impl Fn(&str) -> Option<String>) -> String {
    let mut assignments = String::new();
    let mut assign = |name: &str, value: Option<String>| {
        if let Some(value) = value {
            assignments.push_str(&shell::assignment(name, &value));
        }
    };

    let seed = match seed {
        Some(seed) => Some(seed.to_string()),
        None => setting::read_text("PEER_SEED"),
    };
    assign("PEER_SEED", seed);
    for name in REPEATED_VARIABLES {
        assign(name, value_of(name));
    }
    assignments
}

/// Returns the command that reruns `test`. Returns `None` if cargo or nextest started an executable
/// that is outside cargo's directories.
fn command(test: &str, ignored: IgnoreStatus) -> Option<String> {
    let build = match cargo::own_executable_kind() {
        Some(ExecutableKind::TestTarget(build)) => build,
        Some(ExecutableKind::OtherTarget) | None => return Some(direct_command(test, ignored)),
        Some(ExecutableKind::OutsideCargo) => return None,
    };

    let arguments = if runner::is_nextest() {
        let profile = setting::read_text("NEXTEST_PROFILE");
        nextest_arguments(build, profile.as_deref(), test, ignored)
    } else {
        cargo_test_arguments(build, test, ignored)
    };
    match toolchain_argument() {
        Some(toolchain) => Some(format!("cargo {} {arguments}", shell::quote(&toolchain))),
        None => Some(format!("cargo {arguments}")),
    }
}

/// Returns the result of `command`, or else the command that runs this executable directly.
pub(crate) fn command_or_executable(test: &str, ignored: IgnoreStatus) -> String {
    command(test, ignored).unwrap_or_else(|| direct_command(test, ignored))
}

/// Returns the argument with which the user has chosen the toolchain, such as `+nightly`. Rustup
/// says since its version 1.29 how the toolchain was chosen. A default, a file in the workspace or
/// a variable of the shell also applies to the rerun.
fn toolchain_argument() -> Option<String> {
    if env::var("RUSTUP_TOOLCHAIN_SOURCE").ok()? != "cli" {
        return None;
    }
    let toolchain = env::var("RUSTUP_TOOLCHAIN").ok()?;
    let name = without_usual_host(&toolchain, env::consts::ARCH, env::consts::OS);
    Some(format!("+{name}"))
}

/// Removes the host from the name of a toolchain, so that other machines can run the command. A
/// host that is not the usual one for `arch` and `os` stays, because the user may have chosen it.
fn without_usual_host<'a>(toolchain: &'a str, arch: &str, os: &str) -> &'a str {
    let system = match os {
        "linux" => "unknown-linux-gnu",
        "macos" => "apple-darwin",
        "windows" => "pc-windows-msvc",
        _ => return toolchain,
    };
    let suffix = format!("-{arch}-{system}");
    toolchain.strip_suffix(suffix.as_str()).unwrap_or(toolchain)
}

/// The command that runs this executable directly, without cargo or nextest.
fn direct_command(test: &str, ignored: IgnoreStatus) -> String {
    let executable = own_executable_path();
    let executable = executable.to_string_lossy();
    let mut words = vec![executable.as_ref()];
    words.extend(libtest_filter_args(test, ignored));
    shell::join(&words)
}

fn libtest_filter_args(test: &str, ignored: IgnoreStatus) -> impl Iterator<Item = &str> {
    let flag = match ignored {
        IgnoreStatus::No => None,
        IgnoreStatus::Yes => Some("--ignored"),
        IgnoreStatus::Unknown => Some("--include-ignored"),
    };
    flag.into_iter().chain(["--exact", test])
}

fn cargo_test_arguments(build: &TestTargetSelector, test: &str, ignored: IgnoreStatus) -> String {
    let mut words = vec!["test"];
    words.extend(cargo_target_args(build, "--profile"));
    words.push("--");
    words.extend(libtest_filter_args(test, ignored));
    shell::join(&words)
}

fn nextest_arguments(
    build: &TestTargetSelector,
    nextest_profile: Option<&str>,
    test: &str,
    ignored: IgnoreStatus,
) -> String {
    let mut words = vec!["nextest", "run"];
    words.extend(cargo_target_args(build, "--cargo-profile"));
    if let Some(profile) = nextest_profile
        && profile != "default"
    {
        words.extend(["--profile", profile]);
    }
    if ignored != IgnoreStatus::No {
        words.extend(["--run-ignored", "all"]);
    }

    // A function path contains no character that needs escaping in a nextest filterset.
    let filterset = format!("test(={test})");
    words.extend(["-E", &filterset]);
    shell::join(&words)
}

/// The cargo flags that select the executable. `profile_flag` is the flag for the cargo profile,
/// which cargo and nextest spell differently.
fn cargo_target_args<'a>(build: &'a TestTargetSelector, profile_flag: &'a str) -> Vec<&'a str> {
    let mut args = vec!["-p", &build.package];
    args.extend(build.flags.iter().map(String::as_str));
    match &*build.profile {
        "debug" => {}
        "release" => args.push("--release"),
        profile => args.extend([profile_flag, profile]),
    }
    args
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build(profile: &str) -> TestTargetSelector {
        TestTargetSelector {
            package: "kv".into(),
            flags: vec!["--lib".into()],
            profile: profile.into(),
        }
    }

    #[test]
    fn a_toolchain_loses_only_the_usual_host() {
        for (toolchain, os) in [
            ("stable-x86_64-unknown-linux-gnu", "linux"),
            ("stable-x86_64-apple-darwin", "macos"),
            ("stable-x86_64-pc-windows-msvc", "windows"),
        ] {
            assert_eq!(without_usual_host(toolchain, "x86_64", os), "stable");
        }

        for (toolchain, os) in [
            ("stable-x86_64-pc-windows-gnu", "windows"),
            ("stable-x86_64-unknown-linux-musl", "linux"),
            ("stable-aarch64-apple-darwin", "macos"),
            ("stable-x86_64-unknown-freebsd", "freebsd"),
            ("my-x86_64-build", "linux"),
        ] {
            assert_eq!(without_usual_host(toolchain, "x86_64", os), toolchain);
        }
    }

    #[test]
    fn each_runner_gets_its_own_flags() {
        assert_eq!(
            cargo_test_arguments(&build("debug"), "a::b", IgnoreStatus::No),
            "test -p kv --lib -- --exact a::b"
        );
        assert_eq!(
            cargo_test_arguments(&build("ci"), "r#in", IgnoreStatus::Unknown),
            "test -p kv --lib --profile ci -- --include-ignored --exact 'r#in'"
        );
        assert_eq!(
            nextest_arguments(&build("release"), Some("default"), "a::b", IgnoreStatus::No),
            "nextest run -p kv --lib --release -E 'test(=a::b)'"
        );
        assert_eq!(
            nextest_arguments(&build("ci"), Some("slow"), "a", IgnoreStatus::Yes),
            "nextest run -p kv --lib --cargo-profile ci --profile slow --run-ignored all -E \
             'test(=a)'"
        );
    }
}
