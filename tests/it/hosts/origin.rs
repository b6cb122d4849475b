//! A test process that starts one node on a host, and waits to be killed.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use support::hosts::{HostSpec, NODE_HAS_STARTED};
use support::{Harness, Ran, descendants};

use super::subjects::direct_subject_on;

pub(super) struct Origin(Child);

impl Origin {
    /// Returns at once, while the node is still starting.
    pub(super) fn spawn(host: &HostSpec) -> peer::Result<Self> {
        Self::spawn_from(&Harness::Main.executable(), host)
    }

    /// Like [`Self::spawn`], with a copy of the subjects' executable.
    pub(super) fn spawn_from(executable: &Path, host: &HostSpec) -> peer::Result<Self> {
        let child = direct_subject_on(executable, host, "origin::starts_a_node_and_waits")
            .arg("--nocapture")
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        Ok(Self(child))
    }

    /// Returns when the node has started.
    pub(super) fn start(host: &HostSpec) -> peer::Result<Self> {
        let mut origin = Self::spawn(host)?;
        origin.wait_for_node();
        Ok(origin)
    }

    /// The time limit of the subject ends this wait.
    pub(super) fn wait_for_node(&mut self) {
        let mut output = BufReader::new(self.0.stdout.as_mut().unwrap());
        let mut text = String::new();
        while !text.contains(NODE_HAS_STARTED) {
            let length = output.read_line(&mut text).unwrap();
            assert_ne!(length, 0, "no node has started:\n{text}");
        }
    }

    /// Kills the descendants that run this program, and returns their number.
    pub(super) fn kill_clients(&self, program: &str) -> usize {
        let mut clients = descendants(self.0.id());
        clients.retain(|pid| {
            let name = std::fs::read_to_string(format!("/proc/{pid}/comm"));
            name.is_ok_and(|name| name.trim() == program)
        });
        for client in &clients {
            signal_if_alive(*client, Signal::KILL);
        }
        clients.len()
    }

    /// Kills the origin. This also waits for the cleanup of the host, because the guard that does
    /// it holds the origin's standard error.
    pub(super) fn kill(mut self) -> Ran {
        self.0.kill().unwrap();
        Ran::new(&self.0.wait_with_output().unwrap())
    }
}

pub(super) fn signal_if_alive(pid: u32, signal: Signal) {
    // This fails if the process has ended.
    let _ = kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), signal);
}
