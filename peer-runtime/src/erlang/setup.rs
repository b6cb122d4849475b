//! Gathers what an Erlang node needs before each start: its code, the configuration of its release,
//! its name and its cookie.

use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use peer_node::distribution::flags::{self, ErlFlag};
use peer_node::distribution::{self, LocalNodeHandle};
use peer_node::term::Atom;

use super::command::{
    self as launch, ClusterSettings, ErlangNodeName, OtpRelease, StartFlags, node_env_var,
};
use super::error::ErlangSetupError;
use super::tools;
use crate::options::Erlang;
use crate::options::resolved::ResolvedOptions;
use crate::process::client::SpawnRequest;

/// Whether the node uses a long name. `None` if its options do not determine that.
pub(super) fn has_long_name(options: &ResolvedOptions) -> Option<bool> {
    options
        .given
        .longnames
        .or_else(|| Some(options.given.host.as_ref()?.contains('.')))
}

/// Builds the name of a node that runs on another machine, in the same way as OTP's `peer` module.
pub(super) fn remote_node_name(name: &str, options: &ResolvedOptions) -> ErlangNodeName {
    ErlangNodeName {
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
pub(super) struct ErlangNodeSetup<'a> {
    pub(super) name: &'a str,
    pub(super) options: &'a ResolvedOptions,
    /// The directory in which the node's files are written.
    pub(super) directory: &'a Path,
    /// The spawn request derived from the options, before the Erlang-specific additions.
    pub(super) base: &'a SpawnRequest,
    /// The start parameters that have been collected so far.
    pub(super) start_flags: StartFlags,
}

impl ErlangNodeSetup<'_> {
    /// Adds the code of Elixir or of the release to the node. Returns the applications that the
    /// release starts during boot.
    pub(super) async fn add_code(
        &mut self,
        erlang: &Erlang,
    ) -> Result<Vec<Atom>, ErlangSetupError> {
        if self.base.program == Path::new("erl") {
            self.start_flags.erl = tools::erl_behind_shim(self.options).await?;
        }
        if let Some(release) = launch::read_release(erlang, self.options)? {
            self.configure_release(&release).await?;
            return Ok(release.applications());
        }
        if erlang.is_elixir {
            self.start_flags.elixir_libraries = tools::elixir_libraries(self.options).await?;
        }
        Ok(Vec::new())
    }

    async fn configure_release(&mut self, release: &OtpRelease) -> Result<(), ErlangSetupError> {
        self.start_flags.release.default_variables = release
            .start_script_variables(self.name, self.directory)
            .into();
        let script = release.version_file("env.sh");
        let script_flags = if script.exists() {
            self.source_env_script(&script).await?
        } else {
            Vec::new()
        };
        let SpawnRequest { program, env, .. } = self.start_flags.spawn_request(self.base);
        let given = launch::given_flags(&self.base.args, &self.options.given.env);
        let vm_args = release.vm_args(script_flags, &given, &env)?;
        self.start_flags.release.vm_args =
            Some(self.write_file("peer_vm.args", vm_args.as_bytes())?);
        // Give the node a copy of `sys.config`, because Elixir may write the result of
        // `config/runtime.exs` into that file.
        self.start_flags.release.config = release
            .read_sys_config(&env)?
            .map(|text| self.write_file("sys.config", &text))
            .transpose()?;
        let erl = if self.options.exec.is_some() {
            "erl".as_ref()
        } else {
            &*program
        };
        let is_included = release.erl.as_deref() == Some(erl);
        self.start_flags.release.system_libraries = tools::installation_root(erl, self.options)
            .map(|root| {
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
    async fn source_env_script(&mut self, script: &Path) -> Result<Vec<ErlFlag>, ErlangSetupError> {
        let mut script_flags = Vec::new();
        for (name, value) in
            tools::exported_variables(script, &self.start_flags.spawn_request(self.base)).await?
        {
            if self.has_variable(&name) || launch::REPLACED_KEYS.contains(&&*name) {
                continue;
            }
            if flags::FLAG_VARIABLES.contains(&&*name) {
                script_flags.extend(flags::parse(&value.to_string_lossy(), &name)?);
            } else {
                self.start_flags
                    .release
                    .exported_variables
                    .push((name, value));
            }
        }
        // Only the `elixir` script reads this variable. `erl` does not, so convert its value to
        // flags.
        const ELIXIR: &str = "ELIXIR_ERL_OPTIONS";
        if let Some(value) = node_env_var(&self.start_flags.spawn_request(self.base).env, ELIXIR) {
            script_flags.extend(flags::parse(&value.to_string_lossy(), ELIXIR)?);
        }
        Ok(script_flags)
    }

    /// Configures the node to join the cluster that `member` belongs to.
    pub(super) async fn join_cluster(
        &mut self,
        member: &LocalNodeHandle,
    ) -> Result<(), ErlangSetupError> {
        self.check_cluster(member)?;
        let of_cluster = member
            .name()
            .split_once('@')
            .map_or("localhost", |(_, host)| host);
        let is_long = of_cluster.contains('.');
        if has_long_name(self.options).is_some_and(|own| own != is_long) {
            return Err(ErlangSetupError::MixedNames {
                member: member.name().to_owned(),
            });
        }
        let host = self.options.given.host.as_deref().unwrap_or(of_cluster);
        let interface = match self.listen_address(host, member).await? {
            Some(IpAddr::V4(ip)) => Some(self.write_file(
                "peer_interface.config",
                launch::interface_config(ip).as_bytes(),
            )?),
            _ => None,
        };
        // Pass the cookie in a file, because other processes can read a command line or an
        // environment.
        self.write_file(".erlang.cookie", member.cookie().as_bytes())?;
        let home =
            node_env_var(&self.options.given.env, "HOME").filter(|_| self.has_variable("HOME"));
        let (epmd_port, cookie_home) = (member.epmd_port(), self.directory.to_owned());
        self.start_flags.name = Some(ErlangNodeName {
            text: format!("{}@{host}", self.name),
            is_long,
            needs_loopback_flag: false,
        });
        self.start_flags.cluster = Some(ClusterSettings {
            epmd_port,
            interface_config_file: interface,
            cookie_home,
            user_home: home,
        });
        Ok(())
    }

    /// Rejects user settings that would prevent the node from joining its cluster.
    fn check_cluster(&self, member: &LocalNodeHandle) -> Result<(), ErlangSetupError> {
        let env = &self.options.given.env;
        if self.has_variable("ERL_EPMD_PORT")
            && node_env_var(env, "ERL_EPMD_PORT")
                .is_some_and(|port| port != *member.epmd_port().to_string())
        {
            return Err(ErlangSetupError::Conflict(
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
            return Err(ErlangSetupError::OtherCookie);
        }
        Ok(())
    }

    /// Returns the address on which the node listens. Returns `None` if the cluster listens on all
    /// interfaces and the node has no `host` option.
    async fn listen_address(
        &self,
        host: &str,
        member: &LocalNodeHandle,
    ) -> Result<Option<IpAddr>, ErlangSetupError> {
        let address = distribution::resolve_host(host).await;
        if self.options.given.host.is_none() {
            return Ok(address.ok().filter(IpAddr::is_loopback));
        }
        let unknown = |error| ErlangSetupError::ForeignHost {
            host: host.to_owned(),
            error,
        };
        let ip = address.map_err(unknown)?;
        if ip.is_ipv6() {
            return Err(ErlangSetupError::NoIpv4 {
                host: host.to_owned(),
            });
        }
        member.serve_epmd_on(ip).await.map_err(unknown)?;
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
    fn write_file(&self, name: &str, content: &[u8]) -> Result<PathBuf, ErlangSetupError> {
        let path = self.directory.join(name);
        write_private(&path, content).map(|()| path)
    }
}

/// Writes a file that only this user can read.
fn write_private(path: &Path, content: &[u8]) -> Result<(), ErlangSetupError> {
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
    write().map_err(|error| ErlangSetupError::Write(path.to_owned(), error))
}
