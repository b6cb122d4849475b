//! Nodes in containers of a real Docker daemon. The image is empty: nothing is installed in it.

use std::process::{Command, Stdio};

use peer::prelude::*;
use support::installed::installed;
use support::*;

use crate::bystanders::{OldDirectories, build_dir, make_old, turn_into_old_build};
use crate::kills::{self, Origin};
use crate::machine::wrap;
use crate::survivors::{drive, select};
use crate::{checks, placed};

/// An image without a file.
pub(crate) struct Image {
    /// `docker` or `podman`.
    engine: &'static str,
    tag: String,
}

impl Image {
    /// Makes the image in Docker. Ignores the test if there is no Docker daemon.
    pub(crate) fn empty() -> peer::Result<Self> {
        installed("docker", "docker.io");
        Self::empty_in("docker")
    }

    pub(crate) fn empty_in(engine: &'static str) -> peer::Result<Self> {
        // The end of an archive: two empty blocks.
        Self::import(engine, &[0; 1024], &[])
    }

    /// Makes a Docker image with `/busybox`, the files that `script` creates, and these
    /// instructions of a Dockerfile.
    pub(crate) fn busybox(script: &str, instructions: &[&str]) -> peer::Result<Self> {
        drop(Self::empty()?);
        let root = Folder::new();
        std::fs::copy(installed("busybox", "busybox-static"), root.path("busybox"))?;
        let packed = command("sh")
            .args(["-ec", &format!("{script}\ntar c .")])
            .current_dir(root.path(""))
            .output()?;
        assert!(packed.status.success(), "{script}");
        Self::import("docker", &packed.stdout, instructions)
    }

    fn import(engine: &'static str, archive: &[u8], instructions: &[&str]) -> peer::Result<Self> {
        let tag = peer::random_name("peer-empty").to_lowercase();
        let mut import = Command::new(engine);
        import.arg("import").args(
            instructions
                .iter()
                .map(|instruction| format!("--change={instruction}")),
        );
        import
            .args(["-", &tag])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        let mut import = import.spawn()?;
        std::io::Write::write_all(&mut import.stdin.take().unwrap(), archive)?;
        let imported = import.wait_with_output()?;
        if !imported.status.success() {
            let why = format!(
                "{engine} does not work: {}",
                String::from_utf8_lossy(&imported.stderr).trim()
            );
            support::installed::skip_unavailable(why);
        }
        Ok(Self { engine, tag })
    }

    /// As `PEER_PLACEMENT` names it.
    pub(crate) fn name(&self) -> String {
        format!("{}:{}", self.engine, self.tag)
    }

    pub(crate) fn host(&self) -> Host {
        self.name()
            .parse::<Host>()
            .unwrap()
            .args(["--network=none"])
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        let _ = Command::new(self.engine)
            .args(["rmi", "--force", &self.tag])
            .stdout(Stdio::null())
            .status();
    }
}

/// The names of the containers of a filter, in any state.
fn containers(filter: &str) -> String {
    let listed = Command::new("docker")
        .args(["ps", "--all", "--filter", filter, "--format={{.Names}}"])
        .output();
    String::from_utf8(listed.unwrap().stdout).unwrap()
}

/// Runs a command of Docker that must succeed, and returns its output.
pub(crate) fn docker(args: &[&str]) -> String {
    run(command("docker").args(args))
        .passed()
        .stdout
        .trim()
        .to_owned()
}

/// An argument that labels containers, and a function that lists them.
pub(crate) fn labelled() -> (String, impl Fn() -> String) {
    let label = format!("label={}", peer::random_name("case"));
    (format!("--{label}"), move || containers(&label))
}

#[remote]
fn allocate(bytes: usize) -> usize {
    std::hint::black_box(vec![1_u8; bytes]).len()
}

/// A container that no peer has started.
struct Bystander(String);

impl Bystander {
    fn start(image: &str) -> Self {
        Self::start_with(image, &[])
    }

    fn start_with(image: &str, flags: &[&str]) -> Self {
        let name = peer::random_name("bystander");
        let created = Command::new("docker")
            .arg("create")
            .args(flags)
            .args(["--name", &name, image, "/none"])
            .output()
            .unwrap();
        assert!(created.status.success(), "{created:?}");
        Self(name)
    }

    fn is_there(&self) -> bool {
        containers(&format!("name={}", self.0)).contains(&self.0)
    }
}

impl Drop for Bystander {
    fn drop(&mut self) {
        let _ = Command::new("docker")
            .args(["rm", "--force", &self.0])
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
    async fn all_works(image: &Image) -> peer::Result {
        checks::works(image.host()).await
    }

    #[peer_test]
    async fn a_full_disk_is_reported(image: &Image) -> peer::Result {
        let large = peer::priv_dir()?.join("large");
        std::fs::write(&large, vec![0; 1 << 20])?;
        let host = image.host().args(["--tmpfs=/tmp:size=64k"]);
        let error = ct_peer!({ on: host, own_dir: true, files: [large] })
            .await
            .unwrap_err();
        says(
            error,
            &[
                "cannot copy files to host `docker:",
                "/large`: No space left on device",
            ],
        );
        Ok(())
    }

    #[peer_test(crashes = "ignore")]
    async fn a_report_says_that_memory_ran_out(image: &Image) -> peer::Result {
        let host = image.host().args(["--memory=64m", "--memory-swap=64m"]);
        let peer = ct_peer!({ on: host, peer_down: PeerDown::Continue }).await?;
        let killed = peer.call(allocate, (1 << 30,)).await.unwrap_err();
        says(killed, &["killed by signal 9 (SIGKILL): memory ran out"]);
        Ok(())
    }

    #[peer_test]
    async fn reports_have_the_line(image: &Image) {
        checks::reports_have_the_line(&[image.name()]);
    }

    #[peer_test]
    async fn a_crash_has_its_line(image: &Image) -> peer::Result {
        crate::prefix::a_crash_has_its_line(image.host()).await
    }

    #[peer_test]
    async fn a_server_runs(image: &Image) -> peer::Result {
        checks::runs_a_server(image.host()).await
    }

    #[peer_test(weight = 4, timetrap = "5m")]
    async fn a_suite_runs_unchanged(image: &Image) {
        placed::all_is_the_same(&image.name(), |command| command);
    }

    #[peer_test(timetrap = "5m")]
    async fn no_container_survives_an_origin_that_is_killed_while_it_starts_one(
        image: &Image,
    ) -> peer::Result {
        let (bystander, (label, list)) = (Bystander::start(&image.tag), labelled());
        kills::nothing_remains(
            &image.name(),
            &["--network=none", &label],
            |command| command,
            list,
        )
        .await?;
        assert!(bystander.is_there());
        Ok(())
    }

    #[peer_test(timetrap = "3m")]
    async fn a_paused_or_stopped_container_with_a_name_of_the_user_is_removed(
        image: &Image,
    ) -> peer::Result {
        let ((label, list), name) = (labelled(), peer::random_name("mine"));
        for (action, kills_client) in [("pause", false), ("pause", true), ("kill", false)] {
            let args = ["--network=none", &label, "--name", &name];
            let origin = Origin::spawn(&image.name(), &args, |command| command)?.started();
            docker(&[action, &name]);
            if kills_client {
                assert_eq!(origin.kill_clients("docker"), 1);
                kills::becomes_empty(&list).await?;
            }
            origin.kill();
            assert_eq!(list(), "", "after `docker {action}`");
        }
        Ok(())
    }

    #[peer_test(timetrap = "3m")]
    async fn a_container_with_the_same_name_or_labels_stays(image: &Image) -> peer::Result {
        let namesake = Bystander::start(&image.tag);
        let args = ["--network=none", "--name", &namesake.0];
        let refused = run(&mut drive("failures::driven", &image.name(), &args));
        refused.failed().says(&["already in use"]);
        assert!(namesake.is_there());

        let (label, list) = labelled();
        let args = ["--network=none", "--rm=false", &label];
        let origin = Origin::spawn(&image.name(), &args, |command| command)?.started();
        // After `docker commit`, each container of the new image has the labels of the old one.
        let format = r#"--format=--label=peer.host={{index .Config.Labels "peer.host"}}"#;
        let same_label = docker(&["inspect", format, list().trim()]);
        let copy = Bystander::start_with(&image.tag, &[&same_label]);

        assert_eq!(origin.kill().stderr, "");
        assert_eq!(list(), "");
        assert!(copy.is_there());
        Ok(())
    }

    #[peer_test(timetrap = "3m")]
    async fn only_unused_portable_copies_are_removed(image: &Image) -> peer::Result {
        // Outside cargo's target directory, an executable has its copies in `TMPDIR`.
        let place = Folder::new();
        copy_program(&std::env::current_exe()?, &place.path("origin"));
        let origin = |test| {
            let command = Command::new(place.path("origin"));
            let mut command = select(command, test, &image.name(), &["--network=none"]);
            without_harness(&mut command).env("TMPDIR", place.path(""));
            command
        };
        let uid = rustix::process::geteuid().as_raw();
        let copies = place.path(&format!("peer-copies-{uid}"));

        let running = Origin::spawn_command(origin("kills::driven"))?.started();
        let copy = std::fs::read_dir(&copies)?.next().unwrap()?.path();
        let in_use = turn_into_old_build(&copy)?;
        let old = OldDirectories::create(|id| build_dir(&copies, id))?;

        run(&mut origin("failures::driven")).passed();
        running.kill();
        old.assert_only_abandoned_is_gone();
        assert!(in_use.join("node").exists());

        // An earlier release judges a copy by the age of its folder, so a reuse must renew that.
        make_old(&copy)?;
        run(&mut origin("failures::driven")).passed();
        assert!(copy.metadata()?.modified()? > std::time::UNIX_EPOCH);
        Ok(())
    }

    #[peer_test(timetrap = "3m")]
    async fn a_failed_removal_is_reported(image: &Image) -> peer::Result {
        let path = wrap(
            "docker",
            "test $1 != rm || export DOCKER_HOST=unix://$0.missing",
        )?;
        let (label, list) = labelled();
        let args = ["--network=none", "--rm=false", &label];
        let passed = run(drive("failures::driven", &image.name(), &args).env("PATH", &path));
        let killed = Origin::spawn(&image.name(), &args, |command| command.env("PATH", &path))?
            .started()
            .kill();
        let left: Vec<_> = list()
            .lines()
            .map(|name| docker(&["rm", "--force", name]))
            .collect();
        // The newest container comes first.
        assert_eq!(left.len(), 2);
        for (ran, name) in [killed, passed.passed()].iter().zip(left) {
            ran.says(&[
                &format!("container {name}: "),
                ".missing",
                "run `docker rm --force --volumes ",
            ]);
        }
        Ok(())
    }

    #[peer_test(timetrap = "3m")]
    async fn an_engine_that_is_lost_or_hangs_at_the_end_is_reported(image: &Image) -> peer::Result {
        let lost = "export DOCKER_HOST=unix://$0.missing";
        // The guard kills the first two commands after 10 s each.
        let hangs = "{ mkdir $0.1 || mkdir $0.2; } 2>/dev/null && exec sleep 100";
        for (fault, words) in [
            (lost, kills::NOT_REMOVED),
            (hangs, "has timed out, and continues"),
        ] {
            let path = wrap(
                "docker",
                &format!("if test -e $0.ran; then {fault}; fi; test $1 != run || touch $0.ran"),
            )?;
            let mut command = drive("failures::driven", &image.name(), &["--network=none"]);
            run(command.env("PATH", path)).passed().says(&[words]);
        }
        Ok(())
    }

    #[peer_test(timetrap = "3m")]
    async fn a_kill_during_a_pull_is_no_leak() -> peer::Result {
        let registry = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let origin = Origin::spawn(
            &format!("docker:{}/silent", registry.local_addr()?),
            &[],
            |command| command,
        )?;
        let _pull = registry.accept().await?;
        assert_eq!(origin.kill().stderr, "");
        Ok(())
    }

    #[end_per_group]
    async fn nothing_is_left(image: &Image) {
        assert_eq!(containers(&format!("ancestor={}", image.tag)), "");
    }
}
