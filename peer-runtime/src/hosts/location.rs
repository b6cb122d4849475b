//! Determines from the start options on which host a peer will run. This is the `host` in the full
//! name `name@host`. It is not always known before the peer starts.

use std::borrow::Cow;
use std::ffi::OsString;
use std::fmt;

use peer_base::util::name;

use super::placement;
use crate::options::resolved::ResolvedOptions;
use crate::options::{Exec, Host, Launcher};

/// The flags of `ssh` that take a value.
const SSH_FLAGS_WITH_VALUE: &str = "BbcDEeFIiJLlmOoPpQRSWw";

/// A host other than this machine. Peers at different locations may have the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HostLocation {
    /// The host with this name.
    Named(String),
    /// The host that a launcher, such as `ssh`, connects to. The host's name is unknown until the
    /// node reports it.
    BehindLauncher {
        /// The name to display: the destination for `ssh`, and otherwise the name of the launcher.
        shown: String,
        /// The launcher with its arguments.
        command: String,
    },
}

impl HostLocation {
    /// Returns the location that the options specify, or `None` for this machine.
    ///
    /// A host chosen by `PEER_PLACEMENT` also gives `None`. Otherwise that variable would change
    /// which peer names a test can use.
    pub(crate) fn from_options(options: &ResolvedOptions) -> Option<Self> {
        options
            .given
            .host
            .as_deref()
            .and_then(Self::from_host_name)
            .or_else(|| match &options.on {
                Some(host) if placement::may_be_placed(host) => None,
                Some(host) => Some(Self::from_host(host)),
                None => Self::from_exec_prefix(options.exec.as_ref()?),
            })
    }

    fn from_host_name(host: &str) -> Option<Self> {
        let is_here = host == "localhost"
            || host == name::short_host_name()
            || host == name::full_host_name();
        (!is_here).then(|| Self::Named(host.to_owned()))
    }

    fn from_host(host: &Host) -> Self {
        let shown = match &host.launcher {
            Launcher::Ssh(destination) => without_user(&destination.to_string_lossy()),
            _ => name::from_program_path(host.launcher_program().as_ref()),
        };
        let named = host
            .is_container()
            .then(|| location_from_hostname_flag(&to_lossy_strings(&host.args)))
            .flatten();
        named.unwrap_or_else(|| Self::BehindLauncher {
            shown,
            command: format!("{:?} {:?}", host.launcher, host.args),
        })
    }

    /// Returns the location that the option `exec` leads to, if its command begins with a launcher.
    pub(crate) fn from_exec_prefix(exec: &Exec) -> Option<Self> {
        let (launcher, words) = (exec.launcher()?, to_lossy_strings(&exec.args));
        let behind = |shown, words: &[Cow<'_, str>]| Self::BehindLauncher {
            shown,
            command: format!("{launcher} {words:?}"),
        };
        let known = match launcher {
            "docker" | "podman" => location_from_hostname_flag(&words),
            "ssh" => ssh_destination_index(&words)
                .map(|at| behind(without_user(&words[at]), &words[..=at])),
            _ => None,
        };
        Some(known.unwrap_or_else(|| behind(launcher.to_owned(), &words)))
    }

    pub(crate) fn is_named(&self) -> bool {
        matches!(self, Self::Named(_))
    }

    /// Combines `name` with this location into a name that is unique across locations.
    pub(crate) fn qualify(&self, name: &str) -> String {
        let (Self::Named(host) | Self::BehindLauncher { command: host, .. }) = self;
        format!("{name}@{host}")
    }
}

impl fmt::Display for HostLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Named(shown) | Self::BehindLauncher { shown, .. }) = self;
        f.write_str(shown)
    }
}

fn to_lossy_strings(args: &[OsString]) -> Vec<Cow<'_, str>> {
    args.iter().map(|arg| arg.to_string_lossy()).collect()
}

fn without_user(destination: &str) -> String {
    destination
        .rsplit('@')
        .next()
        .unwrap_or_default()
        .to_owned()
}

/// Returns the host name that the arguments of `docker run` set. Only the first such flag counts,
/// because a later `-h` may be an argument of the program in the container.
fn location_from_hostname_flag(words: &[Cow<'_, str>]) -> Option<HostLocation> {
    let value = |at: usize| match &*words[at] {
        "-h" | "--hostname" => words.get(at + 1).map(|value| &**value),
        word => word
            .strip_prefix("--hostname=")
            .or_else(|| word.strip_prefix("-h=")),
    };
    (0..words.len())
        .find_map(value)
        .and_then(HostLocation::from_host_name)
}

/// The index of the destination in the arguments of `ssh`.
fn ssh_destination_index(words: &[Cow<'_, str>]) -> Option<usize> {
    let mut at = 0;
    while let Some(flags) = words.get(at)?.strip_prefix('-') {
        // Skip the flag and its value. The value is either in the same argument as the flag, or in
        // the next argument.
        at += 1 + usize::from(
            flags
                .find(|flag| SSH_FLAGS_WITH_VALUE.contains(flag))
                .is_some_and(|flag| flag + 1 == flags.len()),
        );
    }
    Some(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn behind(line: &str) -> Option<HostLocation> {
        let mut words = line.split(' ');
        HostLocation::from_exec_prefix(&(words.next().unwrap(), words).into())
    }

    #[test]
    fn a_prefix_tells_its_host() {
        for line in [
            "docker run -h one -i lambda -h x",
            "podman run --hostname=one a",
            "docker run --hostname one b",
        ] {
            assert_eq!(
                behind(line),
                Some(HostLocation::Named("one".to_owned())),
                "{line}"
            );
        }
        assert_eq!(
            behind("ssh -4p 22 -oA=b -T me@db1 erl")
                .unwrap()
                .to_string(),
            "db1"
        );
        assert_eq!(behind("ssh db1 v1"), behind("ssh db1 v2"));
        assert_ne!(
            behind("ssh -p 1 localhost erl"),
            behind("ssh -p 2 localhost erl")
        );
        assert_ne!(
            behind("kubectl exec a -- erl"),
            behind("kubectl exec b -- erl")
        );
        assert_eq!(
            (
                behind("ssh -p").unwrap().to_string(),
                behind("env -h one erl")
            ),
            ("ssh".to_owned(), None)
        );
    }
}
