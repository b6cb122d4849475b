//! Reads one stream of output, and follows each report of a crash over its lines.
//!
//! A *marker* is a fixed text that the first line of a report contains. Output without any marker
//! is skipped. If a format accepts a line with a marker, the scanner opens a report, and offers it
//! each following line until it is complete, has used up its number of lines, or is replaced by
//! another report. Its `CrashParseStage` says which line it expects.
//!
//! Most reports are announced at their first line, and revised as more lines arrive. A report that
//! still needs a confirmation or its location is announced only when that line has arrived.
//!
//! An *exit indicator* is a line that is no report, but tells whether the process is about to end,
//! such as the `Error: ` that Rust prints when `main` fails. It is found by a marker too.
//!
//! A Python traceback is a report even if the program has caught its exception. The report is then
//! marked as caught, by the rules in `python`.

mod python;

use std::borrow::Cow;

use super::formats::{
    CRASH_FORMATS, CrashContinuation, ExitIndicator, GO_STACK_PREFIX, MarkedLine, ReportStart,
};
use super::report::{CrashFatality, PrintedCrashKind, PrintedCrashReport};
use crate::os;
use crate::output::line_splitter;

use peer_base::diag::location::without_column;

/// The maximum number of bytes that are examined in each line.
const MAX_LINE_BYTES: usize = 4 << 10;
/// How many lines may follow the first line of a report.
const MAX_REPORT_LINES: usize = 2_000;
/// Within how many lines a runtime must confirm a report, or a sanitizer must say that it aborts.
const MAX_LINES_TO_CONFIRMATION: usize = 100;
/// Within how many lines after a traceback Python must say that it chains another one.
const MAX_LINES_TO_CHAIN: usize = 20;
/// Within how many lines a traceback must follow its heading. In its debug mode, asyncio prints the
/// stack that created the task between them.
const MAX_LINES_AFTER_HEADING: usize = 100;
/// The byte that begins an escape sequence, such as a colour.
const ESCAPE: u8 = 0x1b;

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
    last_panic: Option<SeenPanic>,
    /// For how many more lines Python's heading of an uncaught exception applies to a traceback.
    heading_lines_left: usize,
}

#[derive(Debug)]
struct SeenPanic {
    file_and_line: String,
    is_from_standard_hook: bool,
}

/// A report that later lines may add to.
#[derive(Debug)]
struct OpenReport {
    report: PrintedCrashReport,
    stage: CrashParseStage,
    /// How many more lines may belong to the report.
    lines_left: usize,
    /// Whether a heading, or an earlier traceback of the chain, shows that nothing caught the
    /// exception.
    is_known_uncaught: bool,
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

impl CrashParseStage {
    /// How many lines may follow once a report has entered this stage.
    fn max_lines(self) -> usize {
        match self {
            Self::AfterAbort => 1,
            Self::Awaiting(CrashContinuation::MessageAndLocation) => 2,
            Self::Awaiting(CrashContinuation::SyntaxError) => 3,
            // An empty line follows, and then the first line of the next traceback.
            Self::AfterTraceback { is_chained: true } => 2,
            Self::AfterTraceback { is_chained: false } => MAX_LINES_TO_CHAIN,
            Self::Awaiting(CrashContinuation::ConfirmedBy(_)) | Self::AfterSummary(_) => {
                MAX_LINES_TO_CONFIRMATION
            }
            Self::Awaiting(_) | Self::Frames => MAX_REPORT_LINES,
        }
    }
}

/// What a line has done to the open report.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LineEffect {
    /// The line may begin another report. With any other effect, it belongs to the open report.
    NotConsumed,
    /// There is nothing new to announce.
    Consumed,
    /// The report is ready to be announced for the first time.
    Confirmed,
    Revised,
    Withdrawn,
}

impl CrashScanner {
    /// Scans the next bytes of the output, which may begin and end in the middle of a line.
    pub(crate) fn scan(&mut self, bytes: &[u8], emit: &mut dyn FnMut(CrashScanEvent)) {
        let (mut lines, incomplete_line) = split_after_last_line_break(bytes);
        if !self.partial_line.is_empty()
            && let Some(rest_of_line) = line_splitter::split_lines(lines).next()
        {
            self.buffer_partial_line(rest_of_line);
            self.scan_buffered_line(emit);
            lines = &lines[rest_of_line.len()..];
        }

        self.scan_complete_lines(lines, emit);
        self.buffer_partial_line(incomplete_line);
    }

    fn scan_complete_lines(&mut self, lines: &[u8], emit: &mut dyn FnMut(CrashScanEvent)) {
        // Most output has no marker at all, and is not split into lines. Tests are built without
        // optimization, so the C library's search for the markers is much faster than splitting.
        let markers = markers_in(lines);
        if !self.needs_every_line() && markers.is_empty() {
            return;
        }

        for line in line_splitter::split_lines(lines) {
            if self.needs_every_line() || contains_any(line, &markers) {
                self.scan_line(line, &markers, emit);
            }
        }
    }

    fn needs_every_line(&self) -> bool {
        self.open_report.is_some() || self.heading_lines_left > 0
    }

    /// Scans the last line if it has no line break. Call it when the output has ended.
    pub(crate) fn finish(&mut self, emit: &mut dyn FnMut(CrashScanEvent)) {
        self.scan_buffered_line(emit);
    }

    fn scan_buffered_line(&mut self, emit: &mut dyn FnMut(CrashScanEvent)) {
        let line = std::mem::take(&mut self.partial_line);
        if !line.is_empty() {
            self.scan_line(&line, &markers_in(&line), emit);
        }
    }

    fn buffer_partial_line(&mut self, bytes: &[u8]) {
        let room = MAX_LINE_BYTES - self.partial_line.len();
        let length = bytes.len().min(room);
        self.partial_line.extend_from_slice(&bytes[..length]);
    }

    /// `markers` has at least the markers that the line contains.
    fn scan_line(&mut self, line: &[u8], markers: &[&str], emit: &mut dyn FnMut(CrashScanEvent)) {
        let mut text = String::from_utf8_lossy(&line[..line.len().min(MAX_LINE_BYTES)]);
        if line.contains(&ESCAPE) {
            text = Cow::from(anstream::adapter::strip_str(&text).to_string());
        }
        let text = text.trim_end();

        let has_marker = contains_any(line, markers);
        if has_marker && python::is_uncaught_heading(text) {
            self.heading_lines_left = MAX_LINES_AFTER_HEADING;
        } else {
            self.heading_lines_left = self.heading_lines_left.saturating_sub(1);
        }

        let is_consumed = self.continue_report(text, emit);
        if is_consumed || !has_marker {
            return;
        }

        if let Some(indicator) = ExitIndicator::from_line(text) {
            emit(CrashScanEvent::Indicator(indicator));
        }
        let Some(start) = parse_first_line(text, markers) else {
            return;
        };

        // Two panic hooks may each print the same panic, which must give only one report.
        if let Some(panic) = SeenPanic::from_first_line(&start.report, text) {
            // A repetition leaves no last panic, so the next panic at that line counts again.
            let previous = self.last_panic.take();
            if previous.is_some_and(|previous| panic.repeats(&previous)) {
                return;
            }
            self.last_panic = Some(panic);
        }
        self.begin_report(start, emit);
    }

    /// Handles the first line of a crash report. Emits the report at once, unless later lines must
    /// first confirm or complete it. The report stays open if later lines may belong to it.
    fn begin_report(&mut self, start: ReportStart, emit: &mut dyn FnMut(CrashScanEvent)) {
        if let Some(open) = &self.open_report
            && open.suppresses(&start)
        {
            return;
        }
        let ReportStart {
            report,
            continuation,
        } = start;

        let is_announced_now = match continuation {
            CrashContinuation::ConfirmedBy(_)
            | CrashContinuation::MessageAndLocation
            | CrashContinuation::SyntaxError => false,
            // A chained traceback revises the report of the previous traceback.
            CrashContinuation::Traceback => self.chained_traceback().is_none(),
            CrashContinuation::Nothing
            | CrashContinuation::Message
            | CrashContinuation::Summary => true,
        };
        if is_announced_now {
            emit(CrashScanEvent::New(report.clone()));
        }

        self.open_report = if continuation == CrashContinuation::Traceback {
            Some(self.open_traceback(report))
        } else if continuation != CrashContinuation::Nothing {
            Some(OpenReport::new(
                report,
                CrashParseStage::Awaiting(continuation),
            ))
        } else if report.kind == PrintedCrashKind::Abort {
            Some(OpenReport::new(report, CrashParseStage::AfterAbort))
        } else {
            None
        };
    }

    fn open_traceback(&mut self, report: PrintedCrashReport) -> OpenReport {
        let has_heading = std::mem::take(&mut self.heading_lines_left) > 0;
        // A chain may begin with an exception that has no traceback. It then seems to continue
        // an unrelated report, which must still count.
        let follows_uncaught = self
            .chained_traceback()
            .is_some_and(|previous| !previous.report.is_caught);

        let stage = CrashParseStage::Awaiting(CrashContinuation::Traceback);
        OpenReport {
            is_known_uncaught: has_heading || follows_uncaught,
            ..OpenReport::new(report, stage)
        }
    }

    /// Returns the traceback to which Python has said that it chains another one.
    fn chained_traceback(&self) -> Option<&OpenReport> {
        self.open_report
            .as_ref()
            .filter(|open| open.stage == CrashParseStage::AfterTraceback { is_chained: true })
    }

    /// Offers `line` to the open report, and returns whether that report has consumed it.
    fn continue_report(&mut self, line: &str, emit: &mut dyn FnMut(CrashScanEvent)) -> bool {
        let Some(open) = &mut self.open_report else {
            return false;
        };
        if open.lines_left == 0 {
            self.open_report = None;
            return false;
        }
        open.lines_left -= 1;

        let effect = open.add_line(line);
        match effect {
            LineEffect::NotConsumed | LineEffect::Consumed => {}
            LineEffect::Confirmed => emit(CrashScanEvent::New(open.report.clone())),
            LineEffect::Revised => emit(CrashScanEvent::Revised(open.report.clone())),
            LineEffect::Withdrawn => emit(CrashScanEvent::Withdrawn),
        }
        effect != LineEffect::NotConsumed
    }
}

impl SeenPanic {
    /// Returns `None` if the report has no panic location, or only follows up on another panic.
    fn from_first_line(report: &PrintedCrashReport, line: &str) -> Option<Self> {
        if report.is_follow_up() {
            return None;
        }
        let location = report.location.as_ref()?;
        Some(Self {
            file_and_line: without_column(location).to_owned(),
            is_from_standard_hook: line.starts_with("thread '"),
        })
    }

    /// Whether a program's own panic hook and the standard hook have both printed this panic.
    fn repeats(&self, previous: &Self) -> bool {
        self.file_and_line == previous.file_and_line
            && self.is_from_standard_hook != previous.is_from_standard_hook
    }
}

impl OpenReport {
    fn new(report: PrintedCrashReport, stage: CrashParseStage) -> Self {
        Self {
            report,
            stage,
            lines_left: stage.max_lines(),
            is_known_uncaught: false,
        }
    }

    fn enter(&mut self, stage: CrashParseStage) {
        self.stage = stage;
        self.lines_left = stage.max_lines();
    }

    fn close(&mut self) {
        self.lines_left = 0;
    }

    /// Whether this report stays open, although a line looks like the start of another one.
    fn suppresses(&self, other: &ReportStart) -> bool {
        let is_unconfirmed = matches!(
            other.continuation,
            CrashContinuation::ConfirmedBy(_) | CrashContinuation::SyntaxError
        );
        // Node.js begins a report with `^^^` below a source line, and prints the message later.
        let is_underline = is_unconfirmed && other.report.message.is_empty();

        match self.stage {
            // A line that merely looks like an error must not interrupt a sanitizer's report.
            CrashParseStage::Awaiting(CrashContinuation::Summary)
            | CrashParseStage::AfterSummary(_) => is_unconfirmed,
            // The message of Python or Go may contain an underline like that of Node.js.
            CrashParseStage::AfterTraceback { .. }
            | CrashParseStage::Awaiting(CrashContinuation::ConfirmedBy(GO_STACK_PREFIX)) => {
                is_underline
            }
            CrashParseStage::AfterAbort => other.report.kind == PrintedCrashKind::Abort,
            CrashParseStage::Awaiting(_) | CrashParseStage::Frames => false,
        }
    }

    fn add_line(&mut self, line: &str) -> LineEffect {
        match self.stage {
            CrashParseStage::Awaiting(continuation) => match continuation {
                CrashContinuation::Nothing => LineEffect::NotConsumed,
                CrashContinuation::Message => self.add_panic_message(line),
                CrashContinuation::MessageAndLocation => self.add_message_or_location(line),
                CrashContinuation::ConfirmedBy(prefix) => self.look_for_confirmation(line, prefix),
                CrashContinuation::Traceback => {
                    self.add_first_frame(python::without_group_border(line))
                }
                CrashContinuation::SyntaxError => self.look_for_syntax_error(line),
                CrashContinuation::Summary => self.look_for_summary(line),
            },
            CrashParseStage::Frames => self.add_later_frame(python::without_group_border(line)),
            CrashParseStage::AfterTraceback { .. } if python::is_chain_line(line) => {
                self.enter(CrashParseStage::AfterTraceback { is_chained: true });
                LineEffect::Consumed
            }
            CrashParseStage::AfterSummary(pid) if line.ends_with("==ABORTING") => {
                self.report.fatality = CrashFatality::Ends(pid);
                self.close();
                LineEffect::Revised
            }
            CrashParseStage::AfterTraceback { .. }
            | CrashParseStage::AfterSummary(_)
            | CrashParseStage::AfterAbort => LineEffect::NotConsumed,
        }
    }

    fn add_panic_message(&mut self, line: &str) -> LineEffect {
        self.report.set_message(line);
        // The standard library follows up on a panic that cannot unwind, and then aborts.
        if self.report.is_follow_up() {
            self.report.fatality = CrashFatality::MayEnd;
        }
        self.close();
        LineEffect::Revised
    }

    /// Reads the two lines that color-eyre prints after a panic. The location is the last one.
    fn add_message_or_location(&mut self, line: &str) -> LineEffect {
        if let Some(location) = line.strip_prefix("Location:") {
            self.report.location = Some(location.trim().to_owned());
            return LineEffect::Confirmed;
        }

        if let Some(message) = line.strip_prefix("Message:") {
            self.report.set_message(message);
        }
        LineEffect::Consumed
    }

    /// A line with `prefix` proves that the report is a crash, and no ordinary log message. Until
    /// then, any line may begin another report, even the one that is taken as the message.
    fn look_for_confirmation(&mut self, line: &str, prefix: &str) -> LineEffect {
        if line.starts_with(prefix) {
            self.close();
            return LineEffect::Confirmed;
        }

        if self.report.message.is_empty() {
            self.report.set_message(line);
        }
        LineEffect::NotConsumed
    }

    fn look_for_syntax_error(&mut self, line: &str) -> LineEffect {
        if line.starts_with(' ') || line.is_empty() {
            return LineEffect::Consumed;
        }

        self.close();
        if !python::is_syntax_error(line) {
            return LineEffect::NotConsumed;
        }
        self.report.set_message(line);
        LineEffect::Confirmed
    }

    /// Reads the line after Python's `Traceback`. Frames are indented, and the outermost comes
    /// first. The first line that is not indented is the exception.
    fn add_first_frame(&mut self, line: &str) -> LineEffect {
        if line.is_empty() {
            return LineEffect::Consumed;
        }
        if !line.starts_with(' ') && !python::is_marked_as_catching_frame(line) {
            return self.end_traceback(line);
        }

        // The limit on lines keeps counting from the first line of the traceback.
        self.stage = CrashParseStage::Frames;
        self.set_catching_frame(line)
    }

    /// Records how far the exception has got. It counts as uncaught if `line` is no frame.
    fn set_catching_frame(&mut self, line: &str) -> LineEffect {
        let Some(frame) = python::Frame::parse(line) else {
            return LineEffect::Consumed;
        };

        self.report.fatality = if frame.is_outermost_of_program() {
            CrashFatality::MayEnd
        } else {
            CrashFatality::Survives
        };
        self.report.is_caught = frame.is_inner() && !self.is_known_uncaught;
        self.report.top_level_statement = frame.top_level_statement();
        LineEffect::Revised
    }

    fn add_later_frame(&mut self, line: &str) -> LineEffect {
        if python::is_marked_as_catching_frame(line) {
            return self.set_catching_frame(line);
        }
        if line.starts_with(' ') || line.is_empty() {
            return LineEffect::Consumed;
        }

        match python::exception_class(line) {
            // This is how Python obeys SIGINT, and is no crash.
            Some("KeyboardInterrupt") => {
                self.close();
                LineEffect::Withdrawn
            }
            // Another thread or process has printed this line, which may begin a crash.
            None if self.report.is_caught => LineEffect::NotConsumed,
            _ => self.end_traceback(line),
        }
    }

    fn end_traceback(&mut self, message: &str) -> LineEffect {
        self.report.set_message(message);
        // A handler does not undo the crash of a child.
        if python::names_crash_signal(message) {
            self.report.is_caught = false;
            self.report.top_level_statement = None;
        }
        self.enter(CrashParseStage::AfterTraceback { is_chained: false });
        LineEffect::Revised
    }

    fn look_for_summary(&mut self, line: &str) -> LineEffect {
        let Some(summary) = line.strip_prefix("SUMMARY: ") else {
            return LineEffect::NotConsumed;
        };
        self.report.set_message(summary);

        // A sanitizer that is built to recover goes on after its summary. So the end of the process
        // is certain again only if `==ABORTING` follows.
        if let CrashFatality::Ends(pid) = self.report.fatality {
            self.report.fatality = CrashFatality::MayEnd;
            self.enter(CrashParseStage::AfterSummary(pid));
        } else {
            self.close();
        }
        LineEffect::Revised
    }
}

/// Parses `line` with the first format that accepts it. Tries only the given `markers`.
fn parse_first_line(line: &str, markers: &[&str]) -> Option<ReportStart> {
    for format in CRASH_FORMATS {
        for marker in format.markers {
            if !markers.contains(marker) {
                continue;
            }
            let Some((before, after)) = line.split_once(marker) else {
                continue;
            };

            let marked_line = MarkedLine {
                whole: line,
                before,
                after,
            };
            if let Some(start) = (format.parse)(marked_line) {
                return Some(start);
            }
        }
    }
    None
}

/// Splits `bytes` into its complete lines and its incomplete last line.
fn split_after_last_line_break(bytes: &[u8]) -> (&[u8], &[u8]) {
    // Check for a line break first, because `contains` is much faster than the search for its
    // position.
    if bytes.contains(&b'\n')
        && let Some(last) = bytes.iter().rposition(|byte| *byte == b'\n')
    {
        return bytes.split_at(last + 1);
    }
    bytes.split_at(0)
}

fn contains_any(line: &[u8], markers: &[&str]) -> bool {
    markers.iter().any(|marker| os::contains_text(line, marker))
}

/// Returns the markers of reports, exit indicators and headings that occur in `bytes`.
pub(super) fn markers_in(bytes: &[u8]) -> Vec<&'static str> {
    if bytes.is_empty() {
        return Vec::new();
    }

    let mut markers = Vec::new();
    for format in CRASH_FORMATS {
        for marker in format.markers {
            if os::contains_text(bytes, marker) {
                markers.push(*marker);
            }
        }
    }
    for marker in ExitIndicator::MARKERS
        .into_iter()
        .chain(python::UNCAUGHT_HEADINGS)
    {
        if os::contains_text(bytes, marker) {
            markers.push(marker);
        }
    }
    markers
}
