//! The option `erlang`: a node of Erlang or Elixir.

use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use super::Exec;
use crate::dist::{Member, Node};
use crate::error::{Error, ErrorKind};

/// A peer that is a node of Erlang or Elixir. Needs the feature `erlang`, and an installed Erlang from OTP 25 on.
///
/// [`Peer::apply`](crate::Peer::apply) calls its functions, and [`Peer::eval`](crate::Peer::eval) runs a text. All other
/// operations work as with nodes of Rust. In OTP, every peer is such a node.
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
pub struct Erlang {
    cluster: Option<Member>,
    cookie: Option<String>,
    install: Option<PathBuf>,
    release: Option<PathBuf>,
    is_elixir: bool,
    code_paths: Vec<PathBuf>,
    apps: Vec<String>,
    flags: Vec<OsString>,
}

/// Few schedulers, since many nodes share the machine of a test. Dirty schedulers that spin double the time of a boot on a
/// busy machine. The last flag keeps `~/.erlang` out of the test.
const FLAGS: [[&str; 2]; 7] = [
    ["+S", "1:1"],
    ["+SDcpu", "1:1"],
    ["+SDio", "1"],
    ["+A", "1"],
    ["+sbwtdcpu", "none"],
    ["+sbwtdio", "none"],
    ["-boot", "no_dot_erlang"],
];

impl Erlang {
    /// A node of the `erl` in `PATH`.
    pub fn new() -> Self {
        Self::default()
    }

    /// Starts Elixir in the node: the `elixir` in `PATH`. [`Peer::eval`](crate::Peer::eval) then runs Elixir, and
    /// exceptions look as in Elixir. [`Peer::apply`](crate::Peer::apply) takes modules without their prefix: `"Enum"`.
    pub fn elixir(mut self) -> Self {
        self.is_elixir = true;
        self.app("elixir").app("logger")
    }

    /// Adds a directory with compiled modules, as `-pa` of `erl` does.
    pub fn pa(mut self, directory: impl Into<PathBuf>) -> Self {
        self.code_paths.push(directory.into());
        self
    }

    /// Starts an application, and those that it needs, before the node counts as started.
    pub fn app(mut self, name: impl Into<String>) -> Self {
        self.apps.push(name.into());
        self
    }

    /// Adds flags of `erl`, such as `["+S", "4:4", "-mnesia", "dir", "\"/tmp/db\""]`. The name and the cookie are those of
    /// [`cluster`](Self::cluster).
    pub fn flags<I: IntoIterator<Item: Into<OsString>>>(mut self, flags: I) -> Self {
        self.flags.extend(flags.into_iter().map(Into::into));
        self
    }

    /// Uses the `erl` of the Erlang that is installed in `directory`, such as `/opt/otp-27`.
    pub fn install(mut self, directory: impl Into<PathBuf>) -> Self {
        self.install = Some(directory.into());
        self
    }

    /// Boots the release in `directory`, which `mix release` or `rebar3 release` has built, with its applications and its
    /// configuration.
    /// The node uses a copy of the configuration, which a `config/runtime.exs` may change.
    pub fn release(mut self, directory: impl Into<PathBuf>) -> Self {
        self.release = Some(directory.into());
        self
    }

    /// Makes the node a part of the cluster of `node`. By default, only a peer with
    /// [`Connection::Distribution`](crate::Connection::Distribution) is in a cluster. Its `HOME` is a directory of the test,
    /// in which it finds the cookie.
    ///
    /// Its name there is the name of the peer with the host of `node`, such as `store@localhost`. The start does not
    /// connect the two nodes: the first call or message does, and so does [`Node::connect`].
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

    /// Makes the node distributed, with this cookie. It can connect to the other peers of this process that have the same
    /// one. The cookie appears on no command line and in no report. Default: that of its cluster, which is random.
    ///
    /// The start fails with `is_bad_option` together with [`cluster`](Self::cluster), which has a cookie of its own.
    ///
    /// ```
    /// let erlang = peer::erlang::Erlang::new().cookie("secret");
    /// assert_eq!(erlang.to_string(), "Erlang.cookie(..)");
    /// ```
    pub fn cookie(mut self, cookie: impl Into<String>) -> Self {
        self.cookie = Some(cookie.into());
        self
    }

    pub(crate) fn given_cookie(&self) -> Option<&str> {
        self.cookie.as_deref()
    }

    /// Uses the first installation in `PATH` that has this release of OTP.
    pub(super) fn select(&mut self, release: &str) -> Result<(), Error> {
        let refuse = |fault| Err(Error::option("release", format!("{release:?}"), fault));
        if release.parse::<u8>().is_err() {
            return refuse("write a major release of OTP, such as \"27\"");
        }
        let has_release = |root: &PathBuf| root.join("releases").join(release).is_dir();
        match &self.install {
            Some(root) if has_release(root) => return Ok(()),
            Some(_) => return refuse("`Erlang::install` selects a release, too: remove one of them"),
            None => {}
        }
        let found = installations("erl").find(has_release);
        self.install = Some(found.ok_or_else(|| {
            let what = format!("OTP {release} is not available: no `erl` in PATH has this release");
            Error::new(ErrorKind::NotAvailable, "starting a peer", what)
                .hint("add its directory `bin` to the end of PATH")
        })?);
        Ok(())
    }

    pub(crate) fn release_directory(&self) -> Option<&Path> {
        self.release.as_deref()
    }

    pub(crate) fn member(&self) -> Option<&Member> {
        self.cluster.as_ref()
    }

    pub(crate) fn apps(&self) -> &[String] {
        &self.apps
    }

    pub(crate) fn has_elixir(&self) -> bool {
        self.is_elixir
    }

    /// The program, and its arguments before those of the option `args`.
    pub(crate) fn command(&self) -> Result<Exec, String> {
        let is_refused = |flag: &&str| matches!(*flag, "-name" | "-sname" | "-setcookie");
        if let Some(flag) = self.flags.iter().filter_map(|flag| flag.to_str()).find(is_refused) {
            return Err(format!("`{flag}` is not allowed: `.cluster(&node)` gives the node a name and a cookie"));
        }
        if self.cookie.is_some() && self.cluster.is_some() {
            return Err("the cluster has its own cookie: set it with `erlang::node().cookie(..)`".to_owned());
        }
        let in_install = |directory: &Path| directory.join("bin/erl");
        let mut program = self.install.as_deref().map_or_else(|| PathBuf::from("erl"), in_install);
        let mut args: Vec<OsString> = ["-noshell", "-user", "peer"].map(Into::into).into();
        if let Some(release) = &self.release {
            let booted = Release::read(release)?;
            if self.install.is_none()
                && let Some(own) = booted.erl
            {
                program = own;
            }
            args.extend(booted.args);
        }
        for [flag, value] in FLAGS {
            // `erl` would take the first one of two boot files.
            let is_set = args.iter().chain(&self.flags).any(|given| given == flag);
            if !is_set {
                args.extend([flag.into(), value.into()]);
            }
        }
        // A release has its own.
        let elixir = if self.is_elixir && self.release.is_none() { elixir_libraries() } else { None };
        for directory in elixir.unwrap_or_default().iter().chain(&self.code_paths) {
            args.extend(["-pa".into(), directory.into()]);
        }
        args.extend(self.flags.iter().cloned());
        Ok(Exec { program, args })
    }
}

/// What `erl` needs to boot a release.
struct Release {
    /// That of the release, if it has one.
    erl: Option<PathBuf>,
    args: Vec<OsString>,
}

impl Release {
    fn read(directory: &Path) -> Result<Self, String> {
        let releases = directory.join("releases");
        let path = releases.join("start_erl.data");
        let found = std::fs::read_to_string(&path).map_err(|error| {
            format!(
                "it is not the directory of a release of `mix` or `rebar3`: cannot read `{}`: {error}",
                path.display()
            )
        })?;
        let mut versions = found.split_whitespace();
        let (Some(emulator), Some(version)) = (versions.next(), versions.next()) else {
            return Err(format!("`{}` does not name two versions", path.display()));
        };
        let version = releases.join(version);
        let library = directory.join("lib");
        let mut args: Vec<OsString> = vec!["-boot".into(), version.join("start").into()];
        // The variables of `mix` and of `rebar3`.
        for name in ["RELEASE_LIB", "ERTS_LIB_DIR"] {
            args.extend(["-boot_var".into(), name.into(), library.clone().into()]);
        }
        if version.join("sys.config").exists() {
            args.extend(["-config".into(), version.join("sys").into()]);
        }
        let erl = Some(directory.join(format!("erts-{emulator}/bin/erl"))).filter(|erl| erl.exists());
        Ok(Self { erl, args })
    }
}

/// The root of each installation whose `bin/program` is in `PATH`, directly or by a link.
fn installations(program: &str) -> impl Iterator<Item = PathBuf> {
    let directories: Vec<_> = std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).collect();
    let root =
        move |directory: PathBuf| Some(directory.join(program).canonicalize().ok()?.parent()?.parent()?.to_owned());
    directories.into_iter().filter_map(root)
}

/// The directories with the modules of the `elixir` in `PATH`.
fn elixir_libraries() -> Option<Vec<PathBuf>> {
    let home = installations("elixir").next()?.join("lib");
    let libraries = std::fs::read_dir(home).ok()?.filter_map(|entry| Some(entry.ok()?.path().join("ebin")));
    Some(libraries.filter(|library| library.is_dir()).collect())
}

// Leaves the cookie out.
impl fmt::Debug for Erlang {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for Erlang {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster, cookie, install, release, is_elixir, code_paths, apps, flags } = self;
        f.write_str(if *is_elixir { "Erlang.elixir()" } else { "Erlang" })?;
        let path = |path: &Option<PathBuf>| path.as_ref().map(|path| format!("{path:?}"));
        let list = |items: String, is_empty: bool| (!is_empty).then_some(items);
        let set = [
            ("cluster", cluster.as_ref().map(|member| member.name().to_owned())),
            ("cookie", cookie.as_ref().map(|_| "..".to_owned())),
            ("install", path(install)),
            ("release", path(release)),
            ("pa", list(format!("{code_paths:?}"), code_paths.is_empty())),
            ("app", list(format!("{apps:?}"), apps.is_empty())),
            ("flags", list(format!("{flags:?}"), flags.is_empty())),
        ];
        set.into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .try_for_each(|(name, value)| write!(f, ".{name}({value})"))
    }
}
