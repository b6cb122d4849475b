use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::verdicts::ending::{Cause, KILLED as SIGKILL};

const GRACE: Duration = Duration::from_secs(7);
const ABORTED: Reason = Reason::Killed(6);
const WAITED: Event = Event::Waited {
    is_suspended: false,
    is_ending: false,
};
const HEALTHY: Event = Event::Examined(Condition::Healthy);
const EXAMINE: Action = Action::Examine(CheckDepth::Thorough);
const KILL: [Action; 2] = [Action::Kill, Action::Wait(FIRST_CHECK)];
const ENDING_REQUESTS: [Request; 4] = [
    Request::Stop(Reason::Stopped),
    Request::Stop(Reason::ScopeEnded),
    Request::Kill,
    Request::Signal(Signal::Kill),
];

fn booting(boot_reports: u8) -> StateMachine {
    StateMachine::new(Rules {
        boot_reports,
        grace: GRACE,
        is_graceful: true,
        has_shutdown: true,
        usual_stops: Vec::new(),
        exit_after_link: Duration::from_secs(1),
        is_exit_slow: false,
        unknown_end: SIGKILL,
    })
}

fn running() -> StateMachine {
    booting(0)
}

impl StateMachine {
    /// Sends a request to the machine, and answers the resulting examination with `Healthy`.
    fn grant(&mut self, request: Request) -> Vec<Action> {
        assert_eq!(self.handle(Event::Requested(request)), [EXAMINE]);
        self.handle(HEALTHY)
    }

    fn stopping(why: Reason) -> Self {
        let mut machine = running();
        assert_eq!(
            machine.grant(Request::Stop(why.clone())),
            [Action::AskToStop(why)]
        );
        assert_eq!(
            machine.handle(Event::Asked(true)),
            [Action::Wait(FIRST_CHECK)]
        );
        machine
    }

    fn end(&mut self, exit: Reason) -> Ending {
        match self.handle(Event::Exited(exit)).pop() {
            Some(Action::End { ending, .. }) => ending,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn the_boot_ends_with_its_last_report() {
    let mut machine = booting(2);
    assert_eq!(
        [(); 3].map(|()| machine.handle(Event::Booted)),
        [vec![], vec![Action::ReportStart], vec![]]
    );
}

#[test]
fn a_stop_during_the_boot_kills_at_once() {
    let mut machine = booting(1);
    assert_eq!(machine.grant(Request::Stop(Reason::Stopped)), KILL);
    assert_eq!(machine.end(SIGKILL).cause(), Cause::Requested);
}

#[test]
fn no_request_excuses_an_end_that_had_begun() {
    for request in ENDING_REQUESTS {
        for exit in [SIGKILL, ABORTED, Reason::Exited(3)] {
            let mut machine = running();
            machine.handle(Event::Requested(request.clone()));
            assert_eq!(
                machine.end(exit.clone()),
                Ending {
                    exit: exit.clone(),
                    requests: Requests::default(),
                    is_announced: false
                }
            );

            let mut machine = running();
            machine.handle(Event::LinkLost);
            assert_eq!(machine.handle(Event::Requested(request.clone())), []);
            assert_eq!(machine.end(exit).cause(), Cause::Crash);
        }
    }
}

#[test]
fn a_crash_handler_that_does_not_end_is_reported_with_its_signal() {
    for request in ENDING_REQUESTS {
        let mut machine = running();
        machine.handle(Event::Requested(request));
        let actions = machine.handle(Event::Examined(Condition::InCrashHandler(6)));
        assert_eq!(
            (&actions[0], &actions[1..]),
            (&Action::ReportStuckCrash, &KILL[..])
        );
        assert_eq!(
            machine.end(SIGKILL),
            Ending {
                exit: ABORTED,
                requests: Requests::default(),
                is_announced: false
            }
        );
    }
}

#[test]
fn a_suspicion_without_an_exit_is_no_crash() {
    let mut machine = running();
    machine.handle(Event::Requested(Request::Kill));
    assert_eq!(machine.handle(Event::Examined(Condition::Suspect)), KILL);
    assert_eq!(machine.end(SIGKILL).cause(), Cause::Requested);
}

#[test]
fn requests_are_delivered_in_order_each_after_its_own_examination() {
    let mut machine = running();
    assert_eq!(
        machine.handle(Event::Requested(Request::Signal(Signal::Hup))),
        [Action::Examine(CheckDepth::Gentle)]
    );
    assert_eq!(machine.handle(Event::Requested(Request::Confirm)), []);
    assert_eq!(
        machine.handle(HEALTHY),
        [Action::Signal(Signal::Hup), EXAMINE]
    );
    assert_eq!(machine.handle(HEALTHY), [Action::Confirm]);
}

#[test]
fn a_stop_that_takes_too_long_escalates() {
    for (why, cause) in [
        (Reason::Stopped, Cause::FailedStop),
        (Reason::ScopeEnded, Cause::Requested),
    ] {
        let mut machine = StateMachine::stopping(why.clone());
        assert_eq!(machine.handle(Event::LinkLost), []);
        assert_eq!(machine.handle(WAITED), [Action::Wait(GRACE - FIRST_CHECK)]);
        assert_eq!(machine.handle(WAITED), [EXAMINE]);
        assert_eq!(
            machine.handle(HEALTHY)[..2],
            [
                Action::ReportEscalation(Escalation::Overdue(GRACE)),
                Action::Kill
            ]
        );
        let ending = machine.end(SIGKILL);
        assert_eq!((ending.reason(), ending.cause()), (&why, cause));
    }
}

#[test]
fn an_escalation_does_not_hide_a_trap() {
    let mut machine = StateMachine::stopping(Reason::ScopeEnded);
    machine.handle(WAITED);
    machine.handle(WAITED);
    machine.handle(Event::Examined(Condition::InCrashHandler(11)));
    assert_eq!(machine.end(SIGKILL).cause(), Cause::FailedStop);
}

#[test]
fn only_the_last_stop_gives_up_on_a_suspended_process() {
    let suspended = || Event::Waited {
        is_suspended: true,
        is_ending: false,
    };
    assert_eq!(
        StateMachine::stopping(Reason::Stopped).handle(suspended()),
        [Action::Wait(GRACE - FIRST_CHECK)]
    );
    let mut machine = StateMachine::stopping(Reason::ScopeEnded);
    machine.handle(suspended());
    assert_eq!(
        machine.handle(HEALTHY)[0],
        Action::ReportEscalation(Escalation::Suspended)
    );
}

#[test]
fn a_stop_that_its_scope_cuts_short_escalates() {
    let mut machine = StateMachine::stopping(Reason::Stopped);
    let actions = machine.handle(Event::Requested(Request::Abandon(Reason::ScopeEnded)));
    assert_eq!(
        actions[..2],
        [
            Action::ReportEscalation(Escalation::ScopeDeadline),
            Action::Kill
        ]
    );
    assert_eq!(machine.end(SIGKILL).cause(), Cause::FailedStop);
}

#[test]
fn a_kill_overtakes_a_stop() {
    let mut machine = StateMachine::stopping(Reason::Stopped);
    assert_eq!(machine.grant(Request::Kill), KILL);
    let ending = machine.end(SIGKILL);
    assert_eq!(
        (ending.reason(), ending.cause()),
        (&SIGKILL, Cause::Requested)
    );
}

#[test]
fn a_stop_succeeds_if_the_process_was_finishing() {
    let mut machine = running();
    machine.handle(Event::Requested(Request::Stop(Reason::Stopped)));
    assert_eq!(machine.end(Reason::Exited(0)).reason(), &Reason::Stopped);
}

#[test]
fn a_process_that_outlives_its_connection_is_killed() {
    let mut machine = running();
    machine.handle(Event::LinkLost);
    assert_eq!(
        machine.handle(Event::Waited {
            is_suspended: false,
            is_ending: true
        }),
        [Action::Wait(KILLED)]
    );
    assert_eq!(machine.handle(WAITED), KILL);
    assert_eq!(machine.end(SIGKILL).exit, Reason::ConnectionClosed);
}

/// The simulated process never exits and ignores all requests, so only the machine's timeouts can
/// bring it to `End`.
#[test]
fn every_life_that_is_asked_to_end_ends_exactly_once() {
    for seed in 0..2_000 {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
        let mut machine = booting(random.random_range(0..3));
        let others = [
            Event::Booted,
            Event::LinkLost,
            Event::Failed(Reason::Silent),
            Event::Requested(Request::Confirm),
        ];
        let mut script: Vec<_> = others
            .into_iter()
            .filter(|_| random.random_bool(0.3))
            .collect();
        script.extend(
            [Request::Kill, Request::Signal(Signal::Int)]
                .map(Event::Requested)
                .into_iter()
                .take(random.random_range(0..3)),
        );
        script.push(Event::Requested(Request::Stop(Reason::Stopped)));
        let (mut examination, mut wait, mut ends) = (None, None, 0);
        while !script.is_empty() || examination.is_some() || wait.is_some() {
            let event = match random.random_range(0..3) {
                0 if !script.is_empty() => {
                    Some(script.swap_remove(random.random_range(0..script.len())))
                }
                1 => examination.take(),
                _ => wait.take(),
            };
            for action in event.map(|event| machine.handle(event)).unwrap_or_default() {
                match action {
                    Action::Examine(_) => {
                        assert!(examination.replace(HEALTHY).is_none(), "seed {seed}")
                    }
                    Action::AskToStop(_) => wait = Some(Event::Asked(random.random())),
                    Action::Wait(_) => wait = Some(WAITED),
                    Action::End { .. } => ends += 1,
                    _ => {}
                }
            }
        }
        assert_eq!(ends, 1, "seed {seed}");
    }
}
