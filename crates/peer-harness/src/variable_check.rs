//! Prints a line for each `PEER_` variable that does nothing. Such a line is no warning, so it
//! never fails a run.
//!
//! A misspelled name, a missing feature and a missing other variable are found before `main`. A
//! variable that only some tests use gets its line at the exit, unless a test has used it. A run
//! may have many processes, and only the first one to claim a line prints it.

use std::ffi::OsString;
use std::sync::OnceLock;

use peer_base::os::file::own_executable_path;
use peer_base::util::variables::{self, KNOWN_VARIABLES, Prerequisite};
use peer_base::util::{name, setting};
use peer_runtime::facade::os::file::canonical_path;
use peer_runtime::facade::os::{self, processes};
use peer_runtime::facade::{cargo, hosts};

use crate::context::runner;
use crate::context::selection::TestFilter;
use crate::event::RunNote;
use crate::run::nemesis::PEER_TRIALS;
use crate::{declare, report};

mod once_per_run;
mod spelling;

/// A variable that is set, and what a test must do to use it.
type VariableToCheck = (&'static str, &'static str);

/// The variables that a process checks at its exit.
struct ExitCheck {
    /// A forked child has another id, and skips the check.
    pid: u32,
    variables: Vec<VariableToCheck>,
}

static EXIT_CHECK: OnceLock<ExitCheck> = OnceLock::new();

/// Makes each use of a variable known to the whole run, so that no process calls it unused later.
pub(crate) fn share_uses_across_run() {
    variables::ON_USE.get_or_init(|| suppress_unused_line);
}

/// Claims the line that would call the variable `name` unused, so that no process prints it.
fn suppress_unused_line(name: &str) {
    if setting::read_text(name).is_some() {
        once_per_run::try_claim(name);
    }
}

/// Prints a line about the setup of the run, unless a process of the run has printed it.
fn print_once_per_run(line: String) {
    print_first_of_kind(&line, &line);
}

/// Like [`print_once_per_run`], for lines that differ in their details.
pub(crate) fn print_first_of_kind(kind: &str, line: &str) {
    let is_first = once_per_run::try_claim(kind);
    if is_first {
        print_line(line.to_owned());
    }
}

/// Checks the variables. It runs before `main`, so that it also covers a run whose tests never call
/// this library.
pub(crate) fn check_environment(args: &[OsString]) {
    let (mut lines, to_check_at_exit) = check_known_variables(setting::read_text, has_feature);
    lines.extend(check_spelling());
    let has_findings = !lines.is_empty() || !to_check_at_exit.is_empty();
    if !has_findings || !runs_tests(args) {
        return;
    }

    for line in lines {
        print_once_per_run(line);
    }

    EXIT_CHECK.get_or_init(|| ExitCheck {
        pid: std::process::id(),
        variables: to_check_at_exit,
    });
    os::at_exit(report_unused);
}

/// Returns a line for each variable whose name seems to be misspelled.
fn check_spelling() -> Vec<String> {
    let mut lines = Vec::new();
    for (name, value) in std::env::vars_os() {
        if !value.is_empty()
            && let Some(name) = name.to_str()
            && let Some(meant) = spelling::suggest_correction(name)
        {
            lines.push(format!(
                "`peer` has no variable {name}; did you mean {meant}?"
            ));
        }
    }
    lines
}

/// Returns the lines about known variables that are certain before any test runs, and the variables
/// that need a test.
fn check_known_variables(
    read_variable: impl Fn(&str) -> Option<String>,
    has_feature: fn(&str) -> bool,
) -> (Vec<String>, Vec<VariableToCheck>) {
    // A variable that is set to "off" gets no line, because it asks for nothing. A seed is no
    // switch, so any value counts.
    let is_on = |name| {
        read_variable(name).is_some_and(|text| name == "PEER_SEED" || !setting::is_off(&text))
    };
    let is_met = |need: &Prerequisite| match *need {
        Prerequisite::Feature(feature) => has_feature(feature),
        Prerequisite::Variable(other) => is_on(other),
        // No test has run yet.
        Prerequisite::Test(_) => false,
    };

    let mut lines = Vec::new();
    let mut to_check_at_exit = Vec::new();
    for known in KNOWN_VARIABLES.iter().filter(|known| is_on(known.name)) {
        let name = known.name;
        match known.needs.iter().find(|need| !is_met(need)) {
            Some(Prerequisite::Feature(feature)) => lines.push(format!(
                "{name} has no effect without the feature `{feature}` of `peer`"
            )),
            Some(Prerequisite::Variable(other)) => {
                lines.push(format!("{name} has no effect without {other}"))
            }
            Some(Prerequisite::Test(action)) => to_check_at_exit.push((name, *action)),
            None => {}
        }
    }

    // These variables take a duration, but are easily mistaken for switches.
    let mut durations = vec!["PEER_PLAIN_TIMETRAP"];
    if has_feature("faults") {
        durations.push("PEER_CAMPAIGN");
    }
    for name in durations {
        if read_variable(name).is_some_and(|text| text == "1") {
            lines.push(format!(
                "{name}=1 means one second; write a time with its unit, such as 10m"
            ));
        }
    }
    (lines, to_check_at_exit)
}

/// Whether this feature of the crate `peer` is enabled. `cfg!` sees only the features of this
/// crate. So `faults` and `servers` are recognized by what they add to link-time tables.
fn has_feature(feature: &str) -> bool {
    match feature {
        "faults" => !PEER_TRIALS.is_empty(),
        "harness" => cfg!(feature = "harness"),
        "hosts" => hosts::IS_ENABLED,
        "servers" => declare::SHARED
            .iter()
            .any(|function| function.module.starts_with("peer::servers")),
        _ => false,
    }
}

/// Whether this process runs tests for the user. A copy that a test or its keeper has started only
/// inherits variables.
fn runs_tests(args: &[OsString]) -> bool {
    let has_tests = declare::is_test_executable() || cargo::has_test_executable_name();
    let only_prints = args
        .iter()
        .any(|arg| arg == "--list" || arg == "--help" || arg == "-h");
    if !has_tests || only_prints {
        return false;
    }

    let parent = processes::executable(processes::parent_pid());
    let is_copy_of_parent =
        canonical_path(parent).is_ok_and(|parent| parent == own_executable_path());
    !is_copy_of_parent
}

/// Prints a line for each variable that no test has used. Another process of the run may still
/// use it, so the line speaks only for the tests of this process.
extern "C" fn report_unused() {
    let Some(check) = EXIT_CHECK.get() else {
        return;
    };
    if check.pid != std::process::id() {
        return;
    }

    let tests = describe_selected_tests();
    for (name, action) in &check.variables {
        if variables::is_used(name) {
            continue;
        }

        let is_first = once_per_run::try_claim(name);
        if is_first {
            print_line(format!(
                "`peer` did not use {name} for {tests}: it applies only to a test that {action}"
            ));
        }
    }
}

fn describe_selected_tests() -> String {
    if let Some(test) = TestFilter::of_this_process().exact_names().first()
        && runner::is_process_per_test()
    {
        return format!("`{test}` and tests like it");
    }

    let executable = name::from_program_path(&own_executable_path());
    format!("the selected tests of `{executable}` and tests like them")
}

fn print_line(line: String) {
    // This kind of note is also shown under nextest. Printing it records no warning.
    report::print_note("", &RunNote::Warning(line));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_unmet_need_decides() {
        let of = |name: &str, value: &str, features| {
            check_known_variables(
                |variable| (variable == name).then(|| value.to_owned()),
                features,
            )
        };
        let all: fn(&str) -> bool = |_| true;
        let none: fn(&str) -> bool = |_| false;
        assert_eq!(
            of("PEER_CAMPAIGN", "5h", all),
            (vec![], vec![("PEER_CAMPAIGN", "runs a nemesis")])
        );
        assert_eq!(of("PEER_CAMPAIGN", "off", none), (vec![], vec![]));
        assert_eq!(of("PEER_REDIS_URL", "secret", all), (vec![], vec![]));
        let line = "PEER_CAMPAIGN has no effect without the feature `faults` of `peer`";
        assert_eq!(
            of("PEER_CAMPAIGN", "1", none),
            (vec![line.to_owned()], vec![])
        );
    }
}
