//! Saves the last output of a crashing node that reads its own console output from a pipe. A fatal
//! signal would otherwise discard the output that is still in the pipe.

use std::ffi::{CString, c_int, c_void};
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::OnceLock;

/// The default capacity of a pipe. The handler copies no more output than this.
const PIPE_CAPACITY: usize = 64 << 10;
/// The size of the copy buffer, which lies on the signal handler's stack.
const BUFFER_SIZE: usize = 512;

static DUMP_TARGET: OnceLock<DumpTarget> = OnceLock::new();

struct DumpTarget {
    /// The path of the file to write.
    file: CString,
    /// The descriptor from which the remaining output is read.
    output: c_int,
}

/// Makes the crash handler write the unread contents of `output` to `file`, in the format of an
/// Erlang crash dump. [`super::install_crash_handlers`] must be called too.
pub fn save_output_on_crash(file: CString, output: &'static OwnedFd) {
    // The node calls this function only once, so `set` cannot fail.
    let _ = DUMP_TARGET.set(DumpTarget {
        file,
        output: output.as_raw_fd(),
    });
}

/// Writes the remaining output to the file. Runs in the signal handler.
pub(super) fn save(signal: c_int) {
    let Some(DumpTarget { file, output }) = DUMP_TARGET.get() else {
        return;
    };

    // A signal handler must not allocate, so add the signal's digits to the `00` of a fixed text.
    let mut slogan = *b"=erl_crash_dump:0.5\nSlogan: killed by signal 00\n";
    let first_digit = slogan.len() - "00\n".len();
    slogan[first_digit] += u8::try_from(signal / 10).unwrap_or_default();
    slogan[first_digit + 1] += u8::try_from(signal % 10).unwrap_or_default();

    let mut buffer = [0_u8; BUFFER_SIZE];
    // SAFETY: the pointers are valid for the given lengths, and all these functions are
    // async-signal-safe. The `output` descriptor is non-blocking, and stays open as long as the
    // process runs.
    unsafe {
        let dump_fd = libc::open(
            file.as_ptr(),
            libc::O_WRONLY | libc::O_CREAT | libc::O_TRUNC | libc::O_CLOEXEC,
            0o600,
        );
        libc::write(dump_fd, slogan.as_ptr().cast::<c_void>(), slogan.len());

        for _ in 0..PIPE_CAPACITY / BUFFER_SIZE {
            let read = libc::read(*output, buffer.as_mut_ptr().cast(), buffer.len());
            let Ok(length @ 1..) = usize::try_from(read) else {
                break;
            };
            libc::write(dump_fd, buffer.as_ptr().cast(), length);
        }
        libc::close(dump_fd);
    }
}
