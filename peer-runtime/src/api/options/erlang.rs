//! The option `erlang`, which starts an Erlang or Elixir node.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use peer_base::util::sanitize;
use peer_node::diag::error::{Error, ErrorKind, Operation};
use peer_node::distribution::{Member, Node};

/// The options of a peer that is an Erlang or Elixir node. Needs the feature `erlang`, and an installation of OTP 25 or
/// later.
///
/// [`Peer::apply`](crate::Peer::apply) calls the node's functions, and [`Peer::eval`](crate::Peer::eval) evaluates
/// source code. All other operations work as they do for Rust nodes. In OTP, every peer is such a node.
///
/// ```no_run
/// use peer::erlang::Erlang;
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let node = peer::start(StartOptions::new().erlang(Erlang::new())).await?;
/// let sum: u64 = node.apply("lists", "sum", ([1, 2, 3],)).await?;
/// assert_eq!(sum, 6);
/// # node.stop().await?; Ok(()) }
/// ```
#[derive(Clone, Default, PartialEq, Eq)]
#[must_use = "options do nothing until a peer starts with them"]
pub struct Erlang {
    pub(crate) cluster: Option<Member>,
    pub(crate) cookie: Option<String>,
    pub(crate) is_distributed: bool,
    pub(crate) install: Option<PathBuf>,
    pub(crate) release: Option<PathBuf>,
    pub(crate) is_elixir: bool,
    pub(crate) is_none_nil: bool,
    pub(crate) code_paths: Vec<PathBuf>,
    pub(crate) apps: Vec<String>,
    pub(crate) flags: Vec<OsString>,
}

impl Erlang {
    /// Creates the options for a node that runs the `erl` found in `PATH`.
    pub fn new() -> Self {
        Self::default()
    }

    /// Starts Elixir in the node, using the `elixir` found in `PATH`. [`Peer::eval`](crate::Peer::eval) then evaluates
    /// Elixir code, and exceptions are formatted as in Elixir. [`Peer::apply`](crate::Peer::apply) accepts module names
    /// without the `Elixir.` prefix, such as `"Enum"`.
    pub fn elixir(mut self) -> Self {
        self.is_elixir = true;
        self.app("elixir").app("logger")
    }

    /// Adds a directory with compiled modules, as `-pa` of `erl` does.
    pub fn pa(mut self, directory: impl Into<PathBuf>) -> Self {
        self.code_paths.push(directory.into());
        self
    }

    /// Starts an application and its dependencies before the node counts as started.
    pub fn app(mut self, name: impl Into<String>) -> Self {
        self.apps.push(name.into());
        self
    }

    /// Adds flags of `erl`, such as `["+S", "4:4", "-mnesia", "dir", "\"/tmp/db\""]`. They override the flags of a
    /// release. For a name and a cookie, use [`distributed`](Self::distributed) or [`cluster`](Self::cluster).
    pub fn flags<I: IntoIterator<Item: Into<OsString>>>(mut self, flags: I) -> Self {
        self.flags.extend(flags.into_iter().map(Into::into));
        self
    }

    /// Uses the `erl` of the Erlang installation in `directory`, such as `/opt/otp-27`.
    pub fn install(mut self, directory: impl Into<PathBuf>) -> Self {
        self.install = Some(directory.into());
        self
    }

    /// Boots the release that `mix release` or `rebar3 release` has built in `directory`. The node uses the release's
    /// applications and configuration: `sys.config`, `vm.args`, `env.sh` and `config/runtime.exs`. The node's name and
    /// cookie come from the test, not from the release.
    ///
    /// Do not confuse this method with [`StartOptions::release`](crate::StartOptions::release), which selects a version
    /// of OTP.
    pub fn release(mut self, directory: impl Into<PathBuf>) -> Self {
        self.release = Some(directory.into());
        self
    }

    /// Makes the peer join the Erlang cluster to which `node` belongs. By default, only a peer with
    /// [`Connection::Distribution`](crate::Connection::Distribution) is in a cluster. The peer's `HOME` is set to a
    /// test directory that contains the cookie.
    ///
    /// The peer's node name consists of the peer's name and the host part of `node`, such as `store@localhost`. Use the
    /// option `host` to set another host part. Starting the peer connects it to `node`.
    ///
    /// ```no_run
    /// use peer::erlang::{self, Atom, Erlang};
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let cluster = erlang::node().start().await?;
    /// let options = StartOptions::new().name("store").erlang(Erlang::new().cluster(&cluster));
    /// let store = peer::start(options).await?;
    /// assert!(cluster.ping("store@localhost").await);
    /// assert_eq!(store.apply::<Atom, _>("erlang", "node", ()).await?, "store@localhost");
    /// # store.stop().await?; Ok(()) }
    /// ```
    pub fn cluster(mut self, node: &Node) -> Self {
        self.cluster = Some(node.member());
        self
    }

    /// Enables Erlang distribution in the node, with this cookie. The node can connect to the other peers of this
    /// process that have the same cookie. The cookie never appears on a command line or in a report. Default: the
    /// random cookie of the node's cluster.
    ///
    /// Any user of this machine who guesses the cookie can run commands in the node. Prefer
    /// [`distributed`](Self::distributed).
    ///
    /// The start fails with `is_bad_option` if this option is combined with [`cluster`](Self::cluster), because a
    /// cluster has its own cookie.
    ///
    /// ```
    /// let cookie = std::fs::read_to_string("/proc/sys/kernel/random/uuid")?;
    /// let erlang = peer::erlang::Erlang::new().cookie(cookie.trim());
    /// assert_eq!(erlang.to_string(), "Erlang.cookie(..)");
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn cookie(mut self, cookie: impl Into<String>) -> Self {
        self.cookie = Some(cookie.into());
        self
    }

    /// Enables Erlang distribution in the node, as OTP does for every named peer. The options `name`, `host` and
    /// `longnames` determine the node name.
    ///
    /// On this machine, the node shares a random cookie with the other distributed peers of this process. If an `exec`
    /// such as `ssh` or `docker` starts the node, it uses the cookie, the EPMD and the network interfaces that `erl`
    /// uses on that host.
    ///
    /// ```
    /// use peer::erlang::Erlang;
    /// // Starts `store@localhost`.
    /// let options = peer::StartOptions::new().name("store").erlang(Erlang::new().distributed());
    /// ```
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

    /// Uses the first installation in `PATH` that has this release of OTP.
    pub(super) fn select(&mut self, release: &str) -> Result<(), Error> {
        let refuse = |problem| Err(Error::option("release", format!("{release:?}"), problem));
        if release.parse::<u8>().is_err() {
            return refuse("write a major release of OTP, such as \"27\"");
        }
        let has_release = |root: &PathBuf| root.join("releases").join(release).is_dir();
        match &self.install {
            Some(root) if has_release(root) => return Ok(()),
            Some(_) => {
                return refuse(
                    "`Erlang::install` selects another release: remove either `Erlang::install` or the \
                     option `release`",
                );
            }
            None => {}
        }
        let found = installations().into_iter().find(has_release);
        self.install = Some(found.ok_or_else(|| {
            let what = format!("OTP {release} is not available: no `erl` in PATH has this release");
            Error::new(ErrorKind::NotAvailable, Operation::Start, what)
                .hint("add the `bin` directory of that release to the end of PATH")
        })?);
        Ok(())
    }
}

/// The root directories of all Erlang installations that are reachable through `PATH`, either by their `bin/erl` or
/// through the shims of asdf or mise.
fn installations() -> Vec<PathBuf> {
    let mut roots = Vec::new();
    for directory in std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()) {
        if directory.ends_with("shims") {
            let installed =
                std::fs::read_dir(directory.with_file_name("installs/erlang")).into_iter().flatten().flatten();
            let sorted: BTreeSet<_> = installed.map(|entry| entry.path()).collect();
            roots.extend(sorted.into_iter().rev());
        } else if let Ok(erl) = directory.join("erl").canonicalize() {
            roots.extend(erl.ancestors().nth(2).map(Path::to_owned));
        }
    }
    roots
}

// Delegates to `Display`, which hides the cookie.
impl fmt::Debug for Erlang {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for Erlang {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster, cookie, is_distributed, install, release, is_elixir, is_none_nil, code_paths, apps, flags } =
            self;
        f.write_str(if *is_elixir { "Erlang.elixir()" } else { "Erlang" })?;
        let path = |path: &Option<PathBuf>| path.as_ref().map(|path| format!("{path:?}"));
        let list = |items: String, is_empty: bool| (!is_empty).then_some(items);
        let set = [
            ("cluster", cluster.as_ref().map(|member| member.name().to_owned())),
            ("cookie", cookie.as_ref().map(|_| "..".to_owned())),
            ("distributed", is_distributed.then(String::new)),
            ("none_as_nil", is_none_nil.then(String::new)),
            ("install", path(install)),
            ("release", path(release)),
            ("pa", list(format!("{code_paths:?}"), code_paths.is_empty())),
            ("app", list(format!("{apps:?}"), apps.is_empty())),
            ("flags", list(sanitize::without_cookies(&format!("{flags:?}")), flags.is_empty())),
        ];
        set.into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .try_for_each(|(name, value)| write!(f, ".{name}({value})"))
    }
}
