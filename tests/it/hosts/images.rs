//! Images and containers of Docker and Podman for tests.

use std::io::Write;
use std::process::{Command, Stdio};

use peer::prelude::*;
use support::hosts::HostSpec;
use support::installed::{installed, skip_unavailable};
use support::{Folder, command, run};

/// A tar archive without files. It has only the two empty blocks that end each archive.
const EMPTY_ARCHIVE: [u8; 1024] = [0; 1024];

/// An image that is removed when this is dropped.
pub(super) struct Image {
    /// `docker` or `podman`.
    engine: &'static str,
    pub(super) tag: String,
}

impl Image {
    /// Creates a Docker image without any file. Ignores the test if there is no Docker daemon.
    pub(super) fn empty() -> peer::Result<Self> {
        installed("docker", "docker.io");
        Self::import("docker", &EMPTY_ARCHIVE, &[])
    }

    pub(super) fn empty_in_podman() -> peer::Result<Self> {
        installed("podman", "podman");
        Self::import("podman", &EMPTY_ARCHIVE, &[])
    }

    /// Creates a Docker image with `/busybox`, the files that `script` creates, and these
    /// instructions of a Dockerfile.
    pub(super) fn busybox(script: &str, instructions: &[&str]) -> peer::Result<Self> {
        // Without Docker, the test is ignored before a slow script runs.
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
        import.arg("import");
        for instruction in instructions {
            import.arg(format!("--change={instruction}"));
        }
        import
            .args(["-", &tag])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped());

        let mut import = import.spawn()?;
        import.stdin.take().unwrap().write_all(archive)?;
        let imported = import.wait_with_output()?;
        if !imported.status.success() {
            let error = String::from_utf8_lossy(&imported.stderr);
            skip_unavailable(format!("{engine} does not work: {}", error.trim()));
        }
        Ok(Self { engine, tag })
    }

    /// Containers of this image, in the default network.
    pub(super) fn spec(&self) -> HostSpec {
        HostSpec::new(format!("{}:{}", self.engine, self.tag))
    }

    /// Containers of this image without a network, which start faster.
    pub(super) fn offline_spec(&self) -> HostSpec {
        self.spec().args(["--network=none"])
    }

    pub(super) fn host(&self) -> Host {
        self.spec().to_host()
    }

    pub(super) fn offline_host(&self) -> Host {
        self.offline_spec().to_host()
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        // No failure of this cleanup should fail the test.
        let _ = Command::new(self.engine)
            .args(["rmi", "--force", &self.tag])
            .stdout(Stdio::null())
            .status();
    }
}

/// Runs a command of Docker that must succeed, and returns its output.
#[track_caller]
pub(super) fn docker(args: &[&str]) -> String {
    let ran = run(command("docker").args(args)).passed();
    ran.stdout.trim().to_owned()
}

/// The names of the Docker containers that match a filter, in any state. The newest comes first.
pub(super) fn containers(filter: &str) -> String {
    docker(&["ps", "--all", "--filter", filter, "--format={{.Names}}"])
}

/// A unique label, by which a test finds its containers.
pub(super) struct Label(String);

impl Label {
    pub(super) fn new() -> Self {
        Self(peer::random_name("case"))
    }

    /// The argument that gives a container this label.
    pub(super) fn flag(&self) -> String {
        format!("--label={}", self.0)
    }

    pub(super) fn filter(&self) -> String {
        format!("label={}", self.0)
    }

    /// The names of the Docker containers with this label.
    pub(super) fn containers(&self) -> String {
        containers(&self.filter())
    }
}
