//! The values that differ for each start of an Erlang node, and the command line built from them.
//!
//! Only this file defines the order of the per-start flags. `erlang` collects their values as data.

use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use crate::options::EnvValue;
use crate::process::client::SpawnRequest;

/// The per-start flags are inserted after these arguments. They thus precede the user's flags,
/// which can override them.
pub(crate) const ANCHOR_ARGS: [&str; 2] = ["-user", "peer"];

/// The parameter of `kernel` that chooses the address on which a node listens.
const INTERFACE_PARAMETER: &str = "inet_dist_use_interface";

/// The paths and settings that the origin has prepared for one start of an Erlang node.
#[derive(Debug, Default)]
pub(crate) struct StartFlags {
    /// The real `erl` executable, if the `erl` command is a version manager's shim.
    pub(crate) erl: Option<PathBuf>,
    /// The path for the node's crash dump. `None` if the user has chosen a path.
    pub(crate) crash_dump: Option<PathBuf>,
    /// How the node connects back to its origin. `None` if it uses standard I/O.
    pub(crate) origin: Option<OriginFlag>,
    /// The directories that contain Elixir's modules.
    pub(crate) elixir_libraries: Vec<PathBuf>,
    pub(crate) release: ReleaseSettings,
    pub(crate) name: Option<ErlangNodeName>,
    pub(crate) cluster: Option<ClusterSettings>,
}

/// How the node finds its origin.
#[derive(Debug)]
pub(crate) enum OriginFlag {
    /// The origin's TCP addresses, which all have the same port.
    Tcp(Vec<SocketAddr>),
    /// The encoded Erlang pid of the process in the origin that controls the node.
    Process(String),
}

/// The settings that replace a release's start script. Empty if the node does not run a release.
#[derive(Debug, Default)]
pub(crate) struct ReleaseSettings {
    /// The environment variables that the start script would set. The option `env` overrides them.
    pub(crate) default_variables: Vec<(&'static str, OsString)>,
    /// The environment variables that `env.sh` exports.
    pub(crate) exported_variables: Vec<(String, OsString)>,
    /// The node's copies of `vm.args` and `sys.config`.
    pub(crate) vm_args: Option<PathBuf>,
    pub(crate) config: Option<PathBuf>,
    pub(crate) system_lib_dir: Option<PathBuf>,
}

#[derive(Debug)]
pub(crate) struct ErlangNodeName {
    /// The node name, as `name` or `name@host`.
    pub(crate) text: String,
    pub(crate) is_long: bool,
    /// Whether to add an `erl` flag that binds the node to loopback, unless the user's flags choose
    /// an interface. This is for a node on another machine, which cannot read the configuration
    /// file that local nodes use for this setting.
    pub(crate) needs_loopback_flag: bool,
}

/// How a node on this machine joins a cluster.
#[derive(Debug)]
pub(crate) struct ClusterSettings {
    pub(crate) epmd_port: u16,
    /// The path of a file that contains the output of [`interface_config`].
    pub(crate) interface_config_file: Option<PathBuf>,
    /// The directory with `.erlang.cookie`.
    pub(crate) cookie_home: PathBuf,
    /// The value of `HOME` in the option `env`, if the user has set it.
    pub(crate) user_home: Option<OsString>,
}

/// The configuration that makes a node listen on one address.
pub(crate) fn interface_config(ip: Ipv4Addr) -> String {
    let [a, b, c, d] = ip.octets();
    let address = format!("{{{a},{b},{c},{d}}}");
    format!("[{{kernel, [{{inet_dist_use_interface, {address}}}]}}].\n")
}

impl StartFlags {
    /// Builds the spawn request for this start. `base` is the request built from the options alone.
    pub(crate) fn spawn_request(&self, base: &SpawnRequest) -> SpawnRequest {
        let has_interface = base.args.iter().any(|arg| arg == INTERFACE_PARAMETER);
        SpawnRequest {
            program: self.erl.as_ref().unwrap_or(&base.program).clone(),
            args: insert_after_anchor(&base.args, self.flags(has_interface)),
            env: self.env_changes(&base.env),
            ..base.clone()
        }
    }

    /// Returns the flags that `processed_args`, the result of `post_process_args`, must have.
    pub(crate) fn required_flags(&self, processed_args: &[OsString]) -> Vec<OsString> {
        // The function may have joined or quoted the flag that chooses an interface.
        let has_interface = processed_args
            .iter()
            .any(|arg| arg.to_string_lossy().contains(INTERFACE_PARAMETER));
        self.flags(has_interface)
    }

    /// Returns the arguments that this start adds. `has_interface` says whether the other arguments
    /// choose an interface.
    fn flags(&self, has_interface: bool) -> Vec<OsString> {
        let mut args = Vec::new();
        self.add_distribution_flags(&mut args, has_interface);
        self.add_release_flags(&mut args);
        for directory in &self.elixir_libraries {
            args.extend(["-pa".into(), directory.into()]);
        }
        self.add_origin_flag(&mut args);
        args
    }

    fn add_distribution_flags(&self, args: &mut Vec<OsString>, has_interface: bool) {
        // `erl` is started with `HOME` set to the directory of the cookie file. Restore the user's
        // `HOME` with `-env`, which takes effect only after `erl` has read the cookie.
        if let Some(cluster) = &self.cluster
            && let Some(home) = &cluster.user_home
        {
            args.extend(["-env".into(), "HOME".into(), home.clone()]);
        }

        if let Some(name) = &self.name {
            if name.needs_loopback_flag && !has_interface {
                args.extend(["-kernel", INTERFACE_PARAMETER, "loopback"].map(OsString::from));
            }
            let name_flag = if name.is_long { "-name" } else { "-sname" };
            args.extend([name_flag, &name.text].map(OsString::from));
        }

        if let Some(cluster) = &self.cluster {
            // The node uses the cluster's EPMD (port mapper), and must not leave a daemon behind.
            args.extend(["-start_epmd".into(), "false".into()]);
            // Pass this as the first configuration file, so that all of the user's configuration
            // overrides it.
            if let Some(file) = &cluster.interface_config_file {
                args.extend(["-config".into(), file.into()]);
            }
        }
    }

    fn add_release_flags(&self, args: &mut Vec<OsString>) {
        if let Some(path) = &self.release.system_lib_dir {
            args.extend(["-boot_var".into(), "SYSTEM_LIB_DIR".into(), path.into()]);
        }
        if let Some(file) = &self.release.config {
            args.extend(["-config".into(), file.into()]);
        }
        if let Some(file) = &self.release.vm_args {
            args.extend(["-args_file".into(), file.into()]);
        }
    }

    /// Adds `-origin Pid` or `-origin Ip1,Ip2 Port`, from which OTP's `peer` module learns where to
    /// connect.
    fn add_origin_flag(&self, args: &mut Vec<OsString>) {
        match &self.origin {
            Some(OriginFlag::Process(pid)) => args.extend(["-origin".into(), pid.into()]),
            Some(OriginFlag::Tcp(addresses)) => {
                let Some(first_address) = addresses.first() else {
                    return;
                };
                let port = first_address.port().to_string();
                let ips: Vec<_> = addresses
                    .iter()
                    .map(|address| address.ip().to_string())
                    .collect();
                args.extend(["-origin".into(), ips.join(",").into(), port.into()]);
            }
            None => {}
        }
    }

    /// Returns the changes to the node's environment. If a variable appears twice, the later value
    /// wins.
    fn env_changes(&self, user_changes: &[(OsString, EnvValue)]) -> Vec<(OsString, EnvValue)> {
        let mut changes = Vec::new();
        for (name, value) in &self.release.default_variables {
            changes.push(set_variable(name, value));
        }
        if let Some(file) = &self.crash_dump {
            changes.push(set_variable("ERL_CRASH_DUMP", file));
        }
        for (name, value) in &self.release.exported_variables {
            changes.push(set_variable(name, value));
        }

        changes.extend_from_slice(user_changes);

        // The user cannot override the remaining variables.
        if let Some(file) = &self.release.config {
            // Elixir expects this path without its extension.
            changes.push(set_variable("RELEASE_SYS_CONFIG", file.with_extension("")));
        }
        if let Some(cluster) = &self.cluster {
            changes.push(set_variable("ERL_EPMD_PORT", cluster.epmd_port.to_string()));
            changes.push(set_variable("HOME", &cluster.cookie_home));
        }
        changes
    }
}

/// Returns `args` with `flags` inserted after [`ANCHOR_ARGS`], which every base request has.
fn insert_after_anchor(args: &[OsString], flags: Vec<OsString>) -> Vec<OsString> {
    let anchor_end = args
        .windows(ANCHOR_ARGS.len())
        .position(|words| words == ANCHOR_ARGS)
        .map_or(args.len(), |start| start + ANCHOR_ARGS.len());

    let (before, after) = args.split_at(anchor_end);
    [before, &flags, after].concat()
}

fn set_variable(name: &str, value: impl Into<OsString>) -> (OsString, EnvValue) {
    (name.into(), EnvValue::Set(value.into()))
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;

    use super::*;
    use crate::os::process_tree::StdinMode;

    fn base(args: &[&str], env: &[(&str, &str)]) -> SpawnRequest {
        SpawnRequest {
            env: env
                .iter()
                .map(|(name, value)| (name.into(), EnvValue::Set(value.into())))
                .collect(),
            stdin: StdinMode::Pipe,
            ..SpawnRequest::new("erl", args.iter().map(OsString::from).collect())
        }
    }

    fn line(start: &StartFlags, args: &[&str]) -> OsString {
        start
            .spawn_request(&base(args, &[]))
            .args
            .join(OsStr::new(" "))
    }

    /// The start of a node that runs a release and joins a cluster.
    fn of_release() -> StartFlags {
        StartFlags {
            erl: Some("/otp/erl".into()),
            crash_dump: Some("/n/dump".into()),
            origin: Some(OriginFlag::Process("PID".to_owned())),
            elixir_libraries: Vec::new(),
            release: ReleaseSettings {
                default_variables: vec![
                    ("RELEASE_MODE", "interactive".into()),
                    ("RELEASE_NAME", "shop".into()),
                ],
                exported_variables: vec![("RELEASE_MODE".to_owned(), "embedded".into())],
                vm_args: Some("/n/vm.args".into()),
                config: Some("/n/sys.config".into()),
                system_lib_dir: Some("/otp/lib".into()),
            },
            name: Some(ErlangNodeName {
                text: "n@localhost".to_owned(),
                is_long: false,
                needs_loopback_flag: false,
            }),
            cluster: Some(ClusterSettings {
                epmd_port: 4000,
                interface_config_file: Some("/n/ip.config".into()),
                cookie_home: "/n".into(),
                user_home: Some("/home".into()),
            }),
        }
    }

    #[test]
    fn the_flags_of_the_user_come_last() {
        let expected = "+S 1:1 -user peer -env HOME /home -sname n@localhost -start_epmd false \
                        -config /n/ip.config -boot_var SYSTEM_LIB_DIR /otp/lib -config \
                        /n/sys.config -args_file /n/vm.args -origin PID -config own -extra a";
        assert_eq!(
            line(
                &of_release(),
                &[
                    "+S", "1:1", "-user", "peer", "-config", "own", "-extra", "a"
                ]
            ),
            expected
        );
        assert_eq!(
            line(&StartFlags::default(), &["-user", "peer", "-x"]),
            "-user peer -x"
        );
    }

    #[test]
    fn the_variables_of_the_user_override_all_but_those_of_the_cluster_and_the_copy() {
        let given = [
            ("RELEASE_NAME", "own"),
            ("ERL_CRASH_DUMP", "own"),
            ("HOME", "/home"),
            ("RELEASE_SYS_CONFIG", "own"),
        ];

        let request = of_release().spawn_request(&base(&[], &given));
        let value = |name| request.effective_variable(name, None).unwrap();
        assert_eq!(
            given.map(|(name, _)| value(name)),
            ["own", "own", "/n", "/n/sys"]
        );
        assert_eq!(
            ["RELEASE_MODE", "ERL_EPMD_PORT"].map(value),
            ["embedded", "4000"]
        );
        assert_eq!(
            of_release()
                .spawn_request(&base(&[], &[]))
                .effective_variable("ERL_CRASH_DUMP", None)
                .unwrap(),
            "/n/dump"
        );
        assert_eq!(request.program, PathBuf::from("/otp/erl"));
    }

    #[test]
    fn a_node_dials_all_addresses_of_its_origin() {
        let addresses = ["127.0.0.1:7", "[::1]:7"].map(|address| address.parse().unwrap());
        let start = StartFlags {
            origin: Some(OriginFlag::Tcp(addresses.into())),
            ..StartFlags::default()
        };
        assert_eq!(
            line(&start, &ANCHOR_ARGS),
            "-user peer -origin 127.0.0.1,::1 7"
        );
    }

    #[test]
    fn a_node_elsewhere_stays_on_loopback_unless_the_user_chooses_an_interface() {
        let name = ErlangNodeName {
            text: "n@127.0.0.1".to_owned(),
            is_long: true,
            needs_loopback_flag: true,
        };
        let start = StartFlags {
            name: Some(name),
            ..StartFlags::default()
        };
        assert_eq!(
            line(&start, &ANCHOR_ARGS),
            "-user peer -kernel inet_dist_use_interface loopback -name n@127.0.0.1"
        );

        let user_args = ["-user", "peer", "-kernel", "inet_dist_use_interface", "any"];
        assert_eq!(
            line(&start, &user_args),
            "-user peer -name n@127.0.0.1 -kernel inet_dist_use_interface any"
        );

        let required = |command: &str| {
            let flags = start.required_flags(&[OsString::from(command)]);
            flags.join(OsStr::new(" "))
        };
        assert_eq!(
            required("erl '-kernel' 'inet_dist_use_interface' 'any'"),
            "-name n@127.0.0.1"
        );
        assert_eq!(
            required("erl -user peer"),
            "-kernel inet_dist_use_interface loopback -name n@127.0.0.1"
        );
    }
}
