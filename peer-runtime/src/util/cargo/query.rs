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
pub(super) const FOR_REPORT: Duration = Duration::from_secs(10);

/// How long a command may take before a build. It may have to wait for the lock of another cargo.
pub(super) const FOR_BUILD: Duration = Duration::from_secs(600);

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
}

impl Package {
    pub(super) fn has_binary(&self, name: &str) -> bool {
        self.targets
            .iter()
            .any(|target| target.name == name && target.kind == ["bin"])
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
    static MEMBERS: LazyLock<Option<Vec<Package>>> =
        LazyLock::new(|| members(&metadata(FOR_REPORT)?));
    let name = Path::new(program).file_name()?.to_str()?;
    MEMBERS
        .as_ref()?
        .iter()
        .any(|member| member.has_binary(name))
        .then_some(name)
}

/// Runs `cargo metadata` for the package that is being tested.
pub(super) fn metadata(limit: Duration) -> Option<Vec<u8>> {
    let args = ["metadata", "--no-deps", "--offline", "--format-version=1"];
    output(args, &path_in("CARGO_MANIFEST_DIR")?, limit).map(String::into_bytes)
}

/// Returns the standard output of cargo, which is empty if the command fails.
pub(super) fn output<'a>(
    args: impl IntoIterator<Item = &'a str>,
    directory: &Path,
    limit: Duration,
) -> Option<String> {
    let mut cargo = Command::new(path_in("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo
        .args(args)
        .env("CARGO_TERM_COLOR", "never")
        .current_dir(directory);
    let mut cargo = cargo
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
    // Both calls fail only if the test has already reaped the process.
    let _ = (text.is_err().then(|| cargo.kill()), cargo.wait());
    text.ok()?.ok()
}
