//! Finds the lines in the last output of a process that explain its exit.

use std::fmt;

use peer_base::diag::location::Location;
use peer_base::diag::reason::Reason;
use peer_base::util::truncate;
use peer_node::diag::panic::ABORTING;

use super::printed_panic::printed_location;

/// The maximum length of a line that explains an exit, in bytes. Longer lines are truncated.
const LONGEST: usize = 300;

/// The messages that the standard libraries of Rust, C and C++ print before they abort a process.
const ABORTS: [&str; 6] = [
    "has overflowed its stack",
    "memory allocation of ",
    "fatal runtime error: ",
    "ssertion ",
    "terminate called ",
    "*** stack smashing detected ***",
];
const ABORTED: Reason = Reason::Killed(6);
/// The source file that the standard library's own follow-up panics report as their location.
const PANICKING: &str = "core/src/panicking.rs";
/// The exit status of a program whose main panicked.
const PANICKED: Reason = Reason::Exited(101);

/// The part of a process's output that explains its exit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LastWords {
    Panic {
        location: Location,
        message: String,
    },
    /// The message of an abort, or the last line of a program that failed.
    Line(String),
}

impl LastWords {
    /// Finds the explanation in `lines`, the trimmed output lines of a process that went down for `reason`.
    pub(crate) fn find(lines: &[&str], reason: &Reason) -> Option<Self> {
        if !matches!(reason, Reason::Exited(1..) | &ABORTED) {
            return None;
        }
        let last = |matches: &dyn Fn(&str) -> bool| lines.iter().rposition(|line| matches(line));
        if *reason == ABORTED
            && let Some(at) = ABORTS.iter().find_map(|abort| last(&|line| line.contains(abort)))
        {
            return Some(Self::Line(lines[at].to_owned()));
        }
        if matches!(reason, &ABORTED | &PANICKED)
            // Skip the standard library's own follow-up panic, which says only that the original panic cannot unwind.
            && let Some(at) = last(&|line| printed_location(line).is_some_and(|place| !place.contains(PANICKING)))
        {
            let location = Location::parse(printed_location(lines[at])?)?;
            let message = truncate::start(lines.get(at + 1).unwrap_or(&""), LONGEST).to_owned();
            return Some(Self::Panic { location, message });
        }
        let mut words = last(&|line| !line.is_empty())?;
        if lines[words].contains("--help") {
            // After an invalid option, many programs print a hint about `--help` last. The actual error comes before
            // it.
            let is_error = |line: &&str| line.starts_with("error");
            let is_text = |line: &&str| !line.is_empty();
            let before = &lines[..words];
            words = before.iter().rposition(is_error).or_else(|| before.iter().rposition(is_text)).unwrap_or(words);
        }
        matches!(reason, Reason::Exited(_)).then(|| Self::Line(truncate::start(lines[words], LONGEST).to_owned()))
    }
}

/// Formats the explanation as one line.
impl fmt::Display for LastWords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Panic { location, message } => write!(f, "panicked at {location}: {message}"),
            Self::Line(line) => f.write_str(line),
        }
    }
}

/// Whether the last panic in `output` will abort the process, but has not done so yet. Printing its backtrace can delay
/// the abort by up to a second.
pub(crate) fn is_about_to_abort(output: &str) -> bool {
    let rest = output.rsplit_once("panicked at ").and_then(|(_, panic)| Some(panic.split_once('\n')?.1));
    rest.is_some_and(|rest| ABORTING.iter().any(|it| rest.starts_with(it)) && !rest.contains("aborting."))
}

/// Whether a line begins a panic, or a fatal error of Rust's runtime.
pub(crate) fn begins_crash(line: &str) -> bool {
    line.contains("panicked at") || line.contains("fatal runtime error")
}
