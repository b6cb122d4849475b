//! The verdict on an incident does not depend on the kind of scope.

use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use peer::prelude::*;
use support::{command, driven, example, run};

use crate::book::{Verdict, mistake};
use crate::scenario::{play, server};
use crate::servers;

#[test]
#[ignore = "other tests run it"]
fn plain() {
    play(server(), peer::start_link);
}

#[test]
#[ignore = "other tests run it"]
#[should_panic = "as it should"]
fn plain_that_panics() {
    play(server(), peer::start_link);
    panic!("as it should");
}

#[test]
#[ignore = "other tests run it"]
fn thread_without_scope() {
    std::thread::spawn(|| drop(play(server(), peer::start_link))).join().unwrap();
}

#[peer_test]
#[ignore = "other tests run it"]
#[should_panic = "as it should"]
fn that_panics() {
    play(server(), peer::start_link);
    panic!("as it should");
}

#[peer_test]
#[ignore = "other tests run it"]
fn that_skips() {
    play(server(), peer::start_link);
    skip("the server does not answer");
}

#[peer_group]
mod group {
    use super::*;

    #[init_per_group]
    fn init() {
        play(server(), peer::start_link);
        if std::env::var_os("SKIPS").is_some() {
            skip("the server does not answer");
        }
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    fn member() {}
}

static SHARED: OnceLock<Peer> = OnceLock::new();

#[test]
#[ignore = "other tests run it"]
fn linked_static() {
    SHARED.get_or_init(|| play(server(), peer::start_link));
}

#[test]
#[ignore = "other tests run it"]
fn unlinked_static() {
    SHARED.get_or_init(|| play(server(), peer::start));
}

/// Tries a crash, a crash in the final stop, and two warnings. `crash` is the verdict on the crashes.
#[track_caller]
fn check(scope: impl Fn() -> Command, crash: &Verdict, stops_peers: bool) {
    let warns = |kind: &str| Verdict::Warns(kind.to_owned());
    let while_running =
        [("c", "SIGSEGV", crash.clone()), ("w Segmentation fault", "Segmentation fault", warns("child"))];
    let in_stop = [("s", "SIGSEGV", crash.clone()), ("x", "exit status 3", warns("stop"))];
    for (way, evidence, expected) in while_running.into_iter().chain(in_stop.into_iter().filter(|_| stops_peers)) {
        for is_strict in [false, true].into_iter().filter(|is_strict| !is_strict || expected != Verdict::Fails) {
            let mut command = scope();
            command.env("SERVER", servers::c("")).env("WAY", way).env("REQUEST", "none");
            let ran = run(command.env("PEER_STRICT", is_strict.to_string()));
            assert_eq!(mistake(&ran, &expected, is_strict, evidence), None, "{way}: {}", ran.text());
        }
    }
}

#[peer_test(timetrap = "5m")]
fn tests_of_each_kind() {
    for test in ["plain", "plain_that_panics", "thread_without_scope", "that_panics", "that_skips", "linked_static"] {
        check(|| driven!(test), &Verdict::Fails, true);
    }
}

#[peer_test(timetrap = "5m")]
fn a_group() {
    for variable in ["NOTHING", "SKIPS"] {
        let group = || {
            let mut command = driven!("group::member");
            command.env("NEXTEST_EXECUTION_MODE", "process-per-test").env(variable, "1");
            command
        };
        check(group, &Verdict::Fails, true);
    }
}

#[peer_test(timetrap = "5m")]
fn the_crash_of_an_unlinked_static_is_a_warning() {
    check(|| driven!("unlinked_static"), &crate::book::verdict("An unlinked peer"), true);
}

#[peer_test(timetrap = "5m")]
fn an_own_main_fails_if_it_is_a_test_executable() {
    let test = priv_dir().unwrap().join("scenarios-0123456789abcdef");
    run(Command::new("cp").args([&example("own_main"), Path::new(&test)])).passed();
    check(|| command(&test), &Verdict::Fails, true);
    check(|| command(example("own_main")), &Verdict::Warns("crash".to_owned()), false);
}
