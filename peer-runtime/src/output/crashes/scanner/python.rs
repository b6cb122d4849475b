//! The lines of a Python traceback, and what they say about who caught the exception.
//!
//! A traceback begins at the frame that caught its exception. So an exception that the program did
//! not catch begins at the outermost frame of the program, of a thread or of a child process.
//! Finalizers, tasks and callbacks have no such frame. Python prints a *heading* above their
//! tracebacks instead.

use peer_base::diag::location::Location;

use crate::output::crashes::formats::CRASH_SIGNAL_NAMES;

/// The texts of the headings. asyncio logs its own, so they can have any prefix.
pub(super) const UNCAUGHT_HEADINGS: [&str; 8] = [
    "Exception ignored ",
    // Older versions have these two in its place.
    "Unhandled exception in thread started by",
    "Error in atexit._run_exitfuncs",
    // asyncio
    " exception was never retrieved",
    "Exception in callback ",
    "Unhandled exception in client_connected_cb",
    "Fatal error: protocol.",
    "unhandled exception during asyncio.run() shutdown",
];
/// The lines with which Python joins two tracebacks of one error.
const CHAIN_LINES: [&str; 2] = [
    "During handling of the above exception",
    "The above exception was the direct cause",
];
/// What a frame has in place of a function if it is outside any.
const TOP_LEVEL: &str = "<module>";
/// The outermost functions of a script, and of `python -m`.
const PROGRAM_FUNCTIONS: [&str; 2] = [TOP_LEVEL, "_run_module_as_main"];
/// The outermost functions of `threading`, of `multiprocessing` and of gevent.
const WORKER_FUNCTIONS: [&str; 4] = [
    "_bootstrap_inner",
    "__bootstrap_inner",
    "_bootstrap",
    "gevent._gevent_cgreenlet.Greenlet.run",
];
/// loguru also prints the callers of the frame that caught the exception, and marks that frame.
const CATCHING_FRAME_MARK: &str = "> ";

/// A line such as `  File "kv.py", line 2, in serve`.
pub(super) struct Frame<'a> {
    file: &'a str,
    line: u32,
    function: &'a str,
}

impl<'a> Frame<'a> {
    pub(super) fn parse(line: &'a str) -> Option<Self> {
        let line = line.strip_prefix(CATCHING_FRAME_MARK).unwrap_or(line);
        let rest = line.trim_start().strip_prefix("File \"")?;
        let (file, rest) = rest.split_once("\", line ")?;
        let (number, function) = rest.split_once(", in ")?;
        Some(Self {
            file,
            line: number.parse().ok()?,
            function,
        })
    }

    /// The location of the frame, if it is outside any function.
    pub(super) fn top_level_statement(&self) -> Option<Location> {
        (self.function == TOP_LEVEL).then(|| Location {
            file: self.file.to_owned(),
            line: self.line,
            column: None,
        })
    }

    /// Whether an exception that leaves this frame ends the program.
    pub(super) fn is_outermost_of_program(&self) -> bool {
        PROGRAM_FUNCTIONS.contains(&self.function)
    }

    /// Whether this frame has a caller, so that only a handler can make a traceback begin here.
    pub(super) fn is_inner(&self) -> bool {
        // Another thread may have printed into the same line.
        let is_name = !self.function.contains(char::is_whitespace);
        is_name && !self.is_outermost_of_program() && !WORKER_FUNCTIONS.contains(&self.function)
    }
}

pub(super) fn is_marked_as_catching_frame(line: &str) -> bool {
    line.strip_prefix(CATCHING_FRAME_MARK)
        .is_some_and(|frame| frame.starts_with("File \""))
}

pub(super) fn is_uncaught_heading(line: &str) -> bool {
    // The source lines in a traceback are indented, and may quote anything.
    !line.starts_with("  ") && UNCAUGHT_HEADINGS.iter().any(|text| line.contains(text))
}

pub(super) fn is_chain_line(line: &str) -> bool {
    CHAIN_LINES.iter().any(|chain| line.starts_with(chain))
}

/// Returns the class in the last line of a traceback, or `None` if `line` has another form.
pub(super) fn exception_class(line: &str) -> Option<&str> {
    let class = line.split(':').next()?;
    let is_in_name = |c: char| c.is_alphanumeric() || matches!(c, '_' | '.' | '<' | '>');
    class.chars().all(is_in_name).then_some(class)
}

pub(super) fn is_syntax_error(line: &str) -> bool {
    matches!(
        exception_class(line),
        Some("SyntaxError" | "IndentationError" | "TabError")
    )
}

/// Whether an exception tells of a crashed child, as those of `subprocess` and of celery do.
pub(super) fn names_crash_signal(message: &str) -> bool {
    message
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter_map(|word| word.strip_prefix("SIG"))
        .any(|name| CRASH_SIGNAL_NAMES.contains(&name))
}

/// Removes the border behind which Python prints the traceback of an exception group.
pub(super) fn without_group_border(line: &str) -> &str {
    match line.strip_prefix("  |") {
        Some(rest) => rest.strip_prefix(' ').unwrap_or(rest),
        None => line,
    }
}
