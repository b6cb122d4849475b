//! How the user has started the cargo or nextest that runs the tests.
//!
//! A build script can watch any variable, and cargo's configuration depends on the working
//! directory. A build that differs from the run in either one compiles packages again, and so does
//! the next run. The test's own environment will not do: cargo, build scripts, a target runner and
//! the test itself all change it.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use super::directories::{LIBRARY_PATH_VARIABLE, ProfileDir};
use super::query;

#[derive(Debug, Default)]
pub(crate) struct RunnerInvocation {
    /// Empty if no runner is visible.
    pub(crate) arguments: Vec<String>,
    pub(crate) environment: Vec<(OsString, OsString)>,
    pub(crate) directory: Option<PathBuf>,
    /// Whether this process is a part of the runner's run. One that another test has started is a
    /// part of it under nextest, but not under cargo.
    pub(crate) includes_this_process: bool,
    /// The arguments of rustdoc, if this executable is a doctest.
    pub(crate) rustdoc_arguments: Vec<String>,
}

impl RunnerInvocation {
    /// Returns a command for cargo with the runner's environment.
    pub(super) fn cargo_command(&self, directory: &Path) -> Command {
        let mut cargo = query::cargo_command(directory);
        cargo.env_clear().envs(self.environment.iter().cloned());
        cargo
    }

    /// Returns the profile directory of the libraries that this doctest links.
    pub(super) fn profile_of_doctest(&self) -> Option<ProfileDir<'_>> {
        self.rustdoc_arguments
            .windows(2)
            .filter(|pair| pair[0] == "--extern" && pair[1].ends_with(".rlib"))
            .find_map(|pair| ProfileDir::containing(Path::new(pair[1].split_once('=')?.1)))
    }
}

/// Removes from the environment of a test what cargo is known to add. The result stands in for the
/// environment of a runner that is not visible.
pub(crate) fn without_cargo_variables(
    mut environment: Vec<(OsString, OsString)>,
) -> Vec<(OsString, OsString)> {
    let value = |name: &str| Some(&environment.iter().find(|it| it.0 == name)?.1);
    if value("CARGO_MANIFEST_DIR").is_none() {
        return environment;
    }
    let of_script = value("OUT_DIR")
        .map(|out| build_script_variables(out.as_ref()))
        .unwrap_or_default();
    let libraries = value(LIBRARY_PATH_VARIABLE).and_then(|path| without_cargo_libraries(path));

    environment.retain(|(name, _)| {
        !is_package_variable(name) && !of_script.contains(name) && name != LIBRARY_PATH_VARIABLE
    });
    environment.extend(libraries.map(|path| (LIBRARY_PATH_VARIABLE.into(), path)));
    environment
}

/// Whether cargo sets this variable to describe the package of a test.
fn is_package_variable(variable: &OsStr) -> bool {
    let prefixes = [
        "CARGO_PKG_",
        "CARGO_MANIFEST_",
        "CARGO_BIN_",
        "CARGO_CRATE_",
        "CARGO_PRIMARY_",
    ];
    variable == "OUT_DIR"
        || prefixes
            .iter()
            .any(|prefix| variable.as_encoded_bytes().starts_with(prefix.as_bytes()))
}

/// Returns the names that the build script with this `OUT_DIR` has set with `rustc-env`.
fn build_script_variables(out: &Path) -> Vec<OsString> {
    // Cargo keeps the script's output in one of these files, depending on its layout.
    let output = ["output", "run/stdout"]
        .iter()
        .find_map(|file| fs::read_to_string(out.with_file_name(file)).ok());
    let name = |line: &str| {
        let instruction = line.strip_prefix("cargo:")?.trim_start_matches(':');
        let (name, _) = instruction.strip_prefix("rustc-env=")?.split_once('=')?;
        Some(name.into())
    };
    output
        .unwrap_or_default()
        .lines()
        .filter_map(name)
        .collect()
}

/// Cargo puts its directories before the user's library path. The last of them is the one with the
/// standard library, `rustlib/PLATFORM/lib`.
fn without_cargo_libraries(path: &OsStr) -> Option<OsString> {
    let folders: Vec<_> = env::split_paths(path).collect();
    let standard = Path::new("rustlib").join(env!("PEER_PLATFORM")).join("lib");
    let added = folders
        .iter()
        .position(|folder| folder.ends_with(&standard))
        .map_or(0, |last| last + 1);
    env::join_paths(&folders[added..])
        .ok()
        .filter(|path| !path.is_empty())
}
