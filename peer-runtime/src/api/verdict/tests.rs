use super::*;

const ABORTED: Reason = Reason::Killed(6);
const SEGFAULT: Reason = Reason::Killed(11);
const TERMINATED: Reason = Reason::Killed(15);

fn unasked(exit: Reason) -> Ending {
    Ending { exit, requests: Requests::default() }
}

fn killed(exit: Reason) -> Ending {
    Ending { exit, requests: Requests { kill: true, ..Requests::default() } }
}

fn signalled(signal: Signal, exit: Reason) -> Ending {
    Ending { exit, requests: Requests { signals: vec![signal], ..Requests::default() } }
}

fn stopped(must_succeed: bool, has_halted: bool, exit: Reason) -> Ending {
    let stop = StopRequest { why: Reason::Stopped, must_succeed, has_halted, exceeded: None };
    Ending { exit, requests: Requests { stop: Some(stop), ..Requests::default() } }
}

fn facts(ending: &Ending) -> Facts<'_> {
    Facts { ending, is_tool: false, is_late: false, observed: &[], policy: Crashes::Fail }
}

#[test]
fn a_request_explains_only_the_end_that_it_causes() {
    let lost = || Reason::HostLost("one".to_owned());
    let rows = [
        (unasked(Reason::Exited(0)), Cause::Finished),
        (unasked(Reason::Exited(3)), Cause::Crash),
        (unasked(KILLED), Cause::Crash),
        (unasked(Reason::ConnectionClosed), Cause::Crash),
        (killed(KILLED), Cause::Requested),
        (killed(ABORTED), Cause::Crash),
        (killed(Reason::Exited(3)), Cause::Crash),
        (signalled(Signal::Term, TERMINATED), Cause::Requested),
        (signalled(Signal::Term, Reason::Exited(143)), Cause::Requested),
        (signalled(Signal::Int, Reason::Exited(0)), Cause::Requested),
        (signalled(Signal::Term, Reason::Exited(1)), Cause::Crash),
        (signalled(Signal::Hup, TERMINATED), Cause::Crash),
        (signalled(Signal::Hup, Reason::Exited(0)), Cause::Finished),
        (stopped(false, false, Reason::Exited(3)), Cause::Requested),
        (stopped(false, false, KILLED), Cause::Requested),
        (stopped(false, false, SEGFAULT), Cause::FailedStop),
        (stopped(false, true, SEGFAULT), Cause::Requested),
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
fn the_state_shows_a_stop_unless_a_kill_overtook_it() {
    let mut ending = stopped(true, false, KILLED);
    assert_eq!(ending.reason(), &Reason::Stopped);
    ending.requests.kill = true;
    assert_eq!((ending.reason(), ending.cause()), (&KILLED, Cause::Requested));
}

#[test]
fn observations_and_policies() {
    use Verdict::{Excused, Expected, Fails, Ignored, Reported};
    let (crash, failed_stop) = (unasked(ABORTED), stopped(true, false, Reason::Exited(3)));
    // Each row ends with the expected verdicts for the policies `Fail`, `Report` and `Ignore`.
    let rows: [(_, &[_], _); 9] = [
        (&crash, &[], [Fails, Reported, Ignored]),
        (&crash, &[Observation::Output], [Fails, Reported, Ignored]),
        (&crash, &[Observation::Error], [Excused, Excused, Ignored]),
        (&crash, &[Observation::Error, Observation::Reason], [Expected; 3]),
        (&crash, &[Observation::ExitStatus], [Expected; 3]),
        (&failed_stop, &[], [Fails, Reported, Ignored]),
        (&failed_stop, &[Observation::Error], [Fails, Reported, Ignored]),
        (&failed_stop, &[Observation::Reason], [Fails, Reported, Ignored]),
        (&failed_stop, &[Observation::ExitStatus], [Expected; 3]),
    ];
    for (ending, observed, verdicts) in rows {
        let with = |policy| judge(Facts { observed, policy, ..facts(ending) });
        assert_eq!([Crashes::Fail, Crashes::Report, Crashes::Ignore].map(with), verdicts, "{ending:?} {observed:?}");
    }
}

#[test]
fn reading_a_tool_accepts_its_exit_status_but_no_signal() {
    let tool = |exit, observed| judge(Facts { is_tool: true, observed, ..facts(&unasked(exit)) });
    assert_eq!(tool(Reason::Exited(2), &[Observation::Output]), Verdict::NoCrash);
    assert_eq!(tool(Reason::Exited(2), &[]), Verdict::Fails);
    assert_eq!(tool(ABORTED, &[Observation::Output]), Verdict::Fails);
}

#[test]
fn after_the_end_of_the_scope_only_a_trap_is_a_crash() {
    let late = |exit| judge(Facts { is_late: true, ..facts(&unasked(exit)) });
    assert_eq!([Reason::Exited(1), ABORTED, SEGFAULT].map(late), [Verdict::NoCrash, Verdict::NoCrash, Verdict::Fails]);
}
