//! Finds the lines in the last output of a process that explain its exit.

use std::fmt;

use peer_base::diag::location::Location;
use peer_base::diag::reason::Reason;
use peer_base::util::truncate;

use super::crashes::Report;

/// The maximum length of a line that explains an exit, in bytes. Longer lines are truncated.
const LONGEST: usize = 300;
const ABORTED: Reason = Reason::Killed(6);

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
    pub(crate) fn of_report(Report { location, message, .. }: Report) -> Self {
        match location.as_deref().and_then(Location::parse) {
            Some(location) => Self::Panic { location, message },
            None => Self::Line(message),
        }
    }

    /// Finds the explanation in the `output` of a process that went down for `reason`, and printed no report of it.
    pub(crate) fn find(output: &str, reason: &Reason) -> Option<Self> {
        let lines: Vec<&str> = output.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        let line = match (reason, &lines[..]) {
            // Each C library has its own wording for a failed assertion.
            (&ABORTED, _) => lines.iter().rfind(|line| line.contains("ssertion "))?,
            // After an invalid option, many programs print a hint about `--help` last. The actual error comes before
            // it.
            (Reason::Exited(1..), [before @ .., previous, last]) if last.contains("--help") => {
                before.iter().chain([previous]).rfind(|line| line.starts_with("error")).unwrap_or(previous)
            }
            (Reason::Exited(1..), [.., last]) => last,
            _ => return None,
        };
        Some(Self::Line(truncate::start(line, LONGEST).to_owned()))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_output_explains_an_exit() {
        let explanation = |text: &str, reason| LastWords::find(text, &reason).map(|words| words.to_string());
        let option =
            "up\nerror: unexpected argument '--prot' found\n\nUsage: kv\n\nFor more information, try '--help'.\n";
        assert_eq!(explanation(option, Reason::Exited(2)).unwrap(), "error: unexpected argument '--prot' found");
        let option = "ls: invalid option -- 'z'\nTry 'ls --help' for more information.\n";
        assert_eq!(explanation(option, Reason::Exited(2)).unwrap(), "ls: invalid option -- 'z'");
        let assertion = "up\nAssertion failed: term >= own (raft.c: vote: 7)\n";
        assert_eq!(explanation(assertion, ABORTED).unwrap(), "Assertion failed: term >= own (raft.c: vote: 7)");
        let full = "starting\n[peer] no space left on device\n\n";
        assert_eq!(explanation(full, Reason::Exited(3)).unwrap(), "[peer] no space left on device");
        let unexplained = [Reason::Exited(0), Reason::Killed(9), Reason::Killed(11), ABORTED];
        assert!(unexplained.into_iter().all(|reason| explanation(full, reason).is_none()));
    }
}
