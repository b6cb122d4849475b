//! Nodes in containers of a real Docker daemon. The image is empty: nothing is installed in it.

use std::process::Command;

use peer::prelude::*;
use support::host_directories::{OldDirectories, build_dir, make_old, turn_into_old_build};
use support::hosts::HostSpec;
use support::{Folder, Harness, copy_program, says};

use super::images::{Image, Label, containers, docker};
use super::origin::Origin;
use super::subjects::{STARTS_A_NODE, assert_passes, direct_subject_on, start_a_node_on};
use super::wrappers::wrap;
use super::{checks, kills, placed};

/// In a wrapper of `docker`, this command makes the daemon unreachable.
const LOSE_DAEMON: &str = "export DOCKER_HOST=unix://$0.missing";

#[remote]
fn allocate(bytes: usize) -> usize {
    std::hint::black_box(vec![1_u8; bytes]).len()
}

/// A container that no peer has started.
struct Bystander {
    name: String,
}

impl Bystander {
    fn create(image: &Image, flags: &[&str]) -> Self {
        let name = peer::random_name("bystander");
        docker(&[&["create", "--name", &name], flags, &[&image.tag, "/none"]].concat());
        Self { name }
    }

    fn exists(&self) -> bool {
        containers(&format!("name={}", self.name)).contains(&self.name)
    }
}

impl Drop for Bystander {
    fn drop(&mut self) {
        // No failure of this cleanup should fail the test.
        let _ = Command::new("docker")
            .args(["rm", "--force", &self.name])
            .output();
    }
}

#[peer_group]
mod in_docker {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> peer::Result<Image> {
        Image::empty()
    }

    #[peer_test]
    fn all_works(image: &Image) {
        checks::all_works(&image.offline_spec());
    }

    #[peer_test]
    async fn a_full_disk_is_reported(image: &Image) -> peer::Result {
        let large = peer::priv_dir()?.join("large");
        std::fs::write(&large, vec![0; 1 << 20])?;

        let host = image.offline_host().args(["--tmpfs=/tmp:size=64k"]);
        let start = ct_peer!({ on: host, own_dir: true, files: [large] });
        says(
            start.await.unwrap_err(),
            &[
                "cannot copy files to host `docker:",
                "/large`: No space left on device",
            ],
        );
        Ok(())
    }

    #[peer_test(crashes = "ignore")]
    async fn a_report_says_that_memory_ran_out(image: &Image) -> peer::Result {
        let limits = ["--memory=64m", "--memory-swap=64m"];
        let host = image.offline_host().args(limits);
        let peer = ct_peer!({ on: host, peer_down: PeerDown::Continue }).await?;

        let error = peer.call(allocate, (1 << 30,)).await.unwrap_err();
        says(error, &["killed by signal 9 (SIGKILL): memory ran out"]);
        Ok(())
    }

    #[peer_test]
    fn reports_have_the_line(image: &Image) {
        checks::reports_have_the_line(&image.spec());
    }

    #[peer_test(crashes = "ignore")]
    async fn a_kill_for_memory_names_the_limit_of_the_container(image: &Image) -> peer::Result {
        let flags = ["--memory=300m", "--memory-swap=300m"];
        let host = image.offline_host().args(flags);
        let node = ct_peer!({ on: host, peer_down: PeerDown::Continue }).await?;

        let allocate = || std::hint::black_box(vec![1_u8; 1 << 30]).len();
        let error = node.call(allocate, ()).await.unwrap_err();
        says(error, &["it used up to", "300 MiB"]);
        node.gone().await;
        Ok(())
    }

    #[peer_test]
    fn a_crash_has_its_line(image: &Image) {
        checks::a_crash_has_its_line(&image.offline_spec());
    }

    #[peer_test(weight = 4, timetrap = "5m")]
    fn a_suite_runs_unchanged(image: &Image) {
        placed::suite_has_its_verdicts(&image.spec());
    }

    #[peer_test(timetrap = "5m")]
    async fn no_container_survives_an_origin_that_is_killed_while_it_starts_one(
        image: &Image,
    ) -> peer::Result {
        let bystander = Bystander::create(image, &[]);
        let label = Label::new();

        let host = image.offline_spec().args([label.flag()]);
        kills::nothing_remains(&host, || label.containers()).await?;
        assert!(bystander.exists());
        Ok(())
    }

    #[peer_test(timetrap = "3m")]
    async fn a_paused_or_stopped_container_with_a_name_of_the_user_is_removed(
        image: &Image,
    ) -> peer::Result {
        let label = Label::new();
        let name = peer::random_name("mine");
        let host = image.offline_spec().args([&label.flag(), "--name", &name]);

        for action in ["pause", "kill"] {
            let origin = Origin::start(&host)?;
            docker(&[action, &name]);
            origin.kill();
            assert_eq!(label.containers(), "", "after `docker {action}`");
        }

        // The end of the client is enough, while the origin still runs.
        let origin = Origin::start(&host)?;
        docker(&["pause", &name]);
        assert_eq!(origin.kill_clients("docker"), 1);
        kills::becomes_empty(|| label.containers()).await?;
        origin.kill();
        assert_eq!(label.containers(), "");
        Ok(())
    }

    #[peer_test(timetrap = "3m")]
    fn a_container_with_the_same_name_or_labels_stays(image: &Image) -> peer::Result {
        let namesake = Bystander::create(image, &[]);
        let host = image.offline_spec().args(["--name", &namesake.name]);
        start_a_node_on(&host).failed().says(&["already in use"]);
        assert!(namesake.exists());

        let label = Label::new();
        let origin = Origin::start(&image.offline_spec().args(["--rm=false", &label.flag()]))?;
        // After `docker commit`, each container of the new image has the labels of the old one.
        let format = r#"--format=--label=peer.host={{index .Config.Labels "peer.host"}}"#;
        let same_label = docker(&["inspect", format, &label.containers()]);
        let copy = Bystander::create(image, &[&same_label]);

        assert_eq!(origin.kill().stderr, "");
        assert_eq!(label.containers(), "");
        assert!(copy.exists());
        Ok(())
    }

    #[peer_test(timetrap = "3m")]
    fn only_unused_portable_copies_are_removed(image: &Image) -> peer::Result {
        // Outside cargo's target directory, an executable has its copies in `TMPDIR`.
        let folder = Folder::new();
        let executable = folder.path("origin");
        copy_program(&Harness::Main.executable(), &executable);
        let host = image.offline_spec().env("TMPDIR", folder.path(""));
        let uid = rustix::process::geteuid().as_raw();
        let copies = folder.path(&format!("peer-copies-{uid}"));

        let mut running = Origin::spawn_from(&executable, &host)?;
        running.wait_for_node();
        let copy = std::fs::read_dir(&copies)?.next().unwrap()?.path();
        let in_use = turn_into_old_build(&copy)?;
        let old = OldDirectories::create(|id| build_dir(&copies, id))?;

        assert_passes(direct_subject_on(&executable, &host, STARTS_A_NODE));
        running.kill();
        old.assert_only_abandoned_is_gone();
        assert!(in_use.join("node").exists());

        // An earlier release judges a copy by the age of its folder, so a reuse must renew that.
        make_old(&copy)?;
        assert_passes(direct_subject_on(&executable, &host, STARTS_A_NODE));
        assert!(copy.metadata()?.modified()? > std::time::UNIX_EPOCH);
        Ok(())
    }

    #[peer_test(timetrap = "3m")]
    fn a_failed_removal_is_reported(image: &Image) -> peer::Result {
        let path = wrap("docker", &format!("test $1 != rm || {LOSE_DAEMON}"))?;
        let label = Label::new();
        let host = image
            .offline_spec()
            .args(["--rm=false", &label.flag()])
            .env("PATH", path);

        let ended = start_a_node_on(&host);
        let killed = Origin::start(&host)?.kill();
        let left = label.containers();
        for name in left.lines() {
            docker(&["rm", "--force", name]);
        }

        assert_eq!(left.lines().count(), 2, "{left}");
        let newest_first = [killed, ended.passed()];
        for (ran, name) in newest_first.iter().zip(left.lines()) {
            ran.says(&[
                &format!("container {name}: "),
                ".missing",
                "run `docker rm --force --volumes ",
            ]);
        }
        Ok(())
    }

    #[peer_test(timetrap = "3m")]
    fn an_engine_that_is_lost_or_hangs_at_the_end_is_reported(image: &Image) -> peer::Result {
        // The guard kills the first two commands after 10 s each.
        let hang_twice = "{ mkdir $0.1 || mkdir $0.2; } 2>/dev/null && exec sleep 100";
        for (fault, message) in [
            (LOSE_DAEMON, kills::NOT_REMOVED),
            (hang_twice, "has timed out, and continues"),
        ] {
            // The fault affects each command after `docker run`.
            let script =
                format!("if test -e $0.ran; then {fault}; fi; test $1 != run || touch $0.ran");
            let host = image.offline_spec().env("PATH", wrap("docker", &script)?);
            start_a_node_on(&host).passed().says(&[message]);
        }
        Ok(())
    }

    #[peer_test(timetrap = "3m")]
    async fn a_kill_during_a_pull_is_no_leak() -> peer::Result {
        let registry = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let host = HostSpec::new(format!("docker:{}/silent", registry.local_addr()?));
        let origin = Origin::spawn(&host)?;

        let _pull = registry.accept().await?;
        assert_eq!(origin.kill().stderr, "");
        Ok(())
    }

    #[end_per_group]
    async fn nothing_is_left(image: &Image) {
        assert_eq!(containers(&format!("ancestor={}", image.tag)), "");
    }
}
