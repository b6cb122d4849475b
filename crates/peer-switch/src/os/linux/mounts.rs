//! The files that peers in a test network see in place of the machine's: host names and network
//! interfaces.
//!
//! Each function changes the mount namespace of this process.

use std::path::Path;
use std::{fs, io};

use rustix::mount::{MountFlags, UnmountFlags, mount, mount_bind, unmount};

/// The directory of the socket through which glibc asks nscd.
const NSCD_DIRECTORY: &str = "/var/run/nscd";

/// Makes host names resolve. `entries` has the format of `/etc/hosts`.
pub(super) fn add_host_names(entries: &str) -> io::Result<()> {
    // The new files need a directory only until they are mounted, and `/dev` always exists.
    mount("peer", "/dev", "tmpfs", MountFlags::empty(), None)?;
    mount_edited_copy("hosts", |original| format!("{entries}{original}"))?;

    // Daemons such as systemd-resolved and nscd run outside the network, and would answer that the
    // names do not exist.
    mount_edited_copy("nsswitch.conf", with_hosts_file_first)?;
    if Path::new(NSCD_DIRECTORY).is_dir() {
        mount("peer", NSCD_DIRECTORY, "tmpfs", MountFlags::RDONLY, None)?;
    }

    unmount("/dev", UnmountFlags::DETACH)?;
    Ok(())
}

/// Mounts an edited copy over a file in `/etc`.
fn mount_edited_copy(name: &str, edit: impl FnOnce(&str) -> String) -> io::Result<()> {
    let original = format!("/etc/{name}");
    // A minimal container may lack the file. Numeric addresses still work without it.
    let Ok(bytes) = fs::read(&original) else {
        return Ok(());
    };

    let copy = format!("/dev/{name}");
    fs::write(&copy, edit(&String::from_utf8_lossy(&bytes)))?;
    mount_bind(copy, original)?;
    Ok(())
}

/// Edits the text of `nsswitch.conf`, so that glibc looks up host names in `/etc/hosts` first.
fn with_hosts_file_first(nsswitch: &str) -> String {
    let edit = |line: &str| match line.trim_start().strip_prefix("hosts:") {
        Some(services) if !services.trim_start().starts_with("files") => {
            format!("hosts: files {services}\n")
        }
        _ => format!("{line}\n"),
    };
    nsswitch.lines().map(edit).collect()
}

/// Makes `/sys/class/net` list the interfaces of this process's network namespace. The rest of
/// `/sys` keeps its mounts, such as the cgroups from which servers read their limits.
pub(super) fn show_interfaces() -> io::Result<()> {
    // The kernel refuses a new sysfs in a container that hides parts of `/sys`. The network works
    // without it.
    let new_sysfs = mount("peer", "/sys/class/net", "sysfs", MountFlags::RDONLY, None);
    if new_sysfs.is_err() {
        return Ok(());
    }

    // The whole new sysfs is now at `/sys/class/net`. Mount its two directories of interfaces at
    // their usual paths. The second mount hides the rest of the new sysfs, so it comes last.
    mount_bind(
        "/sys/class/net/devices/virtual/net",
        "/sys/devices/virtual/net",
    )?;
    mount_bind("/sys/class/net/class/net", "/sys/class/net")?;
    Ok(())
}
