//! Nodes in containers of a real Docker daemon. The image is empty: nothing is installed in it.

use std::process::{Command, Stdio};

use peer::prelude::*;

use crate::installed::installed;
use crate::support::*;
use crate::survivors::{pass, with_word};
use crate::{placed, same};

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
        let tag = peer::random_name("peer-empty").to_lowercase();
        let mut import = Command::new(engine);
        import.args(["import", "-", &tag]).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut import = import.spawn()?;
        // The end of an archive: two empty blocks.
        std::io::Write::write_all(&mut import.stdin.take().unwrap(), &[0; 1024])?;
        let imported = import.wait_with_output()?;
        if !imported.status.success() {
            let why = format!("{engine} does not work: {}", String::from_utf8_lossy(&imported.stderr).trim());
            assert!(std::env::var_os("CI").is_none(), "{why}");
            peer::skip(why);
        }
        Ok(Self { engine, tag })
    }

    /// As `PEER_PLACEMENT` names it.
    pub(crate) fn name(&self) -> String {
        format!("{}:{}", self.engine, self.tag)
    }

    fn host(&self) -> Host {
        self.name().parse::<Host>().unwrap().args(["--network=none"])
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        let _ = Command::new(self.engine).args(["rmi", "--force", &self.tag]).stdout(Stdio::null()).status();
    }
}

/// The names of the containers of a filter, in any state.
fn containers(filter: &str) -> String {
    let listed = Command::new("docker").args(["ps", "--all", "--filter", filter, "--format={{.Names}}"]).output();
    String::from_utf8(listed.unwrap().stdout).unwrap()
}

#[remote]
fn allocate(bytes: usize) -> usize {
    std::hint::black_box(vec![1_u8; bytes]).len()
}

/// How many origins start at once.
const AT_ONCE: usize = 2;

/// A container that no peer has started.
struct Bystander(String);

impl Bystander {
    fn start(image: &str) -> Self {
        let name = peer::random_name("bystander");
        let created = Command::new("docker").args(["create", "--name", &name, image, "/none"]).output().unwrap();
        assert!(created.status.success(), "{created:?}");
        Self(name)
    }

    fn is_there(&self) -> bool {
        containers(&format!("name={}", self.0)).contains(&self.0)
    }
}

impl Drop for Bystander {
    fn drop(&mut self) {
        let _ = Command::new("docker").args(["rm", "--force", &self.0]).output();
    }
}

/// The origin that is killed: starts a node, and pauses its container.
#[peer_test(timetrap = "off")]
#[ignore = "run by the tests of containers"]
async fn driven() -> peer::Result {
    let label = format!("--label={}", variable("HOSTS_LABEL"));
    let _peer = ct_peer!({ on: Host::docker(variable("HOSTS_IMAGE")).args(["--network=none", &label]) }).await?;
    if variable("HOSTS_PAUSES") == "true" {
        let containers = containers(&format!("label={}", variable("HOSTS_LABEL")));
        assert!(Command::new("docker").args(["pause", containers.trim()]).status()?.success());
    }
    std::future::pending().await
}

/// Ends a container at a random time of its start, or its origin, or the client between them. Waits until the container
/// is gone.
async fn kill_at_random(image: String, label: String) -> peer::Result {
    let pauses = rand::random_ratio(1, 4);
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["--ignored", "--exact", "docker::driven"]).stdout(Stdio::null()).stderr(Stdio::null());
    command.env("HOSTS_IMAGE", image).env("HOSTS_LABEL", &label).env("HOSTS_PAUSES", pauses.to_string());
    let mut origin = without_harness(&mut command).spawn()?;
    pass(Duration::from_millis(rand::random_range(0..1500))).await;
    match rand::random_range(0..4) {
        0 => {
            // By the daemon, if there is one yet.
            let name = containers(&format!("label={label}"));
            let _ = Command::new("docker").args(["stop", "--time=0", name.trim()]).output()?;
        }
        1 => {
            let word = format!("--label={label}");
            with_word(&word).into_iter().for_each(|client| signal("KILL", client));
        }
        _ => {}
    }
    origin.kill()?;
    origin.wait()?;
    Ok(peer::eventually(DEADLINE, async || none(&label)).await?)
}

/// Fails if there is a container with this label.
fn none(label: &str) -> Result<(), String> {
    match containers(&format!("label={label}")) {
        none if none.is_empty() => Ok(()),
        left => Err(left),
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
        same::works(image.host()).await
    }

    #[peer_test]
    async fn a_full_disk_is_reported(image: &Image) -> peer::Result {
        let large = peer::priv_dir()?.join("large");
        std::fs::write(&large, vec![0; 1 << 20])?;
        let host = image.host().args(["--tmpfs=/tmp:size=64k"]);
        let error = ct_peer!({ on: host, own_dir: true, files: [large] }).await.unwrap_err();
        says(error, &["cannot copy files to host `docker:", "/large`: No space left on device"]);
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
    async fn reports_begin_with_the_line(image: &Image) {
        same::reports_begin_with_the_line(&[image.name()]);
    }

    #[peer_test]
    async fn a_server_runs(image: &Image) -> peer::Result {
        same::runs_a_server(image.host()).await
    }

    #[peer_test]
    async fn a_suite_runs_unchanged(image: &Image) {
        placed::all_is_the_same(&image.name(), |command| command);
    }

    /// `HOSTS_ROUNDS=1000` runs as many cells.
    #[peer_test(timetrap = "off")]
    async fn no_container_survives_an_origin_that_is_killed_while_it_starts_one(image: &Image) -> peer::Result {
        let (bystander, label) = (Bystander::start(&image.tag), format!("cells-{}", rand::random::<u64>()));
        let rounds = std::env::var("HOSTS_ROUNDS").map_or(8, |rounds| rounds.parse().unwrap());
        for round in 0..rounds / AT_ONCE {
            let kill = |at| tokio::spawn(kill_at_random(image.tag.clone(), format!("{label}={round}.{at}")));
            let killed: Vec<_> = (0..AT_ONCE).map(kill).collect();
            for killed in killed {
                killed.await??;
            }
        }
        // No event says that the daemon creates none any more.
        pass(Duration::from_secs(3)).await;
        none(&label)?;
        assert!(bystander.is_there());
        Ok(())
    }

    #[end_per_group]
    async fn nothing_is_left() {
        assert_eq!(containers("label=peer"), "");
    }
}
