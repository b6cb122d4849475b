//! The panic hook: records every panic of this process, and prints it if nothing else does.

use std::collections::VecDeque;
use std::io::Write;
use std::panic::{PanicHookInfo, set_hook, take_hook};
use std::sync::Once;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, ThreadId};
use std::time::SystemTime;

use super::frames::{self, Frames};
use super::list::{LIST, Listed};
use super::payload;
use crate::diag::failure;
use crate::diag::foreign::last_words::ABORTING;
use crate::util::mutex::{Condvar, Mutex};
use crate::util::threads;
use crate::util::timeouts::BACKTRACE;

/// How many records are kept. Calls in progress need them, and origins that may still request the backtrace.
const REMEMBERED: usize = 256;

pub(super) const UNKNOWN: &str = "unknown place";

/// A panic as the hook saw it.
#[derive(Clone)]
pub(crate) struct Record {
    /// Counted from 1.
    pub(super) number: u64,
    pub(super) at: SystemTime,
    thread: ThreadId,
    pub(crate) message: String,
    pub(crate) location: String,
    pub(crate) frames: Frames,
    is_caught: bool,
}

static RECORDS: Mutex<VecDeque<Record>> = Mutex::new(VecDeque::new());

/// How many panics there have been.
static HAPPENED: AtomicU64 = AtomicU64::new(0);

pub(crate) fn have_happened() -> bool {
    HAPPENED.load(Ordering::Relaxed) > 0
}

/// Finds the newest record with this message that is not caught yet, and marks it as caught. Prefers a record of the
/// calling thread.
pub(super) fn catch(message: &str) -> Option<Record> {
    let own = thread::current().id();
    let mut records = RECORDS.lock();
    let found = |record: &Record| record.message == message && !record.is_caught;
    let of_own = records.iter().rposition(|record| record.thread == own && found(record));
    let at = of_own.or_else(|| records.iter().rposition(found))?;
    let record = &mut records[at];
    record.is_caught = true;
    Some(record.clone())
}

/// Marks a panic with this message as caught, and returns when and where it happened.
pub(crate) fn when_and_where(message: &str) -> Option<(SystemTime, String)> {
    catch(message).map(|record| (record.at, record.location))
}

/// The place and the message of the last panic.
pub(crate) fn last() -> Option<String> {
    RECORDS.lock().back().map(|record| format!("panicked at {}: {}", record.location, record.message))
}

/// The backtrace of the panic with this number; empty if newer panics have replaced its record. For [`LIST`], all records.
pub(crate) fn backtrace(number: u64) -> String {
    if number == LIST {
        return RECORDS.lock().iter().map(|it| Listed::line(it.number, it.at, &it.location, &it.message)).collect();
    }
    let frames = RECORDS.lock().iter().find(|record| record.number == number).map(|record| record.frames.clone());
    frames.map(|frames| frames.own()).unwrap_or_default()
}

/// Whether the program has caught the last panic at this place, and runs on.
pub(crate) fn is_caught(location: &str) -> bool {
    let frames = RECORDS.lock().iter().rfind(|record| record.location == location).map(|record| record.frames.clone());
    frames.is_some_and(|frames| frames.is_caught())
}

/// Where a panic is printed. If the program has set a panic hook, that hook prints it instead.
#[derive(Clone, Copy)]
pub(crate) enum PanicOutput {
    /// On standard error, with the frames that `RUST_BACKTRACE` requests.
    Print,
    /// Nowhere if this function keeps the panic and returns true. Otherwise the default hook prints it.
    Capture(fn(&Record) -> bool),
}

/// Records every panic of this process from now on. The first call sets the output.
pub(crate) fn record_panics(output: PanicOutput) {
    static RECORDING: Once = Once::new();
    RECORDING.call_once(|| RecordingHook::install(output));
}

/// The recording hook, which wraps the previous one. If the program sets another hook, this one is dropped, and
/// installs itself again around the new one.
struct RecordingHook {
    output: PanicOutput,
    previous: Box<dyn Fn(&PanicHookInfo<'_>) + Send + Sync>,
    /// Whether the previous hook is that of the standard library.
    is_default: bool,
}

impl RecordingHook {
    fn install(output: PanicOutput) {
        let previous = take_hook();
        // The first `take_hook` has restored the default hook, and the second one returns it.
        let is_default = std::ptr::eq(&raw const *previous, &raw const *take_hook());
        let hook = Self { output, previous, is_default };
        set_hook(Box::new(move |info| hook.panicked(info)));
    }

    fn panicked(&self, info: &PanicHookInfo<'_>) {
        // Before the capture, which may have to wait, and before anything unwinds.
        failure::met();
        let (number, at) = (HAPPENED.fetch_add(1, Ordering::Relaxed) + 1, SystemTime::now());
        let location = info.location().map_or_else(|| UNKNOWN.to_owned(), ToString::to_string);
        let message = payload::message(info.payload());
        let is_printed = self.is_default && matches!(self.output, PanicOutput::Print);
        let has_backtrace = is_printed && frames::asked().is_some();
        if has_backtrace {
            // Before the first line is printed: its reader may end this process, which then waits for the backtrace.
            *PRINTING.lock() += 1;
        }
        if is_printed {
            // Before the capture, which may have to wait.
            let thread = thread::current();
            print(&format!("thread '{}' panicked at {location}:\n{message}\n", thread.name().unwrap_or("<unnamed>")));
        }
        let frames = Frames::capture();
        let record = Record { number, at, thread: thread::current().id(), message, location, frames, is_caught: false };
        // The process aborts right after this hook, so no report can contain the panic.
        let aborts = cfg!(panic = "abort") || ABORTING.contains(&&*record.message);
        let is_kept = matches!(self.output, PanicOutput::Capture(keep) if !aborts && keep(&record));
        if aborts && !is_printed {
            print_panics_before(&record);
        }
        let (location, frames) = (record.location.clone(), record.frames.clone());
        remember(record);
        if has_backtrace {
            print_backtrace(location, frames, aborts);
        } else if !(is_printed || self.is_default && is_kept) {
            (self.previous)(info);
        }
    }
}

impl Drop for RecordingHook {
    fn drop(&mut self) {
        let output = self.output;
        // A thread that is panicking cannot change the hook.
        if let Ok(installing) = thread::Builder::new().spawn(move || Self::install(output)) {
            // Fails if that thread panicked. Then no hook is installed.
            let _ = installing.join();
        }
    }
}

fn remember(record: Record) {
    let mut records = RECORDS.lock();
    if records.len() == REMEMBERED {
        records.pop_front();
    }
    records.push_back(record);
}

/// Prints the earlier panics of a thread that now aborts the process. No report will contain them.
fn print_panics_before(last: &Record) {
    let of_thread = |panic: &&Record| panic.thread == last.thread && !panic.is_caught;
    let text = |panic: &Record| format!("panicked at {}:\n{}\n", panic.location, panic.message);
    // Another thread may hold standard error and wait for the records.
    let text: String = RECORDS.lock().iter().filter(of_thread).map(text).collect();
    print(&text);
}

fn print(text: &str) {
    // Fails if standard error is closed.
    let _ = std::io::stderr().lock().write_all(text.as_bytes());
}

/// Begins the first line of a printed backtrace; the location of its panic and a colon follow.
pub(crate) const BACKTRACE_OF: &str = "backtrace of the panic at ";

/// How many backtraces are being printed.
static PRINTING: Mutex<usize> = Mutex::new(0);
static PRINTED: Condvar = Condvar::new();

/// Prints a backtrace that [`PRINTING`] counts. Uses a thread of its own, so that the panicking thread can continue,
/// unless the process aborts.
fn print_backtrace(location: String, frames: Frames, aborts: bool) {
    let run = move || {
        print(&format!("{BACKTRACE_OF}{location}:\n{}\n", frames.asked().unwrap_or_default()));
        *PRINTING.lock() -= 1;
        PRINTED.notify_all();
    };
    if aborts {
        run();
        finish_printing();
    } else if threads::spawn("peer-backtrace", run).is_err() {
        *PRINTING.lock() -= 1;
    }
}

/// Waits until all backtraces are printed. Runs at the end of the process.
pub(crate) extern "C" fn finish_printing() {
    PRINTED.wait_while_for(PRINTING.lock(), BACKTRACE, |printing| *printing > 0);
}
