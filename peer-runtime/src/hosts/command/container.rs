//! The arguments of `docker run` and `podman run`.
//!
//! By default, containers stay in the engine's default network and reach each other by IP address,
//! so no network is created that could leak.
//!
//! Each container mounts the *portable copy*, a folder with this executable, its dynamic loader and
//! its libraries. The mount point is `PORTABLE_SUFFIX`.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use peer_node::diag::error::Error;

use super::{NewHostId, flags, random_host_name};
use crate::hosts::wire::{FALLBACK_TEMP_DIR, PORTABLE_RELAY_FLAG};
use crate::options::Host;
use crate::os;
use crate::os::loader::{EXECUTABLE, LOADER, PORTABLE_SUFFIX};

const MAX_HOST_NAME_BYTES: usize = 63;

pub(super) fn check_args(host: &Host) -> Result<(), Error> {
    flags::refuse(
        host,
        &["--entrypoint"],
        "the options `program` and `exec` choose what runs in the container",
    )?;
    flags::refuse(
        host,
        &["--detach", "-d", "-id", "-td", "-itd", "-tid"],
        "`peer` needs standard input and output as its connection to the container",
    )
}

/// Builds the arguments of the `run` command. `folder` contains the portable copy of this
/// executable.
pub(super) fn run_args(
    host: &Host,
    image: &OsStr,
    folder: &Path,
    id: &NewHostId,
    peer_name: &str,
) -> Vec<OsString> {
    let mut args: Vec<OsString> = ["run", "--interactive", "--rm", "--log-driver=none"]
        .map(Into::into)
        .into();
    args.extend([
        format!("--label=peer={peer_name}").into(),
        format!("--name={}", id.name).into(),
    ]);
    if let Some(host_name) = choose_host_name(host, id) {
        args.push(format!("--hostname={host_name}").into());
    }

    // The user's arguments override the defaults above, because the last value of a flag wins.
    args.extend(host.args.iter().cloned());

    args.push(format!("--label=peer.host={}", id.token).into());
    args.push(format!("--tmpfs={FALLBACK_TEMP_DIR}:exec,mode=1777").into());
    let has_selinux = Path::new("/sys/fs/selinux/enforce").exists();
    args.push(mount_flag(folder, has_selinux));

    let executable = format!("{PORTABLE_SUFFIX}/{EXECUTABLE}");
    let is_statically_linked = os::loaded_libraries().is_empty();
    if is_statically_linked {
        args.extend([format!("--entrypoint={executable}").into(), image.into()]);
    } else {
        // Pass the library path to the loader as an argument, because `--env` would overwrite the
        // image's own library path.
        args.extend([
            format!("--entrypoint={PORTABLE_SUFFIX}/{LOADER}").into(),
            image.into(),
        ]);
        args.extend(["--library-path", PORTABLE_SUFFIX, &executable].map(OsString::from));
    }
    args.push(PORTABLE_RELAY_FLAG.into());
    args
}

/// Returns the name that the user's arguments give to the container.
pub(super) fn given_name(host: &Host) -> Option<&str> {
    flags::values(host, &["--name"]).pop()
}

/// Returns the host name for a container, or `None` if it must not get one.
fn choose_host_name(host: &Host, id: &NewHostId) -> Option<String> {
    // Docker and Podman reject a host name if the container shares its network or its host name
    // with another container.
    let shares_network = flags::values(host, &["--network", "--net"])
        .iter()
        .any(|network| network.starts_with("container:"));
    if shares_network || flags::has_any(host, &["--uts", "--pod"]) {
        return None;
    }

    // Use the container's name as its host name, since container networks resolve container names.
    if id.name.len() <= MAX_HOST_NAME_BYTES {
        Some(id.name.clone())
    } else {
        Some(random_host_name())
    }
}

/// Returns the flag that mounts `folder` read-only in the container.
fn mount_flag(folder: &Path, has_selinux: bool) -> OsString {
    let mut flag = OsString::new();
    if has_selinux {
        // Use `--volume`, because Docker relabels files for SELinux only with that flag.
        flag.push("--volume=");
        flag.push(folder);
        flag.push(format!(":{PORTABLE_SUFFIX}:ro,z"));
    } else {
        // Without SELinux, use `--mount`, which gives a clear error if the daemon cannot see the
        // folder. The path is quoted because it may contain commas, which separate the fields of
        // this flag.
        flag.push(format!(
            "--mount=type=bind,readonly,target={PORTABLE_SUFFIX},\"source="
        ));
        flag.push(folder);
        flag.push("\"");
    }
    flag
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selinux_gets_a_shared_label() {
        assert_eq!(
            mount_flag(Path::new("/t/copy"), true),
            "--volume=/t/copy:/peer-portable:ro,z"
        );
    }
}
