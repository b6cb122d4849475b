//! The text that `--help` prints after the list of flags, and the error messages for invalid flags.

use std::error::Error as _;

use clap::error::{ContextKind, ErrorKind};

pub(super) const HELP_FOOTER: &str = "\
Exit codes: 0 passed, 101 failed, 2 invalid arguments or variables, 130 interrupted twice.

Environment:
  PEER_JOBS=N               as --jobs
  RUST_TEST_THREADS=N       as --test-threads
  PEER_TIMETRAP_FACTOR=N    multiplies every time limit
  PEER_SEED=SEED            the seed of random orders and faults
  PEER_CAMPAIGN=TIME        run each test with a nemesis in varied rounds for this long
  PEER_CRASH_STATE=FILE     replays a crash state of an exploration (feature `faults`)
  PEER_NEMESIS=FILE         replays a schedule of the nemesis (feature `faults`)
  PEER_SHRINK=TIME          shrinks the schedule of a failed test for this long
  PEER_DEBUG=NODE           holds this node until a debugger is attached, and lifts time limits
  PEER_PLACEMENT=HOST,..    runs nodes on other hosts (feature `hosts`)
  PEER_FAIL_ON_SKIP=1       fails tests that skip themselves
  PEER_TRACE=1|0            traces all nodes, or none, to find the line of a crash
  PEER_KEEP_DIRS=1          keeps the directories of all tests
  PEER_DUMP_DIR=PATH        where bundles of failed tests are written; empty for none
  PEER_FULL_REPORT=1        prints whole reports, also if a bundle has them
  PEER_BOOT_DEBUG=1         shows the steps of every boot
  NO_COLOR=1                turns colours off
  CI=true                   turns the progress line off

Flags of libtest without effect: --show-output, --force-run-in-process, --test, -Z unstable-options.";

pub(super) const JUNIT_FEATURE_MISSING: &str = "--junit needs the feature `junit`: add `features = \
                                   [\"junit\"]` to the dependency `peer` in Cargo.toml";

/// Formats a clap error in the same style as the errors for invalid environment variables.
pub(super) fn explain(error: &clap::Error) -> String {
    let context = |kind| error.get(kind).map(ToString::to_string);
    let value = context(ContextKind::InvalidValue);
    // The usage is the flag with its placeholder, as in `--jobs <N>` or `--shuffle[=<SEED>]`.
    let usage = context(ContextKind::InvalidArg).unwrap_or_default();
    let flag = usage.split([' ', '[']).next().unwrap_or_default();

    match (error.kind(), value.as_deref(), error.source()) {
        (ErrorKind::UnknownArgument, ..) => {
            unknown_flag_message(flag, context(ContextKind::SuggestedArg))
        }
        (ErrorKind::InvalidValue, Some(""), _) => {
            format!("`{flag}` needs a value: write `{usage}`")
        }
        (ErrorKind::ValueValidation, Some(value), Some(expected_values)) => {
            format!("`{flag}` is `{value}`; set it to {expected_values}")
        }
        _ => {
            let text = error.to_string();
            let first_paragraph = text.split("\n\n").next().unwrap_or_default();
            first_paragraph.trim_start_matches("error: ").to_owned()
        }
    }
}

/// The error for an unknown flag.
fn unknown_flag_message(flag: &str, similar: Option<String>) -> String {
    let name = &*flag.replace('_', "-");
    let tip = match name {
        "--timeout" | "--timetrap" | "--ensure-time" | "--slow-timeout" => {
            "set the limit of a test with #[peer_test(timetrap = \"30s\")]; PEER_TIMETRAP_FACTOR=4 \
             multiplies all limits"
        }
        "--retries" | "--retry" | "--reruns" => {
            "set the retries of a test with #[peer_test(retries = 2)]"
        }
        "--threads" => "write `--test-threads`",
        "--no-fail-fast" | "--no-run" | "--release" | "--features" | "--package" => {
            "write cargo's own flags before the `--`: `cargo test --release -- NAME`"
        }
        "--filter" | "--name" | "-E" | "-k" => {
            "write the filter without a flag: `cargo test -- NAME`"
        }
        _ => match similar {
            Some(known) => &format!("a similar flag exists: `{known}`"),
            None => "`--help` lists all flags; write cargo's own flags before the `--`",
        },
    };
    format!("unknown flag `{flag}`\n  tip: {tip}")
}
