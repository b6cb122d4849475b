//! The hosts on which peers run.

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

#[cfg(hosts)]
use peer_base::util::setting;

use super::Exec;

/// The environment variable that sets the default for [`Host::timeout`].
#[cfg(hosts)]
const TIMEOUT: &str = "PEER_HOST_TIMEOUT";

/// A host on which a peer runs instead of this machine: an `ssh` server, a container, or a batch job. Needs the feature
/// `hosts`.
///
/// Nothing needs to be installed on the host, because the origin copies its own executable there. `args`, `env`,
/// `own_dir`, `pause`, `kill`, `restart` and reports about leaked processes all work as they do locally. All descendant
/// processes of the peer end when the test ends, when the origin dies, or when the connection to the host is lost.
///
/// The origin reaches the host through a *launcher*: `ssh`, `docker`, `podman`, `srun` or `kubectl`. The launcher must
/// be installed on this machine. Its usual configuration applies, such as an SSH agent or a Kubernetes context.
///
/// The closest options in OTP are `exec` and `post_process_args`.
///
/// ```no_run
/// use peer::prelude::*;
/// #[remote]
/// fn host() -> Option<String> { std::fs::read_to_string("/etc/hostname").ok() }
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer = peer::start(StartOptions::new().on(Host::ssh("admin@db1.test"))).await?;
/// println!("{:?}", peer.call(host, ()).await?);
/// # peer.stop().await?; Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[must_use = "a host has no effect until it is passed to the option `on` of a peer"]
pub struct Host {
    pub(crate) launcher: Launcher,
    /// Extra launcher arguments that the user has given.
    pub(crate) args: Vec<OsString>,
    timeout: Option<Duration>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Launcher {
    /// No launcher: the peer runs on this machine.
    Here,
    /// The next host listed in `PEER_PLACEMENT`.
    Placed,
    Ssh(OsString),
    /// `docker` or `podman`, and the image.
    Container(&'static str, OsString),
    Srun,
    /// The name of a running pod.
    Kubectl(OsString),
    /// The path of a pod manifest.
    PodTemplate(OsString),
    Command(Exec),
}

impl Host {
    fn new(launcher: Launcher) -> Self {
        Self { launcher, args: Vec::new(), timeout: None }
    }

    /// This machine. The peer runs here even if `PEER_PLACEMENT` would place it elsewhere.
    pub fn here() -> Self {
        Self::new(Launcher::Here)
    }

    /// The next host listed in `PEER_PLACEMENT`, or this machine if that variable is not set. A peer with the option
    /// `exec` or `program` ignores `PEER_PLACEMENT` unless you pass `Host::placed()` to its option `on`.
    pub fn placed() -> Self {
        Self::new(Launcher::Placed)
    }

    /// A host that `ssh` reaches without a prompt: `"db1"`, `"admin@db1.test"`, or a `Host` of `~/.ssh/config`.
    ///
    /// All peers of this process on the same host share one connection.
    pub fn ssh(destination: impl Into<OsString>) -> Self {
        Self::new(Launcher::Ssh(destination.into()))
    }

    /// Runs each peer in a new Docker container created from `image`. The container lives until the test ends, so it
    /// survives a restart of the peer.
    pub fn docker(image: impl Into<OsString>) -> Self {
        Self::new(Launcher::Container("docker", image.into()))
    }

    /// A new Podman container of `image` for each peer, as with [`docker`](Self::docker).
    pub fn podman(image: impl Into<OsString>) -> Self {
        Self::new(Launcher::Container("podman", image.into()))
    }

    /// Runs each peer in a new Slurm job step. `args` are passed to `srun`, for example `["--partition=test"]`.
    pub fn srun<I: IntoIterator<Item: Into<OsString>>>(args: I) -> Self {
        Self::new(Launcher::Srun).args(args)
    }

    /// A Kubernetes pod. `pod` is either the name of a running pod, which its peers share, or a *template*: the path of
    /// a manifest that ends with `.yaml`, `.yml` or `.json`. With a template, each peer gets a new pod, which lives
    /// until the test ends.
    ///
    /// Only the extension marks a template: `Host::kubectl("manifests/db")` names a pod, even if a file with that path
    /// exists.
    ///
    /// The image needs `sh` and the usual commands, such as `head`. BusyBox is enough.
    pub fn kubectl(pod: impl Into<OsString>) -> Self {
        let pod = pod.into();
        let is_template = matches!(Path::new(&pod).extension().and_then(OsStr::to_str), Some("yaml" | "yml" | "json"));
        Self::new(if is_template { Launcher::PodTemplate(pod) } else { Launcher::Kubectl(pod) })
    }

    /// Reaches the host through a custom launcher, which can be any program that runs a command on another host. Pass
    /// the program and its leading arguments, such as `("lxc", ["exec", "db1", "--"])`. The program must forward
    /// standard input and output unchanged.
    pub fn command(command: impl Into<Exec>) -> Self {
        Self::new(Launcher::Command(command.into()))
    }

    /// Adds arguments for the launcher, such as `["-p", "2222"]` for `ssh`, or `["--network", "lab"]` for `docker`.
    pub fn args<I: IntoIterator<Item: Into<OsString>>>(mut self, args: I) -> Self {
        self.args.extend(args.into_iter().map(Into::into));
        self
    }

    /// Sets how long a start waits for the host to become available. This includes logging in, pulling an image, and
    /// waiting in a job queue. Default: the value of `PEER_HOST_TIMEOUT`, or 50 s. The test's time limit (`timetrap`)
    /// must be longer.
    ///
    /// ```
    /// use peer::prelude::*;
    /// let queued = Host::srun(["--partition=gpu"]).timeout(Duration::from_secs(30 * 60));
    /// ```
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Returns a copy of this host with the extra arguments and the time-out of `placed`. Used when this host, an entry
    /// of `PEER_PLACEMENT`, replaces the placeholder `Host::placed()`. `placed` is that placeholder.
    pub(crate) fn in_place_of(&self, placed: &Self) -> Self {
        Self { timeout: placed.timeout, ..self.clone() }.args(&placed.args)
    }

    /// The program that connects to the host.
    pub(crate) fn program(&self) -> &OsStr {
        match &self.launcher {
            Launcher::Here | Launcher::Placed => OsStr::new(""),
            Launcher::Ssh(_) => OsStr::new("ssh"),
            Launcher::Container(engine, _) => OsStr::new(engine),
            Launcher::Srun => OsStr::new("srun"),
            Launcher::Kubectl(_) | Launcher::PodTemplate(_) => OsStr::new("kubectl"),
            Launcher::Command(command) => command.program.as_os_str(),
        }
    }

    pub(crate) fn is_container(&self) -> bool {
        matches!(self.launcher, Launcher::Container(..))
    }
}

// These methods are needed only by the code that connects to other hosts.
#[cfg(hosts)]
impl Host {
    pub(crate) fn timeout_of_variable() -> Result<Option<Duration>, String> {
        setting::variable(TIMEOUT, setting::duration)
    }

    /// The time-out that the user has set, directly or with `PEER_HOST_TIMEOUT`. An invalid value of the variable is
    /// ignored here, because the start has already rejected it.
    pub(crate) fn chosen_timeout(&self) -> Option<Duration> {
        self.timeout.or_else(|| Self::timeout_of_variable().ok()?)
    }

    /// Whether each peer has a host of its own.
    pub(crate) fn is_per_peer(&self) -> bool {
        matches!(self.launcher, Launcher::Container(..) | Launcher::Srun | Launcher::PodTemplate(_))
    }
}

/// Parses a host list such as `ssh:db1,db2`. An entry without a kind prefix inherits the kind of the previous entry.
pub(crate) fn hosts(list: &str) -> Result<Vec<Host>, InvalidHost> {
    let mut kind = "";
    let mut hosts = Vec::new();
    for item in list.split(',').map(str::trim) {
        let (of, name) = match item.split_once(':') {
            Some((of, name)) if is_kind(of) => (of, name),
            None if is_kind(item) => (item, ""),
            _ => (kind, item),
        };
        hosts.push(format!("{of}:{name}").parse()?);
        kind = of;
    }
    Ok(hosts)
}

fn is_kind(word: &str) -> bool {
    ["here", "ssh", "docker", "podman", "srun", "kubectl"].iter().any(|kind| kind.eq_ignore_ascii_case(word.trim()))
}

/// The error returned when a string cannot be parsed as a [`Host`].
///
/// ```
/// let error: peer::InvalidHost = "db1".parse::<peer::Host>().unwrap_err();
/// assert!(error.to_string().contains("`ssh:NAME`"));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a valid host: write `ssh:NAME`, `docker:IMAGE`, `podman:IMAGE`, `srun`, `kubectl:POD`, or `here` for this machine"
)]
pub struct InvalidHost(String);

/// Parses a host as `Display` formats it, for example `ssh:admin@db1`, `docker:debian:stable-slim`, `srun` or `here`.
/// This format cannot express launcher arguments.
///
/// ```
/// assert_eq!("ssh:db1".parse(), Ok(peer::Host::ssh("db1")));
/// assert_eq!("SSH:Db1".parse(), Ok(peer::Host::ssh("Db1")));
/// ```
impl FromStr for Host {
    type Err = InvalidHost;

    fn from_str(text: &str) -> Result<Self, InvalidHost> {
        let (kind, name) = text.split_once(':').unwrap_or((text, ""));
        match (&*kind.trim().to_ascii_lowercase(), name.trim()) {
            ("here", "") => Ok(Self::here()),
            ("srun", "") => Ok(Self::new(Launcher::Srun)),
            ("ssh", name) if !name.is_empty() => Ok(Self::ssh(name)),
            ("docker", image) if !image.is_empty() => Ok(Self::docker(image)),
            ("podman", image) if !image.is_empty() => Ok(Self::podman(image)),
            ("kubectl", pod) if !pod.is_empty() => Ok(Self::kubectl(pod)),
            _ => Err(InvalidHost(text.trim_matches(':').to_owned())),
        }
    }
}

/// Shows the host as `PEER_PLACEMENT` names it: `ssh:db1`.
impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = |f: &mut fmt::Formatter<'_>, kind: &str, name: &OsStr| write!(f, "{kind}:{}", name.display());
        match &self.launcher {
            Launcher::Here => f.write_str("here"),
            Launcher::Placed => f.write_str("placed"),
            Launcher::Ssh(destination) => named(f, "ssh", destination),
            Launcher::Container(engine, image) => named(f, engine, image),
            Launcher::Srun => f.write_str("srun"),
            Launcher::Kubectl(pod) | Launcher::PodTemplate(pod) => named(f, "kubectl", pod),
            Launcher::Command(command) => command.fmt(f),
        }
    }
}
