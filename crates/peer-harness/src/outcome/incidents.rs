//! Turns the judged incidents of a scope into a problem and the lines of warnings.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::Ordering;

use peer_base::util::sort;
use peer_report::problem::{Problem, UnnoticedCrash};
use peer_runtime::Warning;
use peer_runtime::facade::verdicts::{
    Incident, JudgedIncident, PrecedingDrop, PrintedCrashKind, VerdictContext, WarningMessage,
};

/// The maximum number of lines for each kind of warning.
const MAX_LINES_PER_KIND: usize = 10;

/// How the code of a test or a hook has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BodyStatus {
    Passed,
    /// It did not reach its end, and no report of a failure will show its incidents. A skip is one
    /// example.
    CutShort,
    Failed,
}

impl BodyStatus {
    pub(crate) fn verdict_context(self) -> VerdictContext {
        if self == Self::CutShort {
            VerdictContext::Unfinished
        } else {
            VerdictContext::Test
        }
    }
}

/// What the incidents add to a result.
#[derive(Default)]
pub(crate) struct IncidentSummary {
    /// Replaces a pass or a skip.
    pub(crate) problem: Option<Problem>,
    /// The lines to print. After a failure, these are only the incidents that its report does not
    /// show otherwise.
    pub(crate) warnings: Vec<String>,
}

impl IncidentSummary {
    /// Splits the incidents into a problem and warnings. A failed body has its problem already.
    pub(crate) fn from_incidents(
        mut incidents: Vec<JudgedIncident>,
        body_status: BodyStatus,
    ) -> Self {
        let problem = if body_status == BodyStatus::Failed {
            incidents.retain(is_missing_in_report);
            None
        } else {
            take_problem(&mut incidents)
        };

        Self {
            problem,
            warnings: format_incidents(&incidents, format_as_warning),
        }
    }

    /// Returns the lines for what the peers of a group did during one of its tests. The group
    /// is judged for these incidents, and the test only mentions them.
    pub(crate) fn group_warnings(
        mut incidents: Vec<JudgedIncident>,
        body_status: BodyStatus,
    ) -> Vec<String> {
        // A warning "about a pass" says that the group's own checks prove little. It is not about
        // what the peers did.
        incidents.retain(|judged| match body_status {
            BodyStatus::Failed => is_missing_in_report(judged),
            BodyStatus::Passed | BodyStatus::CutShort => judged
                .warning_kind()
                .is_some_and(|kind| !kind.is_about_pass()),
        });
        format_incidents(&incidents, format_as_warning)
    }
}

/// Removes the incidents that fail a test which has otherwise passed, and returns them as its
/// problem. Crashes take precedence over the warnings that the policy forbids.
fn take_problem(incidents: &mut Vec<JudgedIncident>) -> Option<Problem> {
    let is_crash = |judged: &mut JudgedIncident| judged.verdict.fails_as_crash();
    let mut crashes: Vec<_> = incidents.extract_if(.., is_crash).collect();
    if crashes.is_empty() {
        let forbidden = incidents.extract_if(.., |judged| judged.fails()).collect();
        return problem_from_forbidden_warnings(forbidden);
    }

    // The report of the crash already shows the fatal output. A warning that a pass proves little
    // is pointless, because the test does not pass.
    incidents.retain(|judged| match &judged.incident {
        // A printed crash report is fatal if its process has died of it.
        Incident::Printed(printed) => !printed.is_fatal.load(Ordering::Acquire),
        _ => !judged.warning_kind().is_some_and(Warning::is_about_pass),
    });

    // The exits come last, in the order of their times.
    sort::by_key(&mut crashes, |crash| match &crash.incident {
        Incident::Exit(exit) => Some(exit.at),
        _ => None,
    });
    Some(Problem::UnnoticedCrash(
        crashes.iter().map(describe_crash).collect(),
    ))
}

fn describe_crash(judged: &JudgedIncident) -> UnnoticedCrash {
    let exit = if let Incident::Exit(exit) = &judged.incident {
        Some(exit)
    } else {
        None
    };
    UnnoticedCrash {
        text: exit.map_or_else(|| judged.to_string(), ToString::to_string),
        location: judged.location(),
        was_stopping: exit.is_some_and(|exit| exit.was_stopping()),
        has_hung: exit.is_some_and(|exit| exit.has_hung()),
        drop_note: judged.preceding_drop.as_ref().map(ToString::to_string),
    }
}

/// Returns the problem for the warnings that the test's policy turns into failures, if there are
/// any. Leaks alone have their own kind of problem.
fn problem_from_forbidden_warnings(warnings: Vec<JudgedIncident>) -> Option<Problem> {
    let leak = |judged: &JudgedIncident| {
        if let Incident::Leak(leak) = &judged.incident {
            Some(leak.clone())
        } else {
            None
        }
    };

    let mut kinds: Vec<_> = warnings
        .iter()
        .filter_map(JudgedIncident::warning_kind)
        .collect();
    sort::by_key(&mut kinds, |kind| *kind as u32);
    kinds.dedup();

    match kinds[..] {
        [] => None,
        [Warning::Leak] => Some(Problem::Leaked(warnings.iter().filter_map(leak).collect())),
        _ => Some(Problem::Warned {
            lines: format_incidents(&warnings, ToString::to_string),
            hint: Warning::hint(&kinds),
            is_about_pass: kinds.iter().all(|kind| kind.is_about_pass()),
            locations: warnings
                .iter()
                .filter_map(JudgedIncident::location)
                .collect(),
        }),
    }
}

/// Whether the report of a failure would not show this incident. That report has its own account of
/// exits, Rust panics, lost errors and leaks.
fn is_missing_in_report(judged: &JudgedIncident) -> bool {
    match &judged.incident {
        Incident::Printed(printed) => {
            !printed.is_fatal.load(Ordering::Acquire)
                && printed
                    .report()
                    .is_some_and(|report| report.kind != PrintedCrashKind::Panic)
        }
        // A peer that a node has started is not among the peers of the report.
        Incident::NestedCrash { .. } | Incident::NestedWarning { .. } => true,
        // A changed value can explain a failed assertion.
        Incident::PendingWarning(warning)
            if matches!(warning.message(), WarningMessage::ChangedValue(_)) =>
        {
            true
        }
        // The report leaves out the exits that may follow from the drop of a server's guard.
        _ if matches!(judged.preceding_drop, Some(PrecedingDrop::Server(_))) => true,
        _ => matches!(
            judged.warning_kind(),
            Some(
                Warning::Child
                    | Warning::Inspection
                    | Warning::Answer
                    | Warning::Outdated
                    | Warning::Setup
                    | Warning::Object
                    | Warning::Orphan
            )
        ),
    }
}

/// Returns a line for each distinct incident, up to a limit for each kind.
fn format_incidents(
    incidents: &[JudgedIncident],
    format_line: fn(&JudgedIncident) -> String,
) -> Vec<String> {
    // Read each key only once, because more output can change a report.
    let keys: Vec<_> = incidents.iter().map(repetition_key).collect();
    let mut repetitions = HashMap::new();
    for key in keys.iter().flatten() {
        *repetitions.entry(key.clone()).or_insert(0) += 1;
    }

    let mut seen = HashSet::new();
    let mut counts_by_kind = HashMap::new();
    let mut lines = Vec::new();
    for (incident, key) in incidents.iter().zip(keys) {
        let mut line = format_line(incident);
        let times = key.as_ref().map_or(1, |key| repetitions[key]);
        let is_new = seen.insert(key.unwrap_or_else(|| line.clone()));
        if !is_new {
            continue;
        }

        let count = counts_by_kind.entry(incident.warning_kind()).or_insert(0);
        *count += 1;
        if *count > MAX_LINES_PER_KIND {
            continue;
        }

        if times > 1 {
            line += &format!(" (at least {times} times)");
        }
        lines.push(line);
    }

    let left_out = seen.len() - lines.len();
    if left_out > 0 {
        lines.push(format!("{left_out} more lines like these are left out"));
    }
    lines
}

fn format_as_warning(judged: &JudgedIncident) -> String {
    let is_note = matches!(
        &judged.incident,
        Incident::PendingWarning(warning) if warning.message().is_note()
    );
    match judged.warning_kind() {
        Some(kind) if is_note => format!("note ({kind}): {judged}"),
        Some(kind) => format!("warning ({kind}): {judged}"),
        None => judged.to_string(),
    }
}

/// Returns a text that the repetitions of an incident share, or `None` if they are not counted.
/// The lines would not do, because repetitions of a printed report may differ in a port or an id.
fn repetition_key(judged: &JudgedIncident) -> Option<String> {
    match &judged.incident {
        Incident::Printed(printed) => {
            let report = printed.report()?;
            Some(format!("{} {}", printed.node, report.dedup_key()))
        }
        Incident::Lost(lost) => Some(lost.to_string()),
        Incident::PendingWarning(warning) => {
            // A loop repeats these warnings word for word.
            let is_about_code = matches!(judged.warning_kind()?, Warning::Call | Warning::Object);
            is_about_code.then(|| warning.message().to_string())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use peer_base::os::exit_reason::{KILL, name_of_request};
    use peer_runtime::facade::verdicts::{
        IncidentPolicy, Incidents, StopEscalation, WarningMessage,
    };

    use super::*;

    fn summarize_warnings(
        is_strict: bool,
        body_status: BodyStatus,
        faults: usize,
    ) -> IncidentSummary {
        let incidents = Incidents::new(IncidentPolicy {
            is_strict,
            ..IncidentPolicy::default()
        });
        incidents
            .raise_warning(WarningMessage::NoTraffic("cut".to_owned()))
            .withdraw();

        for number in (0..faults).chain(0..faults) {
            incidents.raise_warning(WarningMessage::NoTraffic(number.to_string()));
        }
        incidents.raise_warning(WarningMessage::Killed {
            node: "kv".to_owned(),
            why: StopEscalation::Suspended,
            place: None,
        });

        IncidentSummary::from_incidents(
            incidents.settle(body_status.verdict_context(), |_| false),
            body_status,
        )
    }

    #[test]
    fn a_flood_of_one_kind_hides_no_other_kind() {
        let warnings = summarize_warnings(false, BodyStatus::Passed, 100).warnings;
        assert_eq!(warnings[0], "warning (fault): the fault `0` met no traffic");
        assert!(
            warnings[MAX_LINES_PER_KIND].contains(&name_of_request(KILL)),
            "{warnings:?}"
        );
        assert_eq!(
            warnings[MAX_LINES_PER_KIND + 1..],
            ["90 more lines like these are left out"]
        );
    }

    #[test]
    fn a_skipped_test_answers_for_its_peers_but_not_for_its_checks() {
        let hint = |body_status| match summarize_warnings(true, body_status, 1).problem {
            Some(Problem::Warned { hint, .. }) => Some(hint),
            _ => None,
        };
        assert_eq!(
            hint(BodyStatus::Passed),
            Some(Warning::hint(&[Warning::Stop, Warning::Fault]))
        );
        assert_eq!(
            hint(BodyStatus::CutShort),
            Some(Warning::hint(&[Warning::Stop]))
        );
        assert_eq!(hint(BodyStatus::Failed), None);
    }
}
