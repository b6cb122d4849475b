//! Stops a thread of another process for a moment, and reads its registers.

use std::io;

use libc::pid_t;

use super::registers::{Registers, Snapshot};

/// A thread that this thread traces. It runs again when this is dropped. If this process is killed, it runs on, too.
pub(crate) struct TracedThread {
    tid: pid_t,
    /// The signal at whose delivery the thread stopped, or 0. It gets this signal when it runs again.
    signal: usize,
}

impl TracedThread {
    /// Asks the kernel to stop a thread. Call the other functions on the same thread of this process.
    pub(crate) fn stop(tid: u32) -> io::Result<Self> {
        let traced = Self { tid: pid_t::try_from(tid).map_err(io::Error::other)?, signal: 0 };
        traced.request(libc::PTRACE_SEIZE, 0)?;
        // From here on, dropping it detaches the thread.
        traced.request(libc::PTRACE_INTERRUPT, 0)?;
        Ok(traced)
    }

    /// Whether the thread has stopped.
    pub(crate) fn has_stopped(&mut self) -> io::Result<bool> {
        let mut status = 0;
        // SAFETY: `status` is valid for a write.
        match unsafe { libc::waitpid(self.tid, &raw mut status, libc::__WALL | libc::WNOHANG) } {
            0 => Ok(false),
            -1 => Err(io::Error::last_os_error()),
            _ if libc::WIFSTOPPED(status) => {
                let is_delivery = status >> 16 == 0;
                self.signal = if is_delivery { libc::WSTOPSIG(status).unsigned_abs() as usize } else { 0 };
                Ok(true)
            }
            _ => Err(io::Error::other("the thread has ended")),
        }
    }

    /// Reads the registers of the stopped thread.
    pub(crate) fn registers(&self) -> io::Result<Registers> {
        Ok(Snapshot::read(self.tid.unsigned_abs())?.for_unwinding())
    }

    fn request(&self, request: libc::c_uint, data: usize) -> io::Result<()> {
        // SAFETY: the requests of this file take a number, and no address.
        match unsafe { libc::ptrace(request, self.tid, 0_usize, data) } {
            -1 => Err(io::Error::last_os_error()),
            _ => Ok(()),
        }
    }
}

impl Drop for TracedThread {
    fn drop(&mut self) {
        // Only a stopped thread can be detached. Fails if it has ended.
        let _ = self.request(libc::PTRACE_DETACH, self.signal);
    }
}
