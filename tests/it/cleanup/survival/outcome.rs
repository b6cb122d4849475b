//! What a warden has found in its cell.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use support::Ran;

/// The number of lines of the origin's output that a failure shows.
const SHOWN_LINES: usize = 30;

#[derive(Debug, Default)]
pub(super) struct Outcome {
    cell: String,
    /// The number of processes that reported to the warden.
    started: usize,
    /// The time from the end of the origin until no process was left.
    gone_after: Option<Duration>,
    /// The processes that were alive at the limit. Each text begins with a role and a comma.
    survivors: Vec<String>,
    /// Why the cell proves nothing.
    faults: Vec<String>,
    /// What the origin printed. Only an invalid cell keeps that, since some cells print megabytes.
    output: String,
}

impl Outcome {
    /// Parses what a warden has printed. `log` has the output of its origin.
    pub(super) fn parse(cell: &str, warden: &Ran, log: &Path) -> Self {
        let mut outcome = Self {
            cell: cell.to_owned(),
            ..Self::default()
        };
        for line in warden.stdout.lines() {
            let Some(finding) = line.strip_prefix("warden: ") else {
                continue;
            };
            match finding.split_once(": ") {
                Some(("started", number)) => outcome.started = number.parse().unwrap(),
                Some(("gone", ms)) => {
                    outcome.gone_after = Some(Duration::from_millis(ms.parse().unwrap()))
                }
                Some(("left", process)) => outcome.survivors.push(process.to_owned()),
                _ => outcome.faults.push(finding.to_owned()),
            }
        }

        if warden.code != Some(0) {
            outcome
                .faults
                .push(format!("its warden failed: {}", warden.text()));
        }
        if !outcome.is_valid() {
            let output = std::fs::read(log).unwrap_or_default();
            outcome.output = String::from_utf8_lossy(&output).into_owned();
        }
        outcome
    }

    /// Whether the cell ran as planned.
    pub(super) fn is_valid(&self) -> bool {
        let has_result = self.gone_after.is_some() || !self.survivors.is_empty();
        self.faults.is_empty() && has_result
    }

    /// Whether the cell ran as planned, and no process was left.
    pub(super) fn is_clean(&self) -> bool {
        self.is_valid() && self.survivors.is_empty()
    }

    pub(super) fn roles_of_survivors(&self) -> impl Iterator<Item = &str> {
        self.survivors
            .iter()
            .filter_map(|survivor| Some(survivor.split_once(',')?.0))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.cell)?;
        for fault in &self.faults {
            writeln!(f, "  proves nothing: {fault}")?;
        }
        for survivor in &self.survivors {
            writeln!(f, "  survived: {survivor}")?;
        }

        let hidden_lines = self.output.lines().count().saturating_sub(SHOWN_LINES);
        for line in self.output.lines().skip(hidden_lines) {
            writeln!(f, "  | {line:.200}")?;
        }
        write!(
            f,
            "  again: SURVIVAL_CELL={} cargo test --workspace --test it -- --ignored \
             nothing_survives_whatever_ends_the_origin",
            self.cell
        )
    }
}

/// Returns one line with the numbers of cells, processes and survivors, and the slowest cell.
pub(super) fn summary(outcomes: &[Outcome], title: &str) -> String {
    let started = outcomes.iter().map(|outcome| outcome.started).sum();
    let survived = outcomes.iter().map(|outcome| outcome.survivors.len()).sum();
    let (longest, slowest_cell) = outcomes
        .iter()
        .filter_map(|outcome| Some((outcome.gone_after?, outcome.cell.as_str())))
        .max()
        .unwrap_or((Duration::ZERO, "none"));

    format!(
        "survival: {} cells, {} processes started, {} survived ({title}; gone after {:.2} s at the \
         latest, {slowest_cell})",
        with_commas(outcomes.len()),
        with_commas(started),
        with_commas(survived),
        longest.as_secs_f64(),
    )
}

fn with_commas(number: usize) -> String {
    if number < 1000 {
        return number.to_string();
    }
    format!("{},{:03}", with_commas(number / 1000), number % 1000)
}
