//! Which incidents warn and which fail, with `strict` and `allow`.

use peer::prelude::*;
use peer::{Crashes, Warning};

use crate::support::{ended, is_mode, json_lines, mark, ms, run, shell, unclear_answer, FAILED, LONG};

const KINDS: [(Warning, &str); 14] = [
    (Warning::Exit, "exit"),
    (Warning::Stop, "stop"),
    (Warning::Crash, "crash"),
    (Warning::Panic, "panic"),
    (Warning::Child, "child"),
    (Warning::Sanitizer, "sanitizer"),
    (Warning::Leak, "leak"),
    (Warning::Inspection, "inspection"),
    (Warning::Answer, "answer"),
    (Warning::History, "history"),
    (Warning::Fault, "fault"),
    (Warning::Exploration, "exploration"),
    (Warning::Files, "files"),
    (Warning::Outdated, "outdated"),
];

#[test]
fn the_kinds_keep_their_names() {
    KINDS.iter().for_each(|(kind, name)| assert_eq!(kind.to_string(), *name));
}

/// Starts a [`shell`], and waits until `command` has ended it.
pub async fn ends_unnoticed(options: StartOptions, command: &str) -> peer::Result {
    let server = ct_peer!(options).await?;
    let pid = server.os_pid().unwrap();
    server.input(format!("{command}\n"))?;
    ended(pid).await
}

/// Each of these tests causes the kind of warning that has its name.
#[peer_group(timetrap = "5 min")]
mod warns {
    use super::*;

    /// Allows that kind, all others, or none. `allow` also covers what happened before its call.
    fn has_caused(own: Warning) -> peer::Result {
        let kinds = KINDS.into_iter().map(|(kind, _)| kind);
        kinds.filter(|kind| is_mode(if *kind == own { "own" } else { "others" })).for_each(peer::allow);
        mark(&own.to_string());
        Ok(())
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn exit() -> peer::Result {
        ends_unnoticed(shell(""), "exit 0").await?;
        has_caused(Warning::Exit)
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn stop() -> peer::Result {
        let deaf = shell("trap '' TERM; echo up; exec sleep 1000").shutdown(Shutdown::Signal(Signal::Term, ms(1_000)));
        ct_peer!(deaf).await?.stop().await?;
        has_caused(Warning::Stop)
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn crash() -> peer::Result {
        ends_unnoticed(shell("").crashes(Crashes::Report), "exit 3").await?;
        has_caused(Warning::Crash)
    }

    #[remote]
    fn survive_a_panic() {
        std::thread::spawn(|| panic!("on purpose")).join().unwrap_err();
        eprintln!("survived");
    }

    #[peer_test(nodes = 1, wait_boot = WaitBoot::For(LONG), shutdown = Shutdown::HaltWithin(LONG))]
    #[ignore = "other tests run it"]
    async fn panic(nodes: Nodes) -> peer::Result {
        nodes[0].call(survive_a_panic, ()).timeout(LONG).await?;
        nodes[0].wait_for_line("survived").timeout(LONG).await?;
        nodes[0].stop().await?;
        has_caused(Warning::Panic)
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn child() -> peer::Result {
        ct_peer!(shell("sh -c 'kill -SEGV $$'")).await?.kill().await?;
        has_caused(Warning::Child)
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn leak() -> peer::Result {
        assert_eq!(ct_peer!({ program: ("sh", ["-c", "sleep 1000 &"]) }).await?.gone().await, Reason::Exited(0));
        has_caused(Warning::Leak)
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn answer() -> peer::Result {
        unclear_answer().await?;
        has_caused(Warning::Answer)
    }

    #[cfg(feature = "faults")]
    #[peer_test]
    #[ignore = "other tests run it"]
    async fn history() -> peer::Result {
        let unchecked = peer::history::History::<peer::history::Registers<u8>>::new().timeout(LONG);
        unchecked.client(0).write("x", 1, async { Ok::<_, String>(()) }).await;
        has_caused(Warning::History)
    }

    #[cfg(feature = "faults")]
    #[peer_test(nodes = 1, program = crate::support::IDLE)]
    #[ignore = "other tests run it"]
    async fn fault(nodes: Nodes) -> peer::Result {
        let nemesis = peer::nemesis::Nemesis::new(&nodes).lasting(ms(1)..ms(2)).gaps(ms(1)..ms(2));
        let faults = [peer::nemesis::Fault::pause(), peer::nemesis::Fault::kill().when("never")];
        nemesis.faults(faults).run(Duration::ZERO, std::future::pending()).await?;
        nodes[0].kill().await?;
        has_caused(Warning::Fault)
    }
}

const WARNING_TESTS: usize = if cfg!(feature = "faults") { 9 } else { 7 };

#[test]
fn a_warning_does_not_fail_its_test() {
    assert_eq!(run("warnings::warns::", &[], 0).marks().len(), WARNING_TESTS);
}

#[test]
fn strict_mode_accepts_an_allowed_kind() {
    assert_eq!(run("warnings::warns::", &[("PEER_STRICT", "1"), ("MODE", "own")], 0).marks().len(), WARNING_TESTS);
}

#[test]
fn strict_mode_fails_for_any_other_kind() {
    let run = run("warnings::warns::", &[("PEER_STRICT", "1"), ("MODE", "others")], FAILED);
    assert_eq!(run.marks().len(), WARNING_TESTS);
    for kind in run.marks() {
        assert_ne!(run.summary(&format!("warnings::warns::{kind}"))["verdict"], "passed");
    }
    let events = json_lines(run.bundle("warnings::warns::panic").join("timeline.jsonl"));
    assert!(events.iter().any(|event| event["kind"] == "panic"), "{events:#?}");
}

#[peer_test(strict, allow = ["panic", "answer"])]
async fn a_test_allows_a_kind() -> peer::Result {
    unclear_answer().await
}

#[peer_group(strict, allow = "answer")]
mod a_group {
    #[peer::peer_test]
    async fn allows_a_kind() -> peer::Result {
        super::unclear_answer().await
    }
}

#[peer_group(strict)]
mod an_init_hook {
    #[peer::init_per_group]
    fn allow() {
        peer::allow(peer::Warning::Answer);
    }

    #[peer::peer_test]
    async fn allows_a_kind() -> peer::Result {
        super::unclear_answer().await
    }
}

/// Each of these tests fails, although its body succeeds.
#[peer_group(timetrap = "5 min")]
mod fails {
    use super::*;

    #[peer_test(strict, allow = "panic")]
    #[ignore = "other tests run it"]
    async fn strict_test() -> peer::Result {
        unclear_answer().await.map(|()| mark("returned"))
    }

    #[peer_group(strict)]
    mod strict_group {
        use super::*;

        #[peer_test]
        #[ignore = "other tests run it"]
        async fn test() -> peer::Result {
            unclear_answer().await.map(|()| mark("returned"))
        }
    }

    #[peer_test(allow = ["crash", "exit"])]
    #[ignore = "other tests run it"]
    async fn crash_despite_allow() -> peer::Result {
        ends_unnoticed(shell(""), "kill -SEGV $$").await.map(|()| mark("returned"))
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn crash_before_skip() -> peer::Result {
        ends_unnoticed(shell(""), "exit 3").await.map(|()| mark("returned"))?;
        skip("no tape")
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn abort_in_stop() -> peer::Result {
        let options = shell("trap 'kill -ABRT $$' TERM; echo up; while :; do sleep 0.05; done");
        let _ = ct_peer!(options.shutdown(Shutdown::Signal(Signal::Term, LONG))).await?.stop().await;
        mark("returned");
        Ok(())
    }
}

#[test]
fn crashes_and_strict_attributes_fail_their_tests() {
    let run = run("warnings::fails::", &[], FAILED);
    let verdict = |test: &str| run.summary(&format!("warnings::fails::{test}"))["verdict"].take();
    assert_eq!(run.marks(), ["returned"; 5]);
    assert_eq!(["strict_test", "strict_group::test"].map(verdict), ["failed"; 2]);
    assert_eq!(["crash_despite_allow", "crash_before_skip", "abort_in_stop"].map(verdict), ["crashed"; 3]);
}

#[test]
#[ignore = "other tests run it"]
fn plain_input() -> peer::Result {
    if is_mode("allow") {
        peer::allow(Warning::Exit);
    }
    peer::block_on(ends_unnoticed(shell(""), "exit 0")).map(|()| mark("returned"))
}

#[test]
fn a_plain_test_can_be_strict() {
    for (strict, mode, code) in [("0", "", 0), ("1", "allow", 0), ("1", "", FAILED)] {
        assert_eq!(
            run("warnings::plain_input", &[("PEER_STRICT", strict), ("MODE", mode)], code).marks(),
            ["returned"]
        );
    }
}
