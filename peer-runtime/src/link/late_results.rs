//! Remembers the calls of a node that have succeeded after the test had given them up.
//!
//! Such a call may have taken a message, for which the test's next call then waits in vain. In one
//! process, the time-out would have cancelled the first wait. A call that runs after the late result
//! shows that the test has gone on to something else.

use std::collections::BTreeMap;
use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_node::protocol::wire::closure::ObjectId;

use super::call_name::CallName;

/// The last call of each object, if its result was late. The key `None` is for all other calls.
#[derive(Default)]
pub(crate) struct LateResults(Mutex<BTreeMap<Option<ObjectId>, LateResult>>);

struct LateResult {
    call: CallName,
    arrived_at: Instant,
}

impl LateResults {
    pub(crate) fn record_late(&self, call: &CallName, arrived_at: Instant) {
        let result = LateResult {
            call: call.clone(),
            arrived_at,
        };
        self.0.lock().insert(call.object, result);
    }

    /// Records that a call has ended in any other way.
    pub(crate) fn record_other(&self, call: &CallName, sent_at: Instant) {
        let mut results = self.0.lock();
        let Some(late) = results.get(&call.object) else {
            return;
        };

        // The calls of an object take turns. Another call that was sent before the late result may
        // be the one that has caused it.
        if call.object.is_some() || sent_at > late.arrived_at {
            results.remove(&call.object);
        }
    }

    /// Returns the earlier call that may have taken what `call` waits for.
    pub(crate) fn rival_of(&self, call: &CallName) -> Option<CallName> {
        let results = self.0.lock();
        let earlier = &results.get(&call.object)?.call;
        (call.object.is_some() || is_same_function(call, earlier)).then(|| earlier.clone())
    }
}

/// All closures of one function have the same type name, and so count as the same.
fn is_same_function(a: &CallName, b: &CallName) -> bool {
    match (a.closure, b.closure) {
        (Some(a), Some(b)) => a.type_name == b.type_name,
        _ => a.function == b.function,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn on_object(function: &str, id: u64) -> CallName {
        let mut call = CallName::new(function);
        call.object = Some(ObjectId(id));
        call
    }

    #[test]
    fn a_late_result_concerns_only_its_object_or_its_function() {
        let results = LateResults::default();
        results.record_late(&on_object("receive", 1), Instant::now());
        results.record_late(&CallName::new("next"), Instant::now());

        let has_rival = |call| results.rival_of(&call).is_some();
        assert!(has_rival(on_object("peek", 1)));
        assert!(!has_rival(on_object("receive", 2)));
        assert!(has_rival(CallName::new("next")));
        assert!(!has_rival(CallName::new("write")));
    }

    #[test]
    fn a_later_result_ends_the_suspicion() {
        let results = LateResults::default();
        let now = Instant::now();
        results.record_late(&on_object("receive", 1), now);

        results.record_other(&on_object("send", 2), now);
        assert!(results.rival_of(&on_object("receive", 1)).is_some());
        results.record_other(&on_object("len", 1), now);
        assert!(results.rival_of(&on_object("receive", 1)).is_none());
    }

    #[test]
    fn a_call_that_may_have_caused_the_late_result_leaves_the_suspicion() {
        let before = Instant::now();
        let arrival = before + Duration::from_secs(1);
        let after = arrival + Duration::from_secs(1);
        let results = LateResults::default();
        results.record_late(&CallName::new("receive"), arrival);

        results.record_other(&CallName::new("send"), before);
        assert!(results.rival_of(&CallName::new("receive")).is_some());
        results.record_other(&CallName::new("len"), after);
        assert!(results.rival_of(&CallName::new("receive")).is_none());
    }
}
