//! Turns the judged incidents of a scope into a problem and the lines of warnings.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::Ordering;

use peer_base::util::sort;
use peer_report::problem::{Crash, Problem};
use peer_runtime::output::crashes::PrintedCrashKind;
use peer_runtime::verdicts::incident::{Incident, JudgedIncident, PrecedingDrop};
use peer_runtime::verdicts::verdict::{IncidentJudgement, VerdictContext};
use peer_runtime::verdicts::warning::Warning;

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
    pub(crate) fn from_incidents(mut incidents: Vec<JudgedIncident>, ended: BodyStatus) -> Self {
        if ended == BodyStatus::Failed {
            incidents.retain(is_missing_in_report);
            return Self {
                problem: None,
                warnings: format_incidents(&incidents, true),
            };
        }
        let mut crashes: Vec<_> = incidents
            .extract_if(.., |it| it.verdict == IncidentJudgement::Fails(None))
            .collect();
        let problem = if crashes.is_empty() {
            problem_from_forbidden_warnings(incidents.extract_if(.., |it| it.fails()).collect())
        } else {
            // The report of the crash has its fatal output, and there is no pass that could prove
            // less.
            incidents.retain(|it| match &it.incident {
                Incident::Printed(printed) => !printed.is_fatal.load(Ordering::Acquire),
                _ => !it.warning_kind().is_some_and(Warning::is_about_pass),
            });
            sort::by_key(&mut crashes, |it| {
                if let Incident::Exit(exit) = &it.incident {
                    Some(exit.at)
                } else {
                    None
                }
            });
            Some(Problem::UnnoticedCrash(
                crashes.iter().map(describe_crash).collect(),
            ))
        };
        Self {
            problem,
            warnings: format_incidents(&incidents, true),
        }
    }

    /// Returns the lines for what the peers of a group did during one of its tests. The group
    /// answers for these.
    pub(crate) fn group_warnings(
        mut incidents: Vec<JudgedIncident>,
        ended: BodyStatus,
    ) -> Vec<String> {
        incidents.retain(|it| match ended {
            BodyStatus::Failed => is_missing_in_report(it),
            BodyStatus::Passed | BodyStatus::CutShort => {
                it.warning_kind().is_some_and(|kind| !kind.is_about_pass())
            }
        });
        format_incidents(&incidents, true)
    }
}

fn describe_crash(judged: &JudgedIncident) -> Crash {
    let exit = if let Incident::Exit(exit) = &judged.incident {
        Some(exit)
    } else {
        None
    };
    Crash {
        text: exit.map_or_else(|| judged.to_string(), ToString::to_string),
        location: judged.location(),
        was_stopping: exit.is_some_and(|exit| exit.was_stopping()),
        has_hung: exit.is_some_and(|exit| exit.has_hung()),
        dropped: judged.preceding_drop.as_ref().map(ToString::to_string),
    }
}

fn problem_from_forbidden_warnings(warnings: Vec<JudgedIncident>) -> Option<Problem> {
    let leak = |it: &JudgedIncident| {
        if let Incident::Leak(leak) = &it.incident {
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
            lines: format_incidents(&warnings, false),
            hint: Warning::hint(&kinds),
            locations: warnings
                .iter()
                .filter_map(JudgedIncident::location)
                .collect(),
        }),
    }
}

/// The report of a failure has its own account of exits, Rust panics, lost errors and leaks.
fn is_missing_in_report(judged: &JudgedIncident) -> bool {
    match &judged.incident {
        Incident::Printed(printed) => {
            !printed.is_fatal.load(Ordering::Acquire)
                && printed
                    .report()
                    .is_some_and(|it| it.kind != PrintedCrashKind::Panic)
        }
        Incident::NestedCrash { .. } => true,
        _ if matches!(judged.preceding_drop, Some(PrecedingDrop::Server(_))) => true,
        _ => matches!(
            judged.warning_kind(),
            Some(Warning::Child | Warning::Inspection | Warning::Answer | Warning::Outdated)
        ),
    }
}

/// Returns a line for each distinct incident, up to a limit for each kind. The lines that fail a
/// strict test are not `labelled` as warnings.
fn format_incidents(incidents: &[JudgedIncident], labelled: bool) -> Vec<String> {
    // Repetitions of a printed report may differ in a port or an id. Their line has their number.
    let key = |it: &JudgedIncident| match &it.incident {
        Incident::Printed(printed) => printed
            .report()
            .map(|report| format!("{} {}", printed.node, report.dedup_key())),
        Incident::Lost(lost) => Some(lost.to_string()),
        _ => None,
    };
    // Read each key only once, because more output can change a report.
    let (keys, mut repetitions) = (
        incidents.iter().map(key).collect::<Vec<_>>(),
        HashMap::new(),
    );
    keys.iter()
        .flatten()
        .for_each(|key| *repetitions.entry(key.clone()).or_insert(0) += 1);
    let (mut seen, mut counts, mut lines) = (HashSet::new(), HashMap::new(), Vec::new());
    for (incident, key) in incidents.iter().zip(keys) {
        let label = incident
            .warning_kind()
            .filter(|_| labelled)
            .map(|kind| format!("warning ({kind}): "));
        let line = format!("{}{incident}", label.unwrap_or_default());
        let times = key
            .as_ref()
            .map(|key| repetitions[key])
            .filter(|times| *times > 1);
        if seen.insert(key.unwrap_or_else(|| line.clone()))
            && *counts
                .entry(incident.warning_kind())
                .and_modify(|count| *count += 1)
                .or_insert(1)
                <= MAX_LINES_PER_KIND
        {
            lines.push(
                line + &times
                    .map(|times| format!(" (at least {times} times)"))
                    .unwrap_or_default(),
            );
        }
    }
    let left_out = seen.len() - lines.len();
    lines.extend((left_out > 0).then(|| format!("{left_out} more lines like these are left out")));
    lines
}

#[cfg(test)]
mod tests {
    use peer_runtime::verdicts::incidents::Incidents;
    use peer_runtime::verdicts::pending_warning::{StopEscalation, WarningMessage};
    use peer_runtime::verdicts::warning::IncidentPolicy;

    use super::*;

    fn consequences(is_strict: bool, ended: BodyStatus, faults: usize) -> IncidentSummary {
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
        IncidentSummary::from_incidents(incidents.settle(ended.verdict_context(), |_| false), ended)
    }

    #[test]
    fn a_flood_of_one_kind_hides_no_other_kind() {
        let warnings = consequences(false, BodyStatus::Passed, 100).warnings;
        assert_eq!(warnings[0], "warning (fault): the fault `0` met no traffic");
        assert!(
            warnings[MAX_LINES_PER_KIND].contains("SIGKILL"),
            "{warnings:?}"
        );
        assert_eq!(
            warnings[MAX_LINES_PER_KIND + 1..],
            ["90 more lines like these are left out"]
        );
    }

    #[test]
    fn a_skipped_test_answers_for_its_peers_but_not_for_its_checks() {
        let hint = |ended| match consequences(true, ended, 1).problem {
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
