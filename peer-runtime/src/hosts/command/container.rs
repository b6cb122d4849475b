//! The arguments of `docker run` and `podman run`.
//!
//! By default, containers stay in the engine's default network and reach each other by IP address,
//! so no network is created that could leak.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use peer_node::diag::error::Error;

use super::flags;
use crate::hosts::wire::{FALLBACK_TEMP_DIR, PORTABLE_RELAY_FLAG};
use crate::options::Host;
use crate::os;
use crate::os::loader::{EXECUTABLE, LOADER, PORTABLE_SUFFIX};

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
    name: &str,
    peer: &str,
) -> Vec<OsString> {
    let mut args: Vec<OsString> = ["run", "--interactive", "--rm", "--log-driver=none"]
        .map(Into::into)
        .into();
    args.extend([
        format!("--label=peer={peer}").into(),
        format!("--name={name}").into(),
    ]);
    // Do not set a host name if the container shares its network or host name with another
    // container, because Docker or Podman would reject it.
    let joins = flags::values(host, &["--network", "--net"])
        .iter()
        .any(|network| network.starts_with("container:"));
    if !joins && !flags::has_any(host, &["--uts", "--pod"]) {
        // Use the container's name as its host name, since container networks resolve container
        // names. A host name is limited to 63 bytes.
        let chosen = flags::values(host, &["--name"])
            .pop()
            .filter(|chosen| chosen.len() < 64);
        args.push(format!("--hostname={}", chosen.unwrap_or(name)).into());
    }
    // The user's arguments override the defaults above, because the last value of a flag wins.
    args.extend(host.args.iter().cloned());
    args.push(format!("--label=peer.host={name}").into());
    args.push(format!("--tmpfs={FALLBACK_TEMP_DIR}:exec,mode=1777").into());
    args.push(mount_flag(
        folder,
        Path::new("/sys/fs/selinux/enforce").exists(),
    ));
    let executable = format!("{PORTABLE_SUFFIX}/{EXECUTABLE}");
    if os::loaded_libraries().is_empty() {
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

fn mount_flag(folder: &Path, has_selinux: bool) -> OsString {
    let (before, after) = match has_selinux {
        // Use `--volume`, because Docker relabels files for SELinux only with that flag.
        true => ("--volume=".to_owned(), format!(":{PORTABLE_SUFFIX}:ro,z")),
        // Without SELinux, use `--mount`, which gives a clear error if the daemon cannot see the
        // folder. The path is quoted because it may contain commas, which separate the fields of
        // this flag.
        false => (
            format!("--mount=type=bind,readonly,target={PORTABLE_SUFFIX},\"source="),
            "\"".to_owned(),
        ),
    };
    [before.as_ref(), folder.as_os_str(), after.as_ref()]
        .into_iter()
        .collect()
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
