//! The table of the lines with which runtimes and programs begin the report of a crash.

use peer_base::diag::reason::Reason;
use peer_report::foreign::{logged_panic, printed_panic};

use super::report::CrashFatality::{self, Ends, MayEnd, Survives};
use super::report::PrintedCrashKind::{self, Abort, Child, Exception, Panic, Sanitizer};
use super::report::{JVM_OUT_OF_MEMORY, PrintedCrashReport};

/// The names of the crash signals, without `SIG`.
const CRASH_SIGNAL_NAMES: [&str; 7] = ["SEGV", "ABRT", "BUS", "ILL", "FPE", "TRAP", "SYS"];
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
pub(super) const POSTGRES_RESET_MESSAGES: [(&str, ExitIndicator); 2] = [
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
    pub(super) fn from_line(line: &str) -> Option<Self> {
        let reset = POSTGRES_RESET_MESSAGES
            .iter()
            .find(|(message, _)| line.ends_with(message))
            .map(|(_, sign)| *sign);
        line.starts_with("Error: ").then_some(Self::Error).or(reset)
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

pub(super) struct CrashFormat {
    /// Each first line of this format contains one of these texts.
    pub(super) markers: &'static [&'static str],
    pub(super) parse: fn(MarkedLine<'_>) -> Option<(PrintedCrashReport, CrashContinuation)>,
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
        parse: |line| {
            line.after
                .split_once(": ")
                .filter(|(name, _)| CRASH_SIGNAL_NAMES.contains(name))
                .and_then(|_| parse_go_panic(line))
        },
    },
    CrashFormat {
        markers: &["http: panic serving "],
        parse: |line| one_line_report_if(true, Exception, Survives, line),
    },
    // Java
    CrashFormat {
        markers: &["Exception in thread \""],
        parse: |line| {
            let fate = if line.after.starts_with("main\"") {
                MayEnd
            } else {
                Survives
            };
            one_line_report_if(line.before.is_empty(), Exception, fate, line)
        },
    },
    CrashFormat {
        markers: &["A fatal error has been detected by the Java Runtime"],
        parse: |line| {
            (line.before == "# ").then(|| {
                (
                    PrintedCrashReport::new(Abort, MayEnd, line.whole.trim_matches(['#', ':'])),
                    CrashContinuation::Nothing,
                )
            })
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
            let is_first = matches!(line.before, "" | "  + Exception Group ");
            is_first.then(|| {
                (
                    PrintedCrashReport::new(Exception, Survives, ""),
                    CrashContinuation::Traceback,
                )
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
            is_underline.then(|| {
                (
                    PrintedCrashReport::new(Exception, MayEnd, ""),
                    CrashContinuation::ConfirmedBy("Node.js v"),
                )
            })
        },
    },
    // The long lines of minified code get no underline.
    CrashFormat {
        markers: &["Error: ", "Error ["],
        parse: |line| {
            let is_class = line
                .before
                .trim_start_matches('[')
                .chars()
                .all(|c| c.is_ascii_alphanumeric());
            is_class.then(|| {
                (
                    PrintedCrashReport::new(Exception, MayEnd, line.whole),
                    CrashContinuation::ConfirmedBy("Node.js v"),
                )
            })
        },
    },
    CrashFormat {
        markers: &["(Use `node --trace-uncaught"],
        parse: |_| {
            Some((
                PrintedCrashReport::new(Exception, MayEnd, "an uncaught value that is no `Error`"),
                CrashContinuation::ConfirmedBy("Node.js v"),
            ))
        },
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
];

fn one_line_report_if(
    is_it: bool,
    kind: PrintedCrashKind,
    fate: CrashFatality,
    line: MarkedLine<'_>,
) -> Option<(PrintedCrashReport, CrashContinuation)> {
    is_it.then(|| {
        (
            PrintedCrashReport::new(kind, fate, line.whole),
            CrashContinuation::Nothing,
        )
    })
}

fn parse_go_panic(line: MarkedLine<'_>) -> Option<(PrintedCrashReport, CrashContinuation)> {
    line.before.is_empty().then(|| {
        (
            PrintedCrashReport::new(Exception, MayEnd, line.whole),
            CrashContinuation::ConfirmedBy("goroutine "),
        )
    })
}

fn parse_rust_panic(
    MarkedLine { whole, .. }: MarkedLine<'_>,
) -> Option<(PrintedCrashReport, CrashContinuation)> {
    let fate = if whole.contains("thread 'main'") {
        MayEnd
    } else {
        Survives
    };
    if whole.ends_with(logged_panic::COLOR_EYRE) {
        return Some((
            PrintedCrashReport::new(Panic, fate, ""),
            CrashContinuation::MessageAndLocation,
        ));
    }
    let printed =
        printed_panic::printed_location(whole).map(|location| (location.to_owned(), None));
    let (location, message) = printed.or_else(|| logged_panic::logged(whole))?;
    let report = PrintedCrashReport {
        location: Some(location),
        ..PrintedCrashReport::new(Panic, fate, message.unwrap_or_default())
    };
    Some((
        report,
        if message.is_some() {
            CrashContinuation::Nothing
        } else {
            CrashContinuation::Message
        },
    ))
}

/// Parses `==4711==ERROR: AddressSanitizer: ..` and `WARNING: ThreadSanitizer: ..`. With
/// `log_exe_name`, the name of the executable comes first: `==kv==4711==ERROR: ..`.
fn parse_sanitizer_header(
    MarkedLine { whole, before, .. }: MarkedLine<'_>,
) -> Option<(PrintedCrashReport, CrashContinuation)> {
    let (header, rest) = whole.split_at(
        before
            .rfind("==")
            .filter(|_| before.starts_with("=="))
            .map_or(0, |at| at + 2),
    );
    let pid = header.rsplit("==").nth(1).unwrap_or_default();
    let (level, message) = rest.split_once(": ")?;
    let fate = match (pid.parse(), level) {
        // A process checks for leaks when it is exiting anyway.
        (Ok(_), "ERROR") if before.ends_with("Leak") => Survives,
        (Ok(pid), "ERROR" | "WARNING") => Ends(pid),
        (Err(_), "WARNING") if before.ends_with(": Thread") => Survives,
        _ => return None,
    };
    Some((
        PrintedCrashReport::new(Sanitizer, fate, message),
        CrashContinuation::Summary,
    ))
}

fn has_line_and_column(text: &str) -> bool {
    let mut parts = text.rsplitn(3, ':');
    parts
        .by_ref()
        .take(2)
        .all(|part| part.parse::<u32>().is_ok())
        && parts.next().is_some_and(|it| !it.contains(": "))
}

/// dash prints only the name of the signal. bash prints the pid before it, and the command behind
/// it.
fn parse_shell_message(line: MarkedLine<'_>) -> Option<(PrintedCrashReport, CrashContinuation)> {
    let is_dash = line.before.is_empty() && matches!(line.after, "" | " (core dumped)");
    let pid = line
        .before
        .strip_suffix(' ')
        .and_then(|before| before.rsplit_once(": "));
    let fills_column = line.whole.len() - line.before.len() - line.after.len() >= BASH_COLUMN;
    let is_column = line.after.starts_with("  ") || fills_column && line.before.contains(": line ");
    let is_bash = pid.is_some_and(|(_, pid)| pid.trim().parse::<u32>().is_ok()) && is_column;
    one_line_report_if(is_dash || is_bash, Child, Survives, line)
}

fn parse_child_signal(line: MarkedLine<'_>) -> Option<(PrintedCrashReport, CrashContinuation)> {
    let (number, rest) = line.after.split_at(
        line.after
            .find(|c: char| !c.is_ascii_digit())
            .unwrap_or(line.after.len()),
    );
    let is_named =
        !line.whole[line.before.len()..].starts_with("signal: ") || rest.starts_with(" (SIG");
    one_line_report_if(
        is_named && Reason::Killed(number.parse().ok()?).is_crash_signal(),
        Child,
        Survives,
        line,
    )
}
