//! The console of a node with an Erlang origin. The node reads its own output, and asks the origin
//! to print it.

use std::collections::HashMap;
use std::ffi::CString;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicU64, Ordering};

use peer_base::os;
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
/// The capacity of a pipe, in bytes. One call of `print` or `taken` reads at most this much,
/// because the process may never stop writing.
const PIPE_CAPACITY: usize = 64 << 10;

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

impl ErlangConsole {
    pub(in crate::node) fn new(pipe: OwnedFd) -> io::Result<Self> {
        rustix::io::ioctl_fionbio(&pipe, true)?;
        // Leak the descriptor, because the crash handler also reads it and may run at any time.
        let pipe: &'static OwnedFd = Box::leak(Box::new(pipe));
        if let Some(file) = std::env::var_os(CRASH_DUMP_VARIABLE)
            .and_then(|file| CString::new(file.into_encoded_bytes()).ok())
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
        let relay = move || {
            loop {
                let pipe = self.output.lock().pipe;
                let mut polled = [PollFd::new(pipe, PollFlags::IN)];
                // Fails only if a signal interrupts it.
                let _ = poll(&mut polled, None);
                if polled[0].revents() == PollFlags::HUP {
                    return; // The program has closed or redirected its output.
                }
                let printed = self.queue_output(out);
                out.flush();
                // Wait for the origin's answer before sending more, so that the node cannot send
                // output faster than the origin prints it. If the origin does not answer in time,
                // continue anyway.
                if let Some(printed) = printed {
                    let _ = threads::block_on(io_thread::within(
                        Deadline::after(CALL_TIMEOUT),
                        printed,
                    ));
                }
            }
        };
        if let Err(error) = threads::spawn("peer-console", relay) {
            let effect = "the node's output now appears only after calls, and printing blocks when \
                          the output pipe is full";
            self.note(
                out,
                &format!("cannot start the console thread: {error}; {effect}"),
            );
            out.flush();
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
        let mut answer = None;
        for _ in 0..PIPE_CAPACITY / CHUNK_BYTES {
            let Ok((bytes @ [_, ..], _)) = rustix::io::read(output.pipe, &mut buffer) else {
                break;
            };
            let mut text = std::mem::take(&mut output.partial);
            text.extend_from_slice(bytes);
            if let Err(error) = std::str::from_utf8(&text)
                && error.error_len().is_none()
            {
                output.partial = text.split_off(error.valid_up_to());
            }
            let text = String::from_utf8_lossy(&text);
            if !text.is_empty() {
                answer = Some(self.queue_io_request(out, &put_chars(&text)));
            }
        }
        answer
    }

    /// Drains and returns the pending output, without asking the origin to print it.
    pub(in crate::node) fn take_output(&self) -> String {
        let (output, mut text, mut buffer) = (self.output.lock(), Vec::new(), [0; CHUNK_BYTES]);
        for _ in 0..PIPE_CAPACITY / CHUNK_BYTES {
            let Ok(bytes @ 1..) = rustix::io::read(output.pipe, &mut buffer) else {
                break;
            };
            text.extend_from_slice(&buffer[..bytes]);
        }
        String::from_utf8_lossy(&text).into_owned()
    }

    /// Sends an I/O request. The answer is an encoded term.
    pub(in crate::node) fn queue_io_request(
        &self,
        out: &ControlWriter,
        request: &Term,
    ) -> oneshot::Receiver<Vec<u8>> {
        let number = self.next_request_id.fetch_add(1, Ordering::Relaxed);
        let (answer, receiver) = oneshot::channel();
        self.waiting.lock().insert(number, answer);
        let mut payload = Vec::new();
        // The pid and the number identify the request. OTP's origin returns both unchanged in its
        // reply.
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
        // The answer to the request is not needed.
        drop(self.queue_io_request(out, &put_chars(&format!("[peer] {text}\n"))));
    }

    /// Handles the origin's answer to an I/O request. `payload` holds two terms that identify the
    /// request, followed by the answer.
    pub(in crate::node) fn handle_io_reply(&self, payload: &[u8]) {
        let mut reader = Reader::new(payload);
        if reader.skip().is_ok()
            && let Ok(number) = reader.unsigned()
            && let Some(answer) = self.waiting.lock().remove(&number)
        {
            // Fails if the caller has given up.
            let _ = answer.send(reader.rest().to_vec());
        }
    }
}

fn put_chars(text: &str) -> Term {
    let name = |name| Term::Atom(Atom::new(name));
    Term::Tuple(vec![
        name("put_chars"),
        name("unicode"),
        Term::Binary(text.as_bytes().to_vec()),
    ])
}
