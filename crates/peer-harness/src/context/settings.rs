//! Numeric settings from the command line or the environment.
//!
//! An invalid value is an error: a typo must not lift a limit.

use std::time::Duration;

use peer_base::util::setting;
use peer_base::util::timeouts::debugged_node;
use peer_runtime::facade::{core_settings, hosts, slots};

/// Settings from the command line, or else from the environment.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RunSettings {
    /// The maximum number of nodes that run at once, counted across all of this user's test runs.
    pub(crate) jobs: Option<u32>,
    /// How many nodes of this run may run at once.
    pub(crate) threads: Option<u32>,
    /// The seed for shuffling.
    pub(crate) seed: Option<u64>,
    /// The factor by which every time limit is multiplied, like Common Test's `multiply_timetraps`.
    pub(crate) timetrap_factor: Option<f64>,
    /// For how long each test with a nemesis runs in rounds.
    pub(crate) campaign_duration: Option<Duration>,
}

impl RunSettings {
    /// Fills in each unset setting from the environment. An error holds one message for each
    /// invalid variable.
    pub(crate) fn or_environment(self) -> Result<Self, Vec<String>> {
        let mut problems: Vec<String> = setting::invalid_switches().collect();
        let mut settings = self.fill_from_variables(&mut problems);
        // `PEER_CAMPAIGN=off` is parsed as `Duration::MAX`.
        if settings.campaign_duration == Some(Duration::MAX) {
            settings.campaign_duration = None;
        }

        // These variables are read where they are used, and only validated here.
        if let Err(error) = setting::parse_variable("PEER_HOST_TIMEOUT", setting::parse_duration) {
            problems.push(error.to_string());
        }
        if let Err(error) = plain_timetrap() {
            problems.push(error.to_string());
        }
        if let Err(error) = core_settings::chosen_limit() {
            problems.push(error.to_string());
        }
        if let Some(error) = hosts::configuration_error() {
            problems.push(format!("{}: {error}", hosts::PLACEMENT_VARIABLE));
        }

        if problems.is_empty() {
            Ok(settings)
        } else {
            Err(problems)
        }
    }

    fn fill_from_variables(self, problems: &mut Vec<String>) -> Self {
        Self {
            jobs: value_or_variable(
                self.jobs,
                "PEER_JOBS",
                |text| setting::parse_number(text, 1..=slots::MAX_BUDGET),
                "how many nodes run at once, in all your runs together",
                problems,
            ),
            // Libtest reads the same variable.
            threads: value_or_variable(
                self.threads,
                "RUST_TEST_THREADS",
                |text| setting::parse_number(text, 1..=u32::MAX),
                "how many nodes this run uses at once",
                problems,
            ),
            seed: value_or_variable(
                self.seed,
                "PEER_SEED",
                |text| setting::parse_number(text, 0..=u64::MAX),
                "the seed of random orders",
                problems,
            ),
            timetrap_factor: value_or_variable(
                self.timetrap_factor,
                "PEER_TIMETRAP_FACTOR",
                setting::parse_factor,
                "multiplies all time limits",
                problems,
            ),
            // No flag sets this, so it always comes from the variable.
            campaign_duration: value_or_variable(
                None,
                "PEER_CAMPAIGN",
                setting::parse_duration,
                "how long a test with a nemesis runs",
                problems,
            ),
        }
    }
}

/// Returns `value` if it is set. Otherwise parses the environment variable `name`, and adds any
/// error to `problems`, with the `meaning` of the variable.
fn value_or_variable<N>(
    value: Option<N>,
    name: &str,
    parse: fn(&str) -> Result<N, setting::ExpectedSetting>,
    meaning: &str,
    problems: &mut Vec<String>,
) -> Option<N> {
    if value.is_some() {
        return value;
    }

    let parse = |text: &str| parse(text).map_err(|expected| format!("{expected} ({meaning})"));
    match setting::parse_variable(name, parse) {
        Ok(value) => value,
        Err(error) => {
            problems.push(error.to_string());
            None
        }
    }
}

/// Whether to show output live: `RUST_TEST_NOCAPTURE` or `PEER_DEBUG` is set.
pub(crate) fn is_live_output_requested() -> bool {
    setting::is_on("RUST_TEST_NOCAPTURE") || debugged_node().is_some()
}

/// The time limit of plain tests, before `PEER_TIMETRAP_FACTOR` applies. By default they have none.
pub(crate) fn plain_timetrap() -> Result<Option<Duration>, setting::InvalidVariable> {
    let limit = setting::parse_variable("PEER_PLAIN_TIMETRAP", setting::parse_duration)?;
    // `off` is parsed as `Duration::MAX`.
    Ok(limit.filter(|limit| *limit != Duration::MAX))
}
