//! What the tests of hosts share with their subjects.

use std::ffi::OsString;
use std::process::Command;

use peer::prelude::*;

use crate::paths::scratch;
use crate::subjects::variable;

/// A subject prints this line when its node has started.
pub const NODE_HAS_STARTED: &str = "the node has started";

/// Starts seven kinds of children. Each runs `sleep` with the number `$0`, so that it can be found.
pub const CHILDREN_SCRIPT: &str = r#"
sleep $0 &
setsid sleep $0 &
(trap "" TERM HUP INT QUIT; exec sleep $0) &
setsid sh -c "sleep $0 & cd /; exec sleep $0" </dev/null >/dev/null 2>&1 &
env -i setsid sh -c "(exec sleep $0 <&- >&- 2>&-) & exit" &
sh -c "(setsid sleep $0 &) ; exit" &
setsid --fork sleep $0 >/dev/null
wait"#;

/// How many `sleep` processes [`CHILDREN_SCRIPT`] starts.
pub const SLEEPING_CHILDREN: usize = 8;

/// Describes a host to a test run in another process.
#[derive(Clone, Debug)]
pub struct HostSpec {
    name: String,
    args: Vec<String>,
    /// The environment that the test run needs to reach the host.
    variables: Vec<(String, OsString)>,
}

impl HostSpec {
    /// `name` has the syntax of `PEER_PLACEMENT`.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            args: Vec::new(),
            variables: Vec::new(),
        }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Adds arguments for the launcher, as [`Host::args`] does.
    pub fn args(mut self, args: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.args.extend(args.into_iter().map(Into::into));
        self
    }

    /// Sets a variable of the test run, and thereby of its launcher.
    pub fn env(mut self, name: &str, value: impl Into<OsString>) -> Self {
        self.variables.push((name.to_owned(), value.into()));
        self
    }

    /// The host, for a node of this process.
    pub fn to_host(&self) -> Host {
        assert!(self.variables.is_empty(), "a `Host` has no variables");
        self.name.parse::<Host>().unwrap().args(&self.args)
    }

    /// Makes [`host_from_driver`] return this host in the test run of `command`.
    pub fn pass_to(&self, command: &mut Command) {
        command
            .env("HOSTS_HOST", &self.name)
            .env("HOSTS_ARGS", self.args.join("\n"))
            .envs(self.variables.clone());
    }

    /// Makes this host the `PEER_PLACEMENT` of the test run of `command`.
    pub fn place(&self, command: &mut Command) {
        assert!(self.args.is_empty(), "set PEER_PLACEMENT_ARGS instead");
        command
            .env("PEER_PLACEMENT", &self.name)
            .envs(self.variables.clone());
    }
}

/// The host that the driver of this subject has passed with [`HostSpec::pass_to`].
pub fn host_from_driver() -> peer::Result<Host> {
    let host: Host = variable("HOSTS_HOST").parse()?;
    Ok(host.args(variable("HOSTS_ARGS").lines()))
}

/// A host that is this machine, behind the launcher `env`.
///
/// All tests share its cache, because the test executable is large. The name of the test's
/// directory makes the command unique, so that each test has a relay of its own.
pub fn local_host() -> peer::Result<Host> {
    let variables = [
        format!("XDG_CACHE_HOME={}", scratch().join("host-cache").display()),
        format!("RELAY={}", priv_dir()?.display()),
    ];
    Ok(Host::command(("env", variables)))
}
