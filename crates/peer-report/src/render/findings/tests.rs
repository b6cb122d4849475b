//! The wording of findings. Each sentence is in one test.

use std::time::Duration;

use peer_base::diag::hang::{ActorActivity, ChainLink, WaitCycle, WaitKind};

use super::*;
use crate::cause::evidence::PanicRole;
use crate::cause::samples::{self, actor, call, chain, cycle, long_poll, request};

const LOCK: ActorActivity = ActorActivity::Waits(Some(WaitKind::Lock));

fn on_one_node(finding: Finding) -> MergedFinding {
    MergedFinding {
        finding,
        other_nodes: Vec::new(),
    }
}

fn lost_task() -> MissingActors {
    let mut example = actor("a", 1, LOCK);
    example.trace.frames[0].function = "renew".to_owned();
    MissingActors {
        node: NodeId::named("b"),
        counts: [0, 1],
        example,
    }
}

#[test]
fn a_block_without_a_proof_says_that_the_cause_is_unknown() {
    let path = Finding::Request(long_poll().requests.remove(0));
    let suspect = Finding::Chain(chain("a", 1, LOCK));
    let waited = render_finding(&path, EventAge::Omitted);
    let suspected = render_finding(&suspect, EventAge::Omitted);

    let cause = FirstCause {
        paths: vec![on_one_node(path)],
        ..FirstCause::default()
    };
    assert_eq!(
        render_first_cause(&cause),
        format!("{waited}\nthe cause is unknown: a healthy server can wait like this, too")
    );
    let cause = FirstCause {
        candidates: vec![on_one_node(suspect)],
        ..FirstCause::default()
    };
    assert_eq!(
        render_first_cause(&cause),
        format!("the cause is unknown; candidates:\n  {suspected}")
    );
}

#[test]
fn a_deadlock_says_who_waits_for_whom() {
    let cycle_of = |members: &[ReportedActor]| WaitCycle {
        members: members.to_vec(),
        ..cycle("a", 1, None)
    };
    let task = |node| actor(node, 1, LOCK);
    let thread = ReportedActor {
        is_thread: true,
        ..actor("a", 2, LOCK)
    };

    let titles = [
        (cycle_of(&[task("a")]), ": a task waits for itself"),
        (
            cycle_of(std::slice::from_ref(&thread)),
            ": a thread waits for itself",
        ),
        (
            cycle_of(&[task("a"), task("a")]),
            ": its tasks wait for each other",
        ),
        (
            cycle_of(&[thread.clone(), thread.clone()]),
            ": its threads wait for each other",
        ),
        (
            cycle_of(&[task("a"), task("b"), task("c")]),
            " with `b` and `c`: their tasks wait for each other",
        ),
        (
            cycle_of(&[actor("a", 1, ActorActivity::Waits(Some(WaitKind::Permit)))]),
            ": the tasks that hold the permits of a semaphore wait for one more permit",
        ),
    ];
    for (cycle, title) in titles {
        assert_eq!(
            waits::render_cycle(&cycle).lines().next().unwrap(),
            format!("`a` has a deadlock{title}")
        );
    }

    let past = WaitCycle {
        waiters: vec![thread],
        age: Some(Duration::from_millis(1500)),
        ..cycle_of(&[task("a"), task("b")])
    };
    let expected = [
        "  a task of `a` waits for `b`, at kv.rs:1",
        "  a task of `b` waits for `a`, at kv.rs:1",
        "  a thread of `a` also waits for such a lock, at kv.rs:2",
        "  this is the state 1.5s before the failure; it lasted until a client gave up",
    ];
    assert_eq!(
        waits::render_cycle(&past)
            .lines()
            .skip(1)
            .collect::<Vec<_>>(),
        expected
    );
}

#[test]
fn a_chain_says_what_each_task_does() {
    let next = |node, link, kind| ReportedActor {
        link: Some(link),
        ..actor(node, 2, ActorActivity::Waits(Some(kind)))
    };
    let mut blocked = chain("a", 1, ActorActivity::BlocksRuntime);
    blocked.actors.extend([
        next("a", ChainLink::Holds(WaitKind::Lock), WaitKind::FullChannel),
        next(
            "a",
            ChainLink::Holds(WaitKind::FullChannel),
            WaitKind::Permit,
        ),
        next("a", ChainLink::Holds(WaitKind::Permit), WaitKind::Lock),
        next("b", ChainLink::Connection, WaitKind::Reply),
    ]);
    let expected = "`a` has a task that blocks its async runtime, at kv.rs:1
  the lock is held by a task that waits to send on a full channel, at kv.rs:2
  the receiver is in a task that waits for a semaphore, at kv.rs:2
  a permit is held by a task that waits for a lock, at kv.rs:2
  the connection leads to a task of `b` that waits for a reply, at kv.rs:2
  the chain is lost here: no thread or task was found that owes this reply";
    assert_eq!(waits::render_chain(&blocked), expected);
    assert_eq!(
        waits::render_chain(&chain("a", 1, ActorActivity::Spins)),
        "`a` has a task that spins, at kv.rs:1"
    );
}

#[test]
fn a_request_has_its_port_and_its_times() {
    let ended = UnansweredRequest {
        port_name: Some("rpc".to_owned()),
        waited: Some(Duration::from_millis(3500)),
        ended: Some(Duration::from_millis(6500)),
        age: Some(Duration::from_millis(7500)),
        ..request("a", chain("a", 1, LOCK))
    };
    let expected = "a request to `a` (port 80, \"rpc\") had no answer for 3.5s, until 6.5s before \
                    the failure; this was the request's chain of waits 7.5s before the failure:";
    let steps = waits::render_steps(&ended.chain);
    assert_eq!(
        render_finding(&Finding::Request(ended), EventAge::Omitted),
        format!("{expected}{steps}")
    );
}

#[test]
fn a_wait_of_the_test_says_where_it_leads() {
    let absent = |call| Finding::AbsentFromBarrier {
        node: NodeId::named("a"),
        barrier: "go".to_owned(),
        call,
    };
    for (finding, expected) in [
        (
            Finding::Call(call("a", 1)),
            "`a` still runs `get`, at kv.rs:1",
        ),
        (absent(None), "`a` did not arrive at the barrier `go`"),
        (
            absent(Some(call("a", 1))),
            "`a` did not arrive at the barrier `go`: it still runs `get`, at kv.rs:1",
        ),
        (
            Finding::TestPlace(call("a", 1).place),
            "the test was still waiting at kv.rs:1",
        ),
    ] {
        assert_eq!(render_finding(&finding, EventAge::Omitted), expected);
    }
}

#[test]
fn a_panic_among_other_findings_has_its_age_and_its_other_nodes() {
    let old = Finding::Panic(Panic {
        time_before_failure: Duration::from_millis(5500),
        ..samples::panic("a", 1, 0, PanicRole::Original)
    });
    let line = render_finding(&old, EventAge::Omitted);
    let other_nodes = vec![NodeId::named("b")];
    let expected = format!(
        "{line} (5.5s before the failure)\n  and {}: `b`\n",
        more_nodes(&other_nodes)
    );
    let proofs = vec![MergedFinding {
        finding: old,
        other_nodes,
    }];
    let paths = vec![on_one_node(Finding::Call(call("a", 2)))];
    assert_eq!(
        render_first_cause(&FirstCause {
            proofs,
            paths,
            ..FirstCause::default()
        }),
        expected + &describe_call(&call("a", 2))
    );
}

#[test]
fn a_panic_in_a_library_asks_for_a_backtrace() {
    let library_panic = Panic {
        lacks_backtrace: true,
        ..samples::panic("a", 1, 0, PanicRole::Original)
    };
    let text = render_panic(&library_panic, "");
    assert_eq!(
        text.lines().nth(1),
        Some("  help: set `RUST_BACKTRACE=1` to see the line of your code")
    );
}

#[test]
fn a_finding_that_explains_nothing_is_marked() {
    let spin = on_one_node(Finding::Chain(chain("a", 1, ActorActivity::Spins)));
    let expected = format!(
        "perhaps unrelated: {}",
        render_with_other_nodes(&spin, EventAge::Omitted)
    );
    assert_eq!(
        [render_aside(&spin), render_bystander(&spin)],
        [&*expected; 2]
    );
    let outlived = on_one_node(Finding::Panic(Panic {
        later_replies: 24,
        ..samples::panic("a", 1, 0, PanicRole::Original)
    }));
    assert!(
        render_bystander(&outlived)
            .ends_with("\n  the nodes served about 24 requests or connections after that")
    );
}

#[test]
fn a_missing_task_is_named_by_its_function() {
    let expected = "`b` lacks a task in `renew` that all other nodes have: either that work has \
                    ended, or the node has another role; on `a` it is at kv.rs:1";
    assert_eq!(render_missing_actors(&lost_task()), expected);
}

#[test]
fn one_line_marks_the_cut_of_a_panic_message() {
    let summary = |message: &str| {
        let mut panic = samples::panic("a", 1, 0, PanicRole::Original);
        panic.message = message.to_owned();
        let cause = FirstCause {
            proofs: vec![on_one_node(Finding::Panic(panic))],
            ..FirstCause::default()
        };
        render_in_one_line(&cause).unwrap()
    };

    assert!(summary("no disk").ends_with(": no disk"));
    assert!(summary("no disk\nnor tape").ends_with(": no disk .."));
}
