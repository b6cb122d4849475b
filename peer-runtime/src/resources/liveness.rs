//! Identifies processes and machines, so that a later run can tell whether the owner of a file
//! still runs.
//!
//! A pid shows that only in the same process table. A lock on a directory shows it in all
//! containers of a machine, but a network file system does not pass it on to other machines.

use peer_base::util::name;

use crate::os::boot_id;
use crate::os::processes::{self, ProcessTableEntry};

/// Returns a name that is equal for the processes that see the same pids. It includes the pid
/// namespace, because a container may have the host name of its machine.
pub(super) fn process_table_name() -> String {
    let host = name::short_host_name();
    match processes::pid_namespace() {
        Some(namespace) => format!("{host}:{namespace:x}"),
        None => host,
    }
}

/// Returns `<pid>-<start time>`, which differs from the identity of a later process with the same
/// pid. The start time is 0 if the process is not running.
pub(super) fn process_identity(pid: u32) -> String {
    let start_time = match ProcessTableEntry::read(pid) {
        Some(process) if !process.has_ended() => process.start_time,
        _ => 0,
    };
    format!("{pid}-{start_time}")
}

/// Whether the process with this [`process_identity`] still runs.
pub(super) fn is_running(identity: &str) -> bool {
    let Some((pid, start_time)) = identity.split_once('-') else {
        return false;
    };
    // The identity of a process that had already ended would match as long as its pid is unused.
    if start_time == "0" {
        return false;
    }
    pid.parse()
        .is_ok_and(|pid| process_identity(pid) == identity)
}

/// Returns `<host name>/<boot id>`. The boot id is empty on a system that has none.
pub(super) fn machine_identity() -> String {
    let boot = boot_id().unwrap_or_default();
    format!("{}/{boot}", name::short_host_name())
}

/// Whether a [`machine_identity`] is that of this machine. A container has its own host name but
/// the boot id of its machine, and a restarted machine keeps only its host name.
pub(super) fn is_this_machine(identity: &str) -> bool {
    identity.split_once('/').is_some_and(|(host, boot)| {
        host == name::short_host_name() || boot_id().is_some_and(|own| own == boot)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_known_by_its_start() {
        let identity = process_identity(std::process::id());
        assert!(
            is_running(&identity)
                && !is_running(&format!("{identity}1"))
                && !is_running(&process_identity(u32::MAX))
        );
    }

    #[test]
    fn a_machine_is_known_by_its_host_name_or_its_boot() {
        assert!(is_this_machine(&machine_identity()));
        assert!(is_this_machine(&format!(
            "{}/earlier",
            name::short_host_name()
        )));
        if let Some(boot) = boot_id() {
            assert!(is_this_machine(&format!("a container/{boot}")));
        }
        for other in ["another host/other", "another host/", ""] {
            assert!(!is_this_machine(other), "{other}");
        }
    }
}
