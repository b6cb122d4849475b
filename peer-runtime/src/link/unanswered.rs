//! Remembers the functions of a node whose calls are given up, and no longer answered.
//!
//! A function that hangs may leave no call in flight, because giving up a call can cancel it. And
//! one old call in flight proves little, as long as newer calls of its function are answered.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;

use super::call_name::CallName;

/// The key is the name of a function.
#[derive(Default)]
pub(crate) struct UnansweredCalls(Mutex<BTreeMap<Arc<str>, Unanswered>>);

/// The calls of one function that were given up since its last answer.
#[derive(Clone)]
pub(crate) struct Unanswered {
    pub(crate) name: CallName,
    pub(crate) first_sent_at: Instant,
    pub(crate) last_given_up_at: Instant,
}

impl Unanswered {
    /// Whether the calls have gone unanswered for much of the `period` that ends `now`.
    pub(crate) fn has_hung(&self, period: Duration, now: Instant) -> bool {
        now - self.first_sent_at >= period / 2 && now - self.last_given_up_at <= period
    }
}

impl UnansweredCalls {
    pub(crate) fn record_given_up(&self, call: &CallName, sent_at: Instant, now: Instant) {
        let mut functions = self.0.lock();
        let unanswered = functions
            .entry(Arc::clone(&call.function))
            .or_insert_with(|| Unanswered {
                name: call.clone(),
                first_sent_at: sent_at,
                last_given_up_at: now,
            });
        unanswered.last_given_up_at = now;
    }

    pub(crate) fn record_answer(&self, call: &CallName) {
        self.0.lock().remove(&call.function);
    }

    pub(crate) fn all(&self) -> Vec<Unanswered> {
        self.0.lock().values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_hangs_if_it_is_asked_in_vain_for_long() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let calls = UnansweredCalls::default();
        let has_hung = |now| {
            let period = Duration::from_secs(30);
            calls.all().iter().any(|it| it.has_hung(period, at(now)))
        };

        let write = CallName::new("write");
        calls.record_given_up(&write, at(0), at(1));
        calls.record_given_up(&write, at(9), at(10));
        assert!(!has_hung(10), "it has only just begun to hang");
        assert!(has_hung(20));
        assert!(!has_hung(50), "nothing has asked it lately");

        calls.record_answer(&CallName::new("read"));
        assert!(has_hung(20));
        calls.record_answer(&write);
        assert!(!has_hung(20));
    }
}
