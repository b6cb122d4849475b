//! Runs the commands of cargo that build nothing, and reads the metadata of the workspace.

use std::io::Read;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{LazyLock, mpsc};
use std::time::Duration;

use peer_base::util::threads;
use serde::Deserialize;

use super::directories::path_in;

/// How long a command may take if a report or an error waits for it.
const FOR_REPORT: Duration = Duration::from_secs(10);

/// How long a command may take before a build. It may have to wait for the lock of another cargo.
pub(super) const FOR_BUILD: Duration = Duration::from_secs(600);

pub(super) const METADATA: [&str; 4] = ["metadata", "--no-deps", "--offline", "--format-version=1"];

#[derive(Deserialize)]
pub(super) struct Package {
    pub(super) name: String,
    pub(super) targets: Vec<Target>,
}

#[derive(Deserialize)]
pub(super) struct Target {
    pub(super) kind: Vec<String>,
    pub(super) name: String,
    pub(super) src_path: String,
    #[serde(default, rename = "required-features")]
    pub(super) required_features: Vec<String>,
}

impl Package {
    pub(super) fn binary(&self, name: &str) -> Option<&Target> {
        self.targets
            .iter()
            .find(|target| target.name == name && target.kind == ["bin"])
    }

    pub(super) fn examples(&self) -> impl Iterator<Item = &Target> {
        self.targets
            .iter()
            .filter(|target| target.kind == ["example"])
    }
}

/// Returns the members of the workspace, or `None` if `json` is not the output of `cargo metadata`.
pub(super) fn members(json: &[u8]) -> Option<Vec<Package>> {
    #[derive(Deserialize)]
    struct Metadata {
        packages: Vec<Package>,
    }
    Some(
        serde_json_core::from_slice::<Metadata>(json)
            .ok()?
            .0
            .packages,
    )
}

/// Returns the file name of `program` if a binary of the workspace has that name. This runs cargo,
/// so it is only for failures.
pub(crate) fn workspace_binary(program: &str) -> Option<&str> {
    static MEMBERS: LazyLock<Option<Vec<Package>>> = LazyLock::new(|| members(&metadata()?));
    let name = Path::new(program).file_name()?.to_str()?;
    MEMBERS
        .as_ref()?
        .iter()
        .any(|member| member.binary(name).is_some())
        .then_some(name)
}

/// Runs `cargo metadata` for the package that is being tested.
pub(super) fn metadata() -> Option<Vec<u8>> {
    let mut cargo = cargo(&path_in("CARGO_MANIFEST_DIR")?);
    output(cargo.args(METADATA), FOR_REPORT).map(String::into_bytes)
}

pub(super) fn cargo(directory: &Path) -> Command {
    let mut cargo = Command::new(path_in("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(directory);
    cargo
}

/// Returns the standard output of cargo, which is empty if the command fails.
pub(super) fn output(cargo: &mut Command, limit: Duration) -> Option<String> {
    let mut cargo = cargo
        .env("CARGO_TERM_COLOR", "never")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .ok()?;
    let (mut output, (sender, receiver)) = (cargo.stdout.take()?, mpsc::channel());
    // Without the thread, the channel closes at once.
    let _ = threads::spawn("peer-metadata", move || {
        let mut text = String::new();
        // The send fails only after the deadline.
        let _ = sender.send(output.read_to_string(&mut text).map(|_| text));
    });
    let text = receiver.recv_timeout(limit);
    // A wrapper of cargo may close its output and stay. The process is signalled only while it is
    // our child, since the test may have reaped it. Both calls fail only in that case.
    if matches!(cargo.try_wait(), Ok(None)) {
        let _ = cargo.kill();
        let _ = cargo.wait();
    }
    text.ok()?.ok()
}
