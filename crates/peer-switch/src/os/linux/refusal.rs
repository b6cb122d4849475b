//! Error messages that tell the user what to do when the kernel refuses to create a test network.

use std::io;
use std::path::Path;

use peer_base::os::procfs::{ProcDir, sysctl};
use rustix::io::Errno;
use rustix::thread::{CapabilitySet, capabilities};

const UBUNTU: &str = "run `sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0`";
const DOCKER: &str = "start the container with `--security-opt seccomp=unconfined --security-opt \
                      apparmor=unconfined` (on GitLab, set both values as `security_opt` in the \
                      runner's config.toml)";
const SETFCAP: &str = "root needs the capability CAP_SETFCAP for this; run the test as another \
                       user, or grant the capability, in Docker with `--cap-add SETFCAP`";
const NO_FILTER: &str = "set PEER_NET_FILTER=off to run without the filter";

/// Returns a function that describes an error in one `step` of namespace setup. If the kernel
/// refused the step, the error has the kind `Unsupported` and suggests a fix.
pub(super) fn of_namespaces(step: &'static str) -> impl Fn(io::Error) -> io::Error {
    move |error| {
        let is = |name, value| sysctl(&format!("kernel/{name}")).is_ok_and(|it| it == value);
        let is_container = ["/.dockerenv", "/run/.containerenv"]
            .iter()
            .any(|mark| Path::new(mark).exists());
        let fix = match Errno::from_io_error(&error) {
            Some(Errno::PERM | Errno::ACCESS | Errno::NOSYS) => {
                match is("apparmor_restrict_unprivileged_userns", "1") {
                    true if is_container => &format!("{DOCKER}, and on its host {UBUNTU}"),
                    true => UBUNTU,
                    false if is_container => DOCKER,
                    false if is("unprivileged_userns_clone", "0") => {
                        "run `sudo sysctl -w kernel.unprivileged_userns_clone=1`"
                    }
                    false => &format!("on Ubuntu, {UBUNTU}; in Docker, {DOCKER}"),
                }
            }
            Some(Errno::NOSPC) => {
                "run `sudo sysctl -w user.max_user_namespaces=15000 user.max_net_namespaces=15000 \
                 user.max_mnt_namespaces=15000`"
            }
            Some(Errno::OPNOTSUPP | Errno::AFNOSUPPORT) => "run `sudo modprobe -a veth af_packet`",
            Some(Errno::INVAL) if ProcDir::Own.threads().count() > 1 => {
                "disable anything that starts a thread before `main`, such as jemalloc's \
                 `background_thread`"
            }
            _ => return io::Error::other(format!("cannot {step}: {error}")),
        };
        io::Error::new(
            io::ErrorKind::Unsupported,
            format!("cannot {step}: {error}\nhelp: {fix}"),
        )
    }
}

/// Returns a function that describes a failure to map this process's ids into a new user namespace.
/// Call this before entering the namespace, in which the process has all capabilities.
pub(super) fn of_id_map() -> impl Fn(io::Error) -> io::Error {
    let lacks_setfcap = rustix::process::geteuid().is_root()
        && capabilities(None).is_ok_and(|sets| !sets.effective.contains(CapabilitySet::SETFCAP));
    move |error| match Errno::from_io_error(&error) {
        Some(Errno::PERM) if lacks_setfcap => io::Error::new(
            io::ErrorKind::Unsupported,
            format!("cannot create a user namespace: {error}\nhelp: {SETFCAP}"),
        ),
        _ => of_namespaces("create a user namespace")(error),
    }
}

/// Describes a failure to install the seccomp filter, and suggests a fix.
pub(super) fn of_filter(error: &io::Error) -> io::Error {
    let fix = match Errno::from_io_error(error) {
        Some(Errno::BUSY) => {
            "another program supervises this process, as WSL does with `networkingMode=mirrored`;"
        }
        _ => &format!("in Docker, {DOCKER}; or"),
    };
    io::Error::other(format!(
        "cannot install the seccomp filter for the test's sockets: {error}\nhelp: {fix} {NO_FILTER}"
    ))
}
