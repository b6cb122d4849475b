//! Drives the one future of a thread that also runs the user's closures.
//!
//! The `block_on` of a tokio runtime would forbid those closures to block, and to run or drop another
//! runtime, as synchronous clients do. And an executor that parks its thread would leave the token of
//! `unpark` behind, so that `thread::park` in a closure would return at once.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};

use peer_base::util::mutex::{Condvar, Mutex};

/// Polls `future` on the calling thread until it completes.
pub(super) fn run(future: impl Future<Output = ()>) {
    let alarm = Arc::new(Alarm {
        state: Mutex::new(ThreadState::Polling),
        woken: Condvar::new(),
    });
    let waker = Waker::from(Arc::clone(&alarm));

    let mut future = pin!(future);
    while future
        .as_mut()
        .poll(&mut Context::from_waker(&waker))
        .is_pending()
    {
        alarm.sleep_until_woken();
    }
}

struct Alarm {
    state: Mutex<ThreadState>,
    woken: Condvar,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ThreadState {
    Polling,
    Sleeping,
    Woken,
}

impl Alarm {
    fn sleep_until_woken(&self) {
        let mut state = self.state.lock();
        while *state != ThreadState::Woken {
            *state = ThreadState::Sleeping;
            state = self.woken.wait(state);
        }
        *state = ThreadState::Polling;
    }
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        let earlier = std::mem::replace(&mut *self.state.lock(), ThreadState::Woken);
        if earlier == ThreadState::Sleeping {
            self.woken.notify_one();
        }
    }
}
