//! Writes the core file of a process that stands still at its crash.
//!
//! | the process | who holds it | entry |
//! |---|---|---|
//! | is traced, and has received a fatal signal | its tracing thread | [`CoreWriter::write_at_stop`] |
//! | is a node that has announced a crash, or is stuck in a crash handler | that handler | [`CoreWriter::write_in_handler`] |
//!
//! The other threads are stopped first, so that the memory does not change meanwhile. If the crashed
//! thread runs a signal handler, the file has the registers of the code that the signal has
//! interrupted. A debugger then begins at the crash, and not in the handler.

mod file;
mod headers;
mod memory;
mod regions;
mod threads;

use std::mem;
use std::sync::Arc;

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{CORE_THREAD_STOP_TIMEOUT, CORE_WRITE_TIMEOUT, Deadline};

use super::dump::{CoreDump, CoreError};
use super::settings::CoreSettings;
use crate::os::{self, ProcDir, ThreadState, tracer};
pub(crate) use threads::CrashedThread;

/// Writes at most one core file for a process, and keeps it until the process has ended.
#[derive(Clone)]
pub(crate) struct CoreWriter {
    settings: CoreSettings,
    progress: Arc<Mutex<Progress>>,
}

#[derive(Default)]
enum Progress {
    #[default]
    NotBegun,
    /// The file is being written, at most until this deadline.
    Writing(Deadline),
    Finished(Box<Result<CoreDump, CoreError>>),
}

impl CoreWriter {
    pub(crate) fn new(settings: CoreSettings) -> Self {
        Self {
            settings,
            progress: Arc::default(),
        }
    }

    /// Reserves the writing for the caller, who must then call one of the `write_*` methods or
    /// [`cancel`](Self::cancel). Returns false if another call has reserved it.
    pub(crate) fn begin(&self) -> bool {
        let mut progress = self.progress.lock();
        if !matches!(*progress, Progress::NotBegun) {
            return false;
        }
        *progress = Progress::Writing(Deadline::after(CORE_WRITE_TIMEOUT));
        true
    }

    pub(crate) fn cancel(&self) {
        *self.progress.lock() = Progress::NotBegun;
    }

    pub(crate) fn has_begun(&self) -> bool {
        !matches!(*self.progress.lock(), Progress::NotBegun)
    }

    pub(crate) fn is_writing(&self) -> bool {
        match *self.progress.lock() {
            Progress::Writing(deadline) => !deadline.remaining().is_zero(),
            Progress::NotBegun | Progress::Finished(_) => false,
        }
    }

    /// Writes the file while the crashed thread is stopped. Call it on the thread that traces the
    /// process.
    pub(crate) fn write_at_stop(&self, pid: u32, crashed: &CrashedThread) {
        let stopped = tracer::freeze(pid, CORE_THREAD_STOP_TIMEOUT);
        let threads = threads::add_blocked(pid, stopped);
        self.finish(pid, threads, crashed);
    }

    /// Writes the file while the crashed thread is inside a signal handler. `find_crashed` picks
    /// that thread. If it finds none, there is no crash, and no file is written.
    pub(crate) fn write_in_handler(
        &self,
        pid: u32,
        find_crashed: impl FnOnce(&[ThreadState]) -> Option<CrashedThread>,
    ) {
        let tids: Vec<u32> = ProcDir::for_pid(pid).threads().collect();
        let halt = tracer::halt(pid, &tids, CORE_THREAD_STOP_TIMEOUT);
        let halted = halt.iter().flat_map(|halt| &halt.threads);
        let stopped = halted.map(|thread| thread.state.clone()).collect();
        let threads = threads::add_blocked(pid, stopped);

        match find_crashed(&threads) {
            Some(crashed) => self.finish(pid, threads, &crashed),
            None => self.cancel(),
        }
        drop(halt);
    }

    fn finish(&self, pid: u32, threads: Vec<ThreadState>, crashed: &CrashedThread) {
        let threads = crashed.put_first(threads);
        let result = file::write(pid, &threads, crashed.signal, self.settings);
        if result.is_ok() {
            os::reset_core_limit(pid);
        }
        *self.progress.lock() = Progress::Finished(Box::new(result));
    }

    /// Takes the result, once the process has ended. Returns `None` if no writing has begun.
    pub(crate) fn take_result(&self) -> Option<Result<CoreDump, CoreError>> {
        match mem::take(&mut *self.progress.lock()) {
            Progress::NotBegun => None,
            Progress::Writing(_) => Some(Err(CoreError::Killed)),
            Progress::Finished(result) => Some(*result),
        }
    }
}
