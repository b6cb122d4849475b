//! The result of shrinking a schedule of faults, and its texts for a report and a bundle.

use std::fmt::Write;

use crate::phrases::count_with_noun;

/// The name of the shrunk schedule in a bundle.
pub const SHRUNK_FILE: &str = "shrunk.txt";
/// The name of the file with the lines for a regression test.
pub const REGRESSION_FILE: &str = "regression.txt";

/// What the shrinker has found.
#[derive(Clone, Debug, Default)]
pub struct ShrunkSchedule {
    pub schedule: String,
    pub faults: Vec<String>,
    /// How often the schedule plays its faults at least.
    pub passes: u32,
    /// Whether the search tried all candidates before its time ran out.
    pub is_complete: bool,
    /// In how many of the `runs` the schedule has failed.
    pub failed: usize,
    /// How often the schedule was run to measure its failure rate.
    pub runs: usize,
    /// False if the time ran out during these runs.
    pub is_measured: bool,
}

impl ShrunkSchedule {
    /// Describes the result in one line: `shrunk to 2 faults, which failed 9 of 10 runs`.
    pub fn summary(&self) -> String {
        let faults = count_with_noun(self.faults.len(), "fault");
        let mut text = if self.is_complete {
            format!("shrunk to {faults}")
        } else {
            format!("shrinking stopped early with {faults}")
        };
        if self.passes > 1 {
            let _ = write!(text, ", played {} times", self.passes);
        }

        if self.runs > 0 {
            let runs = count_with_noun(self.runs, "run");
            let _ = write!(text, ", which failed {} of {runs}", self.failed);
            if !self.is_measured {
                text.push_str(" before the time ran out");
            }
        }
        text
    }

    /// Says how often the schedule has failed.
    pub fn describe_failure_rate(&self) -> String {
        match self.runs {
            0 => "this schedule was not measured".to_owned(),
            runs => format!(
                "this schedule failed in {} of {}",
                self.failed,
                count_with_noun(runs, "run")
            ),
        }
    }

    /// Returns the name and the text of each file for the bundle.
    pub fn files(&self) -> [(&'static str, String); 2] {
        [
            (SHRUNK_FILE, self.schedule.clone()),
            (REGRESSION_FILE, self.regression_test_code()),
        ]
    }

    /// Returns the Rust code that makes a nemesis play this schedule.
    fn regression_test_code(&self) -> String {
        // The raw string needs more hashes than follow any quote in the schedule.
        let mut hashes = "#".to_owned();
        while self.schedule.contains(&format!("\"{hashes}")) {
            hashes.push('#');
        }

        let mut code = "// For a regression test, copy the test, and paste this call before the \
                        `.run(..)` of its nemesis.\n"
            .to_owned();
        let _ = writeln!(code, "// With the bug, {}.", self.describe_failure_rate());
        let _ = writeln!(code, ".schedule(r{hashes}\"");
        for line in self.schedule.lines() {
            let _ = writeln!(code, "    {line}");
        }
        let _ = writeln!(code, "\"{hashes})");
        code
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_of_a_trigger_ends_the_string_of_the_regression_test() {
        let shrunk = ShrunkSchedule {
            schedule: "when \"#1\"\n".into(),
            ..ShrunkSchedule::default()
        };
        let [_, (_, call)] = shrunk.files();
        assert!(
            call.ends_with(".schedule(r##\"\n    when \"#1\"\n\"##)\n"),
            "{call}"
        );
    }
}
