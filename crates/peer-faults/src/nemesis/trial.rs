//! A *trial* collects the injected faults and the histories of one scope. The code that runs and reports the scope's
//! test reads them.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::setting;
use peer_runtime::scope::{self, Scope};
use rand::Rng;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;

use super::schedule::Schedule;
use crate::history::{self, HistoryOwner, Recording};
use crate::network::Net;

#[derive(Default)]
pub(crate) struct Trial {
    /// Whether this is an attempt of a `#[peer_test]`, which the harness can repeat with another schedule.
    pub(crate) is_attempt: bool,
    /// A schedule that the shrinker wants to try. It overrides the test's own schedule.
    pub(crate) candidate: Option<Schedule>,
    pub(crate) played: OnceLock<Played>,
    /// The start time of each fault, relative to the start of the attempt.
    pub(crate) injected: Mutex<Vec<Duration>>,
    pub(crate) histories: Arc<Mutex<Vec<Arc<dyn Recording>>>>,
    /// The seed of the workloads, once a client or the nemesis has needed it.
    pub(crate) seed: Arc<OnceLock<u64>>,
}

pub(crate) struct Played {
    pub(crate) schedule: Schedule,
    /// The seed that generated the schedule, or `None` if the schedule was supplied ready-made.
    pub(crate) seed: Option<u64>,
}

impl Trial {
    /// Makes this the trial of `scope`, which must be new.
    pub(crate) fn watch(self: &Arc<Self>, scope: &Scope) {
        scope.trial(|| Arc::clone(self));
    }

    pub(crate) fn of(scope: &Scope) -> Arc<Self> {
        scope.trial(Arc::default)
    }

    /// Returns the trial for a new nemesis in `scope`. Only the first nemesis of a scope is in its report. Returns
    /// `None` if the scope allows no further one.
    pub(super) fn for_nemesis(scope: &Scope) -> Option<Arc<Self>> {
        let first = Self::of(scope);
        let further = || Arc::new(Self { histories: Arc::clone(&first.histories), ..Self::default() });
        match first.played.get() {
            // Several tests may use the scope of the program at once.
            _ if !scope.is_test() => Some(further()),
            Some(_) => (!first.is_attempt).then(further),
            None => Some(first),
        }
    }
}

/// Installs a hook that attaches each new history to the scope of the thread that creates it.
pub(crate) fn watch_histories() {
    history::observe(add_history);
}

/// Returns a seed for a test that has set none. It is that of the network, so that a single `PEER_SEED` reproduces the
/// schedule, the workload and the packet losses.
pub(super) fn fresh_seed() -> u64 {
    // The harness reports an invalid `PEER_SEED`.
    let seed = setting::seed().ok().flatten().or_else(|| Net::current().as_ref().map(Net::seed));
    seed.unwrap_or_else(|| UnwrapErr(SysRng).next_u32().into())
}

fn add_history(history: Arc<dyn Recording>) -> Option<HistoryOwner> {
    let scope = scope::scope();
    let trial = Trial::of(&scope);
    let mut histories = trial.histories.lock();
    // The scope of the program has no report that would show a history after its last handle is gone.
    histories.retain(|history| scope.is_test() || Arc::strong_count(history) > 1);
    let seed: Box<dyn Fn() -> u64 + Send> = if trial.is_attempt {
        // Give each history of the test its own numbers.
        let (seed, fresh, number) = (Arc::clone(&trial.seed), fresh_seed(), (histories.len() as u64) << 48);
        Box::new(move || seed.get_or_init(|| fresh) ^ number)
    } else {
        // A failure might have no report to show a random seed.
        Box::new(|| setting::seed().ok().flatten().unwrap_or_default())
    };
    histories.push(history);
    let (consumers, incidents) = (Arc::clone(scope.consumers()), Arc::clone(scope.incidents()));
    Some(HistoryOwner {
        since: scope.since(),
        consumers,
        incidents,
        seed,
        heal: || Box::pin(crate::healing::heal_all()),
    })
}
