//! Validates all start options before anything is spawned.

use std::ffi::OsStr;
use std::fmt::Display;
use std::time::Duration;

use peer_base::util::timeouts::format_duration;
use peer_base::util::{name, setting};
use peer_node::diag::error::Error;
use peer_node::node::extension;

use super::{Connection, EnvValue, Exec, Input, Ready, ReadyCondition, Shutdown, StartOptions};
use crate::os;
use crate::os::conventions::{TEMP_DIR_VARIABLES, is_same_variable};

/// The minimum time-out that a shutdown policy accepts, as in OTP.
const MIN_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The valid range of `frame_limit`. The minimum leaves room for the protocol's own messages. The
/// maximum is the largest value of the four-byte length prefix.
const FRAME_LIMITS: std::ops::RangeInclusive<usize> = 4096..=u32::MAX as usize;

const CONTAINS_NUL: &str = "it contains a NUL byte";
const ONLY_ON_THIS_MACHINE: &str = "it works only for a peer on this machine";

fn refuse(option: &str, value: impl Display, problem: impl Display) -> Result<(), Error> {
    Err(Error::option(option, value, problem))
}

impl StartOptions {
    /// Returns the error for the first invalid option.
    pub(crate) fn verify(&self) -> Result<(), Error> {
        // This crate has an entry in a table. Without it, no test would own or judge the peer.
        if !extension::is_linked() {
            let problem = "the linker has removed the tables of `peer` from this executable";
            return Err(
                Error::bad_option(problem.to_owned()).hint(os::link_tables::DROPPED_TABLES_HINT)
            );
        }

        // Validate the on/off environment variables. The test harness also does this, but the
        // origin may be running without the harness.
        if let Some(problem) = setting::invalid_switches().next() {
            return Err(Error::bad_option(problem));
        }

        self.verify_name()?;
        self.verify_command()?;
        self.verify_host_name()?;
        self.verify_exec_and_release()?;
        self.verify_erlang()?;
        self.verify_distribution()?;
        self.verify_clock_and_disk()?;
        self.verify_own_tmp()?;
        self.verify_user()?;
        self.verify_launcher()?;
        self.verify_program()?;
        self.verify_ready()?;
        self.verify_current_dir()?;
        self.verify_files()?;
        self.verify_args_and_env()?;
        self.verify_shutdown()?;
        self.verify_keep_children()?;
        self.verify_other_host()?;
        self.verify_terminal()?;
        self.verify_frame_limit()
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
            || self.keep_children
            || self.user.is_some()
            || self.exec.is_some()
            || self.program.is_some()
            || self.keeps_terminal()
            || self.endpoint().is_some()
            || self.is_erlang()
            || self.connection.is_distribution()
    }

    /// Whether the option `on`, or a launcher such as `ssh` in `exec` or `program`, takes the peer
    /// to another host.
    fn runs_elsewhere(&self) -> bool {
        let command = self.exec.as_ref().or(self.program.as_ref());
        self.on.is_some() || command.and_then(Exec::launcher).is_some()
    }

    /// Whether the node uses the origin's terminal, because of `detached: false`.
    fn keeps_terminal(&self) -> bool {
        !self.relays_console()
    }

    fn verify_name(&self) -> Result<(), Error> {
        if let Some(name) = &self.name
            && let Some(problem) = name::invalid_reason(name)
        {
            return refuse("name", format!("{name:?}"), problem);
        }
        Ok(())
    }

    /// Fails if these options were converted from a `Command` with a setting that peers do not
    /// support.
    fn verify_command(&self) -> Result<(), Error> {
        if let Some(setting) = self.unsupported {
            let problem = format!(
                "the `Command` has {}, which a peer cannot have",
                setting.description
            );
            return Err(Error::bad_option(problem).hint(setting.hint));
        }

        if self.clears_env
            && let Some(host) = &self.on
        {
            let problem = "`env_clear` of the `Command` works only on this machine";
            let hint = "instead of calling `env_clear`, put `env -i` in front of the program's \
                        command line";
            return Err(Error::option("on", host, problem).hint(hint));
        }
        Ok(())
    }

    fn verify_exec_and_release(&self) -> Result<(), Error> {
        if let Some(exec) = &self.exec
            && let Some(problem) = exec.problem()
        {
            return refuse("exec", exec, problem);
        }

        let accepts_release = self.exec.is_some() || self.is_erlang();
        if !accepts_release && let Some(release) = &self.release {
            return refuse(
                "release",
                format!("{release:?}"),
                "also set the option `exec` to the name of the program; for an OTP release, set \
                 the option `erlang` instead",
            );
        }
        Ok(())
    }

    /// Rejects options that have no effect if a launcher such as `ssh` starts the node.
    fn verify_launcher(&self) -> Result<(), Error> {
        let Some(launcher) = self.exec.as_ref().and_then(Exec::launcher) else {
            return Ok(());
        };
        let has_no_effect = |option: &str, hint: &'static str| {
            let problem =
                format!("option `{option}` has no effect if `{launcher}` starts the node");
            Err(Error::bad_option(problem).hint(hint))
        };

        if !self.env.is_empty() {
            let hint = "set the variable in the arguments of `exec`, as in `env NAME=value mydb`";
            return has_no_effect("env", hint);
        }
        if self.current_dir.is_some() {
            let hint = "set the directory in the arguments of `exec`, as in `env --chdir=DIR mydb`";
            return has_no_effect("current_dir", hint);
        }
        if self.own_dir {
            return has_no_effect("own_dir", "remove it");
        }
        if matches!(self.shutdown, Shutdown::Signal(..)) {
            return has_no_effect("shutdown", "use `Shutdown::Graceful`");
        }
        Ok(())
    }

    fn verify_erlang(&self) -> Result<(), Error> {
        let Some(erlang) = &self.erlang else {
            return Ok(());
        };
        let conflict = |option: &str, explanation: &str| {
            let problem = format!("it cannot be combined with `{option}`: {explanation}");
            refuse("erlang", erlang, problem)
        };

        if self.exec.is_some() && self.release.is_some() {
            return conflict("release", "`exec` selects the installation");
        }
        if self.program.is_some() {
            return conflict("program", "remove one of them");
        }
        if self.on.is_some() {
            return conflict("on", "write `exec: (\"ssh\", [host, \"erl\"])`");
        }
        if self.keeps_terminal() {
            return conflict(
                "detached",
                "`peer` always captures the output of an Erlang node",
            );
        }
        Ok(())
    }

    /// Validates the options of a Rust node that uses `Connection::Distribution`.
    fn verify_distribution(&self) -> Result<(), Error> {
        if self.is_erlang() || !self.connection.is_distribution() {
            return Ok(());
        }

        if self.on.is_some() || self.exec.as_ref().and_then(Exec::launcher).is_some() {
            return refuse(
                "connection",
                "Distribution",
                "`Connection::Distribution` reaches only nodes on this machine",
            );
        }
        Ok(())
    }

    fn verify_own_tmp(&self) -> Result<(), Error> {
        if !self.own_tmp {
            return Ok(());
        }
        if self.runs_elsewhere() {
            return refuse("own_tmp", true, ONLY_ON_THIS_MACHINE);
        }

        let is_set = |variable: &&&str| {
            self.env.iter().any(|(name, value)| {
                is_same_variable(name, variable) && matches!(value, EnvValue::Set(_))
            })
        };
        if let Some(variable) = TEMP_DIR_VARIABLES.iter().find(is_set) {
            let problem = format!("the option `env` also sets `{variable}`: remove one of them");
            return refuse("own_tmp", true, &problem);
        }
        Ok(())
    }

    fn verify_user(&self) -> Result<(), Error> {
        let Some(user) = &self.user else {
            return Ok(());
        };

        if self.runs_elsewhere() {
            return Err(user.option_error(ONLY_ON_THIS_MACHINE));
        }
        if self.is_erlang() {
            return Err(user.option_error("it cannot be combined with `erlang`"));
        }
        Ok(())
    }

    fn verify_clock_and_disk(&self) -> Result<(), Error> {
        if self.clock && self.runs_elsewhere() {
            return refuse(
                "clock",
                true,
                "clock faults work only for a peer on this machine, outside containers",
            );
        }

        if self.disk && self.runs_elsewhere() {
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
            // A missing directory is detected on the host.
            return Ok(());
        }
        match std::fs::metadata(dir) {
            Ok(metadata) if metadata.is_dir() => Ok(()),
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

        let only_for_nodes = |option: &str, value: &dyn Display, problem: &str| {
            refuse(option, value, format!("{problem}: remove it, or `program`"))
        };
        if let Some(exec) = &self.exec {
            let problem = "`exec` starts a node, and `program` starts anything else, so set only \
                           one of these two options";
            return only_for_nodes("exec", exec, problem);
        }
        if self.connection != Connection::StandardIo {
            let problem = "a `program` has no control connection";
            return only_for_nodes("connection", &format!("{:?}", self.connection), problem);
        }
        if self.keeps_terminal() {
            let problem = "`peer` always captures the output of a peer that is started with the \
                           option `program`";
            return only_for_nodes("detached", &false, problem);
        }
        if let Some(limit) = self.frame_limit {
            return only_for_nodes("frame_limit", &limit, "a `program` exchanges no messages");
        }
        Ok(())
    }

    fn verify_ready(&self) -> Result<(), Error> {
        let Some(ready) = &self.ready else {
            return Ok(());
        };
        let Ready(condition) = ready;

        let names_executable = self.program.is_some() || self.exec.is_some();
        if self.is_erlang() || !names_executable {
            let problem = "this option applies only with `program` or `exec`; this node reports by \
                           itself when it has started";
            return refuse("ready", ready, problem);
        }
        if matches!(condition, ReadyCondition::Line(_)) && self.keeps_terminal() {
            let problem = "with `detached: false`, the node prints directly to the terminal, so \
                           `peer` cannot wait for a line of its output";
            return refuse("ready", ready, problem);
        }
        if let Some(problem) = condition.problem() {
            return refuse("ready", ready, problem);
        }
        Ok(())
    }

    /// Validates `host` and `longnames`.
    fn verify_host_name(&self) -> Result<(), Error> {
        let Some(host) = &self.host else {
            return self.verify_default_host_name();
        };
        let refuse_host = |problem: &str| refuse("host", format!("{host:?}"), problem);

        if host.contains('@') {
            let problem = "it contains `@`; set the part before the `@` with the option `name`";
            return refuse_host(problem);
        }
        if let Some(problem) = name::invalid_reason(host) {
            return refuse_host(problem);
        }

        let has_domain = host.contains('.');
        if self.longnames == Some(true) && !has_domain {
            let problem = "a long name needs a domain in its host part, such as \"db1.test\"";
            return refuse_host(problem);
        }
        if self.longnames == Some(false) && has_domain {
            let problem =
                "a short name has no domain, but this host has one: remove `longnames: false`";
            return refuse_host(problem);
        }
        Ok(())
    }

    /// Validates `longnames` for a peer without the option `host`.
    fn verify_default_host_name(&self) -> Result<(), Error> {
        // `exec` may lead to another machine, and a node in an Erlang cluster has its own default
        // host.
        let has_other_default =
            self.exec.is_some() || self.is_erlang() || self.connection.is_distribution();
        let needs_domain = self.longnames == Some(true) && !has_other_default;
        if !needs_domain {
            return Ok(());
        }

        let host = os::full_host_name();
        if host.contains('.') {
            return Ok(());
        }
        let problem = format!(
            "this machine's name `{host}` has no domain; set the option `host` to a name with a \
             domain"
        );
        refuse("longnames", true, problem)
    }

    fn verify_files(&self) -> Result<(), Error> {
        if !self.files.is_empty() && !self.own_dir {
            let problem = "the files need a directory: set `own_dir: true`";
            return refuse("files", format!("{:?}", self.files), problem);
        }
        Ok(())
    }

    fn verify_args_and_env(&self) -> Result<(), Error> {
        if let Some(arg) = self.args.iter().find(|arg| has_nul(arg)) {
            return refuse("args", format!("{arg:?}"), CONTAINS_NUL);
        }

        for (key, value) in &self.env {
            if key.is_empty() || has_nul(key) || key.as_encoded_bytes().contains(&b'=') {
                let problem = "the name of a variable must not be empty, and cannot contain `=` or \
                               a NUL byte";
                return refuse("env", format!("{key:?}"), problem);
            }
            if matches!(value, EnvValue::Set(value) if has_nul(value)) {
                return refuse("env", format!("{key:?}"), "its value contains a NUL byte");
            }
        }
        Ok(())
    }

    fn verify_shutdown(&self) -> Result<(), Error> {
        if let Shutdown::Signal(signal, _) = self.shutdown
            && let Some(problem) = signal.missing_support()
        {
            let error = Error::option("shutdown", self.shutdown, problem);
            return Err(error.hint("use `Shutdown::Graceful`, which presses Ctrl-C there"));
        }

        let limit = match self.shutdown {
            Shutdown::HaltWithin(limit)
            | Shutdown::Graceful(limit)
            | Shutdown::Signal(_, limit) => limit,
            Shutdown::Close | Shutdown::Halt => return Ok(()),
        };

        if limit < MIN_SHUTDOWN_TIMEOUT {
            let problem = format!(
                "the time limit must be at least {}, or peer::UNLIMITED",
                format_duration(MIN_SHUTDOWN_TIMEOUT)
            );
            return refuse("shutdown", self.shutdown, problem);
        }
        Ok(())
    }

    fn verify_keep_children(&self) -> Result<(), Error> {
        match self.obstacle_to_keeping_children() {
            Some(problem) if self.keep_children => refuse("keep_children", true, problem),
            _ => Ok(()),
        }
    }

    /// Says why the option `keep_children` cannot work with the other options, if that is so.
    pub(crate) fn obstacle_to_keeping_children(&self) -> Option<&'static str> {
        let is_rust_node = self.program.is_none() && !self.is_erlang();
        if self.runs_elsewhere() {
            Some(ONLY_ON_THIS_MACHINE)
        } else if self.disk || self.fillable || self.incremental_syncs {
            Some("it cannot be combined with `disk`, which serves no process after its peer's end")
        } else if self.clock || self.clock_at.is_some() {
            Some("it cannot be combined with `clock`, which serves no process after its peer's end")
        } else if is_rust_node && self.shutdown == Shutdown::Close {
            Some(
                "with `Shutdown::Close`, a node kills its process group: choose another `shutdown`",
            )
        } else {
            None
        }
    }

    /// Rejects the values of `detached` and `ready` that cannot work with the option `on`.
    fn verify_other_host(&self) -> Result<(), Error> {
        let Some(host) = &self.on else {
            return Ok(());
        };

        if self.keeps_terminal() {
            let problem = "a node on another host cannot use this terminal";
            return refuse("detached", false, problem);
        }
        if let Some(ready) = &self.ready
            && ready.condition().needs_this_machine()
        {
            let problem = format!("it checks this machine, not host `{host}`");
            return Err(Error::option("ready", ready, problem)
                .hint("use `Ready::Line`, or a `Ready::Probe`, which runs there"));
        }
        Ok(())
    }

    /// If the node keeps the terminal, rejects the options that also need its standard streams.
    fn verify_terminal(&self) -> Result<(), Error> {
        if self.keeps_terminal() && self.connection == Connection::StandardIo {
            let problem = "the control connection uses standard I/O, so the node cannot also use \
                           the terminal; set `connection: Connection::Tcp(0)` to keep the \
                           terminal";
            return refuse("detached", false, problem);
        }
        if self.keeps_terminal() && self.input == Input::Fed {
            let problem = "with `detached: false`, the node reads its input from the terminal; \
                           remove `detached: false` to send input to the node";
            return refuse("input", "Fed", problem);
        }
        Ok(())
    }

    fn verify_frame_limit(&self) -> Result<(), Error> {
        if let Some(limit) = self.frame_limit
            && !FRAME_LIMITS.contains(&limit)
        {
            let problem = format!(
                "it must be between {} and {} bytes",
                FRAME_LIMITS.start(),
                FRAME_LIMITS.end()
            );
            return refuse("frame_limit", limit, problem);
        }
        Ok(())
    }
}

fn has_nul(text: &OsStr) -> bool {
    text.as_encoded_bytes().contains(&0)
}
