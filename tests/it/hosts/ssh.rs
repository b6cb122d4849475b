//! Nodes behind `ssh`.

use std::fs;
use std::path::Path;
use std::time::Instant;

use peer::prelude::*;
use support::sshd::Sshd;
use support::{Harness, command, run};

use super::subjects::{assert_passes, subject_on};
use super::{checks, placed, survivors};

#[peer_group]
mod behind_ssh {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> peer::Result<Sshd> {
        Sshd::start()
    }

    #[peer_test]
    fn all_works_for_a_user_with_bash(sshd: &Sshd) {
        checks::all_works(&sshd.spec("hu"));
    }

    #[peer_test]
    fn all_works_for_a_user_with_dash(sshd: &Sshd) {
        checks::all_works(&sshd.spec("hd"));
    }

    #[peer_test]
    fn a_killed_node_is_down_at_once_though_its_child_holds_its_output(sshd: &Sshd) {
        let subject = "ssh::kills_a_node_that_has_children";
        assert_passes(subject_on(&sshd.spec("hu"), subject));
    }

    #[peer_test]
    fn a_receive_without_a_wait_finds_the_message_before_a_reply(sshd: &Sshd) {
        let subject = "ssh::receives_the_message_before_a_reply";
        assert_passes(subject_on(&sshd.spec("hu"), subject));
    }

    #[peer_test]
    fn an_object_ends_there_before_the_next_call_here(sshd: &Sshd) {
        let subject = "ssh::drops_an_object_before_a_local_call";
        assert_passes(subject_on(&sshd.spec("hu"), subject));
    }

    #[peer_test]
    fn a_failed_test_keeps_its_directory_there(sshd: &Sshd) -> peer::Result {
        let mut subjects = command(Harness::Main.executable());
        subjects.arg("hosts::ssh::with_a_directory::");
        sshd.spec("hu").pass_to(&mut subjects);
        let ran = run(&mut subjects).failed();
        ran.says(&[" 1 passed; 1 failed"]);

        let kept = ran.stdout.lines().find_map(|line| {
            let (_, path) = line.split_once("its directory: ssh:hu@sshd:")?;
            Some(Path::new(path))
        });
        let kept = kept.ok_or_else(|| ran.text())?;
        let relay_directory = kept.parent().unwrap();
        assert_eq!(
            fs::read_dir(relay_directory)?.count(),
            1,
            "the test that passed has left a directory"
        );

        let node_directory = fs::read_dir(kept)?.next().unwrap()?.path();
        assert_eq!(fs::read_to_string(node_directory.join("data"))?, "42");
        Ok(fs::remove_dir_all(relay_directory)?)
    }

    #[peer_test]
    async fn sixty_four_nodes_start_at_once(sshd: &Sshd) -> peer::Result {
        let began = Instant::now();
        let mut starts = Vec::new();
        for _ in 0..64 {
            starts.push(tokio::spawn(ct_peer!({ on: sshd.host("hu") })));
        }
        for start in starts {
            start.await??;
        }
        peer::comment(format!("64 nodes in {:.2?}", began.elapsed()));
        Ok(())
    }

    #[peer_test]
    fn reports_have_the_line(sshd: &Sshd) {
        checks::reports_have_the_line(&sshd.spec("hu"));
    }

    #[peer_test]
    fn a_crash_has_its_line(sshd: &Sshd) {
        checks::a_crash_has_its_line(&sshd.spec("hu"));
    }

    #[peer_test(timetrap = "5m")]
    fn a_suite_runs_unchanged_on_two_hosts(sshd: &Sshd) -> peer::Result {
        let other = Sshd::start_behind_a_cable()?;
        placed::suite_has_its_verdicts(&sshd.placement_with(&other));
        Ok(())
    }

    #[peer_test(timetrap = "5m")]
    async fn nothing_survives(sshd: &Sshd) -> peer::Result {
        survivors::nothing_survives(&[sshd.spec("hu"), sshd.spec("hd")]).await
    }
}
