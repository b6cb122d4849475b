//! Reads one stream of output, and follows each report of a crash over its lines.

use std::borrow::Cow;

use super::formats::{FORMATS, MarkedLine, RESETS, Rest, Sign};
use super::report::{Fate, Kind, Report};
use crate::os;
use crate::output::lines;

/// The maximum number of bytes that are examined in each line.
const READ: usize = 4 << 10;
/// How many lines may follow the first line of a report.
const LINES: usize = 2_000;
/// The lines with which Python joins two tracebacks of one error.
const CHAINS: [&str; 2] = [
    "During handling of the above exception",
    "The above exception was the direct cause",
];

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Found {
    New(Report),
    /// A later line has added to the previous report.
    Revised(Report),
    /// The report was Python's way to obey a signal, and is no crash.
    Withdrawn,
    Sign(Sign),
}

#[derive(Debug, Default)]
pub(crate) struct Reader {
    /// The beginning of the incomplete last line.
    unfinished: Vec<u8>,
    open: Option<OpenReport>,
    /// The previous Rust panic, as `file:line`, and whether the standard hook has printed it.
    last_panic: Option<(String, bool)>,
}

/// A report that later lines may add to.
#[derive(Debug)]
struct OpenReport {
    report: Report,
    stage: Stage,
    lines_left: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Awaiting(Rest),
    /// In the frames of a traceback, after the first one.
    Frames,
    /// After a traceback, where Python may chain another one to it.
    AfterTraceback {
        is_chained: bool,
    },
    /// After the summary of a sanitizer, which then ends the process with this id unless it is
    /// built to recover.
    AfterSummary(u32),
    /// After the first line of an abort, whose second line is no further report.
    AfterAbort,
}

/// Whether a line has belonged to the open report.
type IsTaken = bool;

impl Reader {
    pub(crate) fn read(&mut self, bytes: &[u8], found: &mut dyn FnMut(Found)) {
        // Check for a line break first, because `contains` is much faster than the search for its
        // position.
        let complete = bytes
            .contains(&b'\n')
            .then(|| bytes.iter().rposition(|byte| *byte == b'\n'))
            .flatten();
        let (mut complete, rest) = bytes.split_at(complete.map_or(0, |last| last + 1));
        if let Some(first) = lines::split(complete)
            .next()
            .filter(|_| !self.unfinished.is_empty())
        {
            self.keep(first);
            self.finish(found);
            complete = &complete[first.len()..];
        }
        // Most output has no marker at all, and is not split into lines. Tests are built without
        // optimization, so the C library's search for the markers is much faster than splitting.
        let markers = markers_in(complete);
        if self.open.is_some() || !markers.is_empty() {
            for line in lines::split(complete) {
                if self.open.is_some() || markers.iter().any(|marker| os::contains(line, marker)) {
                    self.line(line, &markers, found);
                }
            }
        }
        self.keep(rest);
    }

    /// Reads the incomplete last line.
    pub(crate) fn finish(&mut self, found: &mut dyn FnMut(Found)) {
        let line = std::mem::take(&mut self.unfinished);
        if !line.is_empty() {
            self.line(&line, &markers_in(&line), found);
        }
    }

    fn keep(&mut self, bytes: &[u8]) {
        self.unfinished
            .extend_from_slice(&bytes[..bytes.len().min(READ - self.unfinished.len())]);
    }

    /// `markers` has at least the markers that the line contains.
    fn line(&mut self, line: &[u8], markers: &[&str], found: &mut dyn FnMut(Found)) {
        let text = String::from_utf8_lossy(&line[..line.len().min(READ)]);
        let text = if line.contains(&0x1b) {
            Cow::from(anstream::adapter::strip_str(&text).to_string())
        } else {
            text
        };
        let whole = text.trim_end();
        if self.continue_report(whole, found)
            || !markers.iter().any(|marker| os::contains(line, marker))
        {
            return;
        }
        if let Some(sign) = Sign::of(whole) {
            found(Found::Sign(sign));
        }
        let begun = FORMATS.iter().find_map(|format| {
            let mut splits = format
                .markers
                .iter()
                .filter(|it| markers.contains(it))
                .filter_map(|it| whole.split_once(it));
            splits.find_map(|(before, after)| {
                (format.parse)(MarkedLine {
                    whole,
                    before,
                    after,
                })
            })
        });
        if let Some((report, rest)) = begun.filter(|(report, _)| !self.repeats_panic(report, whole))
        {
            self.begin(report, rest, found);
        }
    }

    /// Whether a program's own panic hook and the standard hook have both printed this panic.
    fn repeats_panic(&mut self, report: &Report, line: &str) -> bool {
        let Some(location) = report.location.as_ref().filter(|_| !report.is_follow_up()) else {
            return false;
        };
        let panic = (
            location.split(':').take(2).collect::<Vec<_>>().join(":"),
            line.starts_with("thread '"),
        );
        let repeats = self
            .last_panic
            .as_ref()
            .is_some_and(|last| last.0 == panic.0 && last.1 != panic.1);
        self.last_panic = (!repeats).then_some(panic);
        repeats
    }

    fn begin(&mut self, report: Report, rest: Rest, found: &mut dyn FnMut(Found)) {
        let stage = match (self.open.as_ref().map(|open| open.stage), rest) {
            // A line that merely looks like an error must not interrupt another report.
            (Some(Stage::Awaiting(Rest::Summary) | Stage::AfterSummary(_)), Rest::Proof(_)) => {
                return;
            }
            // Nor does an underline in the message of Go or Python.
            (
                Some(Stage::AfterTraceback { .. } | Stage::Awaiting(Rest::Proof("goroutine "))),
                Rest::Proof(_),
            ) if report.message.is_empty() => {
                return;
            }
            (Some(Stage::AfterAbort), _) if report.kind == Kind::Abort => return,
            (Some(Stage::AfterTraceback { is_chained: true }), Rest::Traceback)
            | (_, Rest::Proof(_)) => Some(Stage::Awaiting(rest)),
            (_, Rest::MessageAndLocation) => Some(Stage::Awaiting(rest)),
            (_, Rest::Nothing) => {
                found(Found::New(report.clone()));
                (report.kind == Kind::Abort).then_some(Stage::AfterAbort)
            }
            _ => {
                found(Found::New(report.clone()));
                Some(Stage::Awaiting(rest))
            }
        };
        let lines_left = match stage {
            Some(Stage::AfterAbort) => 1,
            Some(Stage::Awaiting(Rest::MessageAndLocation)) => 2,
            Some(Stage::Awaiting(Rest::Proof(_))) => 100,
            _ => LINES,
        };
        self.open = stage.map(|stage| OpenReport {
            report,
            stage,
            lines_left,
        });
    }

    fn continue_report(&mut self, line: &str, found: &mut dyn FnMut(Found)) -> IsTaken {
        self.open.take_if(|open| open.lines_left == 0);
        let Some(open) = &mut self.open else {
            return false;
        };
        open.lines_left -= 1;
        open.add(line, found)
    }
}

impl OpenReport {
    fn add(&mut self, line: &str, found: &mut dyn FnMut(Found)) -> IsTaken {
        let Self {
            report,
            stage,
            lines_left,
        } = self;
        // Python prints the traceback of an exception group behind a border.
        let is_traceback = matches!(stage, Stage::Awaiting(Rest::Traceback) | Stage::Frames);
        let line = line
            .strip_prefix("  | ")
            .filter(|_| is_traceback)
            .unwrap_or(line);
        match *stage {
            Stage::Awaiting(Rest::Message) => {
                report.set_message(line);
                report.fate = if report.is_follow_up() {
                    Fate::MayEnd
                } else {
                    report.fate
                };
                *lines_left = 0;
            }
            Stage::Awaiting(Rest::MessageAndLocation) => {
                line.strip_prefix("Message:")
                    .inspect(|message| report.set_message(message));
                let Some(location) = line.strip_prefix("Location:") else {
                    return true;
                };
                report.location = Some(location.trim().to_owned());
                found(Found::New(report.clone()));
                return true;
            }
            Stage::Awaiting(Rest::Proof(start)) if line.starts_with(start) => {
                *lines_left = 0;
                found(Found::New(report.clone()));
                return true;
            }
            Stage::Awaiting(Rest::Proof(_)) if report.message.is_empty() => {
                report.set_message(line);
                return false;
            }
            // Only an exception that has reached the outermost code of the program ends it.
            Stage::Awaiting(Rest::Traceback) if line.starts_with(' ') => {
                let is_outermost =
                    line.ends_with("in <module>") || line.ends_with("in _run_module_as_main");
                (report.fate, *stage) = (
                    if is_outermost {
                        Fate::MayEnd
                    } else {
                        Fate::Survives
                    },
                    Stage::Frames,
                );
            }
            Stage::Frames if line.starts_with(' ') || line.is_empty() => return true,
            Stage::Frames if line.split(':').next() == Some("KeyboardInterrupt") => {
                *lines_left = 0;
                found(Found::Withdrawn);
                return true;
            }
            Stage::Awaiting(Rest::Traceback) | Stage::Frames => {
                report.set_message(line);
                (*stage, *lines_left) = (Stage::AfterTraceback { is_chained: false }, 20);
            }
            Stage::AfterTraceback { .. } if CHAINS.iter().any(|chain| line.starts_with(chain)) => {
                (*stage, *lines_left) = (Stage::AfterTraceback { is_chained: true }, 2);
                return true;
            }
            Stage::Awaiting(Rest::Summary) if line.starts_with("SUMMARY: ") => {
                report.set_message(&line["SUMMARY: ".len()..]);
                match report.fate {
                    Fate::Ends(pid) => {
                        (report.fate, *stage, *lines_left) =
                            (Fate::MayEnd, Stage::AfterSummary(pid), 100)
                    }
                    _ => *lines_left = 0,
                }
            }
            Stage::AfterSummary(pid) if line.ends_with("==ABORTING") => {
                (report.fate, *lines_left) = (Fate::Ends(pid), 0)
            }
            _ => return false,
        }
        found(Found::Revised(report.clone()));
        true
    }
}

pub(super) fn markers_in(bytes: &[u8]) -> Vec<&'static str> {
    let mut found = Vec::new();
    for format in FORMATS.iter().filter(|_| !bytes.is_empty()) {
        for marker in format.markers {
            if os::contains(bytes, marker) {
                found.push(*marker);
            }
        }
    }
    found.extend(
        RESETS
            .iter()
            .map(|(marker, _)| *marker)
            .filter(|marker| os::contains(bytes, marker)),
    );
    found
}
