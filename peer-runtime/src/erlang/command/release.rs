//! Reads a release built by `mix` or `rebar3`, in the same way as the release's start script does.
//!
//! The node is started without that script, which would choose the node's name and start EPMD.
//! `erlang/setup.rs` gives each node its own copies of the configuration files.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use peer_node::distribution::flags::{self, ErlFlag, FlagsError};
use peer_node::term::{Atom, Term};

use super::variables::node_env_var;
use crate::erlang::error::ErlangSetupError;
use crate::options::EnvValue;

/// The `erl` flags that are removed from a release's configuration, because the test itself names,
/// connects and supervises the node.
const REPLACED_FLAGS: [&str; 15] = [
    "-name",
    "-sname",
    "-setcookie",
    "-proto_dist",
    "-epmd_module",
    "-erl_epmd_port",
    "-start_epmd",
    "-no_epmd",
    "-dist_listen",
    "-heart",
    "-detached",
    "-noinput",
    "-noshell",
    "-nouser",
    "-user",
];

/// The kernel parameters and environment variables that are dropped from `vm.args` and `env.sh`,
/// because the test itself names, connects and supervises the node.
pub(crate) const REPLACED_KEYS: [&str; 6] = [
    "inet_dist_listen_min",
    "inet_dist_listen_max",
    "inet_dist_use_interface",
    "erl_epmd_node_listen_port",
    "ERL_EPMD_PORT",
    "ERL_CRASH_DUMP",
];

/// `{script, {Name, Version}, Steps}`.
type BootScript = (Atom, (String, Term), Vec<Term>);
/// The boot step `{path, Directories}`.
type PathStep = (Atom, Vec<String>);
/// The boot step `{apply, {application, start_boot, [Name, RestartType]}}`.
type ApplyStep = (Atom, (Atom, Atom, (Atom, Atom)));

pub(crate) struct OtpRelease {
    root: PathBuf,
    name: String,
    version: String,
    /// The instructions in the release's boot script.
    boot_steps: Vec<Term>,
    /// The path of the release's own `erl`, if the release includes the runtime system.
    pub(crate) erl: Option<PathBuf>,
}

fn read_file(path: &Path) -> Result<Vec<u8>, ErlangSetupError> {
    fs::read(path).map_err(|error| ErlangSetupError::Read(path.to_owned(), error))
}

impl OtpRelease {
    /// Reads the release in `root`. Its file `start_erl.data` names the version of the Erlang
    /// runtime system (ERTS), and then the version of the release to boot.
    pub(super) fn read(root: PathBuf) -> Result<Self, ErlangSetupError> {
        let versions_path = root.join("releases/start_erl.data");
        let bytes = read_file(&versions_path)
            .map_err(|problem| ErlangSetupError::NoRelease(Box::new(problem)))?;
        let text = String::from_utf8_lossy(&bytes);
        let versions: Vec<_> = text.split_whitespace().collect();
        let [erts_version, version, ..] = versions[..] else {
            return Err(ErlangSetupError::NoVersions(versions_path));
        };

        let script_path = root.join(format!("releases/{version}/start.boot"));
        let script: BootScript = Term::from_binary(&read_file(&script_path)?)
            .and_then(|script| script.get())
            .map_err(|problem| ErlangSetupError::BootScript(script_path, problem))?;
        let (_script, (name, _version), boot_steps) = script;

        let erl = root.join(format!("erts-{erts_version}/bin/erl"));
        Ok(Self {
            root,
            name,
            version: version.to_owned(),
            boot_steps,
            erl: erl.exists().then_some(erl),
        })
    }

    /// Returns the path of a file in the directory of the release's current version.
    pub(crate) fn version_file(&self, name: &str) -> PathBuf {
        self.root.join("releases").join(&self.version).join(name)
    }

    /// Returns the arguments that make `erl` boot this release.
    pub(super) fn boot_flags(&self) -> Vec<OsString> {
        let mut args: Vec<OsString> = vec!["-boot".into(), self.version_file("start").into()];
        // The paths in the boot script may begin with these variables.
        for name in ["RELEASE_LIB", "ERTS_LIB_DIR"] {
            args.extend([
                "-boot_var".into(),
                name.into(),
                self.root.join("lib").into(),
            ]);
        }

        // In a rebar3 boot script, `$ROOT` means the release directory, but an installed `erl`
        // resolves it to the OTP installation. So add the release's code paths explicitly.
        if self.erl.is_none() {
            for directory in self.code_paths_below_root() {
                if directory.exists() {
                    args.extend(["-pz".into(), directory.into()]);
                }
            }
        }
        args
    }

    /// Returns the boot script's code paths that begin with `$ROOT`, as paths in this release.
    fn code_paths_below_root(&self) -> BTreeSet<PathBuf> {
        self.boot_steps
            .iter()
            .filter_map(|step| step.get::<PathStep>().ok())
            .flat_map(|(_, paths)| paths)
            .filter_map(|path| Some(self.root.join(path.strip_prefix("$ROOT/")?)))
            .collect()
    }

    /// Returns the applications that the release's boot script starts.
    pub(crate) fn applications(&self) -> Vec<Atom> {
        let mut applications = Vec::new();
        for step in &self.boot_steps {
            if let Ok((_apply, (_module, function, arguments))) = step.get::<ApplyStep>()
                && function == "start_boot"
            {
                let (name, _restart_type) = arguments;
                applications.push(name);
            }
        }
        applications
    }

    /// Whether this is an Elixir release that boots a second time, to apply its runtime
    /// configuration.
    pub(super) fn reboots_after_config(&self) -> bool {
        let config = fs::read_to_string(self.version_file("sys.config")).unwrap_or_default();
        config
            .replace(char::is_whitespace, "")
            .contains("reboot_system_after_config=>true")
    }

    /// Returns the environment variables that the release's start script would set. `directory` is
    /// the directory of the node `name`.
    pub(crate) fn start_script_variables(
        &self,
        name: &str,
        directory: &Path,
    ) -> [(&'static str, OsString); 8] {
        [
            ("RELEASE_ROOT", (&self.root).into()),
            ("RELEASE_NAME", (&self.name).into()),
            ("RELEASE_PROG", (&self.name).into()),
            ("RELEASE_VSN", (&self.version).into()),
            ("RELEASE_COMMAND", "start".into()),
            ("RELEASE_MODE", "interactive".into()),
            ("RELEASE_NODE", name.into()),
            ("RELEASE_TMP", directory.into()),
        ]
    }

    /// Returns the content of `sys.config`, or `None` if the release has none.
    pub(crate) fn read_sys_config(
        &self,
        env: &[(OsString, EnvValue)],
    ) -> Result<Option<Vec<u8>>, ErlangSetupError> {
        // The variable of `mix` has a path without the extension. The other variable is rebar3's.
        let chosen_path = match node_env_var(env, "RELEASE_SYS_CONFIG") {
            Some(stem) => Some(OsString::from_iter([stem, ".config".into()])),
            None => node_env_var(env, "RELX_CONFIG_PATH"),
        };
        self.read_config_file("sys.config", chosen_path, env)
    }

    /// Builds the content of the node's `vm.args`: the `script_flags` from `env.sh`, followed by
    /// the release's own `vm.args`. Omits the [`REPLACED_FLAGS`], the [`REPLACED_KEYS`], and any
    /// application parameter that `user_flags` already set.
    pub(crate) fn vm_args(
        &self,
        script_flags: Vec<ErlFlag>,
        user_flags: &[ErlFlag],
        env: &[(OsString, EnvValue)],
    ) -> Result<String, ErlangSetupError> {
        let chosen_path =
            node_env_var(env, "RELEASE_VM_ARGS").or_else(|| node_env_var(env, "VMARGS_PATH"));
        let text = self
            .read_config_file("vm.args", chosen_path, env)?
            .unwrap_or_default();
        let file_flags = flags::parse(&String::from_utf8_lossy(&text), "vm.args")?;

        let mut release_flags = self.expand_args_files([script_flags, file_flags].concat())?;
        release_flags.retain(|flag| !is_replaced_flag(flag));

        // A flag with the name of an application sets parameters of that application.
        let applications = self.applications();
        for flag in &mut release_flags {
            if let Some(name) = flag.name.strip_prefix('-')
                && applications.iter().any(|application| application == name)
            {
                remove_overridden_parameters(flag, user_flags);
            }
        }
        Ok(flags::format_args_file(&release_flags))
    }

    /// Replaces each `-args_file` by the flags in its file, whose path is relative to the release.
    fn expand_args_files(&self, mut erl_flags: Vec<ErlFlag>) -> Result<Vec<ErlFlag>, FlagsError> {
        for flag in &mut erl_flags {
            if flag.name == "-args_file" {
                for path in &mut flag.values {
                    *path = self.root.join(&path).to_string_lossy().into_owned();
                }
            }
        }
        flags::expand_args_files(erl_flags)
    }

    /// Reads the release's file `name`, or `chosen_path` if the user has set one. A rebar3 template
    /// (`.src`) of that file takes precedence. Returns `None` if the release lacks the file.
    fn read_config_file(
        &self,
        name: &str,
        chosen_path: Option<OsString>,
        env: &[(OsString, EnvValue)],
    ) -> Result<Option<Vec<u8>>, ErlangSetupError> {
        let path = match &chosen_path {
            Some(path) => PathBuf::from(path),
            None => self.version_file(name),
        };
        let template = PathBuf::from(OsString::from_iter([path.as_os_str(), ".src".as_ref()]));

        let content = if template.exists() {
            read_template(&template, env)?
        } else if chosen_path.is_none() && !path.exists() {
            return Ok(None);
        } else if node_env_var(env, "RELX_REPLACE_OS_VARS").is_some_and(|value| !value.is_empty()) {
            // With this variable, rebar3's start script treats the file itself as a template.
            read_template(&path, env)?
        } else {
            read_file(&path)?
        };
        Ok(Some(content))
    }
}

/// Whether `flag` is one of the [`REPLACED_FLAGS`], or sets a variable of the [`REPLACED_KEYS`].
fn is_replaced_flag(flag: &ErlFlag) -> bool {
    match (flag.name.as_str(), flag.values.first()) {
        ("-env", Some(variable)) => REPLACED_KEYS.contains(&variable.as_str()),
        (name, _) => REPLACED_FLAGS.contains(&name),
    }
}

/// Removes from the flag `-Application Key Value ..` the [`REPLACED_KEYS`], and the keys that the
/// user has also set. If a key appears twice, `erl` may use the first value instead of the user's.
fn remove_overridden_parameters(flag: &mut ErlFlag, user_flags: &[ErlFlag]) {
    let user_keys: Vec<&String> = user_flags
        .iter()
        .filter(|user_flag| user_flag.name == flag.name)
        .flat_map(|user_flag| user_flag.values.iter().step_by(2))
        .collect();

    let parameters = std::mem::take(&mut flag.values);
    for key_and_value in parameters.chunks(2) {
        let key = &key_and_value[0];
        if !REPLACED_KEYS.contains(&key.as_str()) && !user_keys.contains(&key) {
            flag.values.extend_from_slice(key_and_value);
        }
    }
}

/// Reads a file, and fills in the node's environment variables.
fn read_template(path: &Path, env: &[(OsString, EnvValue)]) -> Result<Vec<u8>, ErlangSetupError> {
    let template = read_file(path)?;
    let text = substitute_variables(&String::from_utf8_lossy(&template), env);
    Ok(text.into_bytes())
}

/// Replaces `${NAME}` and `${NAME:-default}`.
fn substitute_variables(mut text: &str, env: &[(OsString, EnvValue)]) -> String {
    let mut result = String::new();
    while let Some((before, rest)) = text.split_once("${")
        && let Some((name, rest)) = rest.split_once('}')
    {
        let (name, default) = name.split_once(":-").unwrap_or((name, ""));

        result.push_str(before);
        match node_env_var(env, name) {
            Some(value) if !value.is_empty() => result.push_str(&value.to_string_lossy()),
            _ => result.push_str(default),
        }
        text = rest;
    }
    result + text
}
