//! A property of the state machine and the verdict together: an abnormal end is silent only if the
//! test asked for it or read it.

use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use super::*;
use crate::options::Crashes;
use crate::verdicts::observation::Observation;
use crate::verdicts::verdict::{
    ExitFacts, IncidentFacts, IncidentJudgement, PeerVerdictOptions, ScopeLinkage, VerdictContext,
    judge,
};
use crate::verdicts::warning::IncidentPolicy;

const STATUSES: [i32; 7] = [0, 1, 3, 101, 130, 139, 143];
const SIGNALS: [i32; 8] = [1, 2, 4, 6, 9, 11, 13, 15];

/// What the machine has done to the process before it ended. This does not use the machine's own
/// record.
#[derive(Debug, Default)]
struct PerformedActions {
    signals: Vec<i32>,
    has_killed: bool,
    has_asked_to_stop: bool,
    /// Whether the test had called `stop`, even if that request was not yet delivered.
    wanted_stop: bool,
}

impl PerformedActions {
    fn explains(&self, exit: &Reason) -> bool {
        let by = |signal| {
            self.signals.contains(&signal)
                || signal == 15 && (self.has_asked_to_stop || self.has_killed)
        };
        match *exit {
            Reason::Exited(0) => self.wanted_stop || by(2) || by(15),
            Reason::ConnectionClosed => by(2) || by(15),
            Reason::Killed(9) if self.has_killed => true,
            Reason::Killed(signal) => by(signal),
            Reason::Exited(status) => by(status - 128),
            _ => false,
        }
    }
}

/// Feeds random events to a machine, until the process exits.
fn run_random_lifecycle(random: &mut Xoshiro256PlusPlus) -> (ProcessEnding, PerformedActions) {
    let (grace, exit_after_link, usual_stops) = Default::default();
    let (boot_reports, is_graceful, unknown_end) = (
        random.random_range(0..2),
        random.random(),
        ending::KILLED_BY_SIGKILL,
    );
    let rules = LifecycleConfig {
        boot_reports,
        grace_period: grace,
        is_graceful,
        has_shutdown: true,
        usual_stop_exits: usual_stops,
        exit_after_disconnect: exit_after_link,
        is_exit_slow: false,
        fallback_exit: unknown_end,
    };
    let (mut machine, mut done) = (StateMachine::new(rules), PerformedActions::default());
    loop {
        let conditions = [
            Condition::Suspect,
            Condition::Unknown,
            Condition::Ending,
            Condition::InCrashHandler(11),
        ];
        let event = match random.random_range(0..16) {
            0 => LifecycleEvent::Booted,
            1 => LifecycleEvent::Requested(LifecycleRequest::Kill),
            2 | 3 => LifecycleEvent::Requested(LifecycleRequest::Stop(
                [Reason::Stopped, Reason::ScopeEnded]
                    .choose(random)
                    .unwrap()
                    .clone(),
            )),
            4 => LifecycleEvent::Requested(LifecycleRequest::Signal(
                *[Signal::Hup, Signal::Int, Signal::Term]
                    .choose(random)
                    .unwrap(),
            )),
            5 => LifecycleEvent::StopSent(random.random_bool(0.9)),
            6 => LifecycleEvent::Waited {
                is_suspended: random.random(),
                is_ending: random.random(),
            },
            7 if random.random_bool(0.3) => LifecycleEvent::LinkLost,
            8 => LifecycleEvent::Examined(*conditions.choose(random).unwrap()),
            9 => LifecycleEvent::Exited(Reason::Exited(*STATUSES.choose(random).unwrap())),
            10 => LifecycleEvent::Exited(Reason::Killed(*SIGNALS.choose(random).unwrap())),
            _ => LifecycleEvent::Examined(Condition::Healthy),
        };
        done.wanted_stop |= matches!(event, LifecycleEvent::Requested(LifecycleRequest::Stop(_)));
        // A kill that follows from one of these events is the origin's reaction to a crash, and no
        // request.
        let is_reaction = matches!(
            event,
            LifecycleEvent::Examined(Condition::Ending | Condition::InCrashHandler(_))
                | LifecycleEvent::Waited { .. }
        );
        for action in machine.handle(event) {
            match action {
                LifecycleAction::Signal(signal) => done.signals.push(signal.number()),
                LifecycleAction::AskToStop(_) => done.has_asked_to_stop = true,
                LifecycleAction::Kill => done.has_killed |= !is_reaction,
                LifecycleAction::End { ending, .. } => return (ending, done),
                _ => {}
            }
        }
    }
}

#[test]
fn an_abnormal_end_is_silent_only_if_the_test_asked_for_it_or_read_it() {
    use Observation::{EndAttempt, Error, ExitStatus, Output, State};
    let mut counts = [0; 3];
    for seed in 0..30_000 {
        let random = &mut Xoshiro256PlusPlus::seed_from_u64(seed);
        let (mut ending, done) = run_random_lifecycle(random);
        (ending.is_announced, ending.requests.is_exit_allowed) =
            (random.random_bool(0.1), random.random_bool(0.1));
        ending
            .requests
            .stop
            .iter_mut()
            .for_each(|stop| stop.has_halted = random.random());
        let mut observed = vec![
            Observation::Reason,
            State,
            ExitStatus,
            Output,
            Error,
            EndAttempt,
        ];
        observed.retain(|_| random.random_bool(0.2));
        observed.shuffle(random);
        let bond = *[
            ScopeLinkage::Starting,
            ScopeLinkage::Unlinked,
            ScopeLinkage::Tolerant,
            ScopeLinkage::Linked,
            ScopeLinkage::Fatal,
        ]
        .choose(random)
        .unwrap();
        let crashes = *[
            Crashes::Fail,
            Crashes::Fail,
            Crashes::Report,
            Crashes::Ignore,
        ]
        .choose(random)
        .unwrap();
        let peer = PeerVerdictOptions {
            linkage: bond,
            is_tool: random.random(),
            crashes: None,
        };
        let end = ExitFacts {
            ending: &ending,
            peer,
            follows_scope_end: random.random(),
            follows_teardown: false,
            observed: &observed,
        };
        let context = *[
            VerdictContext::Test,
            VerdictContext::Nemesis,
            VerdictContext::Recovery,
        ]
        .choose(random)
        .unwrap();
        let verdict = |is_strict| {
            judge(
                IncidentFacts::Exit(end),
                context,
                IncidentPolicy {
                    crashes,
                    is_strict,
                    ..IncidentPolicy::default()
                },
            )
        };

        let (exit, has) = (&ending.exit, |observation| observed.contains(&observation));
        let is_normal = *exit == Reason::Exited(0) && (peer.is_tool || end.follows_scope_end);
        let is_asked = done.explains(exit) && (!ending.is_announced || *exit == Reason::Exited(0))
            || ending.requests.is_exit_allowed && !exit.shows_crash_signal()
            || crashes == Crashes::Ignore;
        let is_read = has(ExitStatus)
            || (has(Observation::Reason) || has(State)) && ending.reason() == exit
            || bond == ScopeLinkage::Starting && !matches!(exit, Reason::Killed(_));
        let case = || format!("seed {seed}: {end:?}, {context:?}, {crashes:?}, {done:?}");
        match verdict(false) {
            IncidentJudgement::Expected => {
                assert!(is_normal || is_asked || is_read, "{}", case());
                counts[0] += 1;
            }
            IncidentJudgement::Warns(concern) => {
                assert_eq!(
                    verdict(true),
                    IncidentJudgement::Fails(Some(concern)),
                    "{}",
                    case()
                );
                counts[1] += 1;
            }
            IncidentJudgement::Fails(_) => counts[2] += 1,
        }
        let has_halted = ending
            .requests
            .stop
            .as_ref()
            .is_some_and(|stop| stop.has_halted);
        if exit.is_trap()
            && !has_halted
            && bond == ScopeLinkage::Linked
            && crashes == Crashes::Fail
            && observed.is_empty()
        {
            assert_eq!(verdict(false), IncidentJudgement::Fails(None), "{}", case());
        }
    }
    assert!(counts.iter().all(|count| *count > 2_000), "{counts:?}");
}
