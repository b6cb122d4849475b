//! The hosts on which peers run.

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use super::Exec;

use peer_base::text::secrets;
#[cfg(hosts)]
use peer_base::util::setting;

/// The environment variable that sets the default for [`Host::timeout`].
#[cfg(hosts)]
const TIMEOUT_VARIABLE: &str = "PEER_HOST_TIMEOUT";

/// A host on which a peer runs instead of this machine: an `ssh` server, a container, or a batch
/// job. Needs the feature `hosts`.
///
/// Nothing needs to be installed on the host, because the origin copies its own executable there.
/// Calls, messages, barriers, output, exit statuses, signals, `args`, `env`, `own_dir`, `pause`,
/// `kill`, `restart` and reports about leaked processes all work as they do locally. All descendant
/// processes of the peer end when the test ends, when the origin dies, or when the connection to
/// the host is lost.
///
/// The host needs Linux and the processor architecture of this machine. Except in Docker and
/// Podman, it also needs `sh` and the usual commands. BusyBox is enough.
///
/// The origin reaches the host through a *launcher*: `ssh`, `docker`, `podman`, `srun` or
/// `kubectl`. The launcher must be installed on this machine. Its usual configuration applies, such
/// as an SSH agent or a Kubernetes context.
///
/// The closest options in OTP are `exec` and `post_process_args`.
///
/// ```test_harness,no_run
/// use peer::prelude::*;
///
/// #[peer_test]
/// async fn a_node_runs_on_db1() -> peer::Result {
///     let peer = ct_peer!({ on: Host::ssh("admin@db1.test") }).await?;
///     let read_name = || std::fs::read_to_string("/etc/hostname").ok();
///     println!("{:?}", peer.call(read_name, ()).await?);
///     Ok(())
/// }
/// ```
///
/// # What differs on another host
///
/// | subject | on another host |
/// |---|---|
/// | environment | That of the host. The peer also gets your variables that begin with `RUST_` or `PEER_`, unless `--env`, `--env-file` or `--export` in [`args`](Self::args) names them. A Slurm job gets all your variables. |
/// | working directory | That of the test, if the host has the same path. Otherwise, it is where the host starts commands. `--workdir` and `--chdir` apply. |
/// | `own_dir`, and `peer::priv_dir()` in a node | A directory on the host. In the test itself, `peer::priv_dir()` is on this machine. If the test fails, the `own_dir` stays on the host, and the report says where. In new containers, new pods and Slurm jobs, it is removed. |
/// | `connection` | It has no effect, because one connection carries all peers of a host. |
/// | libraries | If the host lacks a library of the test executable, or its C library is too old, `peer` also copies the libraries of this machine. Your own server then uses them, too. Its other libraries must be in a standard directory of the host, or in `LD_LIBRARY_PATH`. |
///
/// # Addresses
///
/// [`Peer::ip`](crate::Peer::ip) and [`node::ip`](crate::node::ip) return this address, and
/// `Ready::Tcp` connects to it:
///
/// | the peer runs | its address |
/// |---|---|
/// | on this machine, or in a container with `--network=host` | `127.0.0.1` |
/// | behind `ssh` | the address at which the server accepted the connection, or the IPv4 address of that interface |
/// | in a container, a pod or a job, or behind an ssh tunnel | the address of the interface with the default route |
///
/// `PEER_IP` chooses another address: in the option `env` for one peer, or in the environment of a
/// machine for all peers there. For example, `PEER_IP=172.17.0.1 PEER_PLACEMENT=here,docker:debian`
/// lets the containers reach the peers on this machine through Docker's bridge. For those peers,
/// `Ready::Tcp` still connects to `127.0.0.1`, so write `Ready::TcpAt(peer::node::ip(), port)`.
///
/// `peer` forwards no ports. So the test may be unable to reach a peer behind a jump host or NAT,
/// in a pod network, in a rootless container or in Docker Desktop. Connect from a call in a node on
/// that host instead. Call `free_port` there, too, because it leases a port of the machine on which
/// it runs.
///
/// The report of a failed test has a line `network:` for each node that loopback does not reach. A
/// call to such a node that times out has the same hint.
///
/// # The same name on two hosts
///
/// The full name of a node is `name@host`, so nodes on different hosts can have the same `name`.
/// Before the start, `peer` tells the hosts apart by their options:
///
/// | two starts with one `name` | the second start |
/// |---|---|
/// | have different values of `host` | succeeds |
/// | have different values of `on` | succeeds, unless both lead to the same machine |
/// | have different launchers in `exec`, such as `ssh db1` and `ssh db2`, or `docker run -h one` and `docker run -h two` | succeeds |
/// | differ in none of these, or only by `PEER_PLACEMENT` or a test network | fails with `ErrorKind::NameInUse` |
///
/// `host: "localhost"` and the name of this machine count as no `host`.
///
/// Within a test, the first of these nodes has the plain name in the console, in reports and as its
/// directory. The others have `name@host` there, such as `lambda@two`.
///
/// # If the network fails
///
/// A network can fail without an error. Both sides notice this within 20 s. The host ends the peer
/// and its descendants. In the test, the peer is down with
/// [`Reason::HostLost`](crate::Reason::HostLost), and calls to it fail. `stop` and `kill` fail,
/// too, because the peer may still run. The same happens if the origin is suspended for more than
/// 15 s, as by Ctrl-Z.
///
/// # If a removal fails
///
/// A container, pod or job that `peer` cannot remove counts as a leak of its test, so
/// `leaks = "fail"` fails the test. The note about the leak has the error and the command to run.
/// If the test has already ended or was killed, the note goes to the standard error of the test
/// executable.
///
/// A pod or a paused container also stays if its cleanup script gets SIGKILL. So does a Slurm job
/// with your own `--job-name`, if `srun` gets SIGKILL.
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
        Self {
            launcher,
            args: Vec::new(),
            timeout: None,
        }
    }

    /// This machine. The peer runs here even if `PEER_PLACEMENT` would place it elsewhere.
    pub fn here() -> Self {
        Self::new(Launcher::Here)
    }

    /// The next host listed in `PEER_PLACEMENT`, or this machine if that variable is unset, empty
    /// or `off`.
    ///
    /// This is the default for a node that runs the test executable. A peer with `exec`, `program`,
    /// `erlang`, a disk, a clock, a network, `own_tmp`, `keep_children`, `user`, `detached: false`
    /// or `Connection::Distribution` stays on this machine by default. Pass `Host::placed()` to the
    /// option `on` to let your own server or program follow the variable, too.
    ///
    /// The variable is a list such as `ssh:db1,db2,here`. An entry without a kind has the kind of
    /// the previous entry, and a kind such as `ssh` can have any letter case. Each process begins
    /// with a random host of the list, and then takes the hosts in turn.
    ///
    /// Each host behind `ssh` counts for as many slots as this machine has, and all other hosts
    /// together count as one machine. So two `ssh` hosts run twice as many nodes at once. The slots
    /// are one pool, also for the nodes that stay on this machine. `PEER_JOBS` sets another total.
    pub fn placed() -> Self {
        Self::new(Launcher::Placed)
    }

    /// A host that `ssh` reaches without a prompt: `"db1"`, `"admin@db1.test"`, or a `Host` of
    /// `~/.ssh/config`.
    ///
    /// If `ssh -o BatchMode=yes HOST true` fails, load your key with `ssh-add`, and connect once by
    /// hand to accept the key of the host.
    ///
    /// All peers of this process on the same host share one connection, so only the first start
    /// waits for `ssh`. If the server drops a new connection, as it does beyond `MaxStartups`,
    /// `peer` connects up to 12 more times after random pauses. After "Connection refused", it does
    /// so 3 times.
    ///
    /// # Options of `ssh`
    ///
    /// Your configuration applies, with these exceptions. [`args`](Self::args) overrides each of
    /// them.
    ///
    /// | `peer` sets | why |
    /// |---|---|
    /// | `BatchMode=yes` | A test cannot answer a prompt. |
    /// | `RequestTTY=no`, `RemoteCommand=none`, `SessionType=default`, `StdinNull=no`, `ForkAfterAuthentication=no` | The standard streams of the session are the connection. |
    /// | `ForwardAgent=no`, `ForwardX11=no`, `PermitLocalCommand=no`, `ClearAllForwardings=yes` | `scp` does the same. If the arguments have a forwarding such as `-L`, those of the configuration stay, too. |
    /// | `ControlMaster=no` | A connection ends with its test executable, so others must not share it. `peer` does use a shared connection that you have opened. |
    /// | `ConnectTimeout=5` | An unreachable host fails early. It is not set if you use a proxy, your own `ConnectTimeout`, [`timeout`](Self::timeout) or `PEER_HOST_TIMEOUT`. |
    ///
    /// Jump hosts get `ControlMaster=no`, too, with `ProxyJump` and with a `ProxyCommand` that
    /// begins with `ssh`. If your `ProxyCommand` is a script that runs `ssh`, add
    /// `-o ControlMaster=no` there. Do the same in the configuration if the origin is itself a node
    /// that runs with copied libraries, as in a container.
    ///
    /// # Files on the host
    ///
    /// - The first run copies the test executable to the cache `~/.cache/peer`, or
    ///   `$XDG_CACHE_HOME/peer`, where the next run finds it. A user without a home directory has
    ///   the cache in `/tmp`. The cache must allow execution. If both machines have `zstd`, the
    ///   copy is sent compressed.
    /// - Each new copy removes the copies that were unused for a week, and the oldest ones beyond
    ///   2 GiB. A copy stays while a test runs from it, and for ten minutes after any machine has
    ///   used it, so machines can share a home directory. Only folders with the mark of `peer` are
    ///   removed. A host without `flock` never removes a copy. If machines share the cache but not
    ///   its locks, a test that is suspended for ten minutes can lose its copy.
    /// - The directories of tests are in `/tmp`, or in `TMPDIR`. If that file system is `noexec`,
    ///   your own server runs from the cache.
    /// - A directory is removed when its test ends, except for the `own_dir` of a failed test. If
    ///   the connection was lost, or SIGKILL ended `peer` on the host, the directory stays until a
    ///   run at least a day later removes it.
    pub fn ssh(destination: impl Into<OsString>) -> Self {
        Self::new(Launcher::Ssh(destination.into()))
    }

    /// Runs each peer in a new Docker container created from `image`. The container lives until the
    /// test ends, so the peer keeps its files when it is killed and restarted.
    ///
    /// The image needs only the programs and files that your test uses. It needs no C library,
    /// because `peer` mounts the test executable with its libraries.
    /// `tar c --files-from /dev/null | docker import - empty` creates an empty image.
    ///
    /// For that mount, the Docker daemon must see the files of this machine. It usually does not if
    /// the tests themselves run in a container.
    ///
    /// The user, the variables and the volumes of the image apply. Its `ENTRYPOINT` and `CMD` do
    /// not run: name such a script in the option `program`. If the container exceeds its
    /// `--memory`, the report says that memory ran out.
    ///
    /// # Networks
    ///
    /// In the engine's default network, the test and other containers reach a peer at [its
    /// address](Host#addresses), and host names do not resolve. To use names, run
    /// `docker network create lab`, and add `.args(["--network", "lab"])`. Nodes then find each
    /// other by the part of [`Peer::node`](crate::Peer::node) after `@`.
    ///
    /// # Flags
    ///
    /// [`args`](Self::args) are passed to `docker run`. A start refuses `--entrypoint` and
    /// `--detach`.
    ///
    /// | `peer` adds | notes |
    /// |---|---|
    /// | `--interactive`, `--rm`, `--log-driver=none`, `--name`, `--hostname`, `--label=peer=NODE` | Your arguments override them. |
    /// | `--label=peer.host=TOKEN` | `peer` removes only the container that has this random token and its original name, also with `--rm=false`. |
    /// | a read-only mount at `/peer-portable` | It contains the test executable. Under SELinux, it gets the shared label (`z`). |
    /// | a tmpfs at `/peer-tmp` | `peer` uses it if `/tmp` is read-only or `noexec`. |
    ///
    /// # Cleanup
    ///
    /// No container and no anonymous volume remains, even if the container is paused, or if the
    /// test executable is killed while Docker creates the container. The cleanup waits up to 60 s
    /// for the engine, and then [reports the failure](Host#if-a-removal-fails).
    pub fn docker(image: impl Into<OsString>) -> Self {
        Self::new(Launcher::Container("docker", image.into()))
    }

    /// A new Podman container of `image` for each peer, as with [`docker`](Self::docker).
    ///
    /// Rootless containers need a common network to reach each other: `--network=bridge`. The
    /// removal of a container does not see Podman's global flags in [`args`](Self::args), such as
    /// `--root`, so set those in Podman's configuration.
    pub fn podman(image: impl Into<OsString>) -> Self {
        Self::new(Launcher::Container("podman", image.into()))
    }

    /// Runs each peer in a new Slurm job step. `args` are passed to `srun`, for example
    /// `["--partition=test"]`.
    ///
    /// Outside of an allocation, each step is a job of its own. In an allocation of several
    /// machines, `PEER_PLACEMENT=srun` takes the machines in turn. With this function, Slurm
    /// chooses the machine, unless you pass `--nodelist`.
    ///
    /// If a start times out in the queue, its job is cancelled. For a long queue, raise the
    /// [`timeout`](Self::timeout) and the time limits of the tests:
    /// `PEER_HOST_TIMEOUT=30m PEER_TIMETRAP_FACTOR=40`.
    ///
    /// # Flags and variables
    ///
    /// - `peer` adds `--unbuffered --nodes=1 --ntasks=1`, a `--job-name` unless your arguments have
    ///   one, and `--overlap` unless you ask for `--exclusive`. These flags override variables such
    ///   as `SLURM_NTASKS`, which describe the whole allocation.
    /// - A start refuses more than one task or machine, and `--label`, `--input`, `--output` and
    ///   `--pty`. It unsets `SLURM_LABELIO`, `SLURM_STDINMODE`, `SLURM_STDOUTMODE` and
    ///   `SLURM_STDERRMODE`.
    /// - `srun` exports the whole environment of the test, so its `TMPDIR` and `XDG_CACHE_HOME`
    ///   must be valid on the compute nodes. `--export=ALL,TMPDIR=/scratch` changes a variable.
    pub fn srun<I: IntoIterator<Item: Into<OsString>>>(args: I) -> Self {
        Self::new(Launcher::Srun).args(args)
    }

    /// A Kubernetes pod. `pod` is either the name of a running pod, which its peers share, or a
    /// *template*: the path of a manifest that ends with `.yaml`, `.yml` or `.json`. With a
    /// template, each peer gets a new pod, which lives until the test ends.
    ///
    /// Only the extension marks a template: `Host::kubectl("manifests/db")` names a pod, even if a
    /// file with that path exists.
    ///
    /// The image needs `sh` and the usual commands, such as `head`. BusyBox is enough.
    ///
    /// [`args`](Self::args) are flags of `kubectl`, such as `--namespace=tests`. The default
    /// namespace is that of the current context.
    ///
    /// # A running pod
    ///
    /// The peers and all their processes end with the test. The pod stays, and keeps the copy of
    /// the test executable in the same cache as a host of [`ssh`](Self::ssh).
    ///
    /// # A template
    ///
    /// - The manifest describes one pod, whose container needs a command that keeps it running. Its
    ///   path is relative to the working directory of the test, which under cargo is the package.
    /// - Each pod gets a random name in place of `metadata.name`, and the label `peer`. Its
    ///   label `peer.host` is a random token, and `peer` deletes only a pod that has it.
    /// - The peer runs in the first container, or in that of the annotation
    ///   `kubectl.kubernetes.io/default-container`.
    /// - `args` can have only flags that all commands of `kubectl` accept, such as `--context` and
    ///   `--namespace`.
    /// - Each pod receives its own copy of the test executable, so a start takes seconds.
    /// - If the image is missing or the container ends, the start fails at once. If the registry is
    ///   busy or limits pulls, the start waits while the kubelet tries again.
    /// - `peer` deletes the pod even if the test executable is killed, and Kubernetes removes it a
    ///   few seconds later. If the cluster cannot be reached then, the peer ends, but the pod stays
    ///   and [is reported](Host#if-a-removal-fails).
    pub fn kubectl(pod: impl Into<OsString>) -> Self {
        let pod = pod.into();
        let is_template = matches!(
            Path::new(&pod).extension().and_then(OsStr::to_str),
            Some("yaml" | "yml" | "json")
        );

        Self::new(if is_template {
            Launcher::PodTemplate(pod)
        } else {
            Launcher::Kubectl(pod)
        })
    }

    /// Reaches the host through a custom launcher, which can be any program that runs a command on
    /// another host. Pass the program and its leading arguments, such as
    /// `("lxc", ["exec", "db1", "--"])`. The program must forward standard input and output
    /// unchanged.
    pub fn command(command: impl Into<Exec>) -> Self {
        let command = command.into();
        // Mask any password in the arguments, in case a report or the launcher prints it.
        secrets::add_from_arguments(&command.args);
        Self::new(Launcher::Command(command))
    }

    /// Adds arguments for the launcher, such as `["-p", "2222"]` for `ssh`, or
    /// `["--network", "lab"]` for `docker`.
    pub fn args<I: IntoIterator<Item: Into<OsString>>>(mut self, args: I) -> Self {
        self.args.extend(args.into_iter().map(Into::into));
        // Mask any password in the arguments, in case a report or the launcher prints it.
        secrets::add_from_arguments(&self.args);
        self
    }

    /// Sets how long a start waits for the host to become available. This includes logging in,
    /// pulling an image, and waiting in a job queue. Default: the value of `PEER_HOST_TIMEOUT`, or
    /// 50 s. The test's time limit (`timetrap`) must be longer.
    ///
    /// ```
    /// use peer::prelude::*;
    /// let queued = Host::srun(["--partition=gpu"]).timeout(Duration::from_secs(30 * 60));
    /// ```
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Returns a copy of this host, an entry of `PEER_PLACEMENT`, with the extra arguments and the
    /// time-out of the `Host::placed()` that it replaces.
    pub(crate) fn with_settings_of(&self, placeholder: &Self) -> Self {
        let mut host = self.clone();
        host.timeout = placeholder.timeout;
        host.args(&placeholder.args)
    }

    /// The program that connects to the host. It is empty for `here` and `placed`, which have none.
    pub(crate) fn launcher_program(&self) -> &OsStr {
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
    pub(crate) fn timeout_from_env() -> Result<Option<Duration>, String> {
        setting::parse_variable(TIMEOUT_VARIABLE, setting::parse_duration)
            .map_err(|error| error.to_string())
    }

    /// The time-out that the user has set, directly or with `PEER_HOST_TIMEOUT`. An invalid value
    /// of the variable is ignored here, because the start has already rejected it.
    pub(crate) fn configured_timeout(&self) -> Option<Duration> {
        self.timeout
            .or_else(|| Self::timeout_from_env().unwrap_or(None))
    }

    /// Whether each peer has a host of its own.
    pub(crate) fn is_per_peer(&self) -> bool {
        matches!(
            self.launcher,
            Launcher::Container(..) | Launcher::Srun | Launcher::PodTemplate(_)
        )
    }
}

/// Parses a host list such as `ssh:db1,db2`. An entry without a kind prefix inherits the kind of
/// the previous entry.
pub(crate) fn parse_host_list(list: &str) -> Result<Vec<Host>, InvalidHost> {
    let mut previous_kind = "";
    let mut hosts = Vec::new();

    for entry in list.split(',').map(str::trim) {
        let (kind, name) = match entry.split_once(':') {
            Some((kind, name)) if is_host_kind(kind) => (kind, name),
            None if is_host_kind(entry) => (entry, ""),
            // The entry has no kind. A colon may be a part of its name, as in `debian:stable`.
            _ => (previous_kind, entry),
        };
        hosts.push(format!("{kind}:{name}").parse()?);
        previous_kind = kind;
    }
    Ok(hosts)
}

fn is_host_kind(word: &str) -> bool {
    ["here", "ssh", "docker", "podman", "srun", "kubectl"]
        .iter()
        .any(|kind| kind.eq_ignore_ascii_case(word.trim()))
}

/// The error returned when a string cannot be parsed as a [`Host`].
///
/// ```
/// let error: peer::InvalidHost = "db1".parse::<peer::Host>().unwrap_err();
/// assert!(error.to_string().contains("`ssh:NAME`"));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a valid host: write `ssh:NAME`, `docker:IMAGE`, `podman:IMAGE`, `srun`, \
     `kubectl:POD`, or `here` for this machine"
)]
pub struct InvalidHost(String);

/// Parses a host as `Display` formats it, for example `ssh:admin@db1`, `docker:debian:stable-slim`,
/// `srun` or `here`. This format cannot express launcher arguments.
///
/// ```
/// assert_eq!("ssh:db1".parse(), Ok(peer::Host::ssh("db1")));
/// assert_eq!("SSH:Db1".parse(), Ok(peer::Host::ssh("Db1")));
/// ```
impl FromStr for Host {
    type Err = InvalidHost;

    fn from_str(text: &str) -> Result<Self, InvalidHost> {
        let (kind, name) = text.split_once(':').unwrap_or((text, ""));
        let kind = kind.trim().to_ascii_lowercase();

        match (kind.as_str(), name.trim()) {
            ("here", "") => Ok(Self::here()),
            ("srun", "") => Ok(Self::new(Launcher::Srun)),
            ("ssh", name) if !name.is_empty() => Ok(Self::ssh(name)),
            ("docker", image) if !image.is_empty() => Ok(Self::docker(image)),
            ("podman", image) if !image.is_empty() => Ok(Self::podman(image)),
            ("kubectl", pod) if !pod.is_empty() => Ok(Self::kubectl(pod)),
            // `parse_host_list` always adds a colon, which the error should not show.
            _ => Err(InvalidHost(text.trim_matches(':').to_owned())),
        }
    }
}

/// Shows the host as `PEER_PLACEMENT` names it: `ssh:db1`.
impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.launcher {
            Launcher::Here => f.write_str("here"),
            Launcher::Placed => f.write_str("placed"),
            Launcher::Ssh(destination) => write!(f, "ssh:{}", destination.display()),
            Launcher::Container(engine, image) => write!(f, "{engine}:{}", image.display()),
            Launcher::Srun => f.write_str("srun"),
            Launcher::Kubectl(pod) | Launcher::PodTemplate(pod) => {
                write!(f, "kubectl:{}", pod.display())
            }
            Launcher::Command(command) => command.fmt(f),
        }
    }
}
