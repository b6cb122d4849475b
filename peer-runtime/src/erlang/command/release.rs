//! Reads a release built by `mix` or `rebar3`, in the same way as the release's start script does.
//!
//! The node is started without that script, which would choose the node's name and start EPMD.
//! `erlang/setup.rs` gives each node its own copies of the configuration files.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use peer_node::distribution::flags::{self, ErlFlag};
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
    pub(super) fn read(root: PathBuf) -> Result<Self, ErlangSetupError> {
        let path = root.join("releases/start_erl.data");
        let found =
            read_file(&path).map_err(|problem| ErlangSetupError::NoRelease(Box::new(problem)))?;
        let found = String::from_utf8_lossy(&found);
        let mut versions = found.split_whitespace();
        let (Some(emulator), Some(version)) = (versions.next(), versions.next()) else {
            return Err(ErlangSetupError::NoVersions(path));
        };
        let path = root.join(format!("releases/{version}/start.boot"));
        let script = Term::from_binary(&read_file(&path)?).and_then(|script| script.get());
        let (_, (name, _), steps): (Atom, (String, Term), _) =
            script.map_err(|problem| ErlangSetupError::BootScript(path, problem))?;
        let erl = Some(root.join(format!("erts-{emulator}/bin/erl"))).filter(|erl| erl.exists());
        Ok(Self {
            root,
            name,
            version: version.to_owned(),
            boot_steps: steps,
            erl,
        })
    }

    /// Returns the path of a file in the directory of the release's current version.
    pub(crate) fn version_file(&self, name: &str) -> PathBuf {
        self.root.join("releases").join(&self.version).join(name)
    }

    pub(super) fn boot_flags(&self) -> Vec<OsString> {
        let mut args: Vec<OsString> = vec!["-boot".into(), self.version_file("start").into()];
        for name in ["RELEASE_LIB", "ERTS_LIB_DIR"] {
            args.extend([
                "-boot_var".into(),
                name.into(),
                self.root.join("lib").into(),
            ]);
        }
        // In a rebar3 boot script, `$ROOT` means the release directory, but an installed `erl`
        // resolves it to the OTP installation. So add the release's code paths explicitly.
        let paths = self
            .boot_steps
            .iter()
            .filter_map(|step| step.get::<(Atom, Vec<String>)>().ok())
            .flat_map(|(_, paths)| paths);
        let own: BTreeSet<_> = paths
            .filter_map(|path| Some(self.root.join(path.strip_prefix("$ROOT/")?)))
            .collect();
        for directory in own
            .into_iter()
            .filter(|directory| self.erl.is_none() && directory.exists())
        {
            args.extend(["-pz".into(), directory.into()]);
        }
        args
    }

    /// Returns the applications that the release's boot script starts.
    pub(crate) fn applications(&self) -> Vec<Atom> {
        let calls = self
            .boot_steps
            .iter()
            .filter_map(|step| step.get::<(Atom, (Atom, Atom, (Atom, Atom)))>().ok());
        calls
            .filter_map(|(_, (_, function, (name, _)))| (function == "start_boot").then_some(name))
            .collect()
    }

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

    /// The content of `sys.config`.
    pub(crate) fn read_sys_config(
        &self,
        env: &[(OsString, EnvValue)],
    ) -> Result<Option<Vec<u8>>, ErlangSetupError> {
        let of_mix = node_env_var(env, "RELEASE_SYS_CONFIG")
            .map(|path| OsString::from_iter([path, ".config".into()]));
        self.read_config_file(
            "sys.config",
            of_mix.or_else(|| node_env_var(env, "RELX_CONFIG_PATH")),
            env,
        )
    }

    /// Builds the content of the node's `vm.args`. The content begins with the flags from `env.sh`,
    /// which the caller passes in `all`, and continues with the release's own `vm.args`. Omits the
    /// [`REPLACED_FLAGS`] flags, and any application parameter that the user's flags in `given` already
    /// set.
    pub(crate) fn vm_args(
        &self,
        mut all: Vec<ErlFlag>,
        given: &[ErlFlag],
        env: &[(OsString, EnvValue)],
    ) -> Result<String, ErlangSetupError> {
        let path =
            node_env_var(env, "RELEASE_VM_ARGS").or_else(|| node_env_var(env, "VMARGS_PATH"));
        let text = self
            .read_config_file("vm.args", path, env)?
            .unwrap_or_default();
        all.extend(flags::parse(&String::from_utf8_lossy(&text), "vm.args")?);
        for path in all
            .iter_mut()
            .filter(|flag| flag.name == "-args_file")
            .flat_map(|flag| &mut flag.values)
        {
            *path = self.root.join(&path).to_string_lossy().into_owned();
        }
        let mut all = flags::expand_args_files(all)?;
        all.retain(|flag| !REPLACED_FLAGS.contains(&&*flag.name));
        let is_replaced = |pair: &[String]| {
            pair.first()
                .is_some_and(|key| REPLACED_KEYS.contains(&&**key))
        };
        all.retain(|flag| flag.name != "-env" || !is_replaced(&flag.values));
        // Drop the release's value of each application parameter that the user has also set. If a
        // parameter appears twice, `erl` may use the first value instead of the user's.
        let applications = self.applications();
        for ErlFlag { name, values } in &mut all {
            if applications
                .iter()
                .any(|application| name.strip_prefix('-') == Some(application.as_str()))
            {
                let keys = || {
                    given
                        .iter()
                        .filter(|flag| flag.name == *name)
                        .flat_map(|flag| flag.values.iter().step_by(2))
                };
                *values = values
                    .chunks(2)
                    .filter(|pair| !is_replaced(pair) && !keys().any(|key| *key == pair[0]))
                    .flatten()
                    .cloned()
                    .collect();
            }
        }
        Ok(flags::format_args_file(&all))
    }

    /// Reads the release's file `name`, or the path `chosen` if the user has set one. A rebar3
    /// template (`.src`) of that file takes precedence.
    fn read_config_file(
        &self,
        name: &str,
        chosen: Option<OsString>,
        env: &[(OsString, EnvValue)],
    ) -> Result<Option<Vec<u8>>, ErlangSetupError> {
        let path = chosen
            .as_ref()
            .map_or_else(|| self.version_file(name), PathBuf::from);
        let template = PathBuf::from(OsString::from_iter([path.as_os_str(), ".src".as_ref()]));
        let filled = |path| {
            read_file(path).map(|text| {
                Some(substitute_variables(&String::from_utf8_lossy(&text), env).into_bytes())
            })
        };
        if template.exists() {
            filled(&template)
        } else if chosen.is_none() && !path.exists() {
            Ok(None)
        } else if node_env_var(env, "RELX_REPLACE_OS_VARS").is_some_and(|value| !value.is_empty()) {
            filled(&path)
        } else {
            read_file(&path).map(Some)
        }
    }
}

/// Replaces `${NAME}` and `${NAME:-default}`.
fn substitute_variables(mut text: &str, env: &[(OsString, EnvValue)]) -> String {
    let mut result = String::new();
    while let Some((before, rest)) = text.split_once("${")
        && let Some((name, rest)) = rest.split_once('}')
    {
        let (name, default) = name.split_once(":-").unwrap_or((name, ""));
        let value = node_env_var(env, name)
            .filter(|value| !value.is_empty())
            .unwrap_or_else(|| default.into());
        result.extend([before, &value.to_string_lossy()]);
        text = rest;
    }
    result + text
}
