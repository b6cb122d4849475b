//! A thread that traces all threads of one process for as long as the process lives.

use std::fs;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak, mpsc};
use std::thread::{self, JoinHandle};

use super::own_stack::thread_id;
use super::process::Inspected;
use super::trace::{Stop, interrupt, next_stop, seize};
use crate::util::mutex::Mutex;
use crate::util::timeouts::{Deadline, READ, STOP_POLL};

static ALL: Mutex<Vec<Weak<Tracer>>> = Mutex::new(Vec::new());

struct Tracer {
    pid: u32,
    observe: Box<dyn Fn(&Stop) -> bool + Send + Sync>,
    /// The tracing thread and its id; `None` during a suspension.
    thread: Mutex<Option<(JoinHandle<()>, u32)>>,
    must_leave: AtomicBool,
}

/// Calls `observe` whenever a thread of the process stops, until it returns false. Returns false if the kernel refuses to trace it.
pub(crate) fn trace(pid: u32, observe: impl Fn(&Stop) -> bool + Send + Sync + 'static) -> bool {
    let (thread, must_leave) = Default::default();
    let tracer = Arc::new(Tracer { pid, observe: Box::new(observe), thread, must_leave });
    let is_attached = tracer.attach();
    let mut all = ALL.lock();
    all.retain(|tracer| tracer.strong_count() > 0);
    all.push(Arc::downgrade(&tracer));
    is_attached
}

/// Tracing resumes when this is dropped.
pub(crate) struct Suspension(Arc<Tracer>);

/// Detaches from a process, so that another thread can trace it. Returns `None` if the process is not traced.
pub(crate) fn suspend(pid: u32) -> Option<Suspension> {
    let tracer = ALL.lock().iter().filter_map(Weak::upgrade).find(|tracer| tracer.pid == pid)?;
    let (thread, tid) = tracer.thread.lock().take()?;
    tracer.must_leave.store(true, Ordering::Release);
    // The kernel detaches later than `join` returns, and no event reports that.
    let deadline = Deadline::after(READ);
    while fs::exists(format!("/proc/self/task/{tid}")).unwrap_or(false) {
        if deadline.left().is_zero() {
            tracer.must_leave.store(false, Ordering::Release);
            *tracer.thread.lock() = Some((thread, tid));
            return None;
        }
        interrupt(&thread);
        thread::park_timeout(STOP_POLL);
    }
    Some(Suspension(tracer))
}

impl Drop for Suspension {
    fn drop(&mut self) {
        self.0.must_leave.store(false, Ordering::Release);
        // Fails if the process has ended, or a debugger has taken it.
        self.0.attach();
    }
}

impl Tracer {
    fn attach(self: &Arc<Self>) -> bool {
        let (tracer, (attached, outcome)) = (Arc::clone(self), mpsc::channel());
        let thread = thread::Builder::new().name("peer-tracer".to_owned()).spawn(move || {
            if tracer.seize_new_threads() {
                // A thread that was not traced yet may have started another one.
                while tracer.seize_new_threads() {}
                let _ = attached.send(thread_id()); // The receiver waits for this.
                tracer.follow();
            }
        });
        let mut current = self.thread.lock();
        *current = thread.ok().zip(outcome.recv().ok());
        current.is_some()
    }

    /// Returns whether there were any.
    fn seize_new_threads(&self) -> bool {
        Inspected(self.pid).threads().filter(|tid| seize(*tid)).count() > 0
    }

    fn follow(&self) {
        while !self.must_leave.load(Ordering::Acquire) {
            match next_stop() {
                Ok(Some(stop)) if !(self.observe)(&stop) => return,
                Err(error) if error.kind() != io::ErrorKind::Interrupted => return,
                Ok(_) | Err(_) => {}
            }
        }
    }
}
