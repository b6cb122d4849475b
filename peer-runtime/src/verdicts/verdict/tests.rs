use super::*;
use crate::options::Signal;
use crate::verdicts::ending::{DeliveredRequests, KILLED_BY_SIGKILL, StopRequest};

const ABORTED: Reason = Reason::Killed(6);
const SEGFAULT: Reason = Reason::Killed(11);
const TERMINATED: Reason = Reason::Killed(15);
const LINKED: PeerVerdictOptions = PeerVerdictOptions {
    linkage: ScopeLinkage::Linked,
    is_tool: false,
    crashes: None,
};

fn requested(requests: DeliveredRequests, exit: Reason) -> ProcessEnding {
    ProcessEnding {
        exit,
        requests,
        is_announced: false,
    }
}

fn unasked(exit: Reason) -> ProcessEnding {
    requested(DeliveredRequests::default(), exit)
}

fn killed(exit: Reason) -> ProcessEnding {
    requested(
        DeliveredRequests {
            kill: true,
            ..DeliveredRequests::default()
        },
        exit,
    )
}

fn signalled(signal: Signal, exit: Reason) -> ProcessEnding {
    requested(
        DeliveredRequests {
            signals: vec![signal],
            ..DeliveredRequests::default()
        },
        exit,
    )
}

fn stopped(must_succeed: bool, has_halted: bool, exit: Reason) -> ProcessEnding {
    let usual = vec![Reason::Exited(130)];
    let stop = StopRequest {
        reason: Reason::Stopped,
        must_succeed,
        usual_exits: usual,
        has_halted,
        exceeded_limit: None,
    };
    requested(
        DeliveredRequests {
            stop: Some(stop),
            ..DeliveredRequests::default()
        },
        exit,
    )
}

fn announced(ending: ProcessEnding) -> ProcessEnding {
    ProcessEnding {
        is_announced: true,
        ..ending
    }
}

fn end(ending: &ProcessEnding) -> ExitFacts<'_> {
    ExitFacts {
        ending,
        peer: LINKED,
        follows_scope_end: false,
        follows_teardown: false,
        observed: &[],
    }
}

fn verdict(end: ExitFacts<'_>) -> IncidentJudgement {
    judge(
        IncidentFacts::Exit(end),
        VerdictContext::Test,
        IncidentPolicy::default(),
    )
}

#[test]
fn a_request_explains_only_the_end_that_it_causes() {
    let lost = || Reason::HostLost("one".to_owned());
    let leaving = |exit| {
        requested(
            DeliveredRequests {
                is_exit_allowed: true,
                ..DeliveredRequests::default()
            },
            exit,
        )
    };
    let rows = [
        (unasked(Reason::Exited(0)), ExitCause::Finished),
        (announced(unasked(Reason::Exited(0))), ExitCause::Finished),
        (unasked(Reason::Exited(3)), ExitCause::Crash),
        (unasked(KILLED_BY_SIGKILL), ExitCause::Crash),
        (unasked(Reason::ConnectionClosed), ExitCause::Crash),
        (killed(KILLED_BY_SIGKILL), ExitCause::Requested),
        (announced(killed(KILLED_BY_SIGKILL)), ExitCause::Crash),
        (killed(ABORTED), ExitCause::Crash),
        (killed(Reason::Exited(3)), ExitCause::Crash),
        (signalled(Signal::Term, TERMINATED), ExitCause::Requested),
        (
            signalled(Signal::Term, Reason::Exited(143)),
            ExitCause::Requested,
        ),
        (
            signalled(Signal::Int, Reason::Exited(0)),
            ExitCause::Requested,
        ),
        (signalled(Signal::Term, Reason::Exited(1)), ExitCause::Crash),
        (signalled(Signal::Hup, TERMINATED), ExitCause::Crash),
        (
            signalled(Signal::Hup, Reason::Exited(0)),
            ExitCause::Finished,
        ),
        (leaving(Reason::Exited(3)), ExitCause::Requested),
        (leaving(SEGFAULT), ExitCause::Crash),
        (leaving(ABORTED), ExitCause::Crash),
        (leaving(Reason::Exited(139)), ExitCause::Crash),
        (
            stopped(false, false, Reason::Exited(130)),
            ExitCause::Requested,
        ),
        (
            stopped(false, false, Reason::Exited(3)),
            ExitCause::UnusualStop,
        ),
        (
            stopped(false, false, KILLED_BY_SIGKILL),
            ExitCause::UnusualStop,
        ),
        (
            announced(stopped(false, false, Reason::Exited(1))),
            ExitCause::Crash,
        ),
        (stopped(false, false, SEGFAULT), ExitCause::FailedStop),
        (stopped(false, false, ABORTED), ExitCause::FailedStop),
        (
            stopped(false, false, Reason::Exited(134)),
            ExitCause::FailedStop,
        ),
        (stopped(false, true, SEGFAULT), ExitCause::UnusualStop),
        (stopped(false, false, lost()), ExitCause::Crash),
        (stopped(true, false, TERMINATED), ExitCause::Requested),
        (
            stopped(true, true, Reason::Exited(101)),
            ExitCause::FailedStop,
        ),
        (
            stopped(true, false, KILLED_BY_SIGKILL),
            ExitCause::FailedStop,
        ),
    ];
    for (ending, cause) in rows {
        assert_eq!(ending.cause(), cause, "{ending:?}");
    }
}

#[test]
fn the_state_shows_a_stop_unless_a_kill_or_a_crash_overtook_it() {
    let mut ending = stopped(true, false, KILLED_BY_SIGKILL);
    assert_eq!(ending.reason(), &Reason::Stopped);
    assert_eq!(announced(ending.clone()).reason(), &KILLED_BY_SIGKILL);
    ending.requests.kill = true;
    assert_eq!(
        (ending.reason(), ending.cause()),
        (&KILLED_BY_SIGKILL, ExitCause::Requested)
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
        assert_eq!(cause(vec![], exit), (ExitCause::Crash, false));
    }
    assert_eq!(
        cause(vec![], Reason::Exited(0)),
        (ExitCause::Requested, true)
    );
    assert_eq!(
        cause(vec![Signal::Term], TERMINATED),
        (ExitCause::Requested, true)
    );
}

#[test]
fn observations_and_policies() {
    use IncidentJudgement::{Expected, Warns};
    use Observation::{EndAttempt, Error, ExitStatus, Output, State};
    let (crash, failed_stop) = (unasked(ABORTED), stopped(true, false, Reason::Exited(3)));
    let (exit, finished) = (unasked(Reason::Exited(3)), unasked(Reason::Exited(0)));
    let (unread, warns) = (
        [FAILS, Warns(WarningReason::Tolerated), Expected],
        |concern| [Warns(concern), Warns(concern), Expected],
    );
    // Each row ends with the expected verdicts for the policies `Fail`, `Report` and `Ignore`.
    let rows: [(_, &[_], _); 16] = [
        (&crash, &[], unread),
        (&crash, &[Output, EndAttempt], unread),
        (&crash, &[Error], warns(WarningReason::SeenOnlyAsError)),
        (&crash, &[Error, Observation::Reason], [Expected; 3]),
        (&crash, &[ExitStatus, EndAttempt], [Expected; 3]),
        (
            &crash,
            &[EndAttempt, Observation::Reason],
            warns(WarningReason::NotAsRequested),
        ),
        (&crash, &[State], [Expected; 3]),
        (
            &crash,
            &[State, EndAttempt],
            warns(WarningReason::NotAsRequested),
        ),
        (&exit, &[State, EndAttempt], [Expected; 3]),
        (&finished, &[], warns(WarningReason::UnreadExit)),
        (&finished, &[EndAttempt, Observation::Reason], [Expected; 3]),
        (&failed_stop, &[], unread),
        (&failed_stop, &[Error], unread),
        (&failed_stop, &[Observation::Reason], unread),
        (&failed_stop, &[State], unread),
        (&failed_stop, &[EndAttempt, ExitStatus], [Expected; 3]),
    ];
    for (ending, observed, verdicts) in rows {
        let facts = IncidentFacts::Exit(ExitFacts {
            observed,
            ..end(ending)
        });
        let with = |crashes| {
            judge(
                facts,
                VerdictContext::Test,
                IncidentPolicy {
                    crashes,
                    ..IncidentPolicy::default()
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
        verdict(ExitFacts {
            peer: PeerVerdictOptions {
                is_tool: true,
                ..LINKED
            },
            observed,
            ..end(&ending)
        })
    };
    assert_eq!(
        tool(unasked(Reason::Exited(0)), &[]),
        IncidentJudgement::Expected
    );
    assert_eq!(
        tool(unasked(Reason::Exited(2)), &[Observation::Output]),
        IncidentJudgement::Warns(WarningReason::UnreadExit)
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
        verdict(ExitFacts {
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
        [IncidentJudgement::Warns(WarningReason::InTeardown); 2]
    );
    assert_eq!(
        [Reason::Exited(0), SEGFAULT].map(unasked).map(after),
        [IncidentJudgement::Expected, FAILS]
    );
    assert_eq!(
        [ABORTED, Reason::Exited(134)].map(unasked).map(after),
        [FAILS; 2]
    );
}

#[test]
fn no_strict_verdict_depends_on_a_guard() {
    let strict = IncidentPolicy {
        is_strict: true,
        ..IncidentPolicy::default()
    };
    for policy in [
        strict,
        strict.allowing(&[Warning::Stop]),
        strict.allowing(&[Warning::Exit]),
    ] {
        for ending in [Reason::Exited(0), Reason::Exited(1), ABORTED].map(unasked) {
            let with = |follows_teardown| {
                judge(
                    IncidentFacts::Exit(ExitFacts {
                        follows_teardown,
                        ..end(&ending)
                    }),
                    VerdictContext::Test,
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
        IncidentPolicy::default(),
        unasked(SEGFAULT),
        WarningReason::Other(Warning::Panic),
    );
    let (strict, allows) = (
        IncidentPolicy {
            is_strict: true,
            ..usual
        },
        usual.allowing(&[Warning::Panic]),
    );
    let ignores = IncidentPolicy {
        crashes: Crashes::Ignore,
        ..usual
    };
    let (crash, panic) = (
        IncidentFacts::Exit(end(&segfault)),
        IncidentFacts::Other(concern),
    );
    let excused = (
        IncidentJudgement::Warns(concern),
        Some(DecidingTest::Excusing("1".into())),
    );
    // Each row has the policy of the owner, and then those of the users.
    let rows: [(_, _, &[_], _); 9] = [
        (crash, usual, &[], (FAILS, None)),
        (
            crash,
            usual,
            &[ignores],
            (IncidentJudgement::Expected, None),
        ),
        (crash, usual, &[ignores, usual], (FAILS, None)),
        (
            crash,
            ignores,
            &[usual],
            (IncidentJudgement::Expected, None),
        ),
        (
            panic,
            strict,
            &[allows, allows],
            (IncidentJudgement::Expected, None),
        ),
        (panic, strict, &[usual, allows], excused.clone()),
        (panic, usual, &[strict, allows], excused),
        (
            panic,
            usual,
            &[usual, strict],
            (
                IncidentJudgement::Fails(Some(concern)),
                Some(DecidingTest::Strict("1".into())),
            ),
        ),
        (
            panic,
            allows,
            &[strict],
            (IncidentJudgement::Expected, None),
        ),
    ];
    for (facts, owner, policies, expected) in rows {
        let user = |(at, policy): (usize, &IncidentPolicy)| SharingTest {
            test: at.to_string().into(),
            policy: *policy,
        };
        let users: Vec<_> = policies.iter().enumerate().map(user).collect();
        assert_eq!(
            judge_for_sharing_tests(
                |policy| judge(facts, VerdictContext::Test, policy),
                owner,
                &users
            ),
            expected,
            "{users:?}"
        );
    }
}

#[test]
fn after_the_end_of_the_scope_only_a_trap_or_an_announced_death_fails() {
    let late = |ending| {
        verdict(ExitFacts {
            follows_scope_end: true,
            ..end(&ending)
        })
    };
    assert_eq!(
        [Reason::Exited(1), ABORTED].map(unasked).map(late),
        [IncidentJudgement::Warns(WarningReason::InFinalStop); 2]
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
        verdict(ExitFacts {
            peer: PeerVerdictOptions {
                linkage: bond,
                ..LINKED
            },
            ..end(&unasked(exit))
        })
    };
    let warnings = [
        ScopeLinkage::Starting,
        ScopeLinkage::Unlinked,
        ScopeLinkage::Tolerant,
    ]
    .map(|bond| with(bond, SEGFAULT));
    assert_eq!(
        warnings,
        [
            WarningReason::InFirstBoot,
            WarningReason::Unlinked,
            WarningReason::Tolerated
        ]
        .map(IncidentJudgement::Warns)
    );
    assert_eq!(
        with(ScopeLinkage::Starting, Reason::Exited(2)),
        IncidentJudgement::Expected
    );
    assert_eq!(
        with(ScopeLinkage::Starting, Reason::Exited(139)),
        IncidentJudgement::Warns(WarningReason::InFirstBoot)
    );
    assert_eq!(with(ScopeLinkage::Fatal, Reason::Exited(0)), FAILS);
}

#[test]
fn a_nemesis_and_an_exploration_accept_fewer_excuses() {
    let read = |context, exit| {
        let ending = unasked(exit);
        judge(
            IncidentFacts::Exit(ExitFacts {
                observed: &[Observation::Reason],
                ..end(&ending)
            }),
            context,
            IncidentPolicy::default(),
        )
    };
    assert_eq!(
        [Reason::Exited(3), ABORTED].map(|exit| read(VerdictContext::Nemesis, exit)),
        [FAILS; 2]
    );
    assert_eq!(
        [Reason::Exited(3), ABORTED].map(|exit| read(VerdictContext::Recovery, exit)),
        [IncidentJudgement::Expected, FAILS]
    );
}

#[test]
fn the_crash_status_of_a_shell_is_judged_like_the_signal() {
    use Observation::{EndAttempt, Error, ExitStatus, Output, State};
    let ways: [fn(Reason) -> ProcessEnding; 5] = [
        unasked,
        killed,
        |exit| stopped(false, false, exit),
        |exit| stopped(true, false, exit),
        |exit| {
            requested(
                DeliveredRequests {
                    is_exit_allowed: true,
                    ..DeliveredRequests::default()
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
        &[State, EndAttempt],
        &[EndAttempt, State],
    ];
    let bonds = [
        ScopeLinkage::Starting,
        ScopeLinkage::Unlinked,
        ScopeLinkage::Tolerant,
        ScopeLinkage::Linked,
        ScopeLinkage::Fatal,
    ];
    let peers = bonds.map(|bond| {
        [false, true].map(|is_tool| PeerVerdictOptions {
            linkage: bond,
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
            for context in [
                VerdictContext::Test,
                VerdictContext::Nemesis,
                VerdictContext::Recovery,
            ] {
                for is_late in [false, true] {
                    let of = |ending| ExitFacts {
                        ending,
                        peer,
                        follows_scope_end: is_late,
                        follows_teardown: false,
                        observed,
                    };
                    let [expected, found] = [&direct, &by_shell].map(|it| {
                        judge(
                            IncidentFacts::Exit(of(it)),
                            context,
                            IncidentPolicy::default(),
                        )
                    });
                    assert_eq!(found, expected, "{:?} in {context:?}", of(&by_shell));
                }
            }
        }
    }
}

#[test]
fn strict_mode_fails_each_warning_that_is_not_allowed() {
    let strict = IncidentPolicy {
        is_strict: true,
        ..IncidentPolicy::default()
    }
    .allowing(&[Warning::Crash, Warning::Panic]);
    let with = |facts| judge(facts, VerdictContext::Test, strict);
    assert_eq!(
        with(IncidentFacts::ChildCrash { crashes: None }),
        IncidentJudgement::Fails(Some(WarningReason::Other(Warning::Child)))
    );
    assert_eq!(
        with(IncidentFacts::Other(WarningReason::Other(Warning::Panic))),
        IncidentJudgement::Expected
    );
    assert_eq!(
        with(IncidentFacts::Exit(end(&unasked(ABORTED)))),
        FAILS,
        "only a warning can be allowed"
    );
}

#[test]
fn a_sanitizer_warns_even_if_the_test_expects_the_death() {
    let fatal = |kind| {
        let printed = PrintedCrashFacts {
            kind,
            is_received: false,
            is_fatal: true,
            follows_broken_barrier: false,
            may_follow_broken_barrier: false,
            is_rust_panic: false,
            crashes: None,
        };
        judge(
            IncidentFacts::Printed(printed),
            VerdictContext::Test,
            IncidentPolicy::default(),
        )
    };
    assert_eq!(fatal(Warning::Panic), IncidentJudgement::Expected);
    assert_eq!(
        fatal(Warning::Sanitizer),
        IncidentJudgement::Warns(WarningReason::Other(Warning::Sanitizer))
    );
}

#[test]
fn an_error_warns_only_if_it_is_certainly_lost() {
    let warning = |kind, receipt, crashes| {
        let facts = IncidentFacts::Lost {
            kind,
            receipt,
            crashes,
            follows_broken_barrier: false,
        };
        match judge(facts, VerdictContext::Test, IncidentPolicy::default()) {
            IncidentJudgement::Warns(concern) => Some(concern.kind()),
            IncidentJudgement::Expected => None,
            IncidentJudgement::Fails(_) => panic!("only strict mode fails"),
        }
    };

    assert_eq!(
        warning(LostErrorKind::Error, ErrorReceipt::Unknown, None),
        None
    );
    assert_eq!(
        warning(
            LostErrorKind::Error,
            ErrorReceipt::Lost,
            Some(Crashes::Ignore)
        ),
        Some(Warning::Lost)
    );
    assert_eq!(
        warning(
            LostErrorKind::NodeDown,
            ErrorReceipt::Lost,
            Some(Crashes::Ignore)
        ),
        None
    );
    assert_eq!(
        warning(LostErrorKind::ListedPanic, ErrorReceipt::Lost, None),
        Some(Warning::Panic)
    );
}
