//! The table of the lines with which runtimes and programs begin the report of a crash.
//!
//! Each format has *markers*, fixed texts that the scanner searches for. The format's parser gets a
//! line that is split at a marker, and returns `None` if that line is ordinary output after all.

use peer_base::diag::reason::Reason;
use peer_report::foreign::logged_panic::{self, PanicLine};
use peer_report::foreign::printed_panic;

use super::report::CrashFatality::{self, Ends, MayEnd, Survives};
use super::report::PrintedCrashKind::{self, Abort, Child, Exception, Panic, Sanitizer};
use super::report::{JVM_OUT_OF_MEMORY, PrintedCrashReport};

/// The names of the crash signals, without `SIG`.
pub(super) const CRASH_SIGNAL_NAMES: [&str; 7] =
    ["SEGV", "ABRT", "BUS", "ILL", "FPE", "TRAP", "SYS"];
/// The functions with whose names glibc begins the messages of its heap checks.
const HEAP_FUNCTIONS: [&str; 9] = [
    "free",
    "malloc",
    "realloc",
    "munmap_chunk",
    "mremap_chunk",
    "malloc_consolidate",
    "tcache_thread_shutdown",
    "int_mallinfo",
    "__malloc_info",
];
/// The width to which bash pads the description of a signal.
const BASH_COLUMN: usize = 24;
/// The beginning of each stack that Go prints after the message of a crash.
pub(super) const GO_STACK_PREFIX: &str = "goroutine ";

/// A line that is no report, but tells whether the process is about to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExitIndicator {
    /// A line that begins with `Error: `, which Rust prints when `main` has returned an error.
    Error,
    /// A server has lost a child, and waits for the end of its other children. It then exits or
    /// starts new ones.
    ResetBegins,
    ResetEnds,
}

/// The messages of PostgreSQL's main process.
const POSTGRES_RESET_MESSAGES: [(&str, ExitIndicator); 2] = [
    (
        "terminating any other active server processes",
        ExitIndicator::ResetBegins,
    ),
    (
        "all server processes terminated; reinitializing",
        ExitIndicator::ResetEnds,
    ),
];

impl ExitIndicator {
    /// The texts that the scanner must search for to see all indicators. `Error: ` is left out,
    /// because it is already a marker in [`CRASH_FORMATS`].
    pub(super) const MARKERS: [&str; POSTGRES_RESET_MESSAGES.len()] = {
        let [(reset_begins, _), (reset_ends, _)] = POSTGRES_RESET_MESSAGES;
        [reset_begins, reset_ends]
    };

    pub(super) fn from_line(line: &str) -> Option<Self> {
        if line.starts_with("Error: ") {
            return Some(Self::Error);
        }
        POSTGRES_RESET_MESSAGES
            .iter()
            .find(|(message, _)| line.ends_with(message))
            .map(|(_, indicator)| *indicator)
    }
}

/// What the lines after the first one add to a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CrashContinuation {
    Nothing,
    /// The next line is the message.
    Message,
    /// The next two lines are the message and the location.
    MessageAndLocation,
    /// Indented frames follow, outermost first, and then the message.
    Traceback,
    /// An indented source line and its underline may follow. The report counts only if the next
    /// line is the message of a syntax error.
    SyntaxError,
    /// A line that begins with `SUMMARY: ` has the message, with the source location.
    Summary,
    /// Healthy servers print such lines, too. The report counts only if a line with this beginning
    /// follows soon. If the first line has no message, the next line with text is the message.
    ConfirmedBy(&'static str),
}

/// A line, split at the marker of a format.
#[derive(Clone, Copy)]
pub(super) struct MarkedLine<'a> {
    pub(super) whole: &'a str,
    pub(super) before: &'a str,
    pub(super) after: &'a str,
}

impl<'a> MarkedLine<'a> {
    fn marker(self) -> &'a str {
        &self.whole[self.before.len()..self.whole.len() - self.after.len()]
    }
}

/// What the first line of a report tells.
pub(super) struct ReportStart {
    pub(super) report: PrintedCrashReport,
    pub(super) continuation: CrashContinuation,
}

pub(super) struct CrashFormat {
    /// Each first line of this format contains one of these texts.
    pub(super) markers: &'static [&'static str],
    pub(super) parse: fn(MarkedLine<'_>) -> Option<ReportStart>,
}

/// The first format that accepts a line wins.
pub(super) const CRASH_FORMATS: &[CrashFormat] = &[
    // Rust
    CrashFormat {
        markers: &["panicked", "panic.file", "panic.location"],
        parse: parse_rust_panic,
    },
    CrashFormat {
        markers: &[" has overflowed its stack"],
        parse: |line| one_line_report_if(line.before.starts_with("thread"), Abort, MayEnd, line),
    },
    CrashFormat {
        markers: &["fatal runtime error: ", "memory allocation of "],
        parse: |line| one_line_report_if(line.before.is_empty(), Abort, MayEnd, line),
    },
    // Sanitizers
    CrashFormat {
        markers: &["Sanitizer: "],
        parse: parse_sanitizer_header,
    },
    CrashFormat {
        markers: &[": runtime error: "],
        parse: |line| {
            one_line_report_if(has_line_and_column(line.before), Sanitizer, Survives, line)
        },
    },
    CrashFormat {
        markers: &["WARNING: DATA RACE"],
        parse: |line| one_line_report_if(line.before.is_empty(), Sanitizer, Survives, line),
    },
    // glibc and libstdc++
    CrashFormat {
        markers: &[": Assertion `"],
        parse: |line| one_line_report_if(line.after.ends_with("' failed."), Abort, MayEnd, line),
    },
    CrashFormat {
        markers: &[" detected ***"],
        parse: |line| one_line_report_if(line.before.starts_with("*** "), Abort, MayEnd, line),
    },
    CrashFormat {
        markers: &["(): "],
        parse: |line| {
            one_line_report_if(HEAP_FUNCTIONS.contains(&line.before), Abort, MayEnd, line)
        },
    },
    CrashFormat {
        markers: &[
            "double free or corruption",
            "corrupted double-linked list",
            "corrupted size vs. prev_size",
            "invalid fastbin entry",
            "Fatal glibc error: ",
            "terminate called ",
        ],
        parse: |line| one_line_report_if(line.before.is_empty(), Abort, MayEnd, line),
    },
    // Go
    CrashFormat {
        markers: &["panic: ", "fatal error: "],
        parse: parse_go_panic,
    },
    CrashFormat {
        markers: &["SIG"],
        parse: |line| match line.after.split_once(": ") {
            Some((name, _)) if CRASH_SIGNAL_NAMES.contains(&name) => parse_go_panic(line),
            _ => None,
        },
    },
    CrashFormat {
        markers: &["http: panic serving "],
        parse: |line| Some(one_line_report(Exception, Survives, line.whole)),
    },
    // Java
    CrashFormat {
        markers: &["Exception in thread \""],
        parse: |line| {
            let fatality = if line.after.starts_with("main\"") {
                MayEnd
            } else {
                Survives
            };
            one_line_report_if(line.before.is_empty(), Exception, fatality, line)
        },
    },
    CrashFormat {
        markers: &["A fatal error has been detected by the Java Runtime"],
        parse: |line| {
            let message = line.whole.trim_matches(['#', ':']);
            (line.before == "# ").then(|| one_line_report(Abort, MayEnd, message))
        },
    },
    CrashFormat {
        markers: &[JVM_OUT_OF_MEMORY],
        parse: |line| one_line_report_if(line.before.is_empty(), Exception, MayEnd, line),
    },
    // Python
    CrashFormat {
        markers: &["Traceback (most recent call last):"],
        parse: |line| {
            let is_outermost_traceback = matches!(line.before, "" | "  + Exception Group ");
            is_outermost_traceback.then(|| ReportStart {
                report: PrintedCrashReport::new(Exception, Survives, ""),
                continuation: CrashContinuation::Traceback,
            })
        },
    },
    // A syntax error in the main script has no traceback, and its location names no function.
    // `py_compile` prints the same text and goes on, so this announces no end.
    CrashFormat {
        markers: &["  File \""],
        parse: |line| {
            let (_file, number) = line.after.split_once("\", line ")?;
            (line.before.is_empty() && is_number(number)).then(|| ReportStart {
                report: PrintedCrashReport::new(Exception, Survives, ""),
                continuation: CrashContinuation::SyntaxError,
            })
        },
    },
    CrashFormat {
        markers: &["Fatal Python error: "],
        parse: |line| one_line_report_if(line.before.is_empty(), Abort, MayEnd, line),
    },
    // Node.js, which prints its version when it exits for an error. It underlines the source line,
    // and then shows whatever was thrown.
    CrashFormat {
        markers: &["^"],
        parse: |line| {
            let is_underline = line.whole.trim_start().bytes().all(|byte| byte == b'^');
            is_underline.then(|| node_js_exception(""))
        },
    },
    // The long lines of minified code get no underline.
    CrashFormat {
        markers: &["Error: ", "Error ["],
        parse: |line| {
            let starts_with_class_name = line
                .before
                .trim_start_matches('[')
                .chars()
                .all(|c| c.is_ascii_alphanumeric());
            starts_with_class_name.then(|| node_js_exception(line.whole))
        },
    },
    CrashFormat {
        markers: &["(Use `node --trace-uncaught"],
        parse: |_| Some(node_js_exception("an uncaught value that is no `Error`")),
    },
    CrashFormat {
        markers: &["Allocation failed - "],
        parse: |line| {
            one_line_report_if(
                line.before.starts_with("FATAL ERROR: "),
                Abort,
                MayEnd,
                line,
            )
        },
    },
    // Shells, which print the C library's description of a crash signal. The last one is musl's for
    // SIGFPE.
    CrashFormat {
        markers: &[
            "Segmentation fault",
            "Aborted",
            "Bus error",
            "Illegal instruction",
            "Floating point exception",
            "Trace/breakpoint trap",
            "Bad system call",
            "Arithmetic exception",
        ],
        parse: parse_shell_message,
    },
    // PostgreSQL and redis; nginx; the `ExitStatus` of Rust
    CrashFormat {
        markers: &[" terminated by signal ", " exited on signal ", "signal: "],
        parse: parse_child_signal,
    },
    // gunicorn; supervisord
    CrashFormat {
        markers: &[") was sent SIG", "(terminated by SIG"],
        parse: |line| {
            let is_crash = |name: &&str| line.after.starts_with(name);
            one_line_report_if(
                CRASH_SIGNAL_NAMES.iter().any(is_crash),
                Child,
                Survives,
                line,
            )
        },
    },
];

fn one_line_report(kind: PrintedCrashKind, fatality: CrashFatality, message: &str) -> ReportStart {
    ReportStart {
        report: PrintedCrashReport::new(kind, fatality, message),
        continuation: CrashContinuation::Nothing,
    }
}

/// Returns a report whose message is the whole line, if `condition` holds.
fn one_line_report_if(
    condition: bool,
    kind: PrintedCrashKind,
    fatality: CrashFatality,
    line: MarkedLine<'_>,
) -> Option<ReportStart> {
    condition.then(|| one_line_report(kind, fatality, line.whole))
}

fn node_js_exception(message: &str) -> ReportStart {
    ReportStart {
        report: PrintedCrashReport::new(Exception, MayEnd, message),
        continuation: CrashContinuation::ConfirmedBy("Node.js v"),
    }
}

fn parse_go_panic(line: MarkedLine<'_>) -> Option<ReportStart> {
    if !line.before.is_empty() {
        return None;
    }
    Some(ReportStart {
        report: PrintedCrashReport::new(Exception, MayEnd, line.whole),
        continuation: CrashContinuation::ConfirmedBy(GO_STACK_PREFIX),
    })
}

/// Parses a panic as color-eyre, the standard panic hook or a logger prints it.
fn parse_rust_panic(line: MarkedLine<'_>) -> Option<ReportStart> {
    let fatality = if line.whole.contains("thread 'main'") {
        MayEnd
    } else {
        Survives
    };
    if line.whole.ends_with(logged_panic::COLOR_EYRE_HEADING_END) {
        return Some(ReportStart {
            report: PrintedCrashReport::new(Panic, fatality, ""),
            continuation: CrashContinuation::MessageAndLocation,
        });
    }

    let PanicLine { location, message } = match printed_panic::parse_panic_location(line.whole) {
        Some(location) => PanicLine {
            location: location.to_owned(),
            message: None,
        },
        None => logged_panic::parse(line.whole)?,
    };
    let mut report = PrintedCrashReport::new(Panic, fatality, message.unwrap_or_default());
    report.location = Some(location);

    let continuation = match message {
        Some(_) => CrashContinuation::Nothing,
        None => CrashContinuation::Message,
    };
    Some(ReportStart {
        report,
        continuation,
    })
}

/// Parses `==4711==ERROR: AddressSanitizer: ..` and `WARNING: ThreadSanitizer: ..`. With
/// `log_exe_name`, the name of the executable comes first: `==kv==4711==ERROR: ..`.
fn parse_sanitizer_header(line: MarkedLine<'_>) -> Option<ReportStart> {
    const DELIMITER: &str = "==";

    // Split off a prefix such as `==4711==`, whose last field is the pid.
    let prefix_length = if line.before.starts_with(DELIMITER) {
        line.before.rfind(DELIMITER)? + DELIMITER.len()
    } else {
        0
    };
    let (prefix, rest) = line.whole.split_at(prefix_length);
    let pid = prefix.rsplit(DELIMITER).nth(1).unwrap_or_default();
    let (level, message) = rest.split_once(": ")?;

    // The marker is `Sanitizer: `, so `line.before` ends with the kind of the sanitizer.
    let fatality = match (pid.parse(), level) {
        // A process checks for leaks when it is exiting anyway.
        (Ok(_), "ERROR") if line.before.ends_with("Leak") => Survives,
        (Ok(pid), "ERROR" | "WARNING") => Ends(pid),
        // ThreadSanitizer prints no pid prefix, and lets the process go on after a race.
        (Err(_), "WARNING") if line.before.ends_with(": Thread") => Survives,
        _ => return None,
    };
    Some(ReportStart {
        report: PrintedCrashReport::new(Sanitizer, fatality, message),
        continuation: CrashContinuation::Summary,
    })
}

/// Whether `text` has the form `file:line:column`, without a prefix such as `ERROR: `.
fn has_line_and_column(text: &str) -> bool {
    let Some((rest, column)) = text.rsplit_once(':') else {
        return false;
    };
    let Some((file, line)) = rest.rsplit_once(':') else {
        return false;
    };
    is_number(column) && is_number(line) && !file.contains(": ")
}

fn is_number(text: &str) -> bool {
    text.parse::<u32>().is_ok()
}

/// Parses a shell's message about a crashed child. The marker is the description of the signal.
fn parse_shell_message(line: MarkedLine<'_>) -> Option<ReportStart> {
    // dash prints only the description.
    let is_dash = line.before.is_empty() && matches!(line.after, "" | " (core dumped)");
    one_line_report_if(is_dash || is_bash_message(line), Child, Survives, line)
}

/// bash prints the pid, the padded description of the signal, and the command:
/// `run.sh: line 3:  927 Aborted                 ./kv`.
fn is_bash_message(line: MarkedLine<'_>) -> bool {
    let has_pid = line
        .before
        .strip_suffix(' ')
        .and_then(|before| before.rsplit_once(": "))
        .is_some_and(|(_, pid)| is_number(pid.trim()));
    if !has_pid {
        return false;
    }

    let is_padded = line.after.starts_with("  ");
    // A description that fills the column has no padding, so it needs another sign of bash.
    let needs_no_padding = line.marker().len() >= BASH_COLUMN;
    is_padded || (needs_no_padding && line.before.contains(": line "))
}

/// Parses a parent's message about a child, in which the number of a signal follows the marker.
fn parse_child_signal(line: MarkedLine<'_>) -> Option<ReportStart> {
    let digit_count = line.after.bytes().take_while(u8::is_ascii_digit).count();
    let (number, rest) = line.after.split_at(digit_count);

    // This marker also occurs in ordinary text. Rust adds the name, as in `signal: 11 (SIGSEGV)`.
    if line.marker() == "signal: " && !rest.starts_with(" (SIG") {
        return None;
    }

    let exit = Reason::Killed(number.parse().ok()?);
    one_line_report_if(exit.is_crash_signal(), Child, Survives, line)
}
