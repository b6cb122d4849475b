//! Nodes behind `ssh`.

use std::path::Path;
use std::time::Instant;

use peer::prelude::*;
use rustix::process::{Pid, Signal as Native, kill_process};
use support::sshd::Sshd;
use support::*;

use crate::{checks, placed, survivors};

/// A test that passes, and one that fails.
mod driven {
    use super::*;

    #[peer_test]
    #[ignore = "run by `a_failed_test_keeps_its_directory_there`"]
    async fn passes() -> peer::Result {
        let peer = ct_peer!({ on: survivors::host_of_variables()?, own_dir: true }).await?;
        Ok(peer
            .call(checks::write, ("data".to_owned(), "41".to_owned()))
            .await?)
    }

    #[peer_test]
    #[ignore = "run by `a_failed_test_keeps_its_directory_there`"]
    async fn fails() -> peer::Result {
        let peer = ct_peer!({ on: survivors::host_of_variables()?, own_dir: true }).await?;
        peer.call(checks::write, ("data".to_owned(), "42".to_owned()))
            .await?;
        panic!("a row is missing")
    }
}

#[peer_group]
mod behind_ssh {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> peer::Result<Sshd> {
        Sshd::start()
    }

    #[peer_test]
    async fn all_works_for_a_user_with_bash(sshd: &Sshd) -> peer::Result {
        checks::works(sshd.host("hu")).await
    }

    #[peer_test]
    async fn all_works_for_a_user_with_dash(sshd: &Sshd) -> peer::Result {
        checks::works(sshd.host("hd")).await
    }

    #[peer_test]
    async fn a_killed_node_is_down_at_once_though_its_child_holds_its_output(
        sshd: &Sshd,
    ) -> peer::Result {
        let peer = ct_peer!({ on: sshd.host("hu"), peer_down: PeerDown::Continue }).await?;
        peer.call(survivors::start_children, ("100001".to_owned(),))
            .await?;
        let there = Pid::from_raw(peer.call(checks::pid, ()).await?.cast_signed()).unwrap();
        let at = Instant::now();
        kill_process(there, Native::KILL)?;
        assert_eq!(peer.gone().await, Reason::Killed(9));
        peer::comment(format!("{:.2?} from the kill to the reason", at.elapsed()));
        Ok(())
    }

    #[peer_test]
    async fn a_failed_test_keeps_its_directory_there(sshd: &Sshd) {
        let parts = sshd.parts("hu");
        let mut command = command(std::env::current_exe().unwrap());
        command.args(["--ignored", "ssh::driven::"]);
        let ran = run(command
            .env("HOSTS_HOST", &parts[0])
            .env("HOSTS_ARGS", parts[1..].join("\n")))
        .failed();
        let (_, kept) = ran
            .stdout
            .split_once("its directory: ssh:hu@sshd:")
            .unwrap_or_else(|| panic!("{}", ran.text()));
        let kept = Path::new(kept.lines().next().unwrap());
        // The test that passed has left nothing.
        assert_eq!(
            std::fs::read_dir(kept.parent().unwrap()).unwrap().count(),
            1
        );
        let written = std::fs::read_dir(kept)
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .path()
            .join("data");
        assert_eq!(std::fs::read_to_string(written).unwrap(), "42");
        std::fs::remove_dir_all(kept.parent().unwrap()).unwrap();
    }

    #[peer_test]
    async fn sixty_four_nodes_start_at_once(sshd: &Sshd) -> peer::Result {
        let begin = Instant::now();
        let starts: Vec<_> = (0..64)
            .map(|_| tokio::spawn(ct_peer!({ on: sshd.host("hu") })))
            .collect();
        for start in starts {
            start.await??;
        }
        peer::comment(format!("64 nodes in {:.2?}", begin.elapsed()));
        Ok(())
    }

    #[peer_test]
    async fn reports_have_the_line(sshd: &Sshd) {
        checks::reports_have_the_line(&sshd.parts("hu"));
    }

    #[peer_test]
    async fn a_crash_has_its_line(sshd: &Sshd) -> peer::Result {
        crate::prefix::a_crash_has_its_line(sshd.host("hu")).await
    }

    #[peer_test]
    async fn a_server_runs(sshd: &Sshd) -> peer::Result {
        checks::runs_a_server(sshd.host("hu")).await
    }

    #[peer_test(timetrap = "5m")]
    async fn a_suite_runs_unchanged_on_two_hosts(sshd: &Sshd) -> peer::Result {
        let other = Sshd::start_behind_a_cable()?;
        placed::all_is_the_same("ssh:hu@sshd,hd@other", |command| {
            sshd.configure(&other, command)
        });
        Ok(())
    }

    #[peer_test(timetrap = "5m")]
    async fn nothing_survives(sshd: &Sshd) -> peer::Result {
        survivors::nothing_survives(&["hu", "hd"].map(|user| sshd.parts(user)), &survivors::ENDS)
            .await
    }
}
