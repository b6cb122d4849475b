//! The console of a node with an Erlang origin. The node reads its own output, and asks the origin
//! to print it.

use std::collections::HashMap;
use std::ffi::CString;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicU64, Ordering};

use peer_base::os;
use peer_base::text::utf8;
use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_base::util::timeouts::{CALL_TIMEOUT, Deadline};
use rustix::event::{PollFd, PollFlags, poll};
use tokio::sync::oneshot;

use crate::protocol::link::blocking::ControlWriter;
use crate::protocol::wire::DEFAULT_FRAME_LIMIT;
use crate::protocol::wire::message::{self, ToOrigin};
use crate::term::reader::Reader;
use crate::term::{Atom, Term, writer};

/// The environment variable that holds the path of the crash dump. Common Test adds that file to
/// the log of the test.
pub(in crate::node) const CRASH_DUMP_VARIABLE: &str = "ERL_CRASH_DUMP";

/// The maximum number of output bytes that are read for one print request.
const CHUNK_BYTES: usize = 16 << 10;
/// The capacity of a pipe, in bytes.
const PIPE_CAPACITY: usize = 64 << 10;
/// One call of `queue_output` or `take_output` reads at most a full pipe, because the process may
/// never stop writing.
const MAX_CHUNKS: usize = PIPE_CAPACITY / CHUNK_BYTES;

pub(in crate::node) struct ErlangConsole {
    /// The read end of the pipe that receives standard output and standard error.
    output: Mutex<ConsoleOutputPipe>,
    next_request_id: AtomicU64,
    /// The callers that wait for the answer to an I/O request, by request number.
    waiting: Mutex<HashMap<u64, oneshot::Sender<Vec<u8>>>>,
}

struct ConsoleOutputPipe {
    pipe: &'static OwnedFd,
    /// The first bytes of a UTF-8 character whose remaining bytes have not arrived yet.
    partial: Vec<u8>,
}

impl ConsoleOutputPipe {
    /// Returns the bytes that were held back, followed by `chunk`. An incomplete UTF-8 character at
    /// the end is held back for the next call.
    fn complete_characters(&mut self, chunk: &[u8]) -> Vec<u8> {
        let mut bytes = std::mem::take(&mut self.partial);
        bytes.extend_from_slice(chunk);

        self.partial = bytes.split_off(utf8::complete_length(&bytes));
        bytes
    }
}

impl ErlangConsole {
    pub(in crate::node) fn new(pipe: OwnedFd) -> io::Result<Self> {
        // Make the pipe non-blocking, because it is also read when it may be empty.
        rustix::io::ioctl_fionbio(&pipe, true)?;

        // Leak the descriptor, because the crash handler also reads it and may run at any time.
        let pipe: &'static OwnedFd = Box::leak(Box::new(pipe));
        if let Some(file) = std::env::var_os(CRASH_DUMP_VARIABLE)
            && let Ok(file) = CString::new(file.into_encoded_bytes())
        {
            os::save_output_on_crash(file, pipe);
        }

        let output = Mutex::new(ConsoleOutputPipe {
            pipe,
            partial: Vec::new(),
        });
        Ok(Self {
            output,
            next_request_id: AtomicU64::new(1),
            waiting: Mutex::default(),
        })
    }

    /// Starts a thread that sends all output to the origin for printing, until the process ends.
    pub(in crate::node) fn spawn_relay(&'static self, out: &'static ControlWriter) {
        if std::env::var_os(CRASH_DUMP_VARIABLE).is_some() {
            // Install the crash handlers only now, after the standard library has installed its own
            // handlers. It would not install them if other handlers already existed.
            os::install_crash_handlers();
        }

        if let Err(error) = threads::spawn("peer-console", move || self.relay(out)) {
            let effect = "the node's output now appears only after calls, and printing blocks when \
                          the output pipe is full";
            self.note(
                out,
                &format!("cannot start the console thread: {error}; {effect}"),
            );
            out.flush();
        }
    }

    /// Sends output to the origin as it appears, until the program closes or redirects its output.
    fn relay(&self, out: &ControlWriter) {
        loop {
            let pipe = self.output.lock().pipe;
            let mut poll_fds = [PollFd::new(pipe, PollFlags::IN)];
            // Fails only if a signal interrupts it.
            let _ = poll(&mut poll_fds, None);
            // While a closed pipe still has output, `poll` also reports `IN`.
            let is_closed_and_empty = poll_fds[0].revents() == PollFlags::HUP;
            if is_closed_and_empty {
                return;
            }

            let last_answer = self.queue_output(out);
            out.flush();

            // Wait for the origin's answer before sending more, so that the node cannot send output
            // faster than the origin prints it. If the origin does not answer in time, continue
            // anyway.
            if let Some(last_answer) = last_answer {
                let deadline = Deadline::after(CALL_TIMEOUT);
                let _ = threads::block_on(io_thread::within(deadline, last_answer));
            }
        }
    }

    /// Queues print requests for all output written so far, ahead of anything that the node sends
    /// next. Returns a receiver for the answer to the last request.
    pub(in crate::node) fn queue_output(
        &self,
        out: &ControlWriter,
    ) -> Option<oneshot::Receiver<Vec<u8>>> {
        let mut output = self.output.lock();
        // Leave the buffer uninitialised, because this runs before each reply and usually reads
        // nothing.
        let mut buffer = [MaybeUninit::uninit(); CHUNK_BYTES];

        let mut last_answer = None;
        for _ in 0..MAX_CHUNKS {
            let chunk = match rustix::io::read(output.pipe, &mut buffer) {
                Ok((chunk, _unfilled)) if !chunk.is_empty() => chunk,
                _ => break,
            };

            let bytes = output.complete_characters(chunk);
            let text = String::from_utf8_lossy(&bytes);
            if !text.is_empty() {
                last_answer = Some(self.queue_io_request(out, &put_chars(&text)));
            }
        }
        last_answer
    }

    /// Drains and returns the pending output, without asking the origin to print it.
    pub(in crate::node) fn take_output(&self) -> String {
        let output = self.output.lock();
        let mut text = Vec::new();
        let mut buffer = [0; CHUNK_BYTES];

        for _ in 0..MAX_CHUNKS {
            match rustix::io::read(output.pipe, &mut buffer) {
                Ok(0) | Err(_) => break,
                Ok(bytes_read) => text.extend_from_slice(&buffer[..bytes_read]),
            }
        }
        String::from_utf8_lossy(&text).into_owned()
    }

    /// Queues an I/O request. Returns a receiver for the answer, which is an encoded term.
    pub(in crate::node) fn queue_io_request(
        &self,
        out: &ControlWriter,
        request: &Term,
    ) -> oneshot::Receiver<Vec<u8>> {
        let number = self.next_request_id.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        self.waiting.lock().insert(number, sender);

        let mut payload = Vec::new();
        // OTP's origin returns the pid and the number unchanged in its reply. The number alone
        // identifies the request, so the pid is an arbitrary one.
        writer::pid(&mut payload, "nonode@nohost", [1, 0, 0]);
        writer::integer(&mut payload, number.into());
        request.append(&mut payload);

        out.enqueue(|queue| {
            // This cannot fail, because the request is far below the frame limit.
            let _ = message::append(queue, DEFAULT_FRAME_LIMIT, &ToOrigin::IoRequest, &payload);
        });
        receiver
    }

    /// Prints a `[peer]` note on the console. Unlike a write to standard error, this never blocks.
    pub(in crate::node) fn note(&self, out: &ControlWriter, text: &str) {
        let request = put_chars(&format!("[peer] {text}\n"));
        // The answer to the request is not needed.
        let _answer = self.queue_io_request(out, &request);
    }

    /// Handles the origin's answer to an I/O request. `payload` holds two terms that identify the
    /// request, followed by the answer.
    pub(in crate::node) fn handle_io_reply(&self, payload: &[u8]) {
        let mut reader = Reader::new(payload);
        let Ok(_pid) = reader.skip() else { return };
        let Ok(number) = reader.unsigned() else {
            return;
        };

        if let Some(caller) = self.waiting.lock().remove(&number) {
            // Fails if the caller has given up.
            let _ = caller.send(reader.rest().to_vec());
        }
    }
}

/// The I/O request that prints `text`.
fn put_chars(text: &str) -> Term {
    Term::Tuple(vec![
        Term::Atom(Atom::new("put_chars")),
        Term::Atom(Atom::new("unicode")),
        Term::Binary(text.as_bytes().to_vec()),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_split_character_survives_an_earlier_invalid_byte() {
        let unused = std::fs::File::open("/dev/null").unwrap();
        let mut output = ConsoleOutputPipe {
            pipe: Box::leak(Box::new(unused.into())),
            partial: Vec::new(),
        };

        assert_eq!(output.complete_characters(b"\xff\xc3"), b"\xff");
        assert_eq!(output.complete_characters(b"\xa9\xff"), b"\xc3\xa9\xff");
    }
}
