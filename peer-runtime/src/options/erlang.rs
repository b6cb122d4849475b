//! The option `erlang`, which starts an Erlang or Elixir node.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use peer_base::text::sanitize;
use peer_base::util::search_path;
use peer_node::diag::error::{DetailedKind, Error, FailedOperation};
use peer_node::distribution::{LocalNodeHandle, Node};

/// The options of a peer that is an Erlang or Elixir node. Needs the feature `erlang`, and an
/// installation of OTP 25 or later.
///
/// [`Peer::apply`](crate::Peer::apply) calls the node's functions, and
/// [`Peer::eval`](crate::Peer::eval) evaluates source code. The node's log is part of its output.
/// `call`, `barrier` and `everywhere` work only between Rust nodes. Other operations, and start
/// options such as `name`, `env` and `own_dir`, work as they do for Rust nodes. In OTP, every peer
/// is such a node.
///
/// **Pass flags of `erl` with [`flags`](Self::flags).** Unlike in OTP, the option `args` is what
/// `init:get_plain_arguments()` returns. The options `on`, `user`, `ready` and `detached: false`
/// are refused.
///
/// ```test_harness,no_run
/// use peer::erlang::Erlang;
/// use peer::prelude::*;
///
/// #[peer_test]
/// async fn a_list_has_a_sum() -> peer::Result {
///     let node = ct_peer!({ erlang: Erlang::new() }).await?;
///     let sum: u64 = node.apply("lists", "sum", ([1, 2, 3],)).await?;
///     assert_eq!(sum, 6);
///     Ok(())
/// }
/// ```
///
/// # Settings that `peer` adds
///
/// Relative paths in these options start at the working directory of the test. A node on this
/// machine gets these settings:
///
/// | setting | when | to change it |
/// |---|---|---|
/// | one scheduler of each kind, no busy waiting, and `-boot no_dot_erlang`, so that `~/.erlang` has no effect | without `exec` | set the flag in [`flags`](Self::flags), `vm.args`, `ERL_AFLAGS` or `ERL_FLAGS` |
/// | `ERL_CRASH_DUMP`, a file of the test | always | the option `env` |
/// | `inet_dist_use_interface`, the address of its host | distributed | set it in `flags` or in a configuration file |
/// | `ERL_EPMD_PORT` and `-start_epmd false`, so that it neither uses nor starts the machine's EPMD | distributed | [`cluster`](Self::cluster) with `erlang::node().epmd_port(..)` |
/// | `HOME`, a directory with the cookie | distributed | the option `env`; `init:get_argument(home)` still returns that directory |
///
/// The start of a distributed node fails if an `ERL_EPMD_PORT` in `env`, or a `-setcookie`,
/// conflicts with its cluster.
///
/// # Failures
///
/// - An exception of a function is an error of the call, with an
///   [`exception`](crate::Error::exception). A report shows it as the node does. For `error:undef`
///   and `error:badarg`, `is_undef` and `is_badarg` are true.
/// - If the node crashes, the report has the first line of its crash dump, and says where the dump
///   is.
/// - If a test fails by a time-out, its report shows the Erlang stack of each unanswered call, and
///   of the processes that the call waits for. It follows 8 calls, and 8 processes for each. It
///   says "monitors" where the monitors of a process leave open which one it waits for. This needs
///   the default feature `stacks`.
/// - A reply beyond the option `frame_limit` fails with `ErrorKind::TooLarge`. A larger message or
///   print is dropped, with a note in the output. If one read of standard input, such as one line,
///   exceeds that limit, it drops that input and returns `{error, emsgsize}`.
///
/// # Behind ssh or docker
///
/// The option `exec` replaces `erl`, as in the manual of OTP's `peer`. Erlang must be installed at
/// the other end. The option `on` does not work for an Erlang node.
///
/// | where | options |
/// |---|---|
/// | another host | `erlang: Erlang::new(), exec: ("ssh", ["another_host", "erl"])` |
/// | a container whose entry point is `erl` | `erlang: Erlang::new().distributed(), exec: ("docker", ["run", "--rm", "-i", "-h", "one", "lambda"])` |
///
/// Such a node uses standard I/O as its connection, and ends when that closes. So `docker run`
/// needs `-i`. [`release`](Self::release), [`cookie`](Self::cookie) and [`cluster`](Self::cluster)
/// are refused. For [`elixir`](Self::elixir), add the Elixir directories of that host with
/// [`pa`](Self::pa).
///
/// - [`distributed`](Self::distributed) passes `-sname` or `-name`. The node listens on all
///   interfaces by default, and only on loopback with `host: "localhost"`. Two containers with the
///   same cookie can connect.
/// - If no EPMD runs there, `erl` starts one. That daemon listens on all interfaces, and outlives
///   the test on an ssh host.
/// - Prefer the file `~/.erlang.cookie` there. Reports hide the value of `-setcookie`, but `ps`
///   shows it.
/// - `ssh` gets `ControlMaster=no`, also for its jump hosts, because a shared connection would end
///   with the peer.
/// - For `ssh`, `flags` and `args` are quoted for the remote shell, unless you set
///   `post_process_args`.
#[doc(alias = "erl", alias = "beam")]
#[derive(Clone, Default, PartialEq, Eq)]
#[must_use = "options do nothing until a peer starts with them"]
pub struct Erlang {
    pub(crate) cluster: Option<LocalNodeHandle>,
    pub(crate) cookie: Option<String>,
    pub(crate) is_distributed: bool,
    pub(crate) install: Option<PathBuf>,
    pub(crate) release: Option<PathBuf>,
    pub(crate) is_elixir: bool,
    pub(crate) is_none_nil: bool,
    pub(crate) are_args_plain: bool,
    pub(crate) code_paths: Vec<PathBuf>,
    pub(crate) apps: Vec<String>,
    pub(crate) flags: Vec<OsString>,
}

impl Erlang {
    /// Creates the options for a node that runs the `erl` found in `PATH`.
    ///
    /// If that `erl` is a shim of asdf or mise, the shims select Erlang and Elixir as they do in a
    /// shell.
    pub fn new() -> Self {
        Self::default()
    }

    /// Starts Elixir in the node: that of the [`release`](Self::release), or else the `elixir`
    /// found in `PATH`. [`Peer::eval`](crate::Peer::eval) then evaluates Elixir code, and
    /// exceptions are formatted as in Elixir. [`Peer::apply`](crate::Peer::apply) accepts module
    /// names without the `Elixir.` prefix, such as `"Enum"`.
    pub fn elixir(mut self) -> Self {
        self.is_elixir = true;
        self.app("elixir").app("logger")
    }

    /// Adds a directory with compiled modules, as `-pa` of `erl` does.
    pub fn pa(mut self, directory: impl Into<PathBuf>) -> Self {
        self.code_paths.push(directory.into());
        self
    }

    /// Starts an application and its dependencies before the node counts as started. If the
    /// application ends, so does the node.
    ///
    /// The application's `.app` file, which `mix compile` writes, must be in the code path: see
    /// [`pa`](Self::pa). Do not start a supervisor with `apply` or `eval` instead, because it would
    /// end with the call.
    #[doc(alias = "ensure_all_started")]
    pub fn app(mut self, name: impl Into<String>) -> Self {
        self.apps.push(name.into());
        self
    }

    /// Adds flags of `erl`, such as `["+S", "4:4", "-mnesia", "dir", "\"/tmp/db\""]`. They override
    /// the flags of a release. For a name and a cookie, use [`distributed`](Self::distributed) or
    /// [`cluster`](Self::cluster). OTP's `args`.
    pub fn flags<I: IntoIterator<Item: Into<OsString>>>(mut self, flags: I) -> Self {
        self.flags.extend(flags.into_iter().map(Into::into));
        self
    }

    /// Says that the option [`args`](crate::StartOptions::args) is meant for
    /// `init:get_plain_arguments()`, although some of its words look like flags of `erl`.
    ///
    /// An Erlang node always gets `args` after `-extra`, where they are no flags. In OTP, `args`
    /// are flags. So without this method, a word such as `-env` or `+S` causes a
    /// [warning](crate::Warning::Setup). Words such as `--port` and `-5` never do. To pass flags,
    /// use [`flags`](Self::flags).
    ///
    /// ```
    /// use peer::erlang::Erlang;
    /// // The node has two schedulers, and the plain argument `-v`.
    /// let options = peer::StartOptions::new()
    ///     .erlang(Erlang::new().flags(["+S", "2"]).args_are_plain())
    ///     .args(["-v"]);
    /// ```
    #[doc(alias = "extra")]
    pub fn args_are_plain(mut self) -> Self {
        self.are_args_plain = true;
        self
    }

    /// Uses the `erl` of the Erlang installation in `directory`, such as `/opt/otp-27`.
    ///
    /// To select a version by its number instead, use
    /// [`StartOptions::release`](crate::StartOptions::release). It searches `PATH`, and behind the
    /// directory `shims` of asdf or mise it finds all installed versions.
    pub fn install(mut self, directory: impl Into<PathBuf>) -> Self {
        self.install = Some(directory.into());
        self
    }

    /// Boots the release that `mix release` or `rebar3 release` has built in `directory`. The start
    /// returns when all applications of the release run. If one of them fails, the start fails and
    /// says why. Modules load on demand.
    ///
    /// Do not confuse this method with [`StartOptions::release`](crate::StartOptions::release),
    /// which selects a version of OTP.
    ///
    /// A release with `reboot_system_after_config` needs standard I/O as its connection.
    ///
    /// # Configuration
    ///
    /// The node gets its configuration as from the start script of the release:
    ///
    /// | source | notes |
    /// |---|---|
    /// | `sys.config`, `config/runtime.exs` | each node has its own copy |
    /// | `vm.args` | [`flags`](Self::flags) overrides it |
    /// | `env.sh` | runs before each start, for at most 30 s; the option `env` overrides the variables that it sets |
    /// | `sys.config.src`, `vm.args.src` | `${NAME}` and `${NAME:-default}` are replaced |
    /// | `RELEASE_NAME`, `RELEASE_VSN`, `RELEASE_ROOT`, `RELEASE_NODE`, `RELEASE_TMP` | are set |
    ///
    /// The test names, connects and supervises the node, so these parts of `vm.args` and `env.sh`
    /// do not apply:
    ///
    /// - the flags `-name`, `-sname`, `-setcookie`, `-proto_dist`, `-epmd_module`,
    ///   `-erl_epmd_port`, `-start_epmd`, `-no_epmd`, `-dist_listen`, `-heart`, `-detached`,
    ///   `-noinput`, `-noshell`, `-nouser` and `-user`
    /// - the kernel parameters `inet_dist_listen_min`, `inet_dist_listen_max`,
    ///   `inet_dist_use_interface` and `erl_epmd_node_listen_port`
    /// - the variables `ERL_EPMD_PORT` and `ERL_CRASH_DUMP`
    pub fn release(mut self, directory: impl Into<PathBuf>) -> Self {
        self.release = Some(directory.into());
        self
    }

    /// Makes the peer join the Erlang cluster to which `node` belongs. By default, only a peer with
    /// [`Connection::Distribution`](crate::Connection::Distribution) is in a cluster. The peer's
    /// `HOME` is set to a test directory that contains the cookie.
    ///
    /// The peer's node name consists of the peer's name and the host part of `node`, such as
    /// `store@localhost`. Use the option `host` to set another host part. Starting the peer
    /// connects it to `node`.
    ///
    /// ```test_harness,no_run
    /// use peer::erlang::{self, Atom, Erlang};
    /// use peer::prelude::*;
    ///
    /// #[peer_test]
    /// async fn the_store_joins() -> peer::Result {
    ///     let cluster = erlang::node().start().await?;
    ///     let store =
    ///         ct_peer!({ name: "store", erlang: Erlang::new().cluster(&cluster) }).await?;
    ///     assert!(cluster.ping("store@localhost").await);
    ///     assert_eq!(
    ///         store.apply::<Atom, _>("erlang", "node", ()).await?,
    ///         "store@localhost"
    ///     );
    ///     Ok(())
    /// }
    /// ```
    pub fn cluster(mut self, node: &Node) -> Self {
        self.cluster = Some(node.handle());
        self
    }

    /// Enables Erlang distribution in the node, with this cookie. The node can connect to the other
    /// peers of this process that have the same cookie. The cookie never appears on a command line
    /// or in a report. Default: the random cookie of the node's cluster.
    ///
    /// Any user of this machine who guesses the cookie can run commands in the node. Prefer
    /// [`distributed`](Self::distributed).
    ///
    /// The start fails with `ErrorKind::BadOption` if this option is combined with
    /// [`cluster`](Self::cluster), because a cluster has its own cookie.
    ///
    /// ```
    /// let cookie = std::fs::read_to_string("/proc/sys/kernel/random/uuid")?;
    /// let erlang = peer::erlang::Erlang::new().cookie(cookie.trim());
    /// assert_eq!(erlang.to_string(), "Erlang.cookie(..)");
    /// # Ok::<(), std::io::Error>(())
    /// ```
    #[doc(alias = "setcookie")]
    pub fn cookie(mut self, cookie: impl Into<String>) -> Self {
        self.cookie = Some(cookie.into());
        self
    }

    /// Enables Erlang distribution in the node, as OTP does for every named peer. The options
    /// `name`, `host` and `longnames` determine the node name.
    ///
    /// On this machine, the node shares a random cookie with the other distributed peers of this
    /// process. If an `exec` such as `ssh` or `docker` starts the node, it uses the cookie, the
    /// EPMD and the network interfaces that `erl` uses on that host.
    ///
    /// ```
    /// use peer::erlang::Erlang;
    /// // Starts `store@localhost`.
    /// let options = peer::StartOptions::new()
    ///     .name("store")
    ///     .erlang(Erlang::new().distributed());
    /// ```
    ///
    /// # Names
    ///
    /// Every peer has a name. So, unlike in OTP, `name` alone does not make a node distributed: its
    /// `node()` is `nonode@nohost`, and `name` only labels it in reports. On such a node, `host`
    /// and `longnames: true` cause a [warning](crate::Warning::Setup).
    ///
    /// With this method, [`cookie`](Self::cookie), [`cluster`](Self::cluster) or
    /// `Connection::Distribution`, these options make the node name, which
    /// [`Peer::node`](crate::Peer::node) returns:
    ///
    /// | options | node name | listens on |
    /// |---|---|---|
    /// | `name: "db"` | `db@localhost` | 127.0.0.1 |
    /// | `name: "db", longnames: true` | `db@127.0.0.1` | 127.0.0.1 |
    /// | `name: "db", host: "127.0.0.2"` | `db@127.0.0.2` | that address, which must belong to this machine |
    ///
    /// The `name` may then contain only ASCII letters, digits, `_` and `-`. As in OTP, nodes with
    /// long names do not connect to nodes with short names.
    #[doc(alias = "sname")]
    pub fn distributed(mut self) -> Self {
        self.is_distributed = true;
        self
    }

    /// Sends `None` as `nil` instead of `undefined`, in the arguments of calls and in messages.
    ///
    /// ```
    /// let elixir = peer::erlang::Erlang::new().elixir().none_as_nil();
    /// ```
    pub fn none_as_nil(mut self) -> Self {
        self.is_none_nil = true;
        self
    }

    /// Uses the first installation in `PATH` that has this release of OTP. If `Erlang::install` has
    /// already chosen an installation, only checks that it has this release.
    pub(super) fn select_otp_release(&mut self, release: &str) -> Result<(), Error> {
        let refuse = |problem| Err(Error::option("release", format!("{release:?}"), problem));
        if release.parse::<u8>().is_err() {
            return refuse("write a major release of OTP, such as \"27\"");
        }

        let has_release = |root: &PathBuf| root.join("releases").join(release).is_dir();
        match &self.install {
            Some(root) if has_release(root) => return Ok(()),
            Some(_) => {
                return refuse(
                    "`Erlang::install` selects another release: remove either `Erlang::install` or \
                     the option `release`",
                );
            }
            None => {}
        }

        let Some(root) = installations_in_path().into_iter().find(has_release) else {
            let problem =
                format!("OTP {release} is not available: no `erl` in PATH has this release");
            let error = Error::new(DetailedKind::NotAvailable, FailedOperation::Start, problem);
            return Err(error.hint("add the `bin` directory of that release to the end of PATH"));
        };
        self.install = Some(root);
        Ok(())
    }
}

/// The root directories of all Erlang installations that are reachable through `PATH`, either by
/// their `bin/erl` or through the shims of asdf or mise.
fn installations_in_path() -> Vec<PathBuf> {
    let mut roots = Vec::new();
    for erl in search_path::candidates(&search_path::current(), Path::new("erl")) {
        if let Some(directory) = erl.parent()
            && directory.ends_with("shims")
        {
            roots.extend(installations_behind_shims(directory));
        } else if let Ok(erl) = erl.canonicalize()
            && let Some(bin_dir) = erl.parent()
            && let Some(root) = bin_dir.parent()
        {
            roots.push(root.to_owned());
        }
    }
    roots
}

/// The root directories of the versions that asdf or mise has installed, in descending order of
/// their names.
fn installations_behind_shims(shims_dir: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(shims_dir.with_file_name("installs/erlang")) else {
        return Vec::new();
    };
    let sorted: BTreeSet<_> = entries.flatten().map(|entry| entry.path()).collect();
    sorted.into_iter().rev().collect()
}

// Delegates to `Display`, which hides the cookie.
impl fmt::Debug for Erlang {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for Erlang {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            cluster,
            cookie,
            is_distributed,
            install,
            release,
            is_elixir,
            is_none_nil,
            are_args_plain,
            code_paths,
            apps,
            flags,
        } = self;

        f.write_str("Erlang")?;
        if *is_elixir {
            f.write_str(".elixir()")?;
        }
        if let Some(node) = cluster {
            write!(f, ".cluster({})", node.name())?;
        }
        if cookie.is_some() {
            f.write_str(".cookie(..)")?;
        }
        if *is_distributed {
            f.write_str(".distributed()")?;
        }
        if *is_none_nil {
            f.write_str(".none_as_nil()")?;
        }
        if *are_args_plain {
            f.write_str(".args_are_plain()")?;
        }

        if let Some(directory) = install {
            write!(f, ".install({directory:?})")?;
        }
        if let Some(directory) = release {
            write!(f, ".release({directory:?})")?;
        }

        if !code_paths.is_empty() {
            write!(f, ".pa({code_paths:?})")?;
        }
        if !apps.is_empty() {
            write!(f, ".app({apps:?})")?;
        }
        if !flags.is_empty() {
            let flags = sanitize::without_cookies(&format!("{flags:?}"));
            write!(f, ".flags({flags})")?;
        }
        Ok(())
    }
}
