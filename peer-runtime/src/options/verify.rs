//! Validates all start options before anything is spawned.

use std::ffi::OsStr;
use std::fmt::Display;
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

use peer_base::util::timeouts::format_duration;
use peer_base::util::{name, setting};
use peer_node::diag::error::Error;

use super::{Connection, EnvValue, Exec, Input, ReadyCondition, Shutdown, StartOptions};

/// The minimum time-out that a shutdown policy accepts, as in OTP.
const MIN_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The valid range of `frame_limit`. The minimum leaves room for the protocol's own messages. The
/// maximum is the largest value of the four-byte length prefix.
const FRAME_LIMITS: std::ops::RangeInclusive<usize> = 4096..=u32::MAX as usize;

const CONTAINS_NUL: &str = "it contains a NUL byte";

fn refuse(option: &str, value: impl Display, problem: impl Display) -> Result<(), Error> {
    Err(Error::option(option, value, problem))
}

impl StartOptions {
    pub(crate) fn verify(&self) -> Result<(), Error> {
        // Validate the on/off environment variables. The test harness also does this, but the
        // origin may be running without the harness.
        if let Some(problem) = setting::invalid_switches().next() {
            return Err(Error::bad_option(problem));
        }
        if let Some((name, problem)) = self
            .name
            .as_ref()
            .and_then(|name| Some((name, name::invalid_reason(name)?)))
        {
            return refuse("name", format!("{name:?}"), problem);
        }
        self.verify_command()?;
        self.verify_host_name()?;
        if let Some((exec, problem)) = self
            .exec
            .as_ref()
            .and_then(|exec| Some((exec, exec.problem()?)))
        {
            return refuse("exec", exec, problem);
        }
        if self.exec.is_none()
            && !self.is_erlang()
            && let Some(release) = &self.release
        {
            return refuse(
                "release",
                format!("{release:?}"),
                "also set the option `exec` to the name of the program; for an OTP release, set \
                 the option `erlang` instead",
            );
        }
        self.verify_erlang()?;
        self.verify_clock_and_disk()?;
        self.verify_tmp_and_user()?;
        self.verify_launcher()?;
        self.verify_program()?;
        self.verify_ready()?;
        self.verify_current_dir()?;
        if !self.files.is_empty() && !self.own_dir {
            return refuse(
                "files",
                format!("{:?}", self.files),
                "the files need a directory: set `own_dir: true`",
            );
        }
        if let Some(arg) = self.args.iter().find(|arg| has_nul(arg)) {
            return refuse("args", format!("{arg:?}"), CONTAINS_NUL);
        }
        for (key, value) in &self.env {
            if key.is_empty() || has_nul(key) || key.as_bytes().contains(&b'=') {
                let problem = "the name of a variable must not be empty, and cannot contain `=` or \
                               a NUL byte";
                return refuse("env", format!("{key:?}"), problem);
            }
            if matches!(value, EnvValue::Set(value) if has_nul(value)) {
                return refuse("env", format!("{key:?}"), "its value contains a NUL byte");
            }
        }
        if let Shutdown::HaltWithin(within)
        | Shutdown::Graceful(within)
        | Shutdown::Signal(_, within) = self.shutdown
            && within < MIN_SHUTDOWN_TIMEOUT
        {
            let problem = format!(
                "the time limit must be at least {}, or peer::UNLIMITED",
                format_duration(MIN_SHUTDOWN_TIMEOUT)
            );
            return refuse("shutdown", self.shutdown, problem);
        }
        if let Some(host) = &self.on {
            if self.detached == Some(false) {
                return refuse(
                    "detached",
                    false,
                    "a node on another host cannot use this terminal",
                );
            }
            if let Some(ready) = self
                .ready
                .as_ref()
                .filter(|ready| ready.0.needs_this_machine())
            {
                let problem = format!("it checks this machine, not host `{host}`");
                return Err(Error::option("ready", ready, problem)
                    .hint("use `Ready::Line`, or a `Ready::Probe`, which runs there"));
            }
        }
        if self.detached == Some(false) && self.connection == Connection::StandardIo {
            let problem = "the control connection uses standard I/O, so the node cannot also use \
                           the terminal; set `connection: Connection::Tcp(0)` to keep the \
                           terminal";
            return refuse("detached", false, problem);
        }
        if self.detached == Some(false) && self.input == Input::Fed {
            let problem = "with `detached: false`, the node reads its input from the terminal; \
                           remove `detached: false` to send input to the node";
            return refuse("input", "Fed", problem);
        }
        match self.frame_limit {
            Some(limit) if !FRAME_LIMITS.contains(&limit) => {
                let problem = format!(
                    "it must be between {} and {} bytes",
                    FRAME_LIMITS.start(),
                    FRAME_LIMITS.end()
                );
                refuse("frame_limit", limit, problem)
            }
            _ => Ok(()),
        }
    }

    /// Turns on the options that other options imply.
    pub(crate) fn enable_implied_options(&mut self) {
        self.disk |= self.fillable || self.incremental_syncs;
        self.own_dir |= self.disk;
        self.clock |= self.clock_at.is_some();
    }

    /// Whether `PEER_PLACEMENT` must leave the peer on this machine.
    pub(crate) fn needs_this_machine(&self) -> bool {
        self.disk
            || self.clock
            || self.own_tmp
            || self.user.is_some()
            || self.exec.is_some()
            || self.program.is_some()
            || self.detached == Some(false)
            || self.endpoint().is_some()
            || self.is_erlang()
            || self.connection.is_distribution()
    }

    /// Rejects options that have no effect if a launcher such as `ssh` starts the node.
    fn verify_launcher(&self) -> Result<(), Error> {
        let Some(launcher) = self.exec.as_ref().and_then(Exec::launcher) else {
            return Ok(());
        };
        let given = [
            ("env", !self.env.is_empty()),
            ("current_dir", self.current_dir.is_some()),
            ("own_dir", self.own_dir),
            ("shutdown", matches!(self.shutdown, Shutdown::Signal(..))),
        ];
        let Some((option, _)) = given.into_iter().find(|(_, is_given)| *is_given) else {
            return Ok(());
        };
        let hint = match option {
            "shutdown" => "use `Shutdown::Graceful`",
            "env" => "set the variable in the arguments of `exec`, as in `env NAME=value mydb`",
            "current_dir" => {
                "set the directory in the arguments of `exec`, as in `env --chdir=DIR mydb`"
            }
            _ => "remove it",
        };
        Err(Error::bad_option(format!(
            "option `{option}` has no effect if `{launcher}` starts the node"
        ))
        .hint(hint))
    }

    fn verify_erlang(&self) -> Result<(), Error> {
        let Some(erlang) = &self.erlang else {
            return self.verify_distribution();
        };
        let others = [
            (
                "release",
                self.exec.is_some() && self.release.is_some(),
                "`exec` selects the installation",
            ),
            ("program", self.program.is_some(), "remove one of them"),
            (
                "on",
                self.on.is_some(),
                "write `exec: (\"ssh\", [host, \"erl\"])`",
            ),
            (
                "detached",
                self.detached == Some(false),
                "`peer` always captures the output of an Erlang node",
            ),
        ];
        if let Some((option, _, problem)) = others.into_iter().find(|(_, is_set, _)| *is_set) {
            return refuse(
                "erlang",
                erlang,
                format!("it cannot be combined with `{option}`: {problem}"),
            );
        }
        Ok(())
    }

    /// Validates the options of a Rust node that uses `Connection::Distribution`.
    fn verify_distribution(&self) -> Result<(), Error> {
        if !self.connection.is_distribution() {
            return Ok(());
        }
        if self.on.is_some() || self.exec.as_ref().and_then(Exec::launcher).is_some() {
            return refuse(
                "connection",
                "Distribution",
                "`Connection::Distribution` reaches only nodes on this machine",
            );
        }
        if self.host.is_some() {
            return refuse(
                "connection",
                "Distribution",
                "with `Connection::Distribution`, the host of the node is always `localhost`: \
                 remove the option `host`",
            );
        }
        Ok(())
    }

    /// Validates `own_tmp` and `user`.
    fn verify_tmp_and_user(&self) -> Result<(), Error> {
        let is_elsewhere = || {
            self.on.is_some()
                || self
                    .exec
                    .as_ref()
                    .or(self.program.as_ref())
                    .and_then(Exec::launcher)
                    .is_some()
        };
        let only_here = "it works only for a peer on this machine";
        if self.own_tmp && is_elsewhere() {
            return refuse("own_tmp", true, only_here);
        }
        if self.own_tmp
            && self
                .env
                .iter()
                .any(|(name, value)| name == "TMPDIR" && matches!(value, EnvValue::Set(_)))
        {
            return refuse(
                "own_tmp",
                true,
                "the option `env` also sets `TMPDIR`: remove one of them",
            );
        }
        match &self.user {
            Some(user) if is_elsewhere() => Err(user.option_error(only_here)),
            Some(user) if self.is_erlang() => {
                Err(user.option_error("it cannot be combined with `erlang`"))
            }
            _ => Ok(()),
        }
    }

    fn verify_clock_and_disk(&self) -> Result<(), Error> {
        let is_elsewhere = || {
            self.on.is_some()
                || self
                    .exec
                    .as_ref()
                    .or(self.program.as_ref())
                    .and_then(Exec::launcher)
                    .is_some()
        };
        if self.clock && is_elsewhere() {
            return refuse(
                "clock",
                true,
                "clock faults work only for a peer on this machine, outside containers",
            );
        }
        if self.disk && is_elsewhere() {
            return refuse(
                "disk",
                true,
                "a simulated disk works only for a peer on this machine, outside containers",
            );
        }
        if self.disk && self.current_dir.is_some() {
            return refuse(
                "disk",
                true,
                "a simulated disk gives the peer a directory of its own: remove `current_dir`",
            );
        }
        Ok(())
    }

    fn verify_current_dir(&self) -> Result<(), Error> {
        let Some(dir) = &self.current_dir else {
            return Ok(());
        };
        let value = format!("{dir:?}");
        if self.own_dir {
            return refuse(
                "current_dir",
                value,
                "the option `own_dir` also sets the working directory: remove either `own_dir` or \
                 `current_dir`",
            );
        }
        if has_nul(dir.as_os_str()) {
            return refuse("current_dir", value, CONTAINS_NUL);
        }
        if self.on.is_some() {
            return Ok(()); // A missing directory is detected on the host.
        }
        match std::fs::metadata(dir) {
            Ok(found) if found.is_dir() => Ok(()),
            Ok(_) => refuse("current_dir", value, "it is not a directory"),
            Err(error) => Err(Error::option("current_dir", value, error).hint("create it first")),
        }
    }

    /// If the option `program` is set, rejects the options that apply only to nodes. Otherwise,
    /// rejects the options that require `program`.
    fn verify_program(&self) -> Result<(), Error> {
        let Some(program) = &self.program else {
            if self.separate_stderr {
                return refuse(
                    "separate_stderr",
                    true,
                    "only a `program` has separate outputs",
                );
            }
            return Ok(());
        };
        if let Some(problem) = program.problem() {
            return refuse("program", program, problem);
        }
        let of_nodes = [
            (
                "exec",
                self.exec.as_ref().map(Exec::to_string),
                "`exec` starts a node, and `program` starts anything else, so set only one of \
                 these two options",
            ),
            (
                "connection",
                (self.connection != Connection::StandardIo)
                    .then(|| format!("{:?}", self.connection)),
                "a `program` has no control connection",
            ),
            (
                "detached",
                self.detached
                    .filter(|detached| !detached)
                    .map(|detached| detached.to_string()),
                "`peer` always captures the output of a peer that is started with the option \
                 `program`",
            ),
            (
                "frame_limit",
                self.frame_limit.map(|limit| limit.to_string()),
                "a `program` exchanges no messages",
            ),
        ];
        for (option, value, problem) in of_nodes {
            if let Some(value) = value {
                return refuse(option, value, format!("{problem}: remove it, or `program`"));
            }
        }
        Ok(())
    }

    fn verify_ready(&self) -> Result<(), Error> {
        let Some(ready) = &self.ready else {
            return Ok(());
        };
        let problem = match ready.0 {
            _ if self.is_erlang() || (self.program.is_none() && self.exec.is_none()) => Some(
                "this option applies only with `program` or `exec`; this node reports by itself \
                 when it has started",
            ),
            ReadyCondition::Line(_) if !self.relays_console() => Some(
                "with `detached: false`, the node prints directly to the terminal, so `peer` \
                 cannot wait for a line of its output",
            ),
            _ => ready.0.problem(),
        };
        problem.map_or(Ok(()), |problem| refuse("ready", ready, problem))
    }

    fn verify_host_name(&self) -> Result<(), Error> {
        let Some(host) = &self.host else {
            if self.longnames == Some(true)
                && self.exec.is_none()
                && !self.is_erlang()
                && !name::full_host_name().contains('.')
            {
                let problem = format!(
                    "this machine's name `{}` has no domain; set the option `host` to a name with \
                     a domain",
                    name::full_host_name()
                );
                return refuse("longnames", true, problem);
            }
            return Ok(());
        };
        let problem = match (self.longnames, host.contains('.')) {
            _ if host.contains('@') => {
                Some("it contains `@`; set the part before the `@` with the option `name`")
            }
            _ if name::invalid_reason(host).is_some() => name::invalid_reason(host),
            (Some(true), false) => {
                Some("a long name needs a domain in its host part, such as \"db1.test\"")
            }
            (Some(false), true) => {
                Some("a short name has no domain, but this host has one: remove `longnames: false`")
            }
            _ => None,
        };
        problem.map_or(Ok(()), |problem| {
            refuse("host", format!("{host:?}"), problem)
        })
    }
}

fn has_nul(text: &OsStr) -> bool {
    text.as_bytes().contains(&0)
}
