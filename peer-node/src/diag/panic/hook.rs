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

use super::default_hook::{self, PreviousHook};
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
    /// Whether this library has caught the panic, and has matched it to this record with
    /// [`mark_caught`]. In contrast, [`is_caught`] asks about the user's code.
    is_marked_caught: bool,
}

impl PanicRecord {
    /// Whether the process aborts right after the panic hook.
    fn aborts_process(&self) -> bool {
        cfg!(panic = "abort") || ABORT_MESSAGES.contains(&self.message.as_str())
    }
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
///
/// The payload of a caught panic has only the message, so this is how the catcher learns the
/// location. The mark keeps two panics with the same message from getting the same record.
pub(super) fn mark_caught(message: &str) -> Option<PanicRecord> {
    let this_thread = thread::current().id();
    let is_candidate = |record: &PanicRecord| record.message == message && !record.is_marked_caught;

    let mut records = RECORDS.lock();
    let on_this_thread = records
        .iter()
        .rposition(|record| record.thread == this_thread && is_candidate(record));
    let index = on_this_thread.or_else(|| records.iter().rposition(is_candidate))?;

    let record = &mut records[index];
    record.is_marked_caught = true;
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
        return list_all_panics();
    }

    match newest_frames(|record| record.number == number) {
        Some(frames) => frames.format_user_frames(),
        None => String::new(),
    }
}

fn list_all_panics() -> String {
    RECORDS
        .lock()
        .iter()
        .map(|record| {
            PanicListEntry::format_line(record.number, record.at, &record.location, &record.message)
        })
        .collect()
}

/// Returns the frames of the newest record that `is_wanted` accepts. The caller can then resolve
/// them, which is slow, without holding the lock.
fn newest_frames(is_wanted: impl Fn(&PanicRecord) -> bool) -> Option<PanicFrames> {
    let records = RECORDS.lock();
    let record = records.iter().rfind(|record| is_wanted(record))?;
    Some(record.frames.clone())
}

/// Whether the user's code caught the most recent panic at `location`, and continued to run.
pub fn is_caught(location: &str) -> bool {
    newest_frames(|record| record.location == location).is_some_and(|frames| frames.is_caught())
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
pub fn set_after_print_hook(hook: fn()) {
    AFTER_PRINT_HOOK.get_or_init(|| hook);
}

/// The panic hook that records panics. It wraps the previous hook.
///
/// If the user's code sets another hook, this value is dropped. Its `Drop` then installs a new
/// `RecordingHook` that wraps the user's hook.
struct RecordingHook {
    output: PanicOutput,
    previous: PreviousHook,
}

impl RecordingHook {
    fn install(output: PanicOutput) {
        // The harness captures panics, so this is a test or fixture process, not a server.
        if matches!(output, PanicOutput::Capture(_)) {
            default_hook::start_masking();
        }

        let previous = default_hook::take_current_hook();
        let hook = Self { output, previous };
        set_hook(Box::new(move |info| hook.on_panic(info)));
    }

    fn on_panic(&self, info: &PanicHookInfo<'_>) {
        // Notify the observer first, so that it sees the state at the time of the panic. Capturing
        // the backtrace may block, and the state could change meanwhile.
        failure::notify_observer();

        let number = PANIC_COUNT.fetch_add(1, Ordering::Relaxed) + 1;
        let panicked_at = true_time();
        let location = match info.location() {
            Some(location) => location.to_string(),
            None => UNKNOWN_LOCATION.to_owned(),
        };
        let message = payload::message(info.payload());

        // This hook prints in place of the default hook, but not in place of the program's own.
        let prints_message = self.previous.is_default && matches!(self.output, PanicOutput::Print);
        let prints_backtrace = prints_message && frames::requested_backtrace_style().is_some();
        if prints_backtrace {
            // Count the backtrace before printing the message. Another process may react to the
            // message by making this process exit, and the exit must wait for the backtrace.
            *PENDING_BACKTRACES.lock() += 1;
        }
        if prints_message {
            // Print the message first, because capturing the backtrace may block.
            print_message(&location, &message);
        }

        let frames = PanicFrames::capture();
        let record = PanicRecord {
            number,
            at: panicked_at,
            thread: thread::current().id(),
            message,
            location,
            frames,
            is_marked_caught: false,
        };

        if prints_backtrace {
            store_and_print_backtrace(record);
        } else if prints_message {
            store_record(record);
        } else {
            self.store_and_pass_on(record, info);
        }

        if let Some(after_print) = AFTER_PRINT_HOOK.get() {
            after_print();
        }
    }

    /// Stores a panic that this hook has not printed, and passes it to the function of
    /// [`PanicOutput::Capture`] and to the previous hook.
    fn store_and_pass_on(&self, record: PanicRecord, info: &PanicHookInfo<'_>) {
        let mut is_captured = false;
        if record.aborts_process() {
            // No failure report can show this panic, so it must be printed instead of captured.
            print_panics_before(&record);
        } else if let PanicOutput::Capture(capture) = self.output {
            is_captured = capture(&record);
        }
        store_record(record);

        // A hook that the program has set always runs.
        if !is_captured || !self.previous.is_default {
            (self.previous.hook)(info);
        }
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
fn print_panics_before(aborting_panic: &PanicRecord) {
    // Unlock `RECORDS` before printing. Another thread may hold the standard error lock while it
    // waits for `RECORDS`.
    let text: String = RECORDS
        .lock()
        .iter()
        .filter(|record| record.thread == aborting_panic.thread && !record.is_marked_caught)
        .map(|record| format!("panicked at {}:\n{}\n", record.location, record.message))
        .collect();
    write_stderr(&secrets::mask(&text));
}

fn print_message(location: &str, message: &str) {
    let thread = thread::current();
    let name = thread.name().unwrap_or("<unnamed>");
    write_stderr(&format!(
        "thread '{name}' panicked at {location}:\n{message}\n"
    ));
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

/// Stores a panic, and prints its backtrace, which [`PENDING_BACKTRACES`] must already count.
/// Unless the process is about to abort, a separate thread does the printing, so that the panicking
/// thread can continue.
fn store_and_print_backtrace(record: PanicRecord) {
    let aborts = record.aborts_process();
    let location = record.location.clone();
    let frames = record.frames.clone();
    store_record(record);

    // An abort runs no exit handlers, so also wait here for the backtraces of earlier panics.
    if aborts {
        print_backtrace(&location, &frames);
        finish_printing();
        return;
    }

    let spawned = threads::spawn("peer-backtrace", move || {
        print_backtrace(&location, &frames)
    });
    if spawned.is_err() {
        *PENDING_BACKTRACES.lock() -= 1;
    }
}

/// Prints a backtrace, and then decrements [`PENDING_BACKTRACES`].
fn print_backtrace(location: &str, frames: &PanicFrames) {
    let backtrace = frames.format_if_requested().unwrap_or_default();
    write_stderr(&format!("{BACKTRACE_HEADING}{location}:\n{backtrace}\n"));

    *PENDING_BACKTRACES.lock() -= 1;
    BACKTRACE_PRINTED.notify_all();
}

/// Waits until all backtraces are printed. Runs at the end of the process.
pub(crate) extern "C" fn finish_printing() {
    BACKTRACE_PRINTED.wait_while_for(PENDING_BACKTRACES.lock(), BACKTRACE_TIMEOUT, |pending| {
        *pending > 0
    });
}
