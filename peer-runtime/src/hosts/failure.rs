//! Why the origin cannot start nodes on another host. The *launcher* is the local command that
//! connects to the host, such as `ssh`. Known messages in its output select a hint.

use std::path::Path;
use std::time::Duration;
use std::{fmt, io};

use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::format_duration;

use crate::util::cargo;

const TIMEOUT_HINT: &str =
    "to wait longer, set `Host::timeout` or PEER_HOST_TIMEOUT, and the `timetrap` of the test";

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct HostFailure {
    /// The host as error messages show it, such as `ssh:db1` in backquotes. If `PEER_PLACEMENT`
    /// chose the host, the text also says so.
    pub(crate) host: String,
    /// The program that connects to the host, such as `ssh`.
    pub(crate) launcher: String,
    pub(crate) problem: HostProblem,
    /// The last output of the launcher.
    pub(crate) launcher_output: Box<str>,
}

#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(not(hosts), allow(dead_code, reason = "no launcher runs"))]
pub(crate) enum HostProblem {
    /// The launcher could not be executed.
    LauncherNotExecuted(io::ErrorKind, String),
    /// The host was reached, and the program could not be started there.
    Spawn {
        program: String,
        kind: io::ErrorKind,
        error: String,
    },
    LauncherEnded(Reason),
    TimedOut(Duration),
    /// Local files could not be copied to the host.
    Copy {
        kind: io::ErrorKind,
        error: String,
    },
    /// Any other failure to connect.
    Other(String),
}

struct KnownLauncherError {
    /// Any one of these texts in the launcher's output identifies the error.
    messages: &'static [&'static str],
    hint: &'static str,
    /// Whether a retry may succeed.
    is_transient: bool,
}

impl KnownLauncherError {
    fn appears_in(&self, output: &str) -> bool {
        if self.messages.iter().any(|message| output.contains(message)) {
            return true;
        }
        self.is_dropped_connection() && output.lines().any(is_failed_write_of_ssh)
    }

    fn is_dropped_connection(&self) -> bool {
        self.messages == DROPPED_CONNECTION_MESSAGES
    }
}

/// The messages that `ssh` prints if a server drops a new connection, as it does when `MaxStartups`
/// is exceeded.
const DROPPED_CONNECTION_MESSAGES: &[&str] = &[
    "Connection reset",
    "Connection closed",
    "Exceeded MaxStartups",
];
const REFUSED_CONNECTION_MESSAGES: &[&str] = &["Connection refused"];

/// `ssh` reports a dropped connection also if a shell cannot find its proxy command. It calls every
/// proxy "UNKNOWN".
const MISSING_PROXY_ERROR: KnownLauncherError = KnownLauncherError {
    messages: &["UNKNOWN port 65535"],
    hint: "install the program that `ProxyCommand` names",
    is_transient: false,
};

/// The known launcher errors. The first entry whose message appears in the launcher's output is
/// used.
const KNOWN_LAUNCHER_ERRORS: &[KnownLauncherError] = &[
    // Errors from the host's loader and shell.
    KnownLauncherError {
        messages: &["No space left on device"],
        hint: "the host's disk is full",
        is_transient: false,
    },
    KnownLauncherError {
        messages: &["/node: Permission denied", "mkdir: ", "another user owns"],
        hint: "set XDG_CACHE_HOME on the host to a directory in which this user may write and \
               execute files",
        is_transient: false,
    },
    KnownLauncherError {
        messages: &["peer: cannot create `"],
        hint: "set TMPDIR on the host to a directory in which this user may write",
        is_transient: false,
    },
    KnownLauncherError {
        messages: &["Exec format error", "cannot execute binary file"],
        hint: "use a host that has the same processor architecture as this machine",
        is_transient: false,
    },
    KnownLauncherError {
        messages: &["not a TTY", "is a terminal"],
        hint: "remove `-t` from the arguments",
        is_transient: false,
    },
    // ssh
    KnownLauncherError {
        messages: &["Permission denied ("],
        hint: "ssh must log in without a prompt: check the user, and load your key into \
               `ssh-agent`, or name it with `Host::ssh(..).args([\"-i\", PATH])`",
        is_transient: false,
    },
    KnownLauncherError {
        messages: &["REMOTE HOST IDENTIFICATION HAS CHANGED"],
        hint: "if you expected the host's key to change, remove the old key: `ssh-keygen -R \
               HOST`",
        is_transient: false,
    },
    KnownLauncherError {
        messages: &["Host key verification failed"],
        hint: "connect once by hand with `ssh`, to accept the key of the host",
        is_transient: false,
    },
    KnownLauncherError {
        messages: &["administratively prohibited"],
        hint: "the jump host must allow `AllowTcpForwarding`",
        is_transient: false,
    },
    KnownLauncherError {
        messages: &["Could not resolve hostname", "Name or service not known"],
        hint: "check the name of the host",
        is_transient: false,
    },
    KnownLauncherError {
        messages: REFUSED_CONNECTION_MESSAGES,
        hint: "nothing listens there: check that the host's server is running, and that the port \
               is right",
        is_transient: true,
    },
    KnownLauncherError {
        messages: &["Connection timed out", "No route to host"],
        hint: "the host does not answer: check that the host is running, and that no firewall \
               blocks this machine",
        is_transient: true,
    },
    KnownLauncherError {
        messages: DROPPED_CONNECTION_MESSAGES,
        hint: "the host may limit new connections (`MaxStartups`), or block this machine",
        is_transient: true,
    },
    // docker and podman
    KnownLauncherError {
        messages: &["permission denied while trying to connect"],
        hint: "add your user to the group `docker`",
        is_transient: false,
    },
    KnownLauncherError {
        messages: &[
            "Cannot connect to the Docker daemon",
            "failed to connect to the docker API",
        ],
        hint: "start the Docker daemon, or set DOCKER_HOST",
        is_transient: true,
    },
    KnownLauncherError {
        messages: &[
            "QPS exceeded",
            "Too Many Requests",
            "toomanyrequests",
            "Service Unavailable",
            "Bad Gateway",
        ],
        hint: "the image cannot be pulled now: pull it before the tests",
        is_transient: true,
    },
    KnownLauncherError {
        messages: &["bind source path does not exist"],
        hint: "the Docker daemon cannot see the files of this machine: use a daemon that runs \
               here",
        is_transient: false,
    },
    KnownLauncherError {
        messages: &[
            "Unable to find image",
            "initializing source",
            "did not resolve to an alias",
        ],
        hint: "check the name of the image, and build or pull it first",
        is_transient: false,
    },
    // srun
    KnownLauncherError {
        messages: &["Unable to contact slurm controller"],
        hint: "start `slurmctld`, or check slurm.conf",
        is_transient: true,
    },
    KnownLauncherError {
        messages: &[
            "Socket timed out",
            "nodes are busy",
            "resources: Resource temporarily",
            "Zero Bytes were transmitted",
        ],
        hint: "Slurm is busy: run fewer tests at once (`--jobs`)",
        is_transient: true,
    },
    KnownLauncherError {
        messages: &["Unable to allocate resources"],
        hint: "check the arguments of `srun` against the partitions and resources that `sinfo` \
               lists",
        is_transient: false,
    },
    // kubectl
    KnownLauncherError {
        messages: &["ErrImage", "ImagePullBackOff", "InvalidImageName"],
        hint: "check the image in the template of the pod",
        is_transient: false,
    },
    KnownLauncherError {
        messages: &["the pod has ended", "completed pod", "container not found"],
        hint: "give the container a command that keeps it running, such as `sleep infinity`",
        is_transient: false,
    },
    KnownLauncherError {
        messages: &["The connection to the server", "failed to download openapi"],
        hint: "check the cluster: `kubectl cluster-info`",
        is_transient: true,
    },
    KnownLauncherError {
        messages: &["(NotFound)"],
        hint: "check the name of the pod, its namespace and the context: `kubectl get pods`",
        is_transient: false,
    },
    KnownLauncherError {
        messages: &["waiting for pod"],
        hint: "`kubectl get events` shows what happened to the pod",
        is_transient: true,
    },
];

/// Whether `ssh` says that it has written to a dropped connection. It prints this and no message of
/// [`DROPPED_CONNECTION_MESSAGES`] if the other side closes the connection before `ssh` writes.
fn is_failed_write_of_ssh(line: &str) -> bool {
    line.contains("Connection to ") && line.trim_end().ends_with(": Broken pipe")
}

/// Whether a shell says that a program is missing, in the words of dash, bash or zsh.
fn is_missing_program(line: &str) -> bool {
    let Some((shell, message)) = line.split_once(':') else {
        return false;
    };
    let message = message.to_lowercase();
    shell.ends_with("sh")
        && (message.contains("not found") || message.contains("no such file or directory"))
}

impl HostFailure {
    fn known_error(&self) -> Option<&'static KnownLauncherError> {
        // Ignore everything that Docker printed before a successful pull, because it does not
        // explain the failure.
        let output = self
            .launcher_output
            .rsplit("Status: Downloaded newer image")
            .next()
            .unwrap_or_default();

        // After a time-out, the launcher was still running, so no error in its output was fatal. In
        // that case, match only the known errors that are transient.
        let has_timed_out = matches!(self.problem, HostProblem::TimedOut(_));
        let applies = |error: &KnownLauncherError| {
            (error.is_transient || !has_timed_out) && error.appears_in(output)
        };

        let error = KNOWN_LAUNCHER_ERRORS.iter().find(|error| applies(error))?;
        // A missing proxy command looks like a dropped connection, but no retry would help.
        if error.is_dropped_connection()
            && applies(&MISSING_PROXY_ERROR)
            && output.lines().any(is_missing_program)
        {
            return Some(&MISSING_PROXY_ERROR);
        }
        Some(error)
    }

    /// How many times to retry the connection before this failure is reported. Only an `ssh` whose
    /// connection was dropped or refused is retried.
    #[cfg(hosts)]
    pub(crate) fn max_retries(&self) -> u32 {
        const RETRIES_IF_DROPPED: u32 = 12;
        const RETRIES_IF_REFUSED: u32 = 3;

        if self.launcher != "ssh" {
            return 0;
        }
        match self.known_error().map(|error| error.messages) {
            Some(DROPPED_CONNECTION_MESSAGES) => RETRIES_IF_DROPPED,
            Some(REFUSED_CONNECTION_MESSAGES) => RETRIES_IF_REFUSED,
            _ => 0,
        }
    }

    /// Whether the machines or the network are to blame, and not the test or its configuration.
    /// Such a failure may be transient, so that retrying the start could succeed.
    pub(crate) fn is_infrastructure(&self) -> bool {
        if let HostProblem::Spawn { kind, .. } | HostProblem::Copy { kind, .. } = self.problem {
            return matches!(kind, io::ErrorKind::NotConnected | io::ErrorKind::TimedOut);
        }
        match self.known_error() {
            Some(error) => error.is_transient,
            None => matches!(self.problem, HostProblem::TimedOut(_)),
        }
    }

    pub(crate) fn hint(&self) -> Option<String> {
        if self.is_launcher_missing() {
            return Some(format!("install `{}` on this machine", self.launcher));
        }

        let known_hint = self.known_error().map(|error| error.hint);
        match &self.problem {
            HostProblem::Spawn {
                kind: io::ErrorKind::NotFound,
                program,
                ..
            } => Some(missing_program_hint(program)),
            HostProblem::TimedOut(_) => match known_hint {
                Some(hint) => Some(format!("{hint}; {TIMEOUT_HINT}")),
                None => Some(TIMEOUT_HINT.to_owned()),
            },
            _ => known_hint.map(str::to_owned),
        }
    }

    /// Whether the launcher was not found, by its spawn or by the shell script that runs it.
    fn is_launcher_missing(&self) -> bool {
        if let HostProblem::LauncherNotExecuted(io::ErrorKind::NotFound, _) = self.problem {
            return true;
        }
        ["not found", "command not found"].iter().any(|error| {
            let shell_message = format!(" {}: {error}", self.launcher);
            self.launcher_output.contains(&shell_message)
        })
    }
}

/// Returns the hint for a program that the host does not have.
fn missing_program_hint(program: &str) -> String {
    if !Path::new(program).is_file()
        && let Some(name) = cargo::workspace_binary_name(program)
    {
        return format!(
            "`{name}` is a binary of this workspace: pass `peer::cargo_bin(\"{name}\")?`, and \
             `peer` copies it to the host"
        );
    }

    match cargo::build_command(Path::new(program)) {
        Some(command) => format!("build the program on this machine first: `{command}`"),
        None => format!(
            "install `{program}` there, on the host; if it is a binary of this package, write \
             `exec: env!(\"CARGO_BIN_EXE_name\")`, and `peer` copies the binary to the host"
        ),
    }
}

impl fmt::Display for HostFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            host,
            launcher,
            problem,
            launcher_output,
        } = self;

        match problem {
            HostProblem::Spawn { program, error, .. } => {
                write!(f, "cannot start `{program}` on host {host}: {error}")?
            }
            HostProblem::Copy { error, .. } => {
                write!(f, "cannot copy files to host {host}: {error}")?
            }
            HostProblem::LauncherNotExecuted(_, error) => {
                write!(
                    f,
                    "cannot reach host {host}: cannot execute `{launcher}`: {error}"
                )?;
            }
            HostProblem::LauncherEnded(reason) => {
                write!(f, "cannot reach host {host}: `{launcher}` ended: {reason}")?
            }
            HostProblem::TimedOut(limit) => {
                let limit = format_duration(*limit);
                write!(
                    f,
                    "cannot reach host {host}: `{launcher}` has not started a node there within \
                     {limit}"
                )?;
            }
            HostProblem::Other(error) => write!(f, "cannot reach host {host}: {error}")?,
        }

        // Begin each line of the launcher's output with its name, unless it already has it.
        let prefix = format!("{launcher}: ");
        for line in launcher_output.trim().lines() {
            let message = line.strip_prefix(&prefix).unwrap_or(line);
            write!(f, "\n{prefix}{message}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_error_decides() {
        let pulling = "Unable to find image 'db:1' locally\n";
        let pulled = format!("{pulling}Status: Downloaded newer image for db:1\n");
        let ended = || HostProblem::LauncherEnded(Reason::Exited(1));
        let cases = [
            (
                ended(),
                format!("{pulling}manifest unknown"),
                "check the name of the image",
                false,
            ),
            (
                ended(),
                format!("{pulling}toomanyrequests"),
                "the image cannot be pulled now",
                true,
            ),
            (
                ended(),
                format!("{pulled}bind source path does not exist"),
                "the Docker daemon cannot see",
                false,
            ),
            (
                ended(),
                format!("{pulled}network lab not found"),
                "none",
                false,
            ),
            (
                HostProblem::TimedOut(Duration::ZERO),
                pulling.to_owned(),
                "to wait longer",
                true,
            ),
            (
                ended(),
                "failed to connect to the docker API".to_owned(),
                "start the Docker daemon",
                true,
            ),
            (
                ended(),
                "Unable to allocate resources: Socket timed out on send/recv".to_owned(),
                "Slurm is busy",
                true,
            ),
        ];

        for (problem, launcher_output, hint, is_infrastructure) in cases {
            let failure = HostFailure {
                host: String::new(),
                launcher: "docker".to_owned(),
                problem,
                launcher_output: launcher_output.into(),
            };
            assert!(
                failure
                    .hint()
                    .as_deref()
                    .unwrap_or("none")
                    .starts_with(hint),
                "{failure:?}"
            );
            assert_eq!(
                failure.is_infrastructure(),
                is_infrastructure,
                "{failure:?}"
            );
        }
    }

    fn of_ssh(launcher_output: String) -> HostFailure {
        let problem = HostProblem::LauncherEnded(Reason::Exited(255));
        HostFailure {
            host: String::new(),
            launcher: "ssh".to_owned(),
            problem,
            launcher_output: launcher_output.into(),
        }
    }

    #[test]
    fn a_missing_proxy_is_no_dropped_connection_under_any_shell() {
        for missing in [
            "/bin/sh: 1: exec: corkscrew: not found",
            "/bin/bash: line 1: exec: corkscrew: not found",
            "/bin/bash: line 1: /opt/corkscrew: No such file or directory",
            "zsh:1: command not found: corkscrew",
            "zsh:1: no such file or directory: /opt/corkscrew",
        ] {
            for dropped in [
                "Connection closed by UNKNOWN port 65535",
                "Connection to UNKNOWN port 65535: Broken pipe",
            ] {
                let failure = of_ssh(format!("{missing}\n{dropped}\r\n"));
                assert!(
                    !failure.is_infrastructure()
                        && failure.hint().unwrap().contains("ProxyCommand"),
                    "{missing}"
                );
                #[cfg(hosts)]
                assert_eq!(failure.max_retries(), 0, "{missing}");
            }
        }
        for dropped in [
            "bash: line 1: nvm: command not found\nConnection closed by 127.0.0.1 port 22",
            "/home/a/.bashrc: line 3: nvm: command not found\n\
             Connection closed by UNKNOWN port 65535",
            "no such identity: /home/a/key: No such file or directory\n\
             Connection closed by UNKNOWN port 65535",
        ] {
            assert!(of_ssh(dropped.to_owned()).is_infrastructure(), "{dropped}");
        }
    }

    #[test]
    fn a_dropped_connection_is_judged_alike_whether_ssh_was_reading_or_writing() {
        for dropped in [
            "Connection closed by UNKNOWN port 65535\r\n",
            "banner exchange: Connection to UNKNOWN port 65535: Broken pipe\r\n",
            "ssh_dispatch_run_fatal: Connection to 127.0.0.1 port 22: Broken pipe\r\n",
        ] {
            let by_server = of_ssh(dropped.to_owned());
            assert!(
                by_server.is_infrastructure() && by_server.hint().unwrap().contains("MaxStartups"),
                "{dropped}"
            );
            #[cfg(hosts)]
            assert_eq!(by_server.max_retries(), 12, "{dropped}");
        }
        for other in [
            "cat: write error: Broken pipe",
            "banner exchange: Connection to ::1 port 80: invalid format",
        ] {
            assert_eq!(of_ssh(other.to_owned()).hint(), None, "{other}");
        }
    }
}
