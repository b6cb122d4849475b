//! A thread whose system call is suspended.

use std::io;
use std::sync::Arc;

use peer_base::os::{processes, read_memory, write_memory};
use peer_seccomp::{Answer, Listener, Notification};

use super::time::Fraction;
use crate::formula::Nanos;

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

    pub(crate) fn pid(&self) -> u32 {
        processes::pid_of_thread(self.call.tid)
    }

    pub(crate) fn read_word(&self, address: u64) -> io::Result<u32> {
        let mut word = [0; 4];
        self.read(address, &mut word)?;
        Ok(u32::from_ne_bytes(word))
    }

    /// Reads a `timespec` or a `timeval`.
    pub(crate) fn read_time(&self, address: u64, fraction: Fraction) -> io::Result<Nanos> {
        fraction.join(self.read_pair(address)?)
    }

    pub(crate) fn read_pair(&self, address: u64) -> io::Result<[i64; 2]> {
        let mut fields = [[0; 8]; 2];
        self.read(address, fields.as_flattened_mut())?;
        Ok(fields.map(i64::from_ne_bytes))
    }

    /// Reads as much of a path as is accessible.
    pub(crate) fn read_text(&self, address: u64) -> String {
        let mut bytes = [0; libc::PATH_MAX as usize];
        // The read is incomplete if the path is near the end of its mapping.
        let _ = self.read(address, &mut bytes);

        let text = std::ffi::CStr::from_bytes_until_nul(&bytes).unwrap_or_default();
        text.to_string_lossy().into_owned()
    }

    fn read(&self, address: u64, bytes: &mut [u8]) -> io::Result<()> {
        let count = read_memory(self.call.tid, address, bytes)?;
        check_complete(count, bytes.len())
    }

    pub(crate) fn write(&self, address: u64, values: &[i64]) -> io::Result<()> {
        // The id of a thread that has been killed may already belong to another process.
        if !self.is_waiting() {
            return Err(io::ErrorKind::NotFound.into());
        }
        write(self.call.tid, address, values)
    }

    pub(crate) fn write_unless_null(&self, address: u64, values: &[i64]) -> io::Result<()> {
        if address == 0 {
            Ok(())
        } else {
            self.write(address, values)
        }
    }
}

/// Writes to the memory of a thread that is suspended or stopped.
pub(crate) fn write(tid: u32, address: u64, values: &[i64]) -> io::Result<()> {
    let bytes: Vec<u8> = values
        .iter()
        .flat_map(|value| value.to_ne_bytes())
        .collect();
    // SAFETY: the thread belongs to a peer, and not to this process.
    let count = unsafe { write_memory(tid, address, &bytes) }?;
    check_complete(count, bytes.len())
}

/// Turns a partial copy into the error that the caller's system call would have returned.
fn check_complete(copied: usize, wanted: usize) -> io::Result<()> {
    if copied < wanted {
        return Err(rustix::io::Errno::FAULT.into());
    }
    Ok(())
}
