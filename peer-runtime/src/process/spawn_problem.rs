//! Why the process of a peer could not be spawned, and the hint that fits the error.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use crate::os::{processes, valgrind};
use crate::util::cargo;

const FEWER_NODES_HINT: &str = "run fewer nodes at once (`PEER_JOBS=N`)";

/// The maximum number of bytes that the kernel reads from a `#!` line.
const MAX_SHEBANG_BYTES: u64 = 256;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum SpawnProblem {
    /// The origin had too few file descriptors to listen for the peer's connection.
    Listen(String),
    /// The program could not be executed. `option` is the start option that names it.
    Execute {
        option: &'static str,
        program: String,
        kind: io::ErrorKind,
        errno: Option<Errno>,
        error: String,
    },
}

impl SpawnProblem {
    pub(crate) fn from_exec_error(
        option: &'static str,
        program: String,
        error: &io::Error,
    ) -> Self {
        let (kind, errno) = (error.kind(), Errno::from_io_error(error));
        Self::Execute {
            option,
            program,
            kind,
            errno,
            error: error.to_string(),
        }
    }

    /// Whether the failure may be transient, so that retrying the spawn could succeed.
    pub(crate) fn is_infrastructure(&self) -> bool {
        use io::ErrorKind::{BrokenPipe, ExecutableFileBusy, NetworkDown, NotConnected, TimedOut};
        let Self::Execute { kind, errno, .. } = self else {
            return true;
        };
        errno.and_then(shortage_hint).is_some()
            || matches!(
                kind,
                BrokenPipe | ExecutableFileBusy | NetworkDown | NotConnected | TimedOut
            )
    }

    pub(crate) fn hint(&self) -> Option<String> {
        let Self::Execute {
            option,
            program,
            kind,
            errno,
            ..
        } = self
        else {
            return shortage_hint(Errno::MFILE);
        };
        // An error without an errno comes from a step before the program is executed.
        let hint = match (*errno, kind) {
            (Some(Errno::NOENT), _) => return Some(not_found_hint(option, program)),
            (Some(Errno::ACCESS), _) => return permission_hint(program),
            (Some(Errno::NOEXEC), _) => &format!(
                "`{program}` is not a program for this machine; if it is a script, add a `#!` line"
            ),
            (Some(Errno::TXTBSY), _) => {
                "a process has the file open for writing: close the file before you start it as a \
                 peer"
            }
            (Some(Errno::TOOBIG), _) => {
                "shorten the option `args` or `env`: the operating system limits their total size"
            }
            (_, io::ErrorKind::NotConnected | io::ErrorKind::BrokenPipe) => {
                return no_keeper_hint();
            }
            (Some(errno), _) => return shortage_hint(errno),
            (None, io::ErrorKind::ResourceBusy) => {
                "simulated disks need Linux 5.14 or later on x86_64 or aarch64; with a disk or a \
                 clock, the test must not run under another seccomp listener; WSL2 installs such a \
                 listener with `networkingMode=mirrored`"
            }
            (None, io::ErrorKind::TimedOut) => {
                "send SIGCONT to the keeper (peer's supervisor process), or kill it; a new keeper \
                 starts with the next peer"
            }
            (None, io::ErrorKind::NotADirectory) => {
                "the peer's working directory (`current_dir` or `own_dir`) must exist, and this \
                 user must be able to enter it"
            }
            (None, _) => return None,
        };
        Some(hint.to_owned())
    }
}

/// Returns a hint if `errno` means that the machine or the process has run out of a resource.
pub(crate) fn shortage_hint(errno: Errno) -> Option<String> {
    let remedy = match errno {
        // `ETOOMANYREFS` means that too many file descriptors were sent to the keeper process and
        // not yet received by it.
        Errno::MFILE | Errno::TOOMANYREFS => "raise the limit on open files (`ulimit -n`)",
        Errno::NFILE => "raise the machine's limit on open files",
        Errno::AGAIN => "raise the limit on processes (`ulimit -u`, or that of the container)",
        Errno::NOMEM | Errno::NOBUFS => "free some memory",
        _ => return None,
    };
    Some(format!("{remedy}, or {FEWER_NODES_HINT}"))
}

fn no_keeper_hint() -> Option<String> {
    let hint = if valgrind::is_running() {
        "`peer` needs a helper process, the keeper, which cannot run under valgrind: remove \
         `--trace-children=yes`"
    } else if cfg!(target_os = "linux") && !processes::own_executable().exists() {
        "`peer` needs a helper process, the keeper: mount `/proc`"
    } else {
        return None;
    };
    Some(hint.to_owned())
}

/// Finds the file for `program`, which is either a path or a name to look up in the origin's
/// `PATH`.
fn find_program_file(program: &str) -> Option<PathBuf> {
    if program.contains('/') {
        return Path::new(program).exists().then(|| program.into());
    }
    std::env::split_paths(&std::env::var_os("PATH")?)
        .map(|folder| folder.join(program))
        .find(|file| file.exists())
}

fn not_found_hint(option: &str, program: &str) -> String {
    let is_missing =
        option != "erlang" && find_program_file(program).is_none() && !Path::new(program).is_file();
    if is_missing && let Some(name) = cargo::workspace_binary_name(program) {
        return format!(
            "`{name}` is a binary of this workspace: write `{option}: peer::cargo_bin(\"{name}\")?`"
        );
    }
    if let Some(command) = cargo::build_command(Path::new(program)) {
        return format!("cargo does not build the programs of other packages: run `{command}`");
    }
    if let Some(file) = find_program_file(program) {
        let shown = file.display();
        return match shebang_interpreter(&file)
            .filter(|interpreter| !Path::new(interpreter).exists())
        {
            Some(line) if line.ends_with('\r') => {
                format!("`{shown}` has Windows line endings: convert them")
            }
            Some(missing) => format!(
                "`{shown}` exists, but the interpreter `{missing}` in its `#!` line does not"
            ),
            None if program.contains('/') => {
                format!("`{shown}` exists, but its dynamic linker does not")
            }
            None => format!(
                "the peer may have a different `PATH` than this process; write the whole path: \
                 `{shown}`"
            ),
        };
    }
    let has_arguments = program
        .split_once(' ')
        .is_some_and(|(first, rest)| rest.starts_with('-') || is_file(find_program_file(first)));
    let hint = match option {
        _ if Path::new(program).is_file() => {
            &format!("a name is not searched in this directory: write `./{program}`")
        }
        "program" if has_arguments => {
            "put the arguments into `args`: `program: \"redis-server\", args: [\"--port\", \
             \"7000\"]`"
        }
        "program" => "install the program, or set the option `program` to its path",
        _ if has_arguments => {
            "write the arguments of `exec` as a list: `exec: (\"ssh\", [\"host\", \"mydb\"])`"
        }
        "erlang" if Path::new(program).ends_with("erl") => {
            "install Erlang (`apt-get install erlang-base`), or set its directory with \
             `Erlang::install`"
        }
        "erlang" => &format!("install `{program}`, or correct its path"),
        _ => {
            "set `exec` to the path of the executable; for a binary of this package, write `exec: \
             env!(\"CARGO_BIN_EXE_name\")`"
        }
    };
    hint.to_owned()
}

fn is_file(path: Option<PathBuf>) -> bool {
    path.is_some_and(|path| path.is_file())
}

/// The program in the `#!` line of a script.
fn shebang_interpreter(file: &Path) -> Option<String> {
    let mut start = Vec::new();
    File::open(file)
        .ok()?
        .take(MAX_SHEBANG_BYTES)
        .read_to_end(&mut start)
        .ok()?;
    let line = String::from_utf8_lossy(start.strip_prefix(b"#!")?);
    line.split([' ', '\t', '\n'])
        .find(|word| !word.is_empty())
        .map(str::to_owned)
}

fn permission_hint(program: &str) -> Option<String> {
    let Some(file) = find_program_file(program) else {
        let place = if program.contains('/') {
            "above the program"
        } else {
            "in `PATH`"
        };
        return Some(format!(
            "check that this user may enter each directory {place}"
        ));
    };
    let (found, file) = (fs::metadata(&file).ok()?, file.display());
    Some(if found.is_dir() {
        format!("`{file}` is a directory: write the path of the executable inside that directory")
    } else if !found.is_file() {
        format!("`{file}` is not a regular file")
    } else if found.permissions().mode() & 0o111 == 0 {
        format!("make the program executable: `chmod +x {file}`")
    } else {
        format!(
            "check that this user may execute `{file}` and its interpreter, and that its mount has \
             no `noexec`"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shortage_gets_the_hint_for_its_limit() {
        for number in 1..130 {
            let problem = SpawnProblem::from_exec_error(
                "program",
                "/none".to_owned(),
                &io::Error::from_raw_os_error(number),
            );
            let (hint, errno) = (
                problem.hint().unwrap_or_default(),
                Errno::from_raw_os_error(number),
            );
            assert_eq!(
                hint.contains("ulimit -n"),
                matches!(errno, Errno::MFILE | Errno::TOOMANYREFS),
                "{problem:?}"
            );
            assert_eq!(
                hint.contains("ulimit -u"),
                errno == Errno::AGAIN,
                "{problem:?}"
            );
            assert!(
                !hint.contains("chmod") && !hint.contains("keeper"),
                "{problem:?}"
            );
            assert!(
                !problem.is_infrastructure()
                    || !matches!(errno, Errno::LOOP | Errno::PERM | Errno::NAMETOOLONG)
            );
        }
    }
}
