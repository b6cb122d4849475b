//! Gathers what an Erlang node needs before each start: its code, the configuration of its release,
//! its name and its cookie.

use std::ffi::OsString;
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use peer_node::distribution::flags::{self, ErlFlag};
use peer_node::distribution::{self, LocalNodeHandle};
use peer_node::term::Atom;

use super::command::{self, ClusterSettings, ErlangNodeName, OtpRelease, StartFlags, node_env_var};
use super::error::ErlangSetupError;
use super::tools;
use crate::options::Erlang;
use crate::options::resolved::ResolvedOptions;
use crate::process::client::SpawnRequest;

/// Whether the node uses a long name. `None` if its options do not determine that. Unless
/// `longnames` is set, a host with a dot makes the name long.
pub(super) fn has_long_name(options: &ResolvedOptions) -> Option<bool> {
    if let Some(is_long) = options.given.longnames {
        return Some(is_long);
    }
    let host = options.given.host.as_ref()?;
    Some(host.contains('.'))
}

/// Builds the name of a node that runs on another machine, in the same way as OTP's `peer` module.
pub(super) fn remote_node_name(name: &str, options: &ResolvedOptions) -> ErlangNodeName {
    let host = options.given.host.as_deref();
    let text = match host {
        Some(host) => format!("{name}@{host}"),
        None => name.to_owned(),
    };

    ErlangNodeName {
        text,
        is_long: has_long_name(options) == Some(true),
        needs_loopback_flag: matches!(host, Some("localhost" | "127.0.0.1")),
    }
}

/// Returns the only address on which a node in the cluster of `local_node` may listen, or `None`
/// for no restriction.
///
/// The option `host` must name an IPv4 address of this machine, and the cluster's EPMD is made to
/// listen there too. Without that option, the node has the cluster's host, which restricts the node
/// only if it resolves to a loopback address. With any other host, the cluster listens on all
/// interfaces.
pub(super) async fn prepare_listen_address(
    options: &ResolvedOptions,
    local_node: &LocalNodeHandle,
) -> Result<Option<IpAddr>, ErlangSetupError> {
    let Some(host) = &options.given.host else {
        let address = distribution::resolve_host(local_node.host()).await;
        return Ok(address.ok().filter(IpAddr::is_loopback));
    };

    let foreign_host_error = |error| ErlangSetupError::ForeignHost {
        host: host.clone(),
        error,
    };
    let address = distribution::resolve_host(host).await;
    let ip = address.map_err(foreign_host_error)?;
    if ip.is_ipv6() {
        return Err(ErlangSetupError::NoIpv4 { host: host.clone() });
    }

    local_node
        .serve_epmd_on(ip)
        .await
        .map_err(foreign_host_error)?;
    Ok(Some(ip))
}

/// Rejects a `-setcookie` with which a node could not join the cluster of `local_node`. `args` are
/// the final arguments of the node.
pub(super) fn check_cookie(
    args: &[OsString],
    options: &ResolvedOptions,
    local_node: &LocalNodeHandle,
) -> Result<(), ErlangSetupError> {
    for flag in command::given_flags(args, &options.given.env) {
        // With two values, the flag sets the cookie for only one other node, which is allowed.
        if flag.name == "-setcookie"
            && let [cookie] = &flag.values[..]
            && cookie != local_node.cookie()
        {
            return Err(ErlangSetupError::OtherCookie);
        }
    }
    Ok(())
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
        // The `erl` in `PATH` may be a shim: a version manager's wrapper, which does not work with
        // the node's own home and working directory.
        if self.base.program == Path::new("erl") {
            self.start_flags.erl = tools::erl_behind_shim(self.options).await?;
        }

        if let Some(release) = command::read_release(erlang, self.options)? {
            self.configure_release(&release).await?;
            return Ok(release.applications());
        }
        if erlang.is_elixir {
            self.start_flags.elixir_libraries = tools::elixir_libraries(self.options).await?;
        }
        Ok(Vec::new())
    }

    /// Does the work of the release's start script: sets its variables, runs `env.sh`, and writes
    /// the node's configuration files.
    async fn configure_release(&mut self, release: &OtpRelease) -> Result<(), ErlangSetupError> {
        let variables = release.start_script_variables(self.name, self.directory);
        self.start_flags.release.default_variables = variables.into();

        let script = release.version_file("env.sh");
        let script_flags = if script.exists() {
            self.source_env_script(&script).await?
        } else {
            Vec::new()
        };

        let SpawnRequest { program, env, .. } = self.request_so_far();
        let user_flags = command::given_flags(&self.base.args, &self.options.given.env);
        let vm_args = release.vm_args(script_flags, &user_flags, &env)?;
        let vm_args_path = self.write_file("peer_vm.args", vm_args.as_bytes())?;
        self.start_flags.release.vm_args = Some(vm_args_path);

        // Give the node a copy of `sys.config`, because Elixir may write the result of
        // `config/runtime.exs` into that file.
        if let Some(config) = release.read_sys_config(&env)? {
            let config_path = self.write_file("sys.config", &config)?;
            self.start_flags.release.config = Some(config_path);
        }

        self.start_flags.release.system_lib_dir = self.system_lib_dir(release, &program);
        Ok(())
    }

    /// Returns the directory of OTP's own libraries, for a node that `program` starts.
    fn system_lib_dir(&self, release: &OtpRelease, program: &Path) -> Option<PathBuf> {
        // With `exec`, the program may be any wrapper, so use the installation in `PATH`.
        let erl = if self.options.exec.is_some() {
            Path::new("erl")
        } else {
            program
        };
        let root = tools::installation_root(erl, self.options)?;

        let is_bundled = release.erl.as_deref() == Some(erl);
        if is_bundled {
            // `root` is the release's directory `erts-VERSION`, and `lib` is beside it.
            Some(root.with_file_name("lib"))
        } else {
            Some(root.join("lib"))
        }
    }

    /// Returns the spawn request with the start parameters that have been collected so far.
    fn request_so_far(&self) -> SpawnRequest {
        self.start_flags.spawn_request(self.base)
    }

    /// Runs the `env.sh` of a release, and records the variables that the script exports. Returns
    /// the `erl` flags that the script sets.
    async fn source_env_script(&mut self, script: &Path) -> Result<Vec<ErlFlag>, ErlangSetupError> {
        let variables = tools::exported_variables(script, &self.request_so_far()).await?;

        let mut script_flags = Vec::new();
        for (name, value) in variables {
            // The script overrides neither the option `env`, nor what this library sets to connect
            // and supervise the node.
            if self.is_changed_by_user(&name) || command::REPLACED_KEYS.contains(&name.as_str()) {
                continue;
            }
            if flags::FLAG_VARIABLES.contains(&name.as_str()) {
                script_flags.extend(flags::parse(&value.to_string_lossy(), &name)?);
            } else {
                let release = &mut self.start_flags.release;
                release.exported_variables.push((name, value));
            }
        }

        // Only the `elixir` script reads this variable. `erl` does not, so convert its value to
        // flags.
        let elixir_variable = "ELIXIR_ERL_OPTIONS";
        if let Some(value) = node_env_var(&self.request_so_far().env, elixir_variable) {
            script_flags.extend(flags::parse(&value.to_string_lossy(), elixir_variable)?);
        }
        Ok(script_flags)
    }

    /// Configures the node to join the cluster that `local_node` belongs to. The node's name has
    /// the cluster's host, unless the option `host` is set. Refuses to mix long and short names.
    pub(super) async fn join_cluster(
        &mut self,
        local_node: &LocalNodeHandle,
    ) -> Result<(), ErlangSetupError> {
        self.check_epmd_port(local_node)?;

        let cluster_host = local_node.host();
        let is_long = cluster_host.contains('.');
        if has_long_name(self.options).is_some_and(|wants_long| wants_long != is_long) {
            return Err(ErlangSetupError::MixedNames {
                cluster_node: local_node.name().to_owned(),
            });
        }

        let host = self.options.given.host.as_deref().unwrap_or(cluster_host);
        let interface_config_file = match prepare_listen_address(self.options, local_node).await? {
            Some(IpAddr::V4(ip)) => {
                let config = command::interface_config(ip);
                Some(self.write_file("peer_interface.config", config.as_bytes())?)
            }
            Some(IpAddr::V6(_)) | None => None,
        };
        // Pass the cookie in a file, because other processes can read a command line or an
        // environment.
        self.write_file(".erlang.cookie", local_node.cookie().as_bytes())?;

        self.start_flags.name = Some(ErlangNodeName {
            text: format!("{}@{host}", self.name),
            is_long,
            needs_loopback_flag: false,
        });
        self.start_flags.cluster = Some(ClusterSettings {
            epmd_port: local_node.epmd_port(),
            interface_config_file,
            cookie_home: self.directory.to_owned(),
            user_home: self.given_variable("HOME"),
        });
        Ok(())
    }

    /// Rejects an `ERL_EPMD_PORT` with which the node would not find its cluster.
    fn check_epmd_port(&self, local_node: &LocalNodeHandle) -> Result<(), ErlangSetupError> {
        let cluster_port = local_node.epmd_port().to_string();
        if let Some(given_port) = self.given_variable("ERL_EPMD_PORT")
            && given_port != cluster_port.as_str()
        {
            return Err(ErlangSetupError::Conflict(
                "the option `env` sets ERL_EPMD_PORT to a port that the cluster does not use: to \
                 choose the port, use `.cluster(&node)` with `erlang::node().epmd_port(..)`",
            ));
        }
        Ok(())
    }

    /// Returns the value to which the option `env` sets a variable. An inherited value does not
    /// count.
    fn given_variable(&self, name: &str) -> Option<OsString> {
        if !self.is_changed_by_user(name) {
            return None;
        }
        node_env_var(&self.options.given.env, name)
    }

    /// Whether the option `env` sets or removes this variable.
    fn is_changed_by_user(&self, name: &str) -> bool {
        self.options
            .given
            .env
            .iter()
            .any(|(given, _)| given == name)
    }

    /// Writes a file into the node's directory, and returns its path.
    fn write_file(&self, name: &str, content: &[u8]) -> Result<PathBuf, ErlangSetupError> {
        let path = self.directory.join(name);
        match write_private(&path, content) {
            Ok(()) => Ok(path),
            Err(error) => Err(ErlangSetupError::Write(path, error)),
        }
    }
}

/// Writes a file that only this user can read. It replaces an old file instead of overwriting it,
/// because the mode applies only to a new file.
///
/// Proof of ownership: `path` is one of the names that `peer` reserves in the directory that it has
/// created for the node. A link at that path is replaced, and not followed.
fn write_private(path: &Path, content: &[u8]) -> io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        // Either there was no file, or the file from before a restart has now been removed.
        _ => {}
    }

    let mut file = std::fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(content)
}
