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
    pub(crate) last_sent_at: Instant,
    pub(crate) last_given_up_at: Instant,
    /// The call that has kept the last of these calls from its object.
    pub(crate) waited_for: Option<CallName>,
}

impl Unanswered {
    /// Whether the calls have gone unanswered for much of the `period` that ends `now`.
    pub(crate) fn has_hung(&self, period: Duration, now: Instant) -> bool {
        self.last_given_up_at - self.first_sent_at >= period / 2
            && now - self.last_given_up_at <= period
    }
}

impl UnansweredCalls {
    /// Adds `call`, which describes a single call, to the earlier ones of its function.
    pub(crate) fn record_given_up(&self, mut call: Unanswered) {
        let mut functions = self.0.lock();
        if let Some(earlier) = functions.get(&call.name.function) {
            call.first_sent_at = call.first_sent_at.min(earlier.first_sent_at);
        }
        functions.insert(Arc::clone(&call.name.function), call);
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
        let give_up = |sent| {
            calls.record_given_up(Unanswered {
                name: write.clone(),
                first_sent_at: at(sent),
                last_sent_at: at(sent),
                last_given_up_at: at(sent + 1),
                waited_for: None,
            });
        };
        give_up(0);
        assert!(!has_hung(20), "nothing has waited for long");
        give_up(19);
        assert!(has_hung(20));
        assert!(!has_hung(60), "nothing has asked it lately");

        calls.record_answer(&CallName::new("read"));
        assert!(has_hung(20));
        calls.record_answer(&write);
        assert!(!has_hung(20));
    }
}
