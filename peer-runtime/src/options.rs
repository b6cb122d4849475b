//! What a user can ask of a start: the options, their value types and their validation. Options
//! that also exist in OTP keep their OTP names.
//!
//! It uses no other subject, and starts nothing.

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use crate::os::command_settings::{HiddenCommandSettings, UnsupportedCommandSetting};

mod argument;
mod command;
mod display;
mod endpoint;
#[cfg_attr(not(erlang), path = "options/erlang/none.rs")]
mod erlang;
mod host;
pub(crate) mod look;
pub(crate) mod peer_ip;
pub(crate) mod peer_kind;
pub(crate) mod poll_result;
mod ready;
pub(crate) mod resolved;
pub(crate) mod restart;
mod user;
mod values;
mod verify;
mod wait_boot;

pub use argument::{Argument, Displayed};
pub use endpoint::{Endpoint, NetworkChoice};
#[cfg(erlang)]
pub use erlang::Erlang;
#[cfg(not(erlang))]
pub(crate) use erlang::Erlang;
pub use host::{Host, InvalidHost};
pub(crate) use host::{Launcher, parse_host_list};
pub use ready::Ready;
#[cfg(any(test, fuzzing))]
pub(crate) use ready::ReadyUrl;
pub(crate) use ready::{HttpRequest, ReadyCheck, ReadyCondition, UrlHost};
pub(crate) use values::NamedPorts;
pub use values::{Connection, Crashes, EnvValue, Exec, Input, PeerDown, Shutdown, Signal};
pub use wait_boot::{BootNotice, BootNotices, BootNotify, WaitBoot};

/// The callback of the option `post_process_args`. It receives all arguments after the executable,
/// and returns the arguments to use.
pub(crate) type PostProcessArgs = Arc<dyn Fn(Vec<OsString>) -> Vec<OsString> + Send + Sync>;

/// The options for starting a peer. Each option has a default, and a setter method of the same
/// name.
///
/// Each setter is also a key of `ct_peer!({ key: value })`, which is the usual way to set options.
/// Build a `StartOptions` value to reuse options, to compute them, or to start from a
/// `std::process::Command`, and pass it as `ct_peer!(options)`.
///
/// Mirrors OTP's `start_options()`, with two differences: the default control connection is
/// standard I/O, and a peer always has a name, by default a [random one](crate::random_name).
///
/// The options are validated before anything is spawned. If an option is invalid, the start fails
/// with `ErrorKind::BadOption`.
///
/// ```
/// use peer::prelude::*;
/// #[remote]
/// fn arguments() -> Vec<std::ffi::OsString> {
///     peer::node::args()
/// }
/// # #[tokio::main] async fn main() -> peer::Result {
/// let options = StartOptions::new().args(["--shard", "3"]);
/// let peer = ct_peer!(options).await?;
/// assert_eq!(peer.call(arguments, ()).await?, ["--shard", "3"]);
/// peer.stop().await?;
/// # Ok(()) }
/// ```
///
/// # What a peer inherits
/// A peer inherits the environment, the working directory, the umask and the soft limit of open
/// files of its origin, as they are when the peer starts. It inherits the other resource limits and
/// the priority that the origin had when it started its first peer; on macOS, that also holds for
/// the umask. To change them for one program, use a wrapper command such as `prlimit` or `nice`.
///
/// A peer inherits no open files. It has no terminal, unless [`detached`](Self::detached) is
/// `false`.
#[derive(Clone, Default)]
#[must_use = "options have no effect until you pass them to a function that starts a peer"]
pub struct StartOptions {
    // A new option also needs an entry in `options/display.rs`, so that reports show it.
    #[doc(hidden)]
    pub name: Option<String>,
    pub(crate) longnames: Option<bool>,
    pub(crate) host: Option<String>,
    pub(crate) peer_down: Option<PeerDown>,
    pub(crate) crashes: Option<Crashes>,
    #[doc(hidden)]
    pub ports: NamedPorts,
    pub(crate) on: Option<Host>,
    #[doc(hidden)]
    pub network: NetworkChoice,
    pub(crate) exec: Option<Exec>,
    #[doc(hidden)]
    pub release: Option<String>,
    pub(crate) program: Option<Exec>,
    pub(crate) erlang: Option<Erlang>,
    pub(crate) ready: Option<Ready>,
    pub(crate) connection: Connection,
    pub(crate) args: Vec<OsString>,
    pub(crate) env: Vec<(OsString, EnvValue)>,
    /// Whether the peer inherits no environment variables. Only the conversion from a `Command`
    /// sets this.
    pub(crate) clears_env: bool,
    /// A setting that peers do not support, found in the `Command` from which these options were
    /// converted. Such a setting makes the start fail.
    pub(crate) unsupported: Option<UnsupportedCommandSetting>,
    pub(crate) current_dir: Option<PathBuf>,
    pub(crate) own_dir: bool,
    pub(crate) own_tmp: bool,
    pub(crate) user: Option<user::UserSpec>,
    pub(crate) clock: bool,
    pub(crate) clock_at: Option<std::time::SystemTime>,
    pub(crate) disk: bool,
    pub(crate) fillable: bool,
    pub(crate) incremental_syncs: bool,
    pub(crate) files: Vec<PathBuf>,
    pub(crate) wait_boot: WaitBoot,
    pub(crate) shutdown: Shutdown,
    /// Whether the user has chosen `shutdown`, even if it has the default value.
    pub(crate) has_shutdown: bool,
    pub(crate) keep_children: bool,
    pub(crate) detached: Option<bool>,
    pub(crate) post_process_args: Option<PostProcessArgs>,
    pub(crate) input: Input,
    pub(crate) separate_stderr: bool,
    pub(crate) frame_limit: Option<usize>,
    /// The names of the boolean options that were explicitly set to `false`. A restart needs this
    /// list to tell `false` from an omitted option, which keeps its previous value.
    pub(crate) turned_off: Vec<&'static str>,
}

impl StartOptions {
    /// Creates the default options.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the name of the node, the part before `@`: 1 to 255 bytes, without `@`, white space and
    /// control characters. Default: a random name. OTP's `name`.
    ///
    /// The start fails with `ErrorKind::NameInUse` if another node on the same host has the name.
    /// Nodes on two hosts may have [the same name](Host#the-same-name-on-two-hosts).
    ///
    /// A name from `ct_peer!` consists of the module, the function, a counter and the process id,
    /// as in `cluster-elects_a_leader-1-4711`. Such names are predictable, so another user of the
    /// machine can take one first. The start then fails, and no data is lost or read.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Sets whether the host part of the node's name includes the domain. Default: `true` if the
    /// option `host` contains a domain. OTP's `longnames`.
    ///
    /// In an Erlang cluster, a long name has the host `127.0.0.1` by default, and a short one has
    /// `localhost`. That also holds for a Rust node with `Connection::Distribution`. Nodes with
    /// long names and nodes with short names are in separate clusters.
    pub fn longnames(mut self, longnames: bool) -> Self {
        self.longnames = Some(longnames);
        self
    }

    /// Sets the part of the node name after `@`. Default: the name of this machine. OTP's `host`.
    ///
    /// The value only names the node; it does not choose the machine on which the node runs. If you
    /// set `host` but not `name`, the part before `@` is the same as in the origin's name.
    ///
    /// A node that joins an Erlang cluster on this machine has `localhost` by default, and listens
    /// only on the address of its host. Its start fails with `ErrorKind::BadOption` unless that is
    /// an IPv4 address of this machine.
    pub fn host(mut self, host: impl Into<String>) -> Self {
        self.host = Some(host.into());
        self
    }

    /// Sets what happens when the peer goes down by itself. Default: [`PeerDown::Stop`]. OTP's
    /// `peer_down`.
    ///
    /// **Superseded by [`Peer::gone`](crate::Peer::gone) and [`crashes`](Self::crashes).** Await
    /// the first to expect a crash, and set the second for a peer whose end does not matter; this
    /// option is still right for code from OTP, and for [`PeerDown::Crash`].
    ///
    /// By default, a test fails if a linked peer crashed and the test did not notice. Setting
    /// `peer_down` to any value, even `Stop`, replaces that check for this peer: with `Stop` or
    /// `Continue`, such a crash is only a warning. To keep the check, also set
    /// [`crashes`](Self::crashes).
    pub fn peer_down(mut self, peer_down: PeerDown) -> Self {
        self.peer_down = Some(peer_down);
        self
    }

    /// Sets what happens if this linked peer crashes and the test passes without noticing. Default:
    /// the test's `crashes` argument. OTP has no such option. To expect one particular crash, await
    /// [`Peer::gone`](crate::Peer::gone) instead.
    pub fn crashes(mut self, crashes: Crashes) -> Self {
        self.crashes = Some(crashes);
        self
    }

    /// Gives names to the peer's ports, so that the test can look them up with
    /// [`Peer::port`](crate::Peer::port). This option does not tell the peer about the ports: pass
    /// them in its arguments or its environment. Default: none. OTP has no such option.
    pub fn ports<N: Into<String>>(mut self, ports: impl IntoIterator<Item = (N, u16)>) -> Self {
        self.ports = NamedPorts(
            ports
                .into_iter()
                .map(|(name, port)| (name.into(), port))
                .collect(),
        );
        self
    }

    /// Starts the peer on another host: over `ssh`, in a container, or in a batch job. Default:
    /// this machine, or a host listed in the environment variable `PEER_PLACEMENT`. The closest
    /// option in OTP is `exec`.
    ///
    /// Needs the feature `hosts`. The start fails with `is_boot_failed` if the feature is disabled,
    /// or if the host cannot be reached.
    ///
    /// See [`Host`] for an example.
    pub fn on(mut self, host: Host) -> Self {
        self.on = Some(host);
        self
    }

    /// Starts the peer at this endpoint of a test network. `None` starts it outside any test
    /// network. Default: a new endpoint, if the peer's scope has a network. Needs the feature
    /// `faults`. OTP has no such option.
    ///
    /// See [`Endpoint`] for an example.
    pub fn network(mut self, endpoint: impl Into<Option<Endpoint>>) -> Self {
        self.network = match endpoint.into() {
            Some(endpoint) => NetworkChoice::At(endpoint),
            None => NetworkChoice::Outside,
        };
        self
    }

    /// Starts another executable as the node, instead of the origin's own executable. Pass a path,
    /// a name in `PATH`, or a pair of a program and its leading arguments, such as
    /// `("ssh", ["host", "mydb"])`. OTP's `exec`.
    ///
    /// The executable's `main` must call [`node::enter`](crate::node::enter). The rest of `main`
    /// then runs concurrently with the node. A test executable is an exception: its `main` never
    /// runs in a node, even if a wrapper command such as `("env", ["-i", path])` starts it.
    ///
    /// The start fails with `is_boot_failed` if the executable cannot run or does not become a
    /// node:
    ///
    /// | the server | the start fails |
    /// |---|---|
    /// | exits | at once, with the exit status and the last output |
    /// | is not built | at once, and the error shows the command that builds it; see [`cargo_bin`](crate::cargo_bin) |
    /// | does not contain `peer-node` | at once if it refuses the argument `--peer-node`, otherwise after 1 s |
    /// | never calls `started()` | after the time that [`wait_boot`](Self::wait_boot) sets |
    ///
    /// A script or a wrapper command may start a node later, so the limit of 1 s does not apply to
    /// it.
    ///
    /// A Rust node reads its settings from standard input, with every connection. So a wrapper must
    /// pass its standard input on, and keep the node in the foreground. `run_erl` and a background
    /// job of a shell do not. An Erlang node needs its standard streams only with
    /// [`Connection::StandardIo`].
    ///
    /// To run a Rust node on another host, prefer [`on`](Self::on) to a prefix such as `ssh`.
    ///
    /// ```standalone_crate
    /// use peer::prelude::*;
    /// #[remote]
    /// fn mode() -> Option<String> {
    ///     std::env::var("MODE").ok()
    /// }
    /// #[tokio::main]
    /// async fn main() -> peer::Result {
    ///     let _node = peer::node::enter();
    ///     if peer::node::is_node() {
    ///         return std::future::pending().await; // where a server would serve
    ///     }
    ///     let program = std::env::current_exe()?.into_os_string();
    ///     let options = StartOptions::new().exec(("env", ["MODE=test".into(), program]));
    ///     let peer = ct_peer!(options).await?;
    ///     assert_eq!(peer.call(mode, ()).await?.as_deref(), Some("test"));
    ///     peer.stop().await?;
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Servers with an older `peer`
    /// A server may be built with an older `peer` than its test. If that is revision 3ac98b1,
    /// `exec` must name the executable, as the program or as an argument of a wrapper command, and
    /// the file must exist on this machine. With `Connection::Distribution`, an older server may
    /// join the cluster as `name@localhost`, whatever `host` and `longnames` say.
    pub fn exec(mut self, exec: impl Into<Exec>) -> Self {
        self.exec = Some(exec.into());
        self
    }

    /// Starts another release of the [`exec`](Self::exec) program, given as a tag, a branch or a
    /// commit in this package's git repository. The default, `"self"`, is the current version of
    /// the program. Mirrors the release argument of OTP's `?CT_PEER`.
    ///
    /// For an Erlang node, the value is an OTP release, such as `"27"`. The node runs the first
    /// `erl` in `PATH` that has this release. If there is none, the start fails with
    /// `ErrorKind::NotAvailable`.
    ///
    /// The first start builds the program with cargo, which may take longer than the time limit of
    /// a test. Later starts find it in the target directory. Call functions of another release with
    /// [`apply`](crate::Peer::apply).
    ///
    /// ```test_harness,no_run
    /// use peer::prelude::*;
    /// #[peer_test(timetrap = "10m")]
    /// async fn old_and_new_form_a_cluster() -> peer::Result {
    ///     let old = ct_peer!({ exec: "mydb", release: "v1.2" }).await?;
    ///     let new = ct_peer!({ exec: "mydb", release: "HEAD" }).await?;
    ///     let address: String = old.apply("mydb::admin", "listen", ()).await?;
    ///     new.apply::<(), _>("mydb::admin", "join", (address,))
    ///         .await?;
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # The build
    /// `exec` names a binary of any package in the workspace. The build repeats the `--release` and
    /// `--target` of the test, and its result is kept in `target/peer-releases`. Reports show the
    /// release of each node. The build needs the programs `git`, `flock` and `sha256sum`.
    ///
    /// Cargo runs in a temporary checkout with submodules, in `~/.cache/peer-releases` or below
    /// `XDG_CACHE_HOME`. A `path` dependency outside the repository is used as it is at that time:
    /// delete `target/peer-releases` to build again. A shallow clone may lack the release, so fetch
    /// the tags in CI.
    pub fn release(mut self, release: impl Into<String>) -> Self {
        self.release = Some(release.into());
        self
    }

    /// Starts a program that is not a node. Pass a path, a name in `PATH`, or a pair of a program
    /// and its leading arguments. Like a node, the program is linked to the scope, and has a
    /// console, a state and an exit status. It has no calls, mailboxes or barriers. A wrapper
    /// command must replace itself with the program, as `("prlimit", ["--nofile=77", "mydb"])` and
    /// `("sh", ["-c", "exec ..."])` do. OTP has no such option.
    ///
    /// A name that is not in `PATH` is also looked up in the `sbin` directories, unless the options
    /// change `PATH`.
    ///
    /// [`ready`](Self::ready) sets when the program counts as started. [`stop`](crate::Peer::stop)
    /// ends the program with SIGTERM; see [`Shutdown`].
    ///
    /// A program without `ready` is a *tool*, which is meant to exit. Its exit with status 0 is
    /// silent. If the test has read its output, another exit status is only a
    /// [warning](crate::Warning::Exit), unless it comes from a panic, an exception or a crash
    /// signal. `output`, `all_output`, `next_line`, `wait_for_line`, `wait_for_output` and
    /// `end_input` count as
    /// reading. To run a tool to its end and get its output, use [`run`](crate::run).
    ///
    /// The start fails with `is_boot_failed` if the program cannot run or ends before it is ready.
    /// It fails with `ErrorKind::BadOption` if you also set an option that applies only to nodes:
    /// `exec`, `connection`, `detached` or `frame_limit`. If the program's file is still open for
    /// writing, the start retries for a second.
    ///
    /// See [`Ready`] for an example.
    pub fn program(mut self, program: impl Into<Exec>) -> Self {
        self.program = Some(program.into());
        self
    }

    /// An alias of [`program`](Self::program).
    #[deprecated = "write `program`"]
    pub fn foreign(self, program: impl Into<Exec>) -> Self {
        self.program(program)
    }

    /// Starts an Erlang or Elixir node instead of a Rust node. Needs the feature `erlang`. In OTP,
    /// every peer is an Erlang node.
    ///
    /// See [`Erlang`] for an example.
    #[cfg(erlang)]
    pub fn erlang(mut self, erlang: Erlang) -> Self {
        self.erlang = Some(erlang);
        self
    }

    /// Sets when a [`program`](Self::program) counts as started. By default, the start returns as
    /// soon as the process runs, and the program counts as a tool. OTP has no such option.
    ///
    /// The option also applies to a node that is started with [`exec`](Self::exec). Such a node
    /// must both report that it has started and satisfy this condition.
    pub fn ready(mut self, ready: Ready) -> Self {
        self.ready = Some(ready);
        self
    }

    /// Sets the control connection. Default: [`Connection::StandardIo`]. OTP's `connection`.
    pub fn connection(mut self, connection: Connection) -> Self {
        self.connection = connection;
        self
    }

    /// Sets extra command line arguments, which replace those set before, also those of a
    /// `Command`. They are passed without escaping or quoting: [`node::args`](crate::node::args)
    /// returns exactly these. Default: none. OTP's `args`.
    ///
    /// Unlike in OTP, they are never flags of `erl`. An Erlang node gets them as plain arguments,
    /// and a word that looks like a flag causes a [warning](crate::Warning::Setup). Pass flags with
    /// `Erlang::flags`, or confirm plain arguments with `Erlang::args_are_plain`.
    pub fn args<I: IntoIterator<Item: Into<OsString>>>(mut self, args: I) -> Self {
        self.args = args.into_iter().map(Into::into).collect();
        self
    }

    /// Appends one command line argument.
    pub fn arg(mut self, arg: impl Into<OsString>) -> Self {
        self.args.push(arg.into());
        self
    }

    /// Edits the arguments that [`args`](Self::args) and [`arg`](Self::arg) have set so far. Use
    /// this method to remove or replace an argument for
    /// [`Peer::restart_with`](crate::Peer::restart_with). OTP has no such function.
    ///
    /// ```
    /// use peer::prelude::*;
    /// let first = StartOptions::new().args(["--bootstrap", "--port", "7000"]);
    /// let later = first.edit_args(|args| args.retain(|arg| arg != "--bootstrap"));
    /// assert_eq!(later.to_string(), r#"{ args: ["--port", "7000"] }"#);
    /// ```
    pub fn edit_args(mut self, edit: impl FnOnce(&mut Vec<OsString>)) -> Self {
        edit(&mut self.args);
        self
    }

    /// Sets or removes one environment variable, and keeps those set before. See
    /// [`env`](Self::env).
    #[doc(alias = "env_remove")]
    pub fn env_var(mut self, name: impl Into<OsString>, value: impl Into<EnvValue>) -> Self {
        self.env.push((name.into(), value.into()));
        self
    }

    /// Sets environment variables, or removes them ([`EnvValue::Remove`], `None`). The peer
    /// inherits all others. The list replaces the one set before, also that of a `Command`.
    /// Default: none. OTP's `env`.
    ///
    /// The start fails with `ErrorKind::BadOption` if `exec` is `ssh`, `docker`, `podman`,
    /// `kubectl` or `srun`: the variables would not reach the node.
    ///
    /// See [`EnvValue`] for an example.
    #[doc(alias = "envs")]
    pub fn env<I, K, V>(mut self, env: I) -> Self
    where
        I: IntoIterator<Item = (K, V)>,
        K: Into<OsString>,
        V: Into<EnvValue>,
    {
        self.env = env
            .into_iter()
            .map(|(key, value)| (key.into(), value.into()))
            .collect();
        self
    }

    /// Sets the working directory of the peer. A relative path is resolved against the origin's
    /// working directory when the peer starts. The paths in `exec` and `program` stay relative to
    /// the origin's directory. Default: the origin's directory. OTP has no such option; it is named
    /// after [`Command::current_dir`](std::process::Command::current_dir).
    ///
    /// Like [`env`](Self::env), this option is invalid if `exec` is `ssh`, `docker`, `podman`,
    /// `kubectl` or `srun`.
    pub fn current_dir(mut self, directory: impl Into<PathBuf>) -> Self {
        self.current_dir = Some(directory.into());
        self
    }

    /// Gives the peer its own working directory, `<priv_dir>/<name>`, inside the
    /// [`priv_dir`](crate::priv_dir) of its scope. In the node, `priv_dir` returns this directory.
    /// The first start creates the directory, and a [`restart`](crate::Peer::restart) keeps its
    /// files. The directory is removed or kept together with the scope's directory. Default:
    /// `false`. OTP has no such option.
    ///
    /// A new peer with the [`name`](Self::name) of a stopped peer of the same scope gets that
    /// peer's directory, with its files.
    ///
    /// Like [`env`](Self::env), this option is invalid if `exec` is `ssh`, `docker`, `podman`,
    /// `kubectl` or `srun`.
    #[doc(alias = "tempdir")]
    pub fn own_dir(mut self, own_dir: bool) -> Self {
        self.own_dir = own_dir;
        if !own_dir {
            self.turned_off.push("own_dir");
        }
        self
    }

    /// Gives the peer an empty temporary directory of its own, in the variable `TMPDIR`. Default:
    /// `false`. OTP has no such option.
    ///
    /// The directory is below the system's temporary directory, and never on a simulated
    /// [`disk`](Self::disk). Its path has room for a Unix socket. A
    /// [`restart`](crate::Peer::restart) keeps its files. It is removed when the scope ends, also
    /// if the test has failed or was killed. If the origin's keeper is killed too, or the origin is
    /// a node, it can stay until a later scope uses this option or [`user`](Self::user).
    ///
    /// The start fails with `ErrorKind::BadOption` for a peer on another host, and if
    /// [`env`](Self::env) sets `TMPDIR`.
    pub fn own_tmp(mut self, own_tmp: bool) -> Self {
        self.own_tmp = own_tmp;
        if !own_tmp {
            self.turned_off.push("own_tmp");
        }
        self
    }

    /// Runs the peer and its [`Ready::Probe`] as the user with this name or number, for a server
    /// that refuses to run as root. Default: the origin's user. OTP has no such option.
    ///
    /// Naming the origin's user needs no root, and changes no group, capability, variable or
    /// directory. It is still refused for an Erlang node and for a peer on another host.
    ///
    /// The peer has the user's groups and no capabilities. `HOME`, `USER` and `LOGNAME` describe
    /// the user, unless [`env`](Self::env) sets them. A number without an account is also the
    /// peer's group, and sets no variable.
    ///
    /// ```no_run
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// peer::ct_peer!({
    ///     program: "initdb",
    ///     args: ["data"],
    ///     user: "postgres",
    ///     own_dir: true,
    /// })
    /// .await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Files
    /// The user owns the directory of [`own_tmp`](Self::own_tmp). Each start also gives the user
    /// the peer's directory with all its files, except those with several hard links.
    ///
    /// The user cannot enter the [`priv_dir`](crate::priv_dir) of the scope. So the peer's
    /// directory is below the system's temporary directory, and `<priv_dir>/<name>` is a link to
    /// it. [`Peer::priv_dir`](crate::Peer::priv_dir) returns a path that the user can reach. If the
    /// scope's directory is kept, the peer's directory takes the place of the link; a file
    /// `<name>.incomplete` says why if some files could not be moved. If the test is killed before
    /// that move, the peer's directory is removed. [`files`](Self::files) refuses to follow a link
    /// of the user to what the user does not own.
    ///
    /// Without [`own_dir`](Self::own_dir), the peer inherits the origin's working directory, which
    /// its user may be unable to read.
    ///
    /// On Linux with glibc, the executable may be below a directory that the user cannot enter. A
    /// script or a shared library may not.
    ///
    /// # Limits
    /// The start fails with `ErrorKind::BadOption` if the origin is not root, for an Erlang node,
    /// and for a peer on another host. It also does if the origin lacks `CAP_SYS_PTRACE` for a
    /// [`clock`](Self::clock), or `CAP_SYS_ADMIN` for a [`network`](Self::network), as in a default
    /// Docker container. Without `CAP_SYS_PTRACE`, reports lack the stacks of the peer.
    #[doc(alias = "uid")]
    pub fn user(mut self, user: impl fmt::Display) -> Self {
        self.user = Some(user::UserSpec::Named(user.to_string()));
        self
    }

    /// Gives the peer and its descendants a clock of their own, for `Peer::clock`. Default:
    /// `false`. OTP has no such option.
    ///
    /// It needs the feature `faults`, Linux 5.19 with glibc on x86-64, permission for `ptrace`, and
    /// a peer on this machine. Otherwise the start fails with `ErrorKind::BadOption`.
    pub fn clock(mut self, clock: bool) -> Self {
        self.clock = clock;
        if !clock {
            self.turned_off.push("clock");
        }
        self
    }

    /// Starts the peer with its wall clock at this time, from which it runs on. Implies
    /// [`clock`](Self::clock). OTP has no such option.
    ///
    /// This is a jump just before the first start. So it lasts over restarts, and `heal` undoes it.
    /// The start fails with `ErrorKind::BadOption` for a time outside the years 1970 to 2199.
    ///
    /// ```
    /// use std::time::{Duration, SystemTime};
    /// let tomorrow =
    ///     peer::StartOptions::new().clock_at(SystemTime::now() + Duration::from_secs(86_400));
    /// ```
    pub fn clock_at(mut self, time: std::time::SystemTime) -> Self {
        self.clock_at = Some(time);
        self
    }

    /// Puts the peer's directory on a simulated disk, for `Peer::power_off` and `Peer::disk`.
    /// Implies [`own_dir`](Self::own_dir). Default: `false`. OTP has no such option.
    ///
    /// The start fails with `ErrorKind::BadOption` without the feature `faults`, and for a peer on
    /// another host.
    pub fn disk(mut self, disk: bool) -> Self {
        self.disk = disk;
        if !disk {
            self.turned_off.push("disk");
        }
        self
    }

    /// Allows the test to simulate a full disk for this peer. Implies [`disk`](Self::disk). The
    /// origin then intercepts every `write` system call of the peer, even a write to a socket,
    /// which slows these calls down. Default: `false`. OTP has no such option.
    pub fn fillable(mut self, fillable: bool) -> Self {
        self.fillable = fillable;
        if !fillable {
            self.turned_off.push("fillable");
        }
        self
    }

    /// Speeds up the syncs of large files and directories. Implies [`disk`](Self::disk). A sync
    /// then reads only the pages and names that the kernel reports as used, instead of the whole
    /// file or directory.
    ///
    /// Such a sync can miss a write, for example if another process evicts a part of the file from
    /// the page cache. A power loss then undoes data that the peer has synced. Files gain only on
    /// ext4 with Linux 6.5 or later. Default: `false`. OTP has no such option.
    pub fn incremental_syncs(mut self, incremental_syncs: bool) -> Self {
        self.incremental_syncs = incremental_syncs;
        if !incremental_syncs {
            self.turned_off.push("incremental_syncs");
        }
        self
    }

    /// Copies files and directories from this machine into the peer's own directory before the
    /// first start, keeping their names. For a peer on this machine, the copy also has the empty
    /// directories and the permissions of the original. The list replaces the one set before. An
    /// existing file is never overwritten; if its content differs, the console shows a note. Needs
    /// [`own_dir`](Self::own_dir). Default: none. OTP has no such option.
    ///
    /// A link to a file is copied as a file. Any other link stays a link, and leads to the copy of
    /// its target. If that target is outside the listed paths, the link is left out with a
    /// [warning](crate::Warning::Files). A socket, a pipe or a device is refused.
    ///
    /// ```
    /// use peer::prelude::*;
    /// #[remote]
    /// fn read(file: String) -> String {
    ///     std::fs::read_to_string(file).unwrap()
    /// }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// # let seed = peer::priv_dir()?.join("seed.txt");
    /// # std::fs::write(&seed, "42")?;
    /// let peer = ct_peer!({ own_dir: true, files: [&seed] }).await?;
    /// assert_eq!(peer.call(read, ("seed.txt".to_owned(),)).await?, "42");
    /// # peer.stop().await?; Ok(()) }
    /// ```
    pub fn files<I: IntoIterator<Item: Into<PathBuf>>>(mut self, files: I) -> Self {
        self.files = files.into_iter().map(Into::into).collect();
        self
    }

    /// Sets how long the start waits until the peer has started. Default: [`WaitBoot::For`] 15 s.
    /// OTP's `wait_boot`.
    ///
    /// If the boot takes longer, the start fails with `is_timeout` and `is_boot_failed`. A
    /// `PEER_TIMETRAP_FACTOR` above 1 multiplies this limit, and that of any
    /// [`shutdown`](Self::shutdown) except `Graceful`.
    pub fn wait_boot(mut self, wait_boot: WaitBoot) -> Self {
        self.wait_boot = wait_boot;
        self
    }

    /// Sets how [`stop`](crate::Peer::stop) stops the peer. Default: [`Shutdown::Halt`]. OTP's
    /// `shutdown`.
    pub fn shutdown(mut self, shutdown: Shutdown) -> Self {
        self.shutdown = shutdown;
        self.has_shutdown = true;
        self
    }

    /// Lets the descendants of the peer run on after its process has ended, until the test ends.
    /// The test can then see an inherited lock or an orphaned worker. Default: `false`, with which
    /// they end with the peer. OTP has no such option.
    ///
    /// The option applies to every end of the process: an exit, a crash,
    /// [`signal`](crate::Peer::signal), [`kill`](crate::Peer::kill), [`stop`](crate::Peer::stop)
    /// and [`restart`](crate::Peer::restart). The descendants keep their files, locks and ports,
    /// and are resumed if the peer was paused. They get SIGKILL when the scope ends, and do not
    /// count as [leaked](crate::Warning::Leak). Those of a peer that outlives its test run until
    /// the test executable exits.
    ///
    /// Reports show what they print. Until a restart, so does [`output`](crate::Peer::output), but
    /// a wait for a line fails because the peer is down.
    ///
    /// The start fails with `ErrorKind::BadOption` for a peer on another host, with a
    /// [`disk`](Self::disk) or a [`clock`](Self::clock), and for a Rust node with
    /// [`Shutdown::Close`].
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let server = ct_peer!({
    ///     program: ("sh", ["-c", "sleep 1000 & echo $!; wait"]),
    ///     keep_children: true,
    /// })
    /// .await?;
    /// let worker = server.next_line().await?;
    /// server.kill().await?;
    /// // This fails if the worker does not exist.
    /// peer::run(StartOptions::new().program(("sh", ["-c", "kill -0 $0", worker.text()]))).await?;
    /// # Ok(()) }
    /// ```
    #[doc(alias = "orphans")]
    pub fn keep_children(mut self, keep_children: bool) -> Self {
        self.keep_children = keep_children;
        if !keep_children {
            self.turned_off.push("keep_children");
        }
        self
    }

    /// Sets whether the node is detached from the origin's terminal. With `false`, the node reads
    /// from and writes to the terminal, the origin does not get its output, and the control
    /// connection cannot be standard I/O. Default: `true`. OTP's `detached`.
    ///
    /// Only a Rust node on this machine can keep the terminal. For any other peer, `false` makes
    /// the start fail with `ErrorKind::BadOption`.
    pub fn detached(mut self, detached: bool) -> Self {
        self.detached = Some(detached);
        self
    }

    /// Sets a function that rewrites all command line arguments after the executable. Use it to
    /// quote the arguments if a wrapper command passes them to a shell. Default: none. OTP's
    /// `post_process_args`.
    ///
    /// The function gets the leading arguments of [`exec`](Self::exec), those that this library
    /// adds, and [`args`](Self::args). What it leaves out is lost, except for some flags of an
    /// Erlang node.
    ///
    /// ```no_run
    /// use std::ffi::OsString;
    ///
    /// /// Turns `-c mydb a b` into `-c "'mydb' 'a' 'b'"`.
    /// fn join(args: Vec<OsString>) -> Vec<OsString> {
    ///     let quote = |arg: &OsString| {
    ///         let text = arg.to_string_lossy();
    ///         format!("'{}'", text.replace('\'', r"'\''"))
    ///     };
    ///     let words: Vec<_> = args[1..].iter().map(quote).collect();
    ///     vec!["-c".into(), words.join(" ").into()]
    /// }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// peer::ct_peer!({ exec: ("bash", ["-c", "mydb"]), post_process_args: join }).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Erlang nodes
    /// The arguments of an Erlang node include `-sname`, `-origin` and other flags whose values can
    /// differ for each start. So the function runs again at each restart. It runs in the peer's
    /// scope, but on another thread, and its panic makes the start fail with
    /// `ErrorKind::BadOption`.
    ///
    /// Its result is changed in only three cases:
    /// - If it lacks one of those flags, or has another value for it, the flag is put back after
    ///   `-user peer`, also inside a shell command. If these two words are missing, or are quoted
    ///   one by one, the start fails with `is_bad_option`. Those flags include `-start_epmd false`,
    ///   and a first `-config` that restricts the address on which the node listens.
    /// - If the function joins those flags without quotes, a path among them that needs quotes gets
    ///   them.
    /// - `ssh` gets `-oControlMaster=no` in front.
    ///
    /// Pass flags of `erl` with `Erlang::flags`. The node's files are written before the function
    /// runs, so a flag that it adds does not replace the value in the `vm.args` of a release.
    pub fn post_process_args(
        mut self,
        post: impl Fn(Vec<OsString>) -> Vec<OsString> + Send + Sync + 'static,
    ) -> Self {
        self.post_process_args = Some(Arc::new(post));
        self
    }

    /// Sets whether the test can write to the peer's standard input. Default: [`Input::Empty`]. OTP
    /// has no such option.
    #[doc(alias = "stdin")]
    pub fn input(mut self, input: Input) -> Self {
        self.input = input;
        self
    }

    /// Captures standard error separately from standard output, so that
    /// [`Line::is_stderr`](crate::Line::is_stderr) can tell them apart. The relative order of lines
    /// from the two streams may then be lost. Valid only with the option
    /// [`program`](Self::program). Default: `false`. OTP has no such option.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let options = StartOptions::new().program(("sh", ["-c", "echo 3 rows; echo no index >&2"]));
    /// let tool = ct_peer!(options.separate_stderr(true)).await?;
    /// tool.gone().await;
    /// let (errors, rows): (Vec<_>, Vec<_>) =
    ///     tool.output().into_iter().partition(peer::Line::is_stderr);
    /// assert_eq!(rows, ["3 rows"]);
    /// assert_eq!(errors, ["no index"]);
    /// # Ok(()) }
    /// ```
    #[doc(alias = "stderr")]
    pub fn separate_stderr(mut self, separate_stderr: bool) -> Self {
        self.separate_stderr = separate_stderr;
        self
    }

    /// Sets the maximum size of a message on the control connection, in both directions. The valid
    /// range is 4096 to 4294967295 bytes. Default: 64 MiB. OTP has no such option.
    ///
    /// A larger message fails with `ErrorKind::TooLarge`.
    pub fn frame_limit(mut self, bytes: usize) -> Self {
        self.frame_limit = Some(bytes);
        self
    }

    pub(crate) fn is_erlang(&self) -> bool {
        self.erlang.is_some()
    }

    /// The peer's endpoint in a test network. `None` if the option `network` is unset or `None`.
    #[doc(hidden)]
    pub fn endpoint(&self) -> Option<Endpoint> {
        match self.network {
            NetworkChoice::At(endpoint) => Some(endpoint),
            NetworkChoice::Inherit | NetworkChoice::Outside => None,
        }
    }

    /// Whether the origin reads the peer's output. Otherwise, the peer prints to the terminal.
    pub(crate) fn relays_console(&self) -> bool {
        self.detached != Some(false)
    }
}

/// The default options.
impl From<()> for StartOptions {
    fn from((): ()) -> Self {
        Self::default()
    }
}

/// The default options with these arguments.
impl<S: Into<OsString>, const N: usize> From<[S; N]> for StartOptions {
    fn from(args: [S; N]) -> Self {
        Self::new().args(args)
    }
}

/// The default options with these arguments.
impl<S: Into<OsString>> From<Vec<S>> for StartOptions {
    fn from(args: Vec<S>) -> Self {
        Self::new().args(args)
    }
}

/// Options that start the command as a [`program`](StartOptions::program).
///
/// | of the `Command` | in the peer |
/// |---|---|
/// | program, arguments, `env`, `env_remove`, `env_clear`, `current_dir` | the same |
/// | `stdin` | [`Input::Fed`] for `Stdio::piped()`; otherwise `/dev/null`, also for `Stdio::inherit()` |
/// | `stdout`, `stderr` | the peer's console, also for `Stdio::null()` |
/// | `process_group` | always a group of its own |
/// | `uid`, `gid` | the same, with the directories and the limits of the option [`user`](StartOptions::user) |
/// | `arg0`, a file or another process's pipe as a standard stream | the start fails with `ErrorKind::BadOption` |
/// | `pre_exec` | **lost**: a `Command` does not show whether it has such a closure |
///
/// A `Command` exposes `env_clear`, the standard streams, `uid`, `gid` and `arg0` only in its
/// `Debug` output, so this library reads them from that output. For tokio's `Command`, pass
/// `command.as_std()`. For a peer on another host, `env_clear` is refused.
///
/// `ct_peer!`, [`start`](crate::start) and [`start_link`](crate::start_link) also take a `Command`
/// directly. In place of `pre_exec`, use a wrapper command such as `prlimit`.
///
/// On Windows, a `Command` does not reveal its standard streams and its creation flags, so they
/// have no effect. It reveals `env_clear` only if it is passed by value or as `&mut`. `raw_arg` is
/// refused. As in std, `env_clear` also removes `SystemRoot`, without which a program cannot use
/// sockets: set it again with `env`.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let mut command = std::process::Command::new("sh");
/// command
///     .args(["-c", "echo listening on $PORT; exec sleep 1000"])
///     .env("PORT", "7000");
/// let server =
///     ct_peer!(StartOptions::from(&command).ready(Ready::Line("listening on 7000"))).await?;
/// server.stop().await?;
/// # Ok(()) }
/// ```
impl From<&Command> for StartOptions {
    fn from(command: &Command) -> Self {
        // These settings are visible only in the `Debug` output of the `Command`.
        let hidden = HiddenCommandSettings::parse(command);
        let input = if hidden.pipes_input {
            Input::Fed
        } else {
            Input::Empty
        };
        let user = match (hidden.uid, hidden.gid) {
            (None, None) => None,
            (uid, gid) => Some(user::UserSpec::FromCommand { uid, gid }),
        };

        let options = Self {
            clears_env: hidden.clears_env,
            user,
            unsupported: hidden.unsupported,
            current_dir: command.get_current_dir().map(Into::into),
            input,
            ..Self::default()
        };
        options
            .program(command::program_path(command))
            .args(command.get_args())
            .env(command::env_changes(command))
    }
}

/// The same as for `&Command`.
impl From<&mut Command> for StartOptions {
    fn from(command: &mut Command) -> Self {
        let mut options = Self::from(&*command);
        options.clears_env = HiddenCommandSettings::probe_env_clear(command);
        options
    }
}

/// The same as for `&Command`.
impl From<Command> for StartOptions {
    fn from(mut command: Command) -> Self {
        Self::from(&mut command)
    }
}

/// Shows the value of `clock_at`.
pub(crate) fn format_clock_at(time: std::time::SystemTime) -> String {
    /// The formatter takes only the years 1970 to 9999.
    const SECONDS_UNTIL_YEAR_10000: u64 = 253_402_300_800;

    match time.duration_since(std::time::UNIX_EPOCH) {
        Ok(since_epoch) if since_epoch.as_secs() < SECONDS_UNTIL_YEAR_10000 => {
            humantime::format_rfc3339_seconds(time).to_string()
        }
        _ => format!("{time:?}"),
    }
}

/// Whether the process may listen on a fixed address, or read a configuration file that names its
/// directory.
///
/// Two processes with such options could get in each other's way, so an exploration must not run
/// them at once.
pub fn is_server(options: &StartOptions) -> bool {
    options.ready.is_some()
        || options.exec.is_some()
        || options.is_erlang()
        || !options.ports.0.is_empty()
}

/// Whether an argument or a variable contains the path of `directory`.
pub fn mentions_directory(options: &StartOptions, directory: &Path) -> bool {
    let directory = directory.to_string_lossy();
    let mentions = |text: &OsStr| text.to_string_lossy().contains(&*directory);

    let leading_args = options.program.iter().flat_map(|program| &program.args);
    if leading_args.chain(&options.args).any(|arg| mentions(arg)) {
        return true;
    }

    options
        .env
        .iter()
        .any(|(_, value)| matches!(value, EnvValue::Set(value) if mentions(value)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_options_that_differ_from_the_defaults_are_shown() {
        assert_eq!(StartOptions::new().to_string(), "{}");
        let same = StartOptions::new()
            .connection(Connection::StandardIo)
            .wait_boot(WaitBoot::default());
        assert_eq!(same.shutdown(Shutdown::Halt).to_string(), "{}");

        let options = StartOptions::new()
            .name("db")
            .connection(Connection::Tcp(0))
            .peer_down(PeerDown::Crash);
        let options = options
            .wait_boot(WaitBoot::No)
            .shutdown(Shutdown::Close)
            .input(Input::Fed);
        assert_eq!(
            options.to_string(),
            r#"{ name: "db", connection: Tcp(0), peer_down: Crash, wait_boot: No, shutdown: Close, input: Fed }"#
        );
    }
}
