//! Gathers what an Erlang node needs before each start: its code, the configuration of its release,
//! its name and its cookie.

use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use peer_node::distribution::flags::{self, Flag};
use peer_node::distribution::{self, Member};
use peer_node::term::Atom;

use super::command::{self as launch, Cluster, Name, Release, StartFlags, variable};
use super::error::SetupError;
use super::tools;
use crate::options::Erlang;
use crate::options::resolved::Resolved;
use crate::process::client::SpawnRequest;

/// Whether the node uses a long name. `None` if its options do not determine that.
pub(super) fn has_long_name(options: &Resolved) -> Option<bool> {
    options
        .given
        .longnames
        .or_else(|| Some(options.given.host.as_ref()?.contains('.')))
}

/// Builds the name of a node that runs on another machine, in the same way as OTP's `peer` module.
pub(super) fn name_elsewhere(name: &str, options: &Resolved) -> Name {
    Name {
        text: options
            .given
            .host
            .as_ref()
            .map_or_else(|| name.to_owned(), |host| format!("{name}@{host}")),
        is_long: has_long_name(options) == Some(true),
        needs_loopback_flag: matches!(
            options.given.host.as_deref(),
            Some("localhost" | "127.0.0.1")
        ),
    }
}

/// A node on this machine that is about to start.
pub(super) struct Setup<'a> {
    pub(super) name: &'a str,
    pub(super) options: &'a Resolved,
    /// The directory in which the node's files are written.
    pub(super) directory: &'a Path,
    /// The spawn request derived from the options, before the Erlang-specific additions.
    pub(super) base: &'a SpawnRequest,
    /// The start parameters that have been collected so far.
    pub(super) start: StartFlags,
}

impl Setup<'_> {
    /// Adds the code of Elixir or of the release to the node. Returns the applications that the
    /// release starts during boot.
    pub(super) async fn add_code(&mut self, erlang: &Erlang) -> Result<Vec<Atom>, SetupError> {
        if self.base.program == Path::new("erl") {
            self.start.erl = tools::erl_behind_shim(self.options).await?;
        }
        if let Some(release) = launch::release(erlang, self.options)? {
            self.configure(&release).await?;
            return Ok(release.applications());
        }
        if erlang.is_elixir {
            self.start.libraries = tools::elixir_libraries(self.options).await?;
        }
        Ok(Vec::new())
    }

    async fn configure(&mut self, release: &Release) -> Result<(), SetupError> {
        self.start.release.defaults = release.variables(self.name, self.directory).into();
        let script = release.file("env.sh");
        let script_flags = if script.exists() {
            self.source(&script).await?
        } else {
            Vec::new()
        };
        let SpawnRequest { program, env, .. } = self.start.request(self.base);
        let given = launch::given_flags(&self.base.args, &self.options.given.env);
        let vm_args = release.vm_args(script_flags, &given, &env)?;
        self.start.release.vm_args = Some(self.write("peer_vm.args", vm_args.as_bytes())?);
        // Give the node a copy of `sys.config`, because Elixir may write the result of
        // `config/runtime.exs` into that file.
        self.start.release.config = release
            .config(&env)?
            .map(|text| self.write("sys.config", &text))
            .transpose()?;
        let erl = if self.options.exec.is_some() {
            "erl".as_ref()
        } else {
            &*program
        };
        let is_included = release.erl.as_deref() == Some(erl);
        self.start.release.system_libraries = tools::root(erl, self.options).map(|root| {
            if is_included {
                root.with_file_name("lib")
            } else {
                root.join("lib")
            }
        });
        Ok(())
    }

    /// Runs the `env.sh` of a release, and records the variables that the script exports. Returns
    /// the `erl` flags that the script sets.
    async fn source(&mut self, script: &Path) -> Result<Vec<Flag>, SetupError> {
        let mut script_flags = Vec::new();
        for (name, value) in tools::exported(script, &self.start.request(self.base)).await? {
            if self.has_variable(&name) || launch::REPLACED_KEYS.contains(&&*name) {
                continue;
            }
            if flags::VARIABLES.contains(&&*name) {
                script_flags.extend(flags::parse(&value.to_string_lossy(), &name)?);
            } else {
                self.start.release.exported.push((name, value));
            }
        }
        // Only the `elixir` script reads this variable. `erl` does not, so convert its value to
        // flags.
        const ELIXIR: &str = "ELIXIR_ERL_OPTIONS";
        if let Some(value) = variable(&self.start.request(self.base).env, ELIXIR) {
            script_flags.extend(flags::parse(&value.to_string_lossy(), ELIXIR)?);
        }
        Ok(script_flags)
    }

    /// Configures the node to join the cluster that `member` belongs to.
    pub(super) async fn join(&mut self, member: &Member) -> Result<(), SetupError> {
        self.check_cluster(member)?;
        let of_cluster = member
            .name()
            .split_once('@')
            .map_or("localhost", |(_, host)| host);
        let is_long = of_cluster.contains('.');
        if has_long_name(self.options).is_some_and(|own| own != is_long) {
            return Err(SetupError::MixedNames {
                member: member.name().to_owned(),
            });
        }
        let host = self.options.given.host.as_deref().unwrap_or(of_cluster);
        let interface = match self.address(host, member).await? {
            Some(IpAddr::V4(ip)) => Some(self.write(
                "peer_interface.config",
                launch::interface_config(ip).as_bytes(),
            )?),
            _ => None,
        };
        // Pass the cookie in a file, because other processes can read a command line or an
        // environment.
        self.write(".erlang.cookie", member.cookie().as_bytes())?;
        let home = variable(&self.options.given.env, "HOME").filter(|_| self.has_variable("HOME"));
        let (epmd_port, cookie_home) = (member.epmd_port(), self.directory.to_owned());
        self.start.name = Some(Name {
            text: format!("{}@{host}", self.name),
            is_long,
            needs_loopback_flag: false,
        });
        self.start.cluster = Some(Cluster {
            epmd_port,
            interface,
            cookie_home,
            home,
        });
        Ok(())
    }

    /// Rejects user settings that would prevent the node from joining its cluster.
    fn check_cluster(&self, member: &Member) -> Result<(), SetupError> {
        let env = &self.options.given.env;
        if self.has_variable("ERL_EPMD_PORT")
            && variable(env, "ERL_EPMD_PORT")
                .is_some_and(|port| port != *member.epmd_port().to_string())
        {
            return Err(SetupError::Conflict(
                "the option `env` sets ERL_EPMD_PORT to a port that the cluster does not use: to \
                 choose the port, use `.cluster(&node)` with `erlang::node().epmd_port(..)`",
            ));
        }
        let cookies = launch::given_flags(&self.base.args, env)
            .into_iter()
            .filter(|flag| flag.name == "-setcookie");
        if cookies
            .into_iter()
            .any(|flag| matches!(&flag.values[..], [cookie] if cookie != member.cookie()))
        {
            return Err(SetupError::OtherCookie);
        }
        Ok(())
    }

    /// Returns the address on which the node listens. Returns `None` if the cluster listens on all
    /// interfaces and the node has no `host` option.
    async fn address(&self, host: &str, member: &Member) -> Result<Option<IpAddr>, SetupError> {
        let address = distribution::address(host).await;
        if self.options.given.host.is_none() {
            return Ok(address.ok().filter(IpAddr::is_loopback));
        }
        let unknown = |error| SetupError::ForeignHost {
            host: host.to_owned(),
            error,
        };
        let ip = address.map_err(unknown)?;
        if ip.is_ipv6() {
            return Err(SetupError::NoIpv4 {
                host: host.to_owned(),
            });
        }
        member.admit_host(ip).await.map_err(unknown)?;
        Ok(Some(ip))
    }

    /// Whether the option `env` has this variable.
    fn has_variable(&self, name: &str) -> bool {
        self.options
            .given
            .env
            .iter()
            .any(|(given, _)| given == name)
    }

    /// Writes a file into the node's directory, and returns its path.
    fn write(&self, name: &str, content: &[u8]) -> Result<PathBuf, SetupError> {
        let path = self.directory.join(name);
        write_private(&path, content).map(|()| path)
    }
}

/// Writes a file that only this user can read.
fn write_private(path: &Path, content: &[u8]) -> Result<(), SetupError> {
    let write = || {
        match std::fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            // Either there was no file, or the file from before a restart has now been removed.
            _ => {}
        }
        std::fs::OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)?
            .write_all(content)
    };
    write().map_err(|error| SetupError::Write(path.to_owned(), error))
}
