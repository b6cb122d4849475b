//! The console of a node with an Erlang origin. The node reads its own output, and asks the origin to print it.

use std::collections::HashMap;
use std::ffi::CString;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::event::{PollFd, PollFlags, poll};
use tokio::sync::oneshot;

use crate::os;
use crate::protocol::link::blocking::Outgoing;
use crate::protocol::wire::FRAME_LIMIT;
use crate::protocol::wire::message::{self, ToOrigin};
use crate::term::reader::Reader;
use crate::term::{Atom, Term, writer};
use crate::util::io_thread;
use crate::util::mutex::Mutex;
use crate::util::threads;
use crate::util::timeouts::{CALL, Deadline};

/// The variable with the path of the crash dump, which Common Test adds to the log of the test.
pub(in crate::node) const DUMP: &str = "ERL_CRASH_DUMP";

/// The most bytes in one request.
const CHUNK: usize = 16 << 10;
/// What a pipe holds. More is written meanwhile, perhaps without an end.
const PIPE: usize = 64 << 10;

pub(in crate::node) struct Console {
    /// The reading end of the pipe that is standard output and standard error.
    output: Mutex<Output>,
    next: AtomicU64,
    /// Who waits for the answers to requests.
    waiting: Mutex<HashMap<u64, oneshot::Sender<Vec<u8>>>>,
}

struct Output {
    pipe: &'static OwnedFd,
    /// The beginning of a character whose rest has not arrived.
    partial: Vec<u8>,
}

impl Console {
    pub(in crate::node) fn new(pipe: OwnedFd) -> io::Result<Self> {
        rustix::io::ioctl_fionbio(&pipe, true)?;
        // Lives as long as the process: the handler of a crash reads it, too.
        let pipe: &'static OwnedFd = Box::leak(Box::new(pipe));
        if let Some(file) = std::env::var_os(DUMP).and_then(|file| CString::new(file.into_encoded_bytes()).ok()) {
            os::save_last_words(file, pipe);
        }
        let output = Mutex::new(Output { pipe, partial: Vec::new() });
        Ok(Self { output, next: AtomicU64::new(1), waiting: Mutex::default() })
    }

    /// Prints all output until the process ends, on a thread of its own.
    pub(in crate::node) fn relay(&'static self, out: &'static Outgoing) {
        if std::env::var_os(DUMP).is_some() {
            // After the handlers of the standard library, which does not replace others.
            os::catch_crashes();
        }
        let relay = move || {
            loop {
                let pipe = self.output.lock().pipe;
                let mut polled = [PollFd::new(pipe, PollFlags::IN)];
                // Fails only if a signal interrupts it.
                let _ = poll(&mut polled, None);
                if polled[0].revents() == PollFlags::HUP {
                    return; // The program writes elsewhere.
                }
                let printed = self.print(out);
                out.flush();
                // One request at a time: a node must not print faster than its origin. An origin that does not answer loses
                // its say.
                if let Some(printed) = printed {
                    let _ = threads::block_on(io_thread::within(Deadline::after(CALL), printed));
                }
            }
        };
        if let Err(error) = threads::spawn("peer-console", relay) {
            let effect = "output appears only after calls, and printing blocks when the pipe is full";
            self.note(out, &format!("cannot start the console thread: {error}; {effect}"));
            out.flush();
        }
    }

    /// Requests to print what has been written by now, before anything that the node sends next. Returns the answer to the
    /// last request.
    pub(in crate::node) fn print(&self, out: &Outgoing) -> Option<oneshot::Receiver<Vec<u8>>> {
        let mut output = self.output.lock();
        // Runs before each reply, and mostly reads nothing.
        let mut buffer = [MaybeUninit::uninit(); CHUNK];
        let mut answer = None;
        for _ in 0..PIPE / CHUNK {
            let Ok((bytes @ [_, ..], _)) = rustix::io::read(output.pipe, &mut buffer) else { break };
            let mut text = std::mem::take(&mut output.partial);
            text.extend_from_slice(bytes);
            if let Err(error) = std::str::from_utf8(&text)
                && error.error_len().is_none()
            {
                output.partial = text.split_off(error.valid_up_to());
            }
            let text = String::from_utf8_lossy(&text);
            if !text.is_empty() {
                answer = Some(self.request(out, &put_chars(&text)));
            }
        }
        answer
    }

    /// Takes what has been written, without printing it.
    pub(in crate::node) fn taken(&self) -> String {
        let (output, mut text, mut buffer) = (self.output.lock(), Vec::new(), [0; CHUNK]);
        for _ in 0..PIPE / CHUNK {
            let Ok(bytes @ 1..) = rustix::io::read(output.pipe, &mut buffer) else { break };
            text.extend_from_slice(&buffer[..bytes]);
        }
        String::from_utf8_lossy(&text).into_owned()
    }

    /// Sends an I/O request. The answer is an encoded term.
    pub(in crate::node) fn request(&self, out: &Outgoing, request: &Term) -> oneshot::Receiver<Vec<u8>> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let (answer, receiver) = oneshot::channel();
        self.waiting.lock().insert(number, answer);
        let mut payload = Vec::new();
        // OTP's origin returns both terms unchanged.
        writer::pid(&mut payload, "nonode@nohost", [1, 0, 0]);
        writer::integer(&mut payload, number.into());
        request.append(&mut payload);
        out.hold(|queue| {
            // Far shorter than any limit.
            let _ = message::append(queue, FRAME_LIMIT, &ToOrigin::IoRequest, &payload);
        });
        receiver
    }

    /// Prints a line of this crate. Unlike a write to standard error, it never waits.
    pub(in crate::node) fn note(&self, out: &Outgoing, text: &str) {
        // Its answer does not matter.
        drop(self.request(out, &put_chars(&format!("[peer] {text}\n"))));
    }

    /// Takes the answer to a request: two terms that identify it, and the answer.
    pub(in crate::node) fn answered(&self, payload: &[u8]) {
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
    Term::Tuple(vec![name("put_chars"), name("unicode"), Term::Binary(text.as_bytes().to_vec())])
}
