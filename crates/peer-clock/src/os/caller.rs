//! A thread whose system call is suspended.

use std::io;
use std::sync::Arc;

use peer_base::os::procfs::{Proc, RunState};
use peer_seccomp::{Answer, Listener, Notification};

use super::time::Timespec;

#[derive(Clone)]
pub(crate) struct Caller {
    pub(crate) listener: Arc<Listener>,
    pub(crate) call: Notification,
}

impl Caller {
    pub(crate) fn answer(&self, answer: Answer) {
        self.listener.answer(&self.call, answer);
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.listener.is_waiting(&self.call)
    }

    /// Whether a signal, a pause or a tracer is waiting for the thread. The kernel then continues its sleep as an
    /// uninterruptible one.
    pub(crate) fn is_signalled(&self) -> bool {
        let stat = Proc::Task(self.call.tid, self.call.tid).stat();
        stat.is_ok_and(|stat| stat.state() == Some(RunState::Uninterruptible))
    }

    pub(crate) fn pid(&self) -> u32 {
        let pid = Proc::Id(self.call.tid).status().ok().and_then(|status| status.number("Tgid"));
        pid.map_or(self.call.tid, |pid| pid as u32)
    }

    pub(crate) fn read_word(&self, address: u64) -> io::Result<u32> {
        let mut word = [0; 4];
        self.copy(address, &mut word, false).map(|()| u32::from_ne_bytes(word))
    }

    pub(crate) fn read_timespec(&self, address: u64) -> io::Result<Timespec> {
        let mut fields = [[0; 8]; 2];
        self.copy(address, fields.as_flattened_mut(), false).map(|()| fields.map(i64::from_ne_bytes))
    }

    /// Reads as much of a path as is accessible.
    pub(crate) fn read_text(&self, address: u64) -> String {
        let mut bytes = [0; libc::PATH_MAX as usize];
        // The copy is incomplete if the path is near the end of its mapping.
        let _ = self.copy(address, &mut bytes, false);
        std::ffi::CStr::from_bytes_until_nul(&bytes).unwrap_or_default().to_string_lossy().into_owned()
    }

    pub(crate) fn write(&self, address: u64, values: &[i64]) -> io::Result<()> {
        // The id of a thread that has been killed may already belong to another process.
        if !self.is_waiting() {
            return Err(io::ErrorKind::NotFound.into());
        }
        self.copy(address, &mut values.iter().flat_map(|value| value.to_ne_bytes()).collect::<Vec<_>>(), true)
    }

    pub(crate) fn write_unless_null(&self, address: u64, values: &[i64]) -> io::Result<()> {
        if address == 0 { Ok(()) } else { self.write(address, values) }
    }

    fn copy(&self, address: u64, bytes: &mut [u8], writes: bool) -> io::Result<()> {
        let starts = [bytes.as_mut_ptr().cast(), std::ptr::without_provenance_mut(address as usize)];
        let [here, there] = starts.map(|iov_base| libc::iovec { iov_base, iov_len: bytes.len() });
        let copy = if writes { libc::process_vm_writev } else { libc::process_vm_readv };
        // SAFETY: in this process, the kernel accesses only `bytes`.
        match unsafe { copy(self.call.tid.cast_signed(), &raw const here, 1, &raw const there, 1, 0) } {
            ..0 => Err(io::Error::last_os_error()),
            copied if copied.unsigned_abs() < bytes.len() => Err(rustix::io::Errno::FAULT.into()),
            _ => Ok(()),
        }
    }
}
