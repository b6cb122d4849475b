//! Prints a line for each `PEER_` variable that does nothing. Such a line is no warning, so it
//! never fails a run.

use std::ffi::OsString;
use std::sync::OnceLock;

use peer_base::util::variables::{self, KNOWN_VARIABLES, Prerequisite};
use peer_base::util::{name, setting};
use peer_runtime::hosts;
use peer_runtime::os::{self, processes};
use peer_runtime::util::cargo;

use crate::context::runner;
use crate::context::selection::TestFilter;
use crate::event::RunNote;
use crate::run::nemesis::PEER_TRIALS;
use crate::{declare, report};

mod once_per_run;
mod spelling;

/// A variable that is set, and what a test must do to use it.
type PendingVariable = (&'static str, &'static str);

/// The variables that this process checks at its exit, with its id, which a forked child does not
/// have.
static PENDING_VARIABLES: OnceLock<(u32, Vec<PendingVariable>)> = OnceLock::new();

/// Makes the use of a variable take the turn of its line, so that no process of the run prints that
/// line afterwards.
pub(crate) fn share_uses_across_run() {
    variables::ON_USE.get_or_init(|| {
        |name| {
            if setting::read_text(name).is_some() {
                once_per_run::try_claim(name);
            }
        }
    });
}

/// Runs before `main`, so that it also covers a run whose tests never call this library.
pub(crate) fn check_environment(args: &[OsString]) {
    let (mut lines, awaited) = check_known_variables(setting::read_text, has_feature);
    let names = std::env::vars_os().filter(|(_, value)| !value.is_empty());
    lines.extend(names.filter_map(|(name, _)| {
        let meant = spelling::suggest_correction(name.to_str()?)?;
        Some(format!(
            "`peer` has no variable {}; did you mean {meant}?",
            name.display()
        ))
    }));
    if lines.is_empty() && awaited.is_empty() || !runs_tests(args) {
        return;
    }
    lines
        .into_iter()
        .filter(|line| once_per_run::try_claim(line))
        .for_each(print_line);
    PENDING_VARIABLES.get_or_init(|| (std::process::id(), awaited));
    os::at_exit(report_unused);
}

/// Returns the lines about known variables that are certain before any test runs, and the variables
/// that need a test.
fn check_known_variables(
    value: impl Fn(&str) -> Option<String>,
    has_feature: fn(&str) -> bool,
) -> (Vec<String>, Vec<PendingVariable>) {
    // To turn off what does not happen anyway is no mistake.
    let is_on =
        |name| value(name).is_some_and(|text| name == "PEER_SEED" || !setting::is_off(&text));
    let is_met = |need: &Prerequisite| match *need {
        Prerequisite::Feature(feature) => has_feature(feature),
        Prerequisite::Variable(other) => is_on(other),
        Prerequisite::Test(_) => false,
    };
    let (mut lines, mut awaited) = (Vec::new(), Vec::new());
    for known in KNOWN_VARIABLES.iter().filter(|known| is_on(known.name)) {
        let name = known.name;
        match known.needs.iter().find(|need| !is_met(need)) {
            Some(Prerequisite::Feature(it)) => lines.push(format!(
                "{name} has no effect without the feature `{it}` of `peer`"
            )),
            Some(Prerequisite::Variable(other)) => {
                lines.push(format!("{name} has no effect without {other}"))
            }
            Some(Prerequisite::Test(does)) => awaited.push((name, *does)),
            None => {}
        }
    }
    if has_feature("faults") && value("PEER_CAMPAIGN").is_some_and(|text| text == "1") {
        lines.push(
            "PEER_CAMPAIGN=1 means one second; write a time with its unit, such as 10m".to_owned(),
        );
    }
    (lines, awaited)
}

fn has_feature(feature: &str) -> bool {
    let features = [
        ("faults", !PEER_TRIALS.is_empty()),
        ("harness", cfg!(feature = "harness")),
        ("hosts", hosts::IS_ENABLED),
        (
            "servers",
            declare::SHARED
                .iter()
                .any(|function| function.module.starts_with("peer::servers")),
        ),
    ];
    features.contains(&(feature, true))
}

/// Whether this process runs tests for the user. A copy that a test or its keeper has started only
/// inherits variables.
fn runs_tests(args: &[OsString]) -> bool {
    let parent = processes::executable(std::os::unix::process::parent_id());
    (declare::is_test_executable() || cargo::has_test_executable_name())
        && !args
            .iter()
            .any(|arg| arg == "--list" || arg == "--help" || arg == "-h")
        && !parent
            .canonicalize()
            .is_ok_and(|parent| parent == name::own_executable_path())
}

/// Another process of the run may still use a variable, so each line speaks only for the tests of
/// this process.
extern "C" fn report_unused() {
    let Some((_, awaited)) = PENDING_VARIABLES
        .get()
        .filter(|(pid, _)| *pid == std::process::id())
    else {
        return;
    };
    let test = TestFilter::of_this_process()
        .exact_names()
        .first()
        .filter(|_| runner::is_process_per_test());
    let tests = match test {
        Some(test) => format!("`{test}` and tests like it"),
        None => format!(
            "the selected tests of `{}` and tests like them",
            name::from_program_path(&name::own_executable_path())
        ),
    };
    for (name, does) in awaited
        .iter()
        .filter(|(name, _)| !variables::is_used(name) && once_per_run::try_claim(name))
    {
        print_line(format!(
            "`peer` did not use {name} for {tests}: it applies only to a test that {does}"
        ));
    }
}

fn print_line(line: String) {
    report::print_note("", &RunNote::Warning(line));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_unmet_need_decides() {
        let of = |name: &str, value: &str, features| {
            check_known_variables(|it| (it == name).then(|| value.to_owned()), features)
        };
        let [all, none]: [fn(&str) -> bool; 2] = [|_| true, |_| false];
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
