//! Why the origin cannot start nodes on another host.

use std::path::Path;
use std::time::Duration;
use std::{fmt, io};

use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::format_duration;

use crate::util::cargo;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct HostFailure {
    /// The host as error messages show it, such as `ssh:db1` in backquotes. If `PEER_PLACEMENT`
    /// chose the host, the text also says so.
    pub(crate) host: String,
    /// The program that connects to the host, such as `ssh`.
    pub(crate) launcher: String,
    pub(crate) problem: HostProblem,
    /// The last output of the launcher.
    pub(crate) launcher_output: String,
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

/// A known launcher error: the messages that identify it, a hint for the user, and whether a retry
/// may succeed.
type KnownLauncherError = (&'static [&'static str], &'static str, bool);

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
const MISSING_PROXY_ERROR: KnownLauncherError = (
    &["UNKNOWN port 65535"],
    "install the program that `ProxyCommand` names",
    false,
);

/// The known launcher errors. The first entry whose message appears in the launcher's output is
/// used.
const KNOWN_LAUNCHER_ERRORS: &[KnownLauncherError] = &[
    // Errors from the host's loader and shell.
    (
        &["No space left on device"],
        "the host's disk is full",
        false,
    ),
    (
        &["/node: Permission denied", "mkdir: ", "another user owns"],
        "set XDG_CACHE_HOME on the host to a directory in which this user may write and execute \
         files",
        false,
    ),
    (
        &["peer: cannot create `"],
        "set TMPDIR on the host to a directory in which this user may write",
        false,
    ),
    (
        &["Exec format error", "cannot execute binary file"],
        "use a host that has the same processor architecture as this machine",
        false,
    ),
    (
        &["not a TTY", "is a terminal"],
        "remove `-t` from the arguments",
        false,
    ),
    // ssh
    (
        &["Permission denied ("],
        "ssh must log in without a prompt: check the user, and load your key into `ssh-agent`, or \
         name it with `Host::ssh(..).args([\"-i\", PATH])`",
        false,
    ),
    (
        &["REMOTE HOST IDENTIFICATION HAS CHANGED"],
        "if you expected the host's key to change, remove the old key: `ssh-keygen -R HOST`",
        false,
    ),
    (
        &["Host key verification failed"],
        "connect once by hand with `ssh`, to accept the key of the host",
        false,
    ),
    (
        &["administratively prohibited"],
        "the jump host must allow `AllowTcpForwarding`",
        false,
    ),
    (
        &["Could not resolve hostname", "Name or service not known"],
        "check the name of the host",
        false,
    ),
    (
        REFUSED_CONNECTION_MESSAGES,
        "nothing listens there: check that the host's server is running, and that the port is \
         right",
        true,
    ),
    (
        &["Connection timed out", "No route to host"],
        "the host does not answer: check that the host is running, and that no firewall blocks \
         this machine",
        true,
    ),
    (
        DROPPED_CONNECTION_MESSAGES,
        "the host may limit new connections (`MaxStartups`), or block this machine",
        true,
    ),
    // docker and podman
    (
        &["permission denied while trying to connect"],
        "add your user to the group `docker`",
        false,
    ),
    (
        &[
            "Cannot connect to the Docker daemon",
            "failed to connect to the docker API",
        ],
        "start the Docker daemon, or set DOCKER_HOST",
        true,
    ),
    (
        &[
            "QPS exceeded",
            "Too Many Requests",
            "toomanyrequests",
            "Service Unavailable",
            "Bad Gateway",
        ],
        "the image cannot be pulled now: pull it before the tests",
        true,
    ),
    (
        &["bind source path does not exist"],
        "the Docker daemon cannot see the files of this machine: use a daemon that runs here",
        false,
    ),
    (
        &[
            "Unable to find image",
            "initializing source",
            "did not resolve to an alias",
        ],
        "check the name of the image, and build or pull it first",
        false,
    ),
    // srun
    (
        &["Unable to contact slurm controller"],
        "start `slurmctld`, or check slurm.conf",
        true,
    ),
    (
        &[
            "Socket timed out",
            "nodes are busy",
            "resources: Resource temporarily",
            "Zero Bytes were transmitted",
        ],
        "Slurm is busy: run fewer tests at once (`--jobs`)",
        true,
    ),
    (
        &["Unable to allocate resources"],
        "check the arguments of `srun` against the partitions and resources that `sinfo` lists",
        false,
    ),
    // kubectl
    (
        &["ErrImage", "ImagePullBackOff", "InvalidImageName"],
        "check the image in the template of the pod",
        false,
    ),
    (
        &["the pod has ended", "completed pod", "container not found"],
        "give the container a command that keeps it running, such as `sleep infinity`",
        false,
    ),
    (
        &["The connection to the server", "failed to download openapi"],
        "check the cluster: `kubectl cluster-info`",
        true,
    ),
    (
        &["(NotFound)"],
        "check the name of the pod, its namespace and the context: `kubectl get pods`",
        false,
    ),
    (
        &["waiting for pod"],
        "`kubectl get events` shows what happened to the pod",
        true,
    ),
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
        let said = self
            .launcher_output
            .rsplit("Status: Downloaded newer image")
            .next()
            .unwrap_or_default();
        // After a time-out, the launcher was still running, so no error in its output was fatal. In
        // that case, match only the known errors that are transient.
        let fits =
            |is_passing: bool| is_passing || !matches!(self.problem, HostProblem::TimedOut(_));
        let matches = |(texts, _, is_passing): &KnownLauncherError| {
            let is_said = texts.iter().any(|text| said.contains(text));
            fits(*is_passing)
                && (is_said
                    || *texts == DROPPED_CONNECTION_MESSAGES
                        && said.lines().any(is_failed_write_of_ssh))
        };
        match KNOWN_LAUNCHER_ERRORS.iter().find(|known| matches(known)) {
            Some((DROPPED_CONNECTION_MESSAGES, ..))
                if matches(&MISSING_PROXY_ERROR) && said.lines().any(is_missing_program) =>
            {
                Some(&MISSING_PROXY_ERROR)
            }
            known => known,
        }
    }

    /// How many times to retry the connection before this failure is reported.
    #[cfg(hosts)]
    pub(crate) fn max_retries(&self) -> u32 {
        if self.launcher != "ssh" {
            return 0;
        }
        match self.known_error() {
            Some((DROPPED_CONNECTION_MESSAGES, ..)) => 12,
            Some((REFUSED_CONNECTION_MESSAGES, ..)) => 3,
            _ => 0,
        }
    }

    /// Whether the failure may be transient, so that retrying the start could succeed.
    pub(crate) fn is_infrastructure(&self) -> bool {
        match (&self.problem, self.known_error()) {
            (HostProblem::Spawn { kind, .. } | HostProblem::Copy { kind, .. }, _) => {
                matches!(kind, io::ErrorKind::NotConnected | io::ErrorKind::TimedOut)
            }
            (_, Some((.., infrastructure))) => *infrastructure,
            (problem, None) => matches!(problem, HostProblem::TimedOut(_)),
        }
    }

    pub(crate) fn hint(&self) -> Option<String> {
        let shell_says = |text| {
            self.launcher_output
                .contains(&format!(" {}: {text}", self.launcher))
        };
        if matches!(
            self.problem,
            HostProblem::LauncherNotExecuted(io::ErrorKind::NotFound, _)
        ) || ["not found", "command not found"]
            .into_iter()
            .any(shell_says)
        {
            return Some(format!("install `{}` on this machine", self.launcher));
        }
        match (&self.problem, self.known_error()) {
            (
                HostProblem::Spawn {
                    kind: io::ErrorKind::NotFound,
                    program,
                    ..
                },
                _,
            ) => {
                if !Path::new(program).is_file()
                    && let Some(name) = cargo::workspace_binary_name(program)
                {
                    return Some(format!(
                        "`{name}` is a binary of this workspace: pass \
                         `peer::cargo_bin(\"{name}\")?`, and `peer` copies it to the host"
                    ));
                }
                Some(match cargo::build_command(Path::new(program)) {
                    Some(command) => {
                        format!("build the program on this machine first: `{command}`")
                    }
                    None => format!(
                        "install `{program}` there, on the host; if it is a binary of this \
                         package, write `exec: env!(\"CARGO_BIN_EXE_name\")`, and `peer` copies \
                         the binary to the host"
                    ),
                })
            }
            (HostProblem::TimedOut(_), known) => {
                let longer = "to wait longer, set `Host::timeout` or PEER_HOST_TIMEOUT, and the \
                              `timetrap` of the test";
                Some(known.map_or_else(
                    || longer.to_owned(),
                    |(_, hint, _)| format!("{hint}; {longer}"),
                ))
            }
            (_, Some((_, hint, _))) => Some((*hint).to_owned()),
            _ => None,
        }
    }
}

impl fmt::Display for HostFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            host,
            launcher,
            problem,
            launcher_output: said,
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
            HostProblem::Other(what) => write!(f, "cannot reach host {host}: {what}")?,
        }
        let words = said
            .trim()
            .lines()
            .map(|line| line.strip_prefix(&format!("{launcher}: ")).unwrap_or(line));
        words
            .into_iter()
            .try_for_each(|line| write!(f, "\n{launcher}: {line}"))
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
        for (problem, said, hint, is_infrastructure) in cases {
            let failure = HostFailure {
                host: String::new(),
                launcher: "docker".to_owned(),
                problem,
                launcher_output: said,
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

    fn of_ssh(said: String) -> HostFailure {
        let problem = HostProblem::LauncherEnded(Reason::Exited(255));
        HostFailure {
            host: String::new(),
            launcher: "ssh".to_owned(),
            problem,
            launcher_output: said,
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
