use super::*;
use crate::options::Signal;
use crate::verdicts::ending::{KILLED, Requests, StopRequest};

const ABORTED: Reason = Reason::Killed(6);
const SEGFAULT: Reason = Reason::Killed(11);
const TERMINATED: Reason = Reason::Killed(15);
const LINKED: Traits = Traits {
    bond: Bond::Linked,
    is_tool: false,
    crashes: None,
};

fn requested(requests: Requests, exit: Reason) -> Ending {
    Ending {
        exit,
        requests,
        is_announced: false,
    }
}

fn unasked(exit: Reason) -> Ending {
    requested(Requests::default(), exit)
}

fn killed(exit: Reason) -> Ending {
    requested(
        Requests {
            kill: true,
            ..Requests::default()
        },
        exit,
    )
}

fn signalled(signal: Signal, exit: Reason) -> Ending {
    requested(
        Requests {
            signals: vec![signal],
            ..Requests::default()
        },
        exit,
    )
}

fn stopped(must_succeed: bool, has_halted: bool, exit: Reason) -> Ending {
    let usual = vec![Reason::Exited(130)];
    let stop = StopRequest {
        why: Reason::Stopped,
        must_succeed,
        usual,
        has_halted,
        exceeded: None,
    };
    requested(
        Requests {
            stop: Some(stop),
            ..Requests::default()
        },
        exit,
    )
}

fn announced(ending: Ending) -> Ending {
    Ending {
        is_announced: true,
        ..ending
    }
}

fn end(ending: &Ending) -> End<'_> {
    End {
        ending,
        peer: LINKED,
        is_late: false,
        follows_teardown: false,
        observed: &[],
    }
}

fn verdict(end: End<'_>) -> Judgement {
    judge(Facts::End(end), Context::Test, Policy::default())
}

#[test]
fn a_request_explains_only_the_end_that_it_causes() {
    let lost = || Reason::HostLost("one".to_owned());
    let leaving = |exit| {
        requested(
            Requests {
                may_end: true,
                ..Requests::default()
            },
            exit,
        )
    };
    let rows = [
        (unasked(Reason::Exited(0)), Cause::Finished),
        (announced(unasked(Reason::Exited(0))), Cause::Finished),
        (unasked(Reason::Exited(3)), Cause::Crash),
        (unasked(KILLED), Cause::Crash),
        (unasked(Reason::ConnectionClosed), Cause::Crash),
        (killed(KILLED), Cause::Requested),
        (announced(killed(KILLED)), Cause::Crash),
        (killed(ABORTED), Cause::Crash),
        (killed(Reason::Exited(3)), Cause::Crash),
        (signalled(Signal::Term, TERMINATED), Cause::Requested),
        (
            signalled(Signal::Term, Reason::Exited(143)),
            Cause::Requested,
        ),
        (signalled(Signal::Int, Reason::Exited(0)), Cause::Requested),
        (signalled(Signal::Term, Reason::Exited(1)), Cause::Crash),
        (signalled(Signal::Hup, TERMINATED), Cause::Crash),
        (signalled(Signal::Hup, Reason::Exited(0)), Cause::Finished),
        (leaving(Reason::Exited(3)), Cause::Requested),
        (leaving(SEGFAULT), Cause::Crash),
        (leaving(ABORTED), Cause::Crash),
        (leaving(Reason::Exited(139)), Cause::Crash),
        (stopped(false, false, Reason::Exited(130)), Cause::Requested),
        (stopped(false, false, Reason::Exited(3)), Cause::UnusualStop),
        (stopped(false, false, KILLED), Cause::UnusualStop),
        (
            announced(stopped(false, false, Reason::Exited(1))),
            Cause::Crash,
        ),
        (stopped(false, false, SEGFAULT), Cause::FailedStop),
        (stopped(false, false, ABORTED), Cause::FailedStop),
        (
            stopped(false, false, Reason::Exited(134)),
            Cause::FailedStop,
        ),
        (stopped(false, true, SEGFAULT), Cause::UnusualStop),
        (stopped(false, false, lost()), Cause::Crash),
        (stopped(true, false, TERMINATED), Cause::Requested),
        (stopped(true, true, Reason::Exited(101)), Cause::FailedStop),
        (stopped(true, false, KILLED), Cause::FailedStop),
    ];
    for (ending, cause) in rows {
        assert_eq!(ending.cause(), cause, "{ending:?}");
    }
}

#[test]
fn the_state_shows_a_stop_unless_a_kill_or_a_crash_overtook_it() {
    let mut ending = stopped(true, false, KILLED);
    assert_eq!(ending.reason(), &Reason::Stopped);
    assert_eq!(announced(ending.clone()).reason(), &KILLED);
    ending.requests.kill = true;
    assert_eq!(
        (ending.reason(), ending.cause()),
        (&KILLED, Cause::Requested)
    );
}

#[test]
fn a_stop_that_was_not_delivered_explains_no_crash() {
    let cause = |signals, exit| {
        let mut ending = stopped(false, false, exit);
        ending.requests.signals = signals;
        ending.withdraw_stop();
        (ending.cause(), ending.requests.stop.is_some())
    };
    for exit in [Reason::Exited(1), Reason::Killed(13), TERMINATED, ABORTED] {
        assert_eq!(cause(vec![], exit), (Cause::Crash, false));
    }
    assert_eq!(cause(vec![], Reason::Exited(0)), (Cause::Requested, true));
    assert_eq!(
        cause(vec![Signal::Term], TERMINATED),
        (Cause::Requested, true)
    );
}

#[test]
fn observations_and_policies() {
    use Judgement::{Asked, Warns};
    use Observation::{Attempt, Error, ExitStatus, Output, State};
    let (crash, failed_stop) = (unasked(ABORTED), stopped(true, false, Reason::Exited(3)));
    let (exit, finished) = (unasked(Reason::Exited(3)), unasked(Reason::Exited(0)));
    let (unread, warns) = ([FAILS, Warns(Concern::Tolerated), Asked], |concern| {
        [Warns(concern), Warns(concern), Asked]
    });
    // Each row ends with the expected verdicts for the policies `Fail`, `Report` and `Ignore`.
    let rows: [(_, &[_], _); 16] = [
        (&crash, &[], unread),
        (&crash, &[Output, Attempt], unread),
        (&crash, &[Error], warns(Concern::SeenOnlyAsError)),
        (&crash, &[Error, Observation::Reason], [Asked; 3]),
        (&crash, &[ExitStatus, Attempt], [Asked; 3]),
        (
            &crash,
            &[Attempt, Observation::Reason],
            warns(Concern::NotAsRequested),
        ),
        (&crash, &[State], [Asked; 3]),
        (&crash, &[State, Attempt], warns(Concern::NotAsRequested)),
        (&exit, &[State, Attempt], [Asked; 3]),
        (&finished, &[], warns(Concern::UnreadExit)),
        (&finished, &[Attempt, Observation::Reason], [Asked; 3]),
        (&failed_stop, &[], unread),
        (&failed_stop, &[Error], unread),
        (&failed_stop, &[Observation::Reason], unread),
        (&failed_stop, &[State], unread),
        (&failed_stop, &[Attempt, ExitStatus], [Asked; 3]),
    ];
    for (ending, observed, verdicts) in rows {
        let facts = Facts::End(End {
            observed,
            ..end(ending)
        });
        let with = |crashes| {
            judge(
                facts,
                Context::Test,
                Policy {
                    crashes,
                    ..Policy::default()
                },
            )
        };
        assert_eq!(
            [Crashes::Fail, Crashes::Report, Crashes::Ignore].map(with),
            verdicts,
            "{ending:?} {observed:?}"
        );
    }
}

#[test]
fn reading_the_output_of_a_tool_softens_its_exit_status_but_no_crash() {
    let tool = |ending, observed| {
        verdict(End {
            peer: Traits {
                is_tool: true,
                ..LINKED
            },
            observed,
            ..end(&ending)
        })
    };
    assert_eq!(tool(unasked(Reason::Exited(0)), &[]), Judgement::Asked);
    assert_eq!(
        tool(unasked(Reason::Exited(2)), &[Observation::Output]),
        Judgement::Warns(Concern::UnreadExit)
    );
    assert_eq!(tool(unasked(Reason::Exited(2)), &[]), FAILS);
    assert_eq!(tool(unasked(ABORTED), &[Observation::Output]), FAILS);
    assert_eq!(
        tool(
            announced(unasked(Reason::Exited(101))),
            &[Observation::Output]
        ),
        FAILS
    );
}

#[test]
fn after_the_guard_of_another_server_only_a_crash_signal_fails() {
    let after = |ending| {
        verdict(End {
            follows_teardown: true,
            ..end(&ending)
        })
    };
    let followers = [
        unasked(Reason::Exited(1)),
        announced(unasked(Reason::Exited(101))),
    ];
    assert_eq!(
        followers.map(after),
        [Judgement::Warns(Concern::InTeardown); 2]
    );
    assert_eq!(
        [Reason::Exited(0), SEGFAULT].map(unasked).map(after),
        [Judgement::Asked, FAILS]
    );
    assert_eq!(
        [ABORTED, Reason::Exited(134)].map(unasked).map(after),
        [FAILS; 2]
    );
}

#[test]
fn no_strict_verdict_depends_on_a_guard() {
    let strict = Policy {
        is_strict: true,
        ..Policy::default()
    };
    for policy in [
        strict,
        strict.allowing(&[Warning::Stop]),
        strict.allowing(&[Warning::Exit]),
    ] {
        for ending in [Reason::Exited(0), Reason::Exited(1), ABORTED].map(unasked) {
            let with = |follows_teardown| {
                judge(
                    Facts::End(End {
                        follows_teardown,
                        ..end(&ending)
                    }),
                    Context::Test,
                    policy,
                )
            };
            assert_eq!(with(true), with(false), "{ending:?} {policy:?}");
        }
    }
}

#[test]
fn one_user_never_silences_an_incident_for_another() {
    let (usual, segfault, concern) = (
        Policy::default(),
        unasked(SEGFAULT),
        Concern::Other(Warning::Panic),
    );
    let (strict, allows) = (
        Policy {
            is_strict: true,
            ..usual
        },
        usual.allowing(&[Warning::Panic]),
    );
    let ignores = Policy {
        crashes: Crashes::Ignore,
        ..usual
    };
    let (crash, panic) = (Facts::End(end(&segfault)), Facts::Other(concern));
    let excused = (
        Judgement::Warns(concern),
        Some(DecidedBy::Excusing("1".into())),
    );
    // Each row has the policy of the owner, and then those of the users.
    let rows: [(_, _, &[_], _); 9] = [
        (crash, usual, &[], (FAILS, None)),
        (crash, usual, &[ignores], (Judgement::Asked, None)),
        (crash, usual, &[ignores, usual], (FAILS, None)),
        (crash, ignores, &[usual], (Judgement::Asked, None)),
        (panic, strict, &[allows, allows], (Judgement::Asked, None)),
        (panic, strict, &[usual, allows], excused.clone()),
        (panic, usual, &[strict, allows], excused),
        (
            panic,
            usual,
            &[usual, strict],
            (
                Judgement::Fails(Some(concern)),
                Some(DecidedBy::Strict("1".into())),
            ),
        ),
        (panic, allows, &[strict], (Judgement::Asked, None)),
    ];
    for (facts, owner, policies, expected) in rows {
        let user = |(at, policy): (usize, &Policy)| Sharer {
            test: at.to_string().into(),
            policy: *policy,
        };
        let users: Vec<_> = policies.iter().enumerate().map(user).collect();
        assert_eq!(
            of_users(|policy| judge(facts, Context::Test, policy), owner, &users),
            expected,
            "{users:?}"
        );
    }
}

#[test]
fn after_the_end_of_the_scope_only_a_trap_or_an_announced_death_fails() {
    let late = |ending| {
        verdict(End {
            is_late: true,
            ..end(&ending)
        })
    };
    assert_eq!(
        [Reason::Exited(1), ABORTED].map(unasked).map(late),
        [Judgement::Warns(Concern::InFinalStop); 2]
    );
    assert_eq!(
        [SEGFAULT, Reason::Exited(139)].map(unasked).map(late),
        [FAILS; 2]
    );
    assert_eq!(late(announced(unasked(Reason::Exited(1)))), FAILS);
}

#[test]
fn the_bond_decides_what_an_unread_crash_means() {
    let with = |bond, exit| {
        verdict(End {
            peer: Traits { bond, ..LINKED },
            ..end(&unasked(exit))
        })
    };
    let warnings = [Bond::Starting, Bond::Unlinked, Bond::Loose].map(|bond| with(bond, SEGFAULT));
    assert_eq!(
        warnings,
        [Concern::InFirstBoot, Concern::Unlinked, Concern::Tolerated].map(Judgement::Warns)
    );
    assert_eq!(with(Bond::Starting, Reason::Exited(2)), Judgement::Asked);
    assert_eq!(
        with(Bond::Starting, Reason::Exited(139)),
        Judgement::Warns(Concern::InFirstBoot)
    );
    assert_eq!(with(Bond::Fatal, Reason::Exited(0)), FAILS);
}

#[test]
fn a_nemesis_and_an_exploration_accept_fewer_excuses() {
    let read = |context, exit| {
        let ending = unasked(exit);
        judge(
            Facts::End(End {
                observed: &[Observation::Reason],
                ..end(&ending)
            }),
            context,
            Policy::default(),
        )
    };
    assert_eq!(
        [Reason::Exited(3), ABORTED].map(|exit| read(Context::Nemesis, exit)),
        [FAILS; 2]
    );
    assert_eq!(
        [Reason::Exited(3), ABORTED].map(|exit| read(Context::Recovery, exit)),
        [Judgement::Asked, FAILS]
    );
}

#[test]
fn the_crash_status_of_a_shell_is_judged_like_the_signal() {
    use Observation::{Attempt, Error, ExitStatus, Output, State};
    let ways: [fn(Reason) -> Ending; 5] = [
        unasked,
        killed,
        |exit| stopped(false, false, exit),
        |exit| stopped(true, false, exit),
        |exit| {
            requested(
                Requests {
                    may_end: true,
                    ..Requests::default()
                },
                exit,
            )
        },
    ];
    let readings: [&[_]; 7] = [
        &[],
        &[Output],
        &[Error],
        &[ExitStatus],
        &[Observation::Reason],
        &[State, Attempt],
        &[Attempt, State],
    ];
    let bonds = [
        Bond::Starting,
        Bond::Unlinked,
        Bond::Loose,
        Bond::Linked,
        Bond::Fatal,
    ];
    let peers = bonds.map(|bond| {
        [false, true].map(|is_tool| Traits {
            bond,
            is_tool,
            crashes: None,
        })
    });
    for (way, signal) in ways.iter().flat_map(|way| [(way, 6), (way, 11)]) {
        let (direct, by_shell) = (
            way(Reason::Killed(signal)),
            way(Reason::Exited(128 + signal)),
        );
        for (peer, observed) in peers
            .as_flattened()
            .iter()
            .flat_map(|peer| readings.map(|it| (*peer, it)))
        {
            for context in [Context::Test, Context::Nemesis, Context::Recovery] {
                for is_late in [false, true] {
                    let of = |ending| End {
                        ending,
                        peer,
                        is_late,
                        follows_teardown: false,
                        observed,
                    };
                    let [expected, found] = [&direct, &by_shell]
                        .map(|it| judge(Facts::End(of(it)), context, Policy::default()));
                    assert_eq!(found, expected, "{:?} in {context:?}", of(&by_shell));
                }
            }
        }
    }
}

#[test]
fn strict_mode_fails_each_warning_that_is_not_allowed() {
    let strict = Policy {
        is_strict: true,
        ..Policy::default()
    }
    .allowing(&[Warning::Crash, Warning::Panic]);
    let with = |facts| judge(facts, Context::Test, strict);
    assert_eq!(
        with(Facts::Child { crashes: None }),
        Judgement::Fails(Some(Concern::Other(Warning::Child)))
    );
    assert_eq!(
        with(Facts::Other(Concern::Other(Warning::Panic))),
        Judgement::Asked
    );
    assert_eq!(
        with(Facts::End(end(&unasked(ABORTED)))),
        FAILS,
        "only a warning can be allowed"
    );
}

#[test]
fn a_sanitizer_warns_even_if_the_test_expects_the_death() {
    let fatal = |kind| {
        let printed = Printed {
            kind,
            is_received: false,
            is_fatal: true,
            follows_broken_barrier: false,
            may_follow_broken_barrier: false,
            is_rust_panic: false,
            crashes: None,
        };
        judge(Facts::Printed(printed), Context::Test, Policy::default())
    };
    assert_eq!(fatal(Warning::Panic), Judgement::Asked);
    assert_eq!(
        fatal(Warning::Sanitizer),
        Judgement::Warns(Concern::Other(Warning::Sanitizer))
    );
}

#[test]
fn an_error_warns_only_if_it_is_certainly_lost() {
    let warning = |kind, receipt, crashes| {
        let facts = Facts::Lost {
            kind,
            receipt,
            crashes,
            follows_broken_barrier: false,
        };
        match judge(facts, Context::Test, Policy::default()) {
            Judgement::Warns(concern) => Some(concern.kind()),
            Judgement::Asked => None,
            Judgement::Fails(_) => panic!("only strict mode fails"),
        }
    };

    assert_eq!(warning(LostKind::Error, Receipt::Unknown, None), None);
    assert_eq!(
        warning(LostKind::Error, Receipt::Lost, Some(Crashes::Ignore)),
        Some(Warning::Lost)
    );
    assert_eq!(
        warning(LostKind::NodeDown, Receipt::Lost, Some(Crashes::Ignore)),
        None
    );
    assert_eq!(
        warning(LostKind::ListedPanic, Receipt::Lost, None),
        Some(Warning::Panic)
    );
}
