//! The panic hook. It records every panic of this process, and prints the panic if nothing else
//! prints it.

use std::collections::VecDeque;
use std::io::Write;
use std::panic::{PanicHookInfo, set_hook};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Once, OnceLock};
use std::thread::{self, ThreadId};
use std::time::SystemTime;

use peer_base::os::true_time;
use peer_base::text::secrets;
use peer_base::util::mutex::{Condvar, Mutex};
use peer_base::util::threads;
use peer_base::util::timeouts::BACKTRACE_TIMEOUT;

use super::default_hook::{self, BoxedPanicHook};
use super::frames::{self, PanicFrames};
use super::list::{LIST_ALL_PANICS, PanicListEntry};
use super::payload;
use crate::diag::failure;

/// The maximum number of panic records to keep. Records are needed by calls in progress, and by an
/// origin that may still request a backtrace.
const MAX_RECORDS: usize = 256;

pub(super) const UNKNOWN_LOCATION: &str = "unknown place";

/// The messages of the standard library for a panic that aborts the process.
pub const ABORT_MESSAGES: [&str; 2] = [
    CLEANUP_ABORT_MESSAGE,
    "panic in a function that cannot unwind",
];

/// The standard library's abort message for a panic during another panic.
pub const CLEANUP_ABORT_MESSAGE: &str = "panic in a destructor during cleanup";

/// A panic as the hook saw it.
#[derive(Clone)]
pub struct PanicRecord {
    /// The sequence number of the panic in this process, starting at 1.
    pub(super) number: u64,
    pub(super) at: SystemTime,
    thread: ThreadId,
    pub message: String,
    pub location: String,
    pub frames: PanicFrames,
    is_caught: bool,
}

static RECORDS: Mutex<VecDeque<PanicRecord>> = Mutex::new(VecDeque::new());

/// How many panics there have been.
static PANIC_COUNT: AtomicU64 = AtomicU64::new(0);

pub fn any_recorded() -> bool {
    PANIC_COUNT.load(Ordering::Relaxed) > 0
}

/// Among the recorded panics that have this message and are not yet marked as caught, finds the
/// newest one and marks it as caught. A panic of the calling thread takes precedence over those of
/// other threads.
pub(super) fn mark_caught(message: &str) -> Option<PanicRecord> {
    let own = thread::current().id();
    let mut records = RECORDS.lock();
    let found = |record: &PanicRecord| record.message == message && !record.is_caught;
    let of_own = records
        .iter()
        .rposition(|record| record.thread == own && found(record));
    let at = of_own.or_else(|| records.iter().rposition(found))?;
    let record = &mut records[at];
    record.is_caught = true;
    Some(record.clone())
}

/// Marks a panic with this message as caught, and returns when and where it happened.
pub fn mark_caught_and_locate(message: &str) -> Option<(SystemTime, String)> {
    mark_caught(message).map(|record| (record.at, record.location))
}

/// Describes the most recent panic, with its source location and its message.
pub fn describe_last() -> Option<String> {
    RECORDS
        .lock()
        .back()
        .map(|record| format!("panicked at {}: {}", record.location, record.message))
}

/// The backtrace of the panic with this number, or an empty string if newer panics have evicted its
/// record. If `number` is [`LIST_ALL_PANICS`], returns a list of all recorded panics instead.
pub fn backtrace(number: u64) -> String {
    if number == LIST_ALL_PANICS {
        return RECORDS
            .lock()
            .iter()
            .map(|it| PanicListEntry::format_line(it.number, it.at, &it.location, &it.message))
            .collect();
    }
    let frames = RECORDS
        .lock()
        .iter()
        .find(|record| record.number == number)
        .map(|record| record.frames.clone());
    frames
        .map(|frames| frames.format_user_frames())
        .unwrap_or_default()
}

/// Whether the user's code caught the most recent panic at `location`, and continued to run.
pub fn is_caught(location: &str) -> bool {
    let frames = RECORDS
        .lock()
        .iter()
        .rfind(|record| record.location == location)
        .map(|record| record.frames.clone());
    frames.is_some_and(|frames| frames.is_caught())
}

/// Where a panic is printed. If the program has set a panic hook, that hook prints it instead.
#[derive(Clone, Copy)]
pub enum PanicOutput {
    /// On standard error, with the frames that `RUST_BACKTRACE` requests.
    Print,
    /// Passes the panic to this function. If the function returns true, it has stored the panic,
    /// and nothing is printed. Otherwise the default hook prints the panic.
    Capture(fn(&PanicRecord) -> bool),
}

/// Records every panic of this process from now on. Only the `output` of the first call takes
/// effect.
pub fn record_panics(output: PanicOutput) {
    static RECORDING: Once = Once::new();
    RECORDING.call_once(|| RecordingHook::install(output));
}

static AFTER_PRINT_HOOK: OnceLock<fn()> = OnceLock::new();

/// Sets a function that a panicking thread calls once its panic is printed. Only the first call has
/// an effect.
pub fn set_after_print_hook(act: fn()) {
    AFTER_PRINT_HOOK.get_or_init(|| act);
}

/// The panic hook that records panics. It wraps the previous hook.
///
/// If the user's code sets another hook, this value is dropped. Its `Drop` then installs a new
/// `RecordingHook` that wraps the user's hook.
struct RecordingHook {
    output: PanicOutput,
    previous: BoxedPanicHook,
    /// Whether the previous hook is the standard library's default hook.
    is_default: bool,
}

impl RecordingHook {
    fn install(output: PanicOutput) {
        if matches!(output, PanicOutput::Capture(_)) {
            default_hook::start_masking();
        }
        let (previous, is_default) = default_hook::take_current_hook();
        let hook = Self {
            output,
            previous,
            is_default,
        };
        set_hook(Box::new(move |info| hook.on_panic(info)));
    }

    fn on_panic(&self, info: &PanicHookInfo<'_>) {
        // Call the callback of `failure::observe` first, so that it sees the state at the time of
        // the panic. Capturing the backtrace may block, and the state could change meanwhile.
        failure::notify_observer();
        let (number, at) = (PANIC_COUNT.fetch_add(1, Ordering::Relaxed) + 1, true_time());
        let location = info
            .location()
            .map_or_else(|| UNKNOWN_LOCATION.to_owned(), ToString::to_string);
        let message = payload::message(info.payload());
        let is_printed = self.is_default && matches!(self.output, PanicOutput::Print);
        let has_backtrace = is_printed && frames::requested_backtrace_style().is_some();
        if has_backtrace {
            // Increment `PENDING_BACKTRACES` before printing the panic message. Another process may react to
            // the message by making this process exit, and the exit must wait for the backtrace.
            *PENDING_BACKTRACES.lock() += 1;
        }
        if is_printed {
            // Print the message first, because capturing the backtrace may block.
            let thread = thread::current();
            write_stderr(&format!(
                "thread '{}' panicked at {location}:\n{message}\n",
                thread.name().unwrap_or("<unnamed>")
            ));
        }
        let frames = PanicFrames::capture();
        let record = PanicRecord {
            number,
            at,
            thread: thread::current().id(),
            message,
            location,
            frames,
            is_caught: false,
        };
        // In these cases the process aborts right after this hook, so no failure report can show
        // the panic.
        let aborts = cfg!(panic = "abort") || ABORT_MESSAGES.contains(&&*record.message);
        let is_kept = matches!(self.output, PanicOutput::Capture(keep) if !aborts && keep(&record));
        if aborts && !is_printed {
            print_panics_before(&record);
        }
        let (location, frames) = (record.location.clone(), record.frames.clone());
        store_record(record);
        if has_backtrace {
            print_backtrace(location, frames, aborts);
        } else if !(is_printed || self.is_default && is_kept) {
            (self.previous)(info);
        }
        AFTER_PRINT_HOOK.get().inspect(|act| act());
    }
}

impl Drop for RecordingHook {
    fn drop(&mut self) {
        let output = self.output;
        // Install from a new thread, because a panicking thread cannot change the hook.
        if let Ok(installing) = thread::Builder::new().spawn(move || Self::install(output)) {
            // Fails if that thread panicked. Then no hook is installed.
            let _ = installing.join();
        }
    }
}

fn store_record(record: PanicRecord) {
    let mut records = RECORDS.lock();
    if records.len() == MAX_RECORDS {
        records.pop_front();
    }
    records.push_back(record);
}

/// Prints the earlier uncaught panics of a thread that is about to abort the process. No failure
/// report will show them.
fn print_panics_before(last: &PanicRecord) {
    let of_thread = |panic: &&PanicRecord| panic.thread == last.thread && !panic.is_caught;
    let text =
        |panic: &PanicRecord| format!("panicked at {}:\n{}\n", panic.location, panic.message);
    // Unlock `RECORDS` before printing. Another thread may hold the standard error lock while it
    // waits for `RECORDS`.
    let text: String = RECORDS.lock().iter().filter(of_thread).map(text).collect();
    write_stderr(&secrets::mask(&text));
}

fn write_stderr(text: &str) {
    // Fails if standard error is closed.
    let _ = std::io::stderr().lock().write_all(text.as_bytes());
}

/// The prefix of the first line of a printed backtrace. The panic's source location and a colon
/// follow it.
pub const BACKTRACE_HEADING: &str = "backtrace of the panic at ";

/// How many backtraces are being printed.
static PENDING_BACKTRACES: Mutex<usize> = Mutex::new(0);
static BACKTRACE_PRINTED: Condvar = Condvar::new();

/// Prints a backtrace, and then decrements [`PENDING_BACKTRACES`]. Unless the process is about to abort, a
/// separate thread does the printing, so that the panicking thread can continue.
fn print_backtrace(location: String, frames: PanicFrames, aborts: bool) {
    let run = move || {
        write_stderr(&format!(
            "{BACKTRACE_HEADING}{location}:\n{}\n",
            frames.format_if_requested().unwrap_or_default()
        ));
        *PENDING_BACKTRACES.lock() -= 1;
        BACKTRACE_PRINTED.notify_all();
    };
    if aborts {
        run();
        finish_printing();
    } else if threads::spawn("peer-backtrace", run).is_err() {
        *PENDING_BACKTRACES.lock() -= 1;
    }
}

/// Waits until all backtraces are printed. Runs at the end of the process.
pub(crate) extern "C" fn finish_printing() {
    BACKTRACE_PRINTED.wait_while_for(PENDING_BACKTRACES.lock(), BACKTRACE_TIMEOUT, |printing| {
        *printing > 0
    });
}
