//! A *trial* collects the injected faults and the histories of one scope. The code that runs and
//! reports the scope's test reads them.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::setting;
use peer_report::campaign::counted;
use peer_runtime::scope::{self, Scope};
use peer_runtime::verdicts::incident::JudgedIncident;

use super::drawing::guide::Guide;
use super::drawing::shrink::Timing;
use super::drawing::sightings::Log;
use super::injection::{self, Injection};
use super::schedule::Schedule;
use super::timeline;
use crate::history::{self, HistoryOwner, Recording};
use crate::network::Net;
use crate::seed;

#[derive(Default)]
pub(crate) struct Trial {
    /// Whether this is an attempt of a `#[peer_test]`, which the harness can repeat with another
    /// schedule.
    pub(crate) is_attempt: bool,
    /// A schedule that the shrinker wants to try. It overrides the test's own schedule.
    pub(crate) candidate: Option<Schedule>,
    /// Whether the candidate gets no more passes than it names.
    pub(crate) is_probe: bool,
    /// The time limit of the attempt.
    pub(crate) timetrap: Option<Duration>,
    /// The seed of a round after the first. It overrides `PEER_SEED`.
    pub(crate) round_seed: Option<u64>,
    /// Set in a round of a campaign.
    pub(crate) hunt: Option<Hunt>,
    pub(crate) plan: OnceLock<Plan>,
    /// The faults, in the order in which they began.
    pub(crate) injected: Mutex<Vec<Injection>>,
    /// The longest time that the clients have needed to make progress, beyond a gap.
    pub(crate) slowest_recovery: Mutex<Duration>,
    /// The incident of a node that has ended the run.
    pub(crate) crash: OnceLock<JudgedIncident>,
    pub(crate) histories: Arc<Mutex<Vec<Arc<dyn Recording>>>>,
    /// The seed of the workloads, once a client or the nemesis has needed it.
    pub(crate) seed: Arc<OnceLock<u64>>,
}

/// What the nemesis is to play.
pub(crate) struct Plan {
    pub(crate) schedule: Schedule,
    /// False if the schedule was supplied ready-made.
    pub(super) is_drawn: bool,
    /// The seed that draws this schedule again, if there is one.
    pub(crate) seed: Option<u64>,
    /// The lane of each step that is to overlap another lane.
    pub(super) lanes: Vec<Option<usize>>,
    /// No fault begins after the run has taken this long.
    pub(super) time_limit: Duration,
    /// Whether the run is longer than the test has asked for, so that its time limit may not
    /// suffice.
    pub(crate) is_long: bool,
}

/// What a campaign and the nemesis of one of its rounds tell each other.
pub(crate) struct Hunt {
    /// The first round is an ordinary run.
    pub(crate) is_first: bool,
    pub(crate) guide: Option<Arc<Mutex<Guide>>>,
    /// What the nodes have printed and synced.
    pub(crate) log: Mutex<Log>,
    pub(crate) fitness: Arc<Fitness>,
}

/// Set when the nemesis of the first round begins: its seed if the test can run in rounds, or else
/// why it cannot.
pub(crate) type Fitness = OnceLock<Result<u64, &'static str>>;

impl Trial {
    /// Makes this the trial of `scope`, which must be new.
    pub(crate) fn watch(self: &Arc<Self>, scope: &Scope) {
        scope.get_or_init_trial(|| Arc::clone(self));
    }

    pub(crate) fn of(scope: &Scope) -> Arc<Self> {
        scope.get_or_init_trial(Arc::default)
    }

    /// Returns the trial for a new nemesis in `scope`. Only the first nemesis of a scope is in its
    /// report. Returns `None` if the scope allows no further one.
    pub(super) fn for_nemesis(scope: &Scope) -> Option<Arc<Self>> {
        let first = Self::of(scope);
        let further = || {
            Arc::new(Self {
                histories: Arc::clone(&first.histories),
                ..Self::default()
            })
        };
        match first.plan.get() {
            // Several tests may use the scope of the program at once.
            _ if !scope.is_test() => Some(further()),
            Some(_) => (!first.is_attempt).then(further),
            None => Some(first),
        }
    }

    pub(super) fn update(&self, index: usize, change: impl FnMut(&mut Injection)) {
        self.injected
            .lock()
            .iter_mut()
            .rfind(|injection| injection.index == index)
            .into_iter()
            .for_each(change);
    }

    /// Returns the hunt if this is a round of a campaign, and not the only run of a test that
    /// cannot have rounds.
    pub(crate) fn round(&self) -> Option<&Hunt> {
        self.hunt
            .as_ref()
            .filter(|hunt| hunt.fitness.get().is_some_and(Result::is_ok))
    }

    /// Returns the schedule that repeats the injected faults. That of a round is made to pass in
    /// strict mode, although the round itself may have faults without an effect.
    pub(crate) fn played(&self) -> Option<Schedule> {
        let (planned, mut injected) = (&self.plan.get()?.schedule, self.injected.lock().clone());
        let played = injection::played(planned, &injected);
        if self.round().is_none() {
            return Some(played);
        }
        // A round has one pass, and so one injection for each step.
        injected.sort_by_key(|injection| injection.index);
        Some(
            Schedule {
                steps: timeline::only(&played, |index| !injected[index].was_idle()),
                ..played
            }
            .repeated(1),
        )
    }

    /// Returns the faults that may have caused a failure at `time`, in the order in which they last
    /// began.
    pub(crate) fn suspects(&self, time: Duration) -> Vec<Injection> {
        injection::suspects(&self.injected.lock(), time)
    }

    /// Returns what this run has shown about the time that further runs need and have.
    pub(crate) fn timing(&self) -> Option<Timing> {
        let set_up = self
            .injected
            .lock()
            .first()
            .map(|first| first.began)
            .unwrap_or_default();
        Some(Timing {
            room: self.timetrap?.saturating_sub(set_up),
            recovery: *self.slowest_recovery.lock(),
        })
    }

    pub(crate) fn had_overlap(&self) -> bool {
        injection::has_overlap(&self.effective())
    }

    /// Returns the faults that have taken effect.
    pub(crate) fn effective(&self) -> Vec<Injection> {
        self.injected
            .lock()
            .iter()
            .filter(|injection| injection.took_effect)
            .cloned()
            .collect()
    }

    /// Counts the operations of all histories.
    pub(crate) fn operations(&self) -> usize {
        self.histories
            .lock()
            .iter()
            .map(|history| history.begun())
            .sum()
    }

    /// Describes a run that has passed. Returns `None` if no nemesis has run.
    pub(crate) fn summary(&self) -> Option<String> {
        let (plan, faults, operations) =
            (self.plan.get()?, self.effective().len(), self.operations());
        let beside =
            (operations > 0).then(|| format!(" beside {}", counted(operations, "operation")));
        let seed = plan
            .seed
            .or(self.seed.get().copied())
            .map(|seed| format!("; PEER_SEED={seed}"));
        Some(format!(
            "the nemesis injected {}{}",
            counted(faults, "fault"),
            String::from_iter(beside.into_iter().chain(seed))
        ))
    }
}

/// Installs a hook that attaches each new history to the scope of the thread that creates it.
pub(crate) fn watch_histories() {
    history::observe(add_history);
}

/// Returns a seed for a test that has set none. It is that of the network, so that a single
/// `PEER_SEED` reproduces the schedule, the workload and the packet losses.
pub(super) fn fresh_seed() -> u64 {
    // The harness reports an invalid `PEER_SEED`.
    let seed = setting::seed()
        .ok()
        .flatten()
        .or_else(|| Net::current().as_ref().map(Net::seed));
    seed.unwrap_or_else(seed::fresh)
}

fn add_history(history: Arc<dyn Recording>) -> Option<HistoryOwner> {
    let scope = scope::scope();
    let trial = Trial::of(&scope);
    let mut histories = trial.histories.lock();
    // The scope of the program has no report that would show a history after its last handle is
    // gone.
    histories.retain(|history| scope.is_test() || Arc::strong_count(history) > 1);
    let seed: Box<dyn Fn() -> u64 + Send> = if trial.is_attempt {
        // Give each history of the test its own numbers.
        let (seed, fresh, number) = (
            Arc::clone(&trial.seed),
            trial.round_seed.unwrap_or_else(fresh_seed),
            (histories.len() as u64) << 48,
        );
        Box::new(move || seed.get_or_init(|| fresh) ^ number)
    } else {
        // A failure might have no report to show a random seed.
        Box::new(|| setting::seed().ok().flatten().unwrap_or_default())
    };
    histories.push(history);
    let (consumers, incidents) = (
        Arc::clone(scope.error_consumers()),
        Arc::clone(scope.incidents()),
    );
    Some(HistoryOwner {
        since: scope.started_at(),
        consumers,
        incidents,
        seed,
        heal: || Box::pin(crate::healing::heal_all()),
    })
}
