//! Reads one stream of output, and follows each report of a crash over its lines.

use std::borrow::Cow;

use super::formats::{
    CRASH_FORMATS, CrashContinuation, ExitIndicator, MarkedLine, POSTGRES_RESET_MESSAGES,
};
use super::report::{CrashFatality, PrintedCrashKind, PrintedCrashReport};
use crate::os;
use crate::output::line_splitter;

/// The maximum number of bytes that are examined in each line.
const MAX_LINE_BYTES: usize = 4 << 10;
/// How many lines may follow the first line of a report.
const MAX_REPORT_LINES: usize = 2_000;
/// The lines with which Python joins two tracebacks of one error.
const PYTHON_CHAIN_LINES: [&str; 2] = [
    "During handling of the above exception",
    "The above exception was the direct cause",
];

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum CrashScanEvent {
    New(PrintedCrashReport),
    /// A later line has added to the previous report.
    Revised(PrintedCrashReport),
    /// The report was Python's way to obey a signal, and is no crash.
    Withdrawn,
    Indicator(ExitIndicator),
}

#[derive(Debug, Default)]
pub(crate) struct CrashScanner {
    /// The beginning of the incomplete last line.
    partial_line: Vec<u8>,
    open_report: Option<OpenReport>,
    /// The previous Rust panic, as `file:line`, and whether the standard hook has printed it.
    last_panic: Option<(String, bool)>,
}

/// A report that later lines may add to.
#[derive(Debug)]
struct OpenReport {
    report: PrintedCrashReport,
    stage: CrashParseStage,
    lines_left: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CrashParseStage {
    Awaiting(CrashContinuation),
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
type IsLineConsumed = bool;

impl CrashScanner {
    pub(crate) fn scan(&mut self, bytes: &[u8], found: &mut dyn FnMut(CrashScanEvent)) {
        // Check for a line break first, because `contains` is much faster than the search for its
        // position.
        let complete = bytes
            .contains(&b'\n')
            .then(|| bytes.iter().rposition(|byte| *byte == b'\n'))
            .flatten();
        let (mut complete, rest) = bytes.split_at(complete.map_or(0, |last| last + 1));
        if let Some(first) = line_splitter::split_lines(complete)
            .next()
            .filter(|_| !self.partial_line.is_empty())
        {
            self.buffer_partial_line(first);
            self.finish(found);
            complete = &complete[first.len()..];
        }
        // Most output has no marker at all, and is not split into lines. Tests are built without
        // optimization, so the C library's search for the markers is much faster than splitting.
        let markers = markers_in(complete);
        if self.open_report.is_some() || !markers.is_empty() {
            for line in line_splitter::split_lines(complete) {
                if self.open_report.is_some()
                    || markers.iter().any(|marker| os::contains_text(line, marker))
                {
                    self.scan_line(line, &markers, found);
                }
            }
        }
        self.buffer_partial_line(rest);
    }

    /// Reads the incomplete last line.
    pub(crate) fn finish(&mut self, found: &mut dyn FnMut(CrashScanEvent)) {
        let line = std::mem::take(&mut self.partial_line);
        if !line.is_empty() {
            self.scan_line(&line, &markers_in(&line), found);
        }
    }

    fn buffer_partial_line(&mut self, bytes: &[u8]) {
        self.partial_line
            .extend_from_slice(&bytes[..bytes.len().min(MAX_LINE_BYTES - self.partial_line.len())]);
    }

    /// `markers` has at least the markers that the line contains.
    fn scan_line(&mut self, line: &[u8], markers: &[&str], found: &mut dyn FnMut(CrashScanEvent)) {
        let text = String::from_utf8_lossy(&line[..line.len().min(MAX_LINE_BYTES)]);
        let text = if line.contains(&0x1b) {
            Cow::from(anstream::adapter::strip_str(&text).to_string())
        } else {
            text
        };
        let whole = text.trim_end();
        if self.continue_report(whole, found)
            || !markers.iter().any(|marker| os::contains_text(line, marker))
        {
            return;
        }
        if let Some(sign) = ExitIndicator::from_line(whole) {
            found(CrashScanEvent::Indicator(sign));
        }
        let begun = CRASH_FORMATS.iter().find_map(|format| {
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
            self.begin_report(report, rest, found);
        }
    }

    /// Whether a program's own panic hook and the standard hook have both printed this panic.
    fn repeats_panic(&mut self, report: &PrintedCrashReport, line: &str) -> bool {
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

    fn begin_report(
        &mut self,
        report: PrintedCrashReport,
        rest: CrashContinuation,
        found: &mut dyn FnMut(CrashScanEvent),
    ) {
        let stage = match (self.open_report.as_ref().map(|open| open.stage), rest) {
            // A line that merely looks like an error must not interrupt another report.
            (
                Some(
                    CrashParseStage::Awaiting(CrashContinuation::Summary)
                    | CrashParseStage::AfterSummary(_),
                ),
                CrashContinuation::ConfirmedBy(_),
            ) => {
                return;
            }
            // Nor does an underline in the message of Go or Python.
            (
                Some(
                    CrashParseStage::AfterTraceback { .. }
                    | CrashParseStage::Awaiting(CrashContinuation::ConfirmedBy("goroutine ")),
                ),
                CrashContinuation::ConfirmedBy(_),
            ) if report.message.is_empty() => {
                return;
            }
            (Some(CrashParseStage::AfterAbort), _) if report.kind == PrintedCrashKind::Abort => {
                return;
            }
            (
                Some(CrashParseStage::AfterTraceback { is_chained: true }),
                CrashContinuation::Traceback,
            )
            | (_, CrashContinuation::ConfirmedBy(_)) => Some(CrashParseStage::Awaiting(rest)),
            (_, CrashContinuation::MessageAndLocation) => Some(CrashParseStage::Awaiting(rest)),
            (_, CrashContinuation::Nothing) => {
                found(CrashScanEvent::New(report.clone()));
                (report.kind == PrintedCrashKind::Abort).then_some(CrashParseStage::AfterAbort)
            }
            _ => {
                found(CrashScanEvent::New(report.clone()));
                Some(CrashParseStage::Awaiting(rest))
            }
        };
        let lines_left = match stage {
            Some(CrashParseStage::AfterAbort) => 1,
            Some(CrashParseStage::Awaiting(CrashContinuation::MessageAndLocation)) => 2,
            Some(CrashParseStage::Awaiting(CrashContinuation::ConfirmedBy(_))) => 100,
            _ => MAX_REPORT_LINES,
        };
        self.open_report = stage.map(|stage| OpenReport {
            report,
            stage,
            lines_left,
        });
    }

    fn continue_report(
        &mut self,
        line: &str,
        found: &mut dyn FnMut(CrashScanEvent),
    ) -> IsLineConsumed {
        self.open_report.take_if(|open| open.lines_left == 0);
        let Some(open) = &mut self.open_report else {
            return false;
        };
        open.lines_left -= 1;
        open.add_line(line, found)
    }
}

impl OpenReport {
    fn add_line(&mut self, line: &str, found: &mut dyn FnMut(CrashScanEvent)) -> IsLineConsumed {
        let Self {
            report,
            stage,
            lines_left,
        } = self;
        // Python prints the traceback of an exception group behind a border.
        let is_traceback = matches!(
            stage,
            CrashParseStage::Awaiting(CrashContinuation::Traceback) | CrashParseStage::Frames
        );
        let line = line
            .strip_prefix("  | ")
            .filter(|_| is_traceback)
            .unwrap_or(line);
        match *stage {
            CrashParseStage::Awaiting(CrashContinuation::Message) => {
                report.set_message(line);
                report.fatality = if report.is_follow_up() {
                    CrashFatality::MayEnd
                } else {
                    report.fatality
                };
                *lines_left = 0;
            }
            CrashParseStage::Awaiting(CrashContinuation::MessageAndLocation) => {
                line.strip_prefix("Message:")
                    .inspect(|message| report.set_message(message));
                let Some(location) = line.strip_prefix("Location:") else {
                    return true;
                };
                report.location = Some(location.trim().to_owned());
                found(CrashScanEvent::New(report.clone()));
                return true;
            }
            CrashParseStage::Awaiting(CrashContinuation::ConfirmedBy(start))
                if line.starts_with(start) =>
            {
                *lines_left = 0;
                found(CrashScanEvent::New(report.clone()));
                return true;
            }
            CrashParseStage::Awaiting(CrashContinuation::ConfirmedBy(_))
                if report.message.is_empty() =>
            {
                report.set_message(line);
                return false;
            }
            // Only an exception that has reached the outermost code of the program ends it.
            CrashParseStage::Awaiting(CrashContinuation::Traceback) if line.starts_with(' ') => {
                let is_outermost =
                    line.ends_with("in <module>") || line.ends_with("in _run_module_as_main");
                (report.fatality, *stage) = (
                    if is_outermost {
                        CrashFatality::MayEnd
                    } else {
                        CrashFatality::Survives
                    },
                    CrashParseStage::Frames,
                );
            }
            CrashParseStage::Frames if line.starts_with(' ') || line.is_empty() => return true,
            CrashParseStage::Frames if line.split(':').next() == Some("KeyboardInterrupt") => {
                *lines_left = 0;
                found(CrashScanEvent::Withdrawn);
                return true;
            }
            CrashParseStage::Awaiting(CrashContinuation::Traceback) | CrashParseStage::Frames => {
                report.set_message(line);
                (*stage, *lines_left) = (CrashParseStage::AfterTraceback { is_chained: false }, 20);
            }
            CrashParseStage::AfterTraceback { .. }
                if PYTHON_CHAIN_LINES
                    .iter()
                    .any(|chain| line.starts_with(chain)) =>
            {
                (*stage, *lines_left) = (CrashParseStage::AfterTraceback { is_chained: true }, 2);
                return true;
            }
            CrashParseStage::Awaiting(CrashContinuation::Summary)
                if line.starts_with("SUMMARY: ") =>
            {
                report.set_message(&line["SUMMARY: ".len()..]);
                match report.fatality {
                    CrashFatality::Ends(pid) => {
                        (report.fatality, *stage, *lines_left) = (
                            CrashFatality::MayEnd,
                            CrashParseStage::AfterSummary(pid),
                            100,
                        )
                    }
                    _ => *lines_left = 0,
                }
            }
            CrashParseStage::AfterSummary(pid) if line.ends_with("==ABORTING") => {
                (report.fatality, *lines_left) = (CrashFatality::Ends(pid), 0)
            }
            _ => return false,
        }
        found(CrashScanEvent::Revised(report.clone()));
        true
    }
}

pub(super) fn markers_in(bytes: &[u8]) -> Vec<&'static str> {
    let mut found = Vec::new();
    for format in CRASH_FORMATS.iter().filter(|_| !bytes.is_empty()) {
        for marker in format.markers {
            if os::contains_text(bytes, marker) {
                found.push(*marker);
            }
        }
    }
    found.extend(
        POSTGRES_RESET_MESSAGES
            .iter()
            .map(|(marker, _)| *marker)
            .filter(|marker| os::contains_text(bytes, marker)),
    );
    found
}
