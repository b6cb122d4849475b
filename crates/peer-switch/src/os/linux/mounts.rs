//! The files that peers in a test network see in place of the machine's: host names and network
//! interfaces.
//!
//! Each function changes the mount namespace of this process.

use std::path::Path;
use std::{fs, io};

use rustix::mount::{MountFlags, UnmountFlags, mount, mount_bind, unmount};

/// The directory of the socket through which glibc asks nscd.
const NSCD: &str = "/var/run/nscd";

/// Makes host names resolve. `names` has the format of `/etc/hosts`.
pub(super) fn add_names(names: &str) -> io::Result<()> {
    // The new files need a directory only until they are mounted, and `/dev` always exists.
    mount("peer", "/dev", "tmpfs", MountFlags::empty(), None)?;
    cover("hosts", |known| format!("{names}{known}"))?;
    // Daemons such as systemd-resolved and nscd run outside the network, and would answer that the
    // names do not exist.
    cover("nsswitch.conf", with_hosts_file_first)?;
    if Path::new(NSCD).is_dir() {
        mount("peer", NSCD, "tmpfs", MountFlags::RDONLY, None)?;
    }
    Ok(unmount("/dev", UnmountFlags::DETACH)?)
}

/// Mounts an edited copy over a file in `/etc`.
fn cover(name: &str, edit: impl FnOnce(&str) -> String) -> io::Result<()> {
    let (original, copy) = (format!("/etc/{name}"), format!("/dev/{name}"));
    // A minimal container may lack the file. Numeric addresses still work without it.
    let Ok(bytes) = fs::read(&original) else {
        return Ok(());
    };
    fs::write(&copy, edit(&String::from_utf8_lossy(&bytes)))?;
    Ok(mount_bind(copy, original)?)
}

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
    if mount("peer", "/sys/class/net", "sysfs", MountFlags::RDONLY, None).is_ok() {
        mount_bind(
            "/sys/class/net/devices/virtual/net",
            "/sys/devices/virtual/net",
        )?;
        mount_bind("/sys/class/net/class/net", "/sys/class/net")?;
    }
    Ok(())
}
