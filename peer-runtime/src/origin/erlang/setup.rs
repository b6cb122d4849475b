//! What an Erlang node needs before each start: its code, the configuration of its release, its name and its cookie.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use super::tools;
use crate::api::options::{EnvValue, Erlang, StartOptions};
use crate::distribution::{self, Member, flags};
use crate::process::client::SpawnRequest;
use crate::process::launch::erlang::{self as launch, Release, add_flags, set_defaults, variable};
use crate::term::Atom;
use crate::util::name;

/// Whether the node has a long name, as far as its options say.
pub(super) fn has_long_name(options: &StartOptions) -> Option<bool> {
    options.longnames.or_else(|| Some(options.host.as_ref()?.contains('.')))
}

/// Names a node on another machine, as OTP's `peer` does.
pub(super) fn name_elsewhere(request: &mut SpawnRequest, name: &str, options: &StartOptions) {
    let flag = if has_long_name(options) == Some(true) { "-name" } else { "-sname" };
    let name = options.host.as_ref().map_or_else(|| name.to_owned(), |host| format!("{name}@{host}"));
    add_flags(request, [flag, &name]);
    let is_given = request.args.iter().any(|arg| arg == "inet_dist_use_interface");
    if !is_given && matches!(options.host.as_deref(), Some("localhost" | "127.0.0.1")) {
        add_flags(request, ["-kernel", "inet_dist_use_interface", "loopback"]);
    }
}

/// A node on this machine that is about to start.
pub(super) struct Setup<'a> {
    pub(super) name: &'a str,
    pub(super) options: &'a StartOptions,
    /// For its files.
    pub(super) directory: &'a Path,
    pub(super) request: &'a mut SpawnRequest,
}

impl Setup<'_> {
    /// Adds Elixir or the release. Returns the applications that the boot starts.
    pub(super) async fn add_code(&mut self, erlang: &Erlang) -> Result<Vec<Atom>, String> {
        if self.request.program == Path::new("erl")
            && let Some(erl) = tools::erl_behind_shim(self.options).await?
        {
            self.request.program = erl;
        }
        if let Some(release) = launch::release(erlang, self.options)? {
            self.configure(&release).await?;
            return Ok(release.applications());
        }
        if erlang.is_elixir {
            for library in tools::elixir_libraries(self.options).await? {
                add_flags(self.request, [OsStr::new("-pa"), library.as_ref()]);
            }
        }
        Ok(Vec::new())
    }

    async fn configure(&mut self, release: &Release) -> Result<(), String> {
        set_defaults(&mut self.request.env, release.variables(self.name, self.directory));
        let (script, mut script_flags) = (release.file("env.sh"), Vec::new());
        let exported = if script.exists() { tools::exported(&script, self.request).await? } else { Vec::new() };
        for (name, value) in exported {
            if self.has_variable(&name) || launch::REPLACED_KEYS.contains(&&*name) {
                continue;
            }
            if flags::VARIABLES.contains(&&*name) {
                script_flags.extend(flags::parse(&value.to_string_lossy(), &name)?);
            } else {
                self.set(&name, value);
            }
        }
        // The script `elixir` reads this one, and `erl` does not.
        const ELIXIR: &str = "ELIXIR_ERL_OPTIONS";
        if let Some(value) = variable(&self.request.env, ELIXIR).filter(|_| script.exists()) {
            script_flags.extend(flags::parse(&value.to_string_lossy(), ELIXIR)?);
        }
        let given = launch::given_flags(&self.request.args, &self.options.env);
        let vm_args = release.vm_args(script_flags, &given, &self.request.env)?;
        self.add_file("-args_file", "peer_vm.args", vm_args.as_bytes())?;
        if let Some(config) = release.config(&self.request.env)? {
            // A copy, since Elixir may write the result of `config/runtime.exs` into it.
            self.add_file("-config", "sys.config", &config)?;
            self.set("RELEASE_SYS_CONFIG", self.directory.join("sys"));
        }
        let erl = if self.options.exec.is_some() { "erl".as_ref() } else { &*self.request.program };
        if let Some(root) = tools::root(erl, self.options) {
            let root = if release.erl.as_deref() == Some(erl) { root.with_file_name("lib") } else { root.join("lib") };
            add_flags(self.request, [OsStr::new("-boot_var"), "SYSTEM_LIB_DIR".as_ref(), root.as_ref()]);
        }
        Ok(())
    }

    /// Makes the node a part of the cluster of `member`.
    pub(super) async fn join(&mut self, member: &Member) -> Result<(), String> {
        self.check_cluster(member)?;
        let of_cluster = member.name().split_once('@').map_or("localhost", |(_, host)| host);
        let is_long = of_cluster.contains('.');
        if has_long_name(self.options).is_some_and(|own| own != is_long) {
            return Err(format!(
                "long and short names do not connect: match `host` and `longnames` to `{}`",
                member.name()
            ));
        }
        let host = self.options.host.as_deref().unwrap_or(of_cluster);
        if let Some(IpAddr::V4(ip)) = self.address(host, member).await? {
            // In the first file, so that all configuration of the user overrides it.
            let config =
                format!("[{{kernel, [{{inet_dist_use_interface, {{{}}}}}]}}].\n", ip.to_string().replace('.', ","));
            self.add_file("-config", "peer_interface.config", config.as_bytes())?;
        }
        let full_name = format!("{}@{host}", self.name);
        add_flags(self.request, [if is_long { "-name" } else { "-sname" }, &full_name, "-start_epmd", "false"]);
        self.set("ERL_EPMD_PORT", member.epmd_port().to_string());
        // Other users can read a command line. `erl` looks for the cookie in the home that it has before `-env`.
        write_private(&self.directory.join(".erlang.cookie"), member.cookie().as_bytes())?;
        if let Some(home) = variable(&self.options.env, "HOME").filter(|_| self.has_variable("HOME")) {
            add_flags(self.request, ["-env".into(), "HOME".into(), home]);
        }
        self.set("HOME", self.directory);
        Ok(())
    }

    /// Refuses settings of the user that would keep the node out of its cluster.
    fn check_cluster(&self, member: &Member) -> Result<(), String> {
        let env = &self.options.env;
        if self.has_variable("ERL_EPMD_PORT")
            && variable(env, "ERL_EPMD_PORT").is_some_and(|port| port != *member.epmd_port().to_string())
        {
            return Err(
                "`env` sets ERL_EPMD_PORT: use `.cluster(&node)` with `erlang::node().epmd_port(..)`".to_owned()
            );
        }
        let cookies = launch::given_flags(&self.request.args, env).into_iter().filter(|flag| flag.name == "-setcookie");
        if cookies.into_iter().any(|flag| matches!(&flag.values[..], [cookie] if cookie != member.cookie())) {
            let sources = flags::VARIABLES.join(", ");
            return Err(format!(
                "`-setcookie` would replace the cookie of the cluster: remove it from {sources} or `exec`"
            ));
        }
        Ok(())
    }

    /// Where the node listens. `None` if the cluster listens on all interfaces, and the node has no host of its own.
    async fn address(&self, host: &str, member: &Member) -> Result<Option<IpAddr>, String> {
        let address = distribution::address(host).await;
        if self.options.host.is_none() {
            return Ok(address.ok().filter(IpAddr::is_loopback));
        }
        let unknown =
            |error| format!("`host: {host:?}` is no address of this machine, `{}`: {error}", name::full_host());
        let ip = address.map_err(unknown)?;
        if ip.is_ipv6() {
            return Err(format!("`host: {host:?}` has no IPv4 address"));
        }
        member.admit_host(ip).await.map_err(unknown)?;
        Ok(Some(ip))
    }

    /// Whether the option `env` has this variable.
    fn has_variable(&self, name: &str) -> bool {
        self.options.env.iter().any(|(given, _)| given == name)
    }

    fn set(&mut self, name: &str, value: impl AsRef<OsStr>) {
        self.request.env.push((name.into(), EnvValue::Set(value.as_ref().to_owned())));
    }

    /// Writes a file, and passes its path with a flag.
    fn add_file(&mut self, flag: &str, name: &str, content: &[u8]) -> Result<(), String> {
        let path = self.directory.join(name);
        add_flags(self.request, [OsStr::new(flag), path.as_ref()]);
        write_private(&path, content)
    }
}

/// Writes a file that only this user can read.
fn write_private(path: &Path, content: &[u8]) -> Result<(), String> {
    let write = || {
        match std::fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            // It is there after a restart.
            _ => {}
        }
        std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?.write_all(content)
    };
    write().map_err(|error| format!("cannot write `{}`: {error}", path.display()))
}
