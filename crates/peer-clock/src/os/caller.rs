//! A thread whose system call is suspended.

use std::io;
use std::sync::Arc;

use peer_base::os::processes;
use peer_seccomp::{Answer, Listener, Notification};

use super::time;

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
        copy(self.call.tid, address, &mut word, false).map(|()| u32::from_ne_bytes(word))
    }

    /// Reads a `timespec` if `unit` is 1, or a `timeval` if it is 1,000. Returns nanoseconds.
    pub(crate) fn read_time(&self, address: u64, unit: i64) -> io::Result<i64> {
        let [seconds, part] = self.read_pair(address)?;
        // `select` accepts more than a second of microseconds.
        let [more, nanos] = if unit == 1 {
            [0, part]
        } else {
            time::timespec(part.saturating_mul(unit))
        };
        time::of_timespec([seconds.saturating_add(more), nanos])
    }

    pub(crate) fn read_pair(&self, address: u64) -> io::Result<[i64; 2]> {
        let mut fields = [[0; 8]; 2];
        copy(self.call.tid, address, fields.as_flattened_mut(), false)
            .map(|()| fields.map(i64::from_ne_bytes))
    }

    /// Reads as much of a path as is accessible.
    pub(crate) fn read_text(&self, address: u64) -> String {
        let mut bytes = [0; libc::PATH_MAX as usize];
        // The copy is incomplete if the path is near the end of its mapping.
        let _ = copy(self.call.tid, address, &mut bytes, false);
        std::ffi::CStr::from_bytes_until_nul(&bytes)
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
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
    copy(
        tid,
        address,
        &mut values
            .iter()
            .flat_map(|value| value.to_ne_bytes())
            .collect::<Vec<_>>(),
        true,
    )
}

fn copy(tid: u32, address: u64, bytes: &mut [u8], writes: bool) -> io::Result<()> {
    let starts = [
        bytes.as_mut_ptr().cast(),
        std::ptr::without_provenance_mut(address as usize),
    ];
    let [here, there] = starts.map(|iov_base| libc::iovec {
        iov_base,
        iov_len: bytes.len(),
    });
    let copy = if writes {
        libc::process_vm_writev
    } else {
        libc::process_vm_readv
    };
    // SAFETY: in this process, the kernel accesses only `bytes`.
    match unsafe {
        copy(
            tid.cast_signed(),
            &raw const here,
            1,
            &raw const there,
            1,
            0,
        )
    } {
        ..0 => Err(io::Error::last_os_error()),
        copied if copied.unsigned_abs() < bytes.len() => Err(rustix::io::Errno::FAULT.into()),
        _ => Ok(()),
    }
}
