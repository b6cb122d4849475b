//! Finds the installed programs of a server.
//!
//! A version manager, such as asdf or mise, puts shims into `PATH`. A shim selects its program by
//! the working directory, so it must run in the directory of the tested package.

use std::cmp::Reverse;
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::blocking;
use super::error::{Error, ErrorKind, Result, print_note};
use super::versions::{Versions, parse_major_version};

/// The directories that are searched for every product, after its own.
const COMMON_DIRECTORIES: &[&str] = &[
    "/usr/local/bin",
    "/usr/bin",
    "/opt/homebrew/bin",
    "/home/linuxbrew/.linuxbrew/bin",
];
const CONDA_PREFIXES: &[&str] = &[
    "$CONDA_PREFIX",
    "$MAMBA_ROOT_PREFIX",
    "$HOME/.conda",
    "$HOME/.local/share/mamba",
    "$HOME/micromamba",
    "$HOME/miniforge3",
    "$HOME/miniconda3",
    "$HOME/anaconda3",
    "/opt/conda",
];

pub(super) struct ServerProduct {
    pub(super) name: &'static str,
    /// The variable that replaces the search by one directory.
    pub(super) bin_variable: &'static str,
    /// Patterns for [`expand_pattern`].
    pub(super) places: &'static [&'static str],
    /// Returns a way to run the program that a shim selects in a package's directory.
    pub(super) resolve_shim: fn(shim: &Path, package: &Path) -> Option<ProgramWithArgs>,
}

/// A program that works in any directory, and its first arguments.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ProgramWithArgs {
    pub(super) path: PathBuf,
    pub(super) args: Vec<PathBuf>,
}

impl From<PathBuf> for ProgramWithArgs {
    fn from(path: PathBuf) -> Self {
        Self {
            path,
            args: Vec::new(),
        }
    }
}

pub(super) struct ChosenProgram {
    pub(super) program: ProgramWithArgs,
    pub(super) major: u32,
    /// The output of `--version`.
    pub(super) full_version: String,
}

/// Why a program was not chosen.
enum Rejection {
    Broken(Error),
    NoVersion,
    OtherVersion(u32),
    UnresolvedShim,
}

/// Completes a sentence that begins with the path of the program.
impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Broken(error) => write!(f, "does not work: {error}"),
            Self::NoVersion => f.write_str("prints no version"),
            Self::OtherVersion(major) => write!(f, "has version {major}"),
            Self::UnresolvedShim => {
                f.write_str("is a shim, and the program behind it was not found")
            }
        }
    }
}

/// Returns what a user types to run `program`: its name if `PATH` has such a program, because that
/// also works on another machine, and otherwise its quoted path.
pub(super) fn shell_command(program: &Path) -> String {
    let name = program.file_name().unwrap_or_default();
    let path = path_in_variable("PATH").unwrap_or_default();
    if std::env::split_paths(&path).any(|directory| directory.join(name).is_file()) {
        return name.to_string_lossy().into_owned();
    }
    format!("'{}'", program.to_string_lossy().replace('\'', r"'\''"))
}

impl ServerProduct {
    /// The programs with one of these names, best first.
    pub(super) fn find_programs(&self, names: &[&str]) -> Vec<PathBuf> {
        let mut found = Vec::new();
        for directory in self.search_directories() {
            let Ok(directory) = directory.canonicalize() else {
                continue;
            };
            for program in names.iter().map(|name| directory.join(name)) {
                if program.is_file() && !found.contains(&program) {
                    found.push(program);
                }
            }
        }
        found
    }

    fn search_directories(&self) -> Vec<PathBuf> {
        if let Some(chosen) = path_in_variable(self.bin_variable) {
            return vec![chosen];
        }
        let path = path_in_variable("PATH").unwrap_or_default();
        let mut all: Vec<PathBuf> = std::env::split_paths(&path).collect();
        for pattern in self.places.iter().chain(COMMON_DIRECTORIES) {
            all.extend(expand_pattern(pattern));
        }
        for root in CONDA_PREFIXES {
            all.extend(expand_pattern(&format!("{root}/bin")));
            all.extend(expand_pattern(&format!("{root}/envs/*/bin")));
        }
        all
    }

    /// Returns the first of `programs` that has one of `versions`.
    pub(super) fn choose(
        &self,
        programs: Vec<PathBuf>,
        versions: Versions,
        package: &Path,
        help: &str,
    ) -> Result<ChosenProgram> {
        let mut rejected = Vec::new();
        for program in &programs {
            match self.check_program(program, versions, &programs, package) {
                Ok(chosen) => {
                    self.note_ignored_shim(&rejected, &chosen);
                    return Ok(chosen);
                }
                Err(rejection) => rejected.push((program.as_path(), rejection)),
            }
        }

        let mut others = String::new();
        for (program, rejection) in &rejected {
            others += &format!("\n`{}` {rejection}", program.display());
        }
        let Self {
            name, bin_variable, ..
        } = self;
        let place = match path_in_variable(bin_variable) {
            Some(chosen) => format!("`{}`, which `{bin_variable}` names", chosen.display()),
            None => "`PATH` or the usual places".to_owned(),
        };
        Err(ErrorKind::NotInstalled.error(format!(
            "cannot find {name} ({versions}) in {place}{others}\nhelp: {help}\n\
             help: if it is installed elsewhere, set `{bin_variable}` to the directory of its \
             programs"
        )))
    }

    /// Says if the tests get another version than the one that a version manager selects.
    fn note_ignored_shim(&self, rejected: &[(&Path, Rejection)], chosen: &ChosenProgram) {
        let shim = rejected
            .iter()
            .find(|(_, rejection)| matches!(rejection, Rejection::UnresolvedShim));
        if let Some((shim, rejection)) = shim {
            print_note(format!(
                "`{}` {rejection}, so the tests use `{}` (version {}); to use the version of the \
                 shim, set `{}` to the directory of its real programs",
                shim.display(),
                chosen.program.path.display(),
                chosen.major,
                self.bin_variable
            ));
        }
    }

    /// Accepts `program`, or says what is wrong with it.
    fn check_program(
        &self,
        program: &Path,
        versions: Versions,
        others: &[PathBuf],
        package: &Path,
    ) -> Result<ChosenProgram, Rejection> {
        let full_version = version_in(package, program).map_err(Rejection::Broken)?;
        let major = parse_major_version(&full_version).ok_or(Rejection::NoVersion)?;
        if !versions.contains(major) {
            return Err(Rejection::OtherVersion(major));
        }

        let program = self
            .independent_of_directory(program, &full_version, others, package)
            .ok_or(Rejection::UnresolvedShim)?;
        Ok(ChosenProgram {
            program,
            major,
            full_version,
        })
    }

    /// Returns a program that has the same `version` everywhere as `program` has in `package`.
    fn independent_of_directory(
        &self,
        program: &Path,
        version: &str,
        others: &[PathBuf],
        package: &Path,
    ) -> Option<ProgramWithArgs> {
        let has_version =
            |path: &Path| version_in(Path::new("/"), path).is_ok_and(|text| text == version);
        // No shim is in the usual places, and each start of a server takes a while.
        let mut usual_places = self
            .places
            .iter()
            .flat_map(|pattern| expand_pattern(pattern));
        if usual_places.any(|place| program.starts_with(place)) || has_version(program) {
            return Some(program.to_owned().into());
        }
        (self.resolve_shim)(program, package).or_else(|| {
            let same = others.iter().find(|other| has_version(other))?;
            Some(same.clone().into())
        })
    }
}

/// Returns the directory of the tested package, or else one that this user can enter. Shared
/// functions take it as an argument, because each package of a run may select another version.
pub(super) fn package_directory() -> PathBuf {
    path_in_variable("CARGO_MANIFEST_DIR")
        .into_iter()
        .chain(std::env::current_dir())
        .find(|directory| directory.to_str().is_some() && directory.join(".").is_dir())
        .unwrap_or_else(|| "/".into())
}

pub(super) fn version_in(directory: &Path, program: &Path) -> Result<String> {
    output_in_directory(directory, blocking::tethered_command(program), "--version")
}

/// Returns the output of a tethered command with one more argument. It blocks, so only shared
/// functions call it.
pub(super) fn output_of(command: Command, argument: &str) -> Result<String> {
    output_in_directory(Path::new("/"), command, argument)
}

/// Like [`output_of`], with a working directory.
pub(super) fn output_in_directory(
    directory: &Path,
    mut command: Command,
    argument: &str,
) -> Result<String> {
    command.arg(argument);
    let output = run_in_directory(directory, command)?;
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Runs a tethered command that must succeed. It blocks, so only shared functions call it.
pub(super) fn run_in_directory(directory: &Path, mut command: Command) -> Result<Output> {
    command.current_dir(directory).env("LC_ALL", "C");
    let output = crate::block_on(blocking::run_to_end(
        command,
        Vec::new(),
        Duration::from_secs(60),
    ))?;
    if !output.status.success() {
        return Err(ErrorKind::NotInstalled.error(format!(
            "{} ({})",
            String::from_utf8_lossy(&output.stderr).trim(),
            output.status
        )));
    }
    Ok(output)
}

/// Returns a tethered command for a standard tool, which the test's `PATH` may lack.
pub(super) fn system_tool(name: &str) -> Command {
    let mut path = std::env::var_os("PATH").unwrap_or_default();
    path.push(":/usr/bin:/bin");
    let mut command = blocking::tethered_command(name);
    command.env("PATH", path);
    command
}

/// Returns the path in a variable, unless it is empty.
pub(super) fn path_in_variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name)
        .filter(|value| !value.is_empty())
        .map(PathBuf::from)
}

/// Expands a leading `$VARIABLE`, and a `*` at the end of a component. Higher versions come first.
fn expand_pattern(pattern: &str) -> Vec<PathBuf> {
    let mut paths = vec![PathBuf::from("/")];
    for part in pattern.split('/') {
        paths = match (part.strip_prefix('$'), part.strip_suffix('*')) {
            (Some(name), _) => Vec::from_iter(path_in_variable(name)),
            (_, Some(prefix)) => paths
                .iter()
                .flat_map(|path| entries_with_prefix(path, prefix))
                .collect(),
            _ => paths.iter().map(|path| path.join(part)).collect(),
        };
    }
    paths
}

fn entries_with_prefix(directory: &Path, prefix: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in directory.read_dir().into_iter().flatten().flatten() {
        if let Some(rest) = entry.file_name().to_string_lossy().strip_prefix(prefix) {
            found.push((Reverse(parse_major_version(rest)), entry.path()));
        }
    }
    found.sort();
    found.into_iter().map(|(_, path)| path).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn higher_versions_come_first() {
        let root = crate::priv_dir().unwrap();
        for name in ["pgsql-9.6", "pgsql-17", "pgsql-12", "other-20"] {
            std::fs::create_dir(root.join(name)).unwrap();
        }
        let expected =
            ["pgsql-17/bin", "pgsql-12/bin", "pgsql-9.6/bin"].map(|path| root.join(path));
        assert_eq!(
            expand_pattern(&format!("{}/pgsql-*/bin", root.display())),
            expected
        );
        assert!(expand_pattern("$A_VARIABLE_THAT_IS_NOT_SET/bin").is_empty());
    }
}
