//! Finds the profile directory of a program, and the target directory of this run.
//!
//! `cargo metadata` does not know the flags of the current run, and a nextest archive runs without
//! cargo. But both runners put the profile directory of the run into the library search path. So
//! this module does not depend on where in that directory cargo puts a test executable.

use std::env;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use peer_base::util::name;

use super::private_layout;

/// Nextest writes this file into the target directory of an archive.
pub(super) const ARCHIVE_METADATA: &str = "nextest/binaries-metadata.json";

/// The library path variable, to which cargo and nextest add the profile directory of the run.
pub(super) const LIBRARY_PATH_VARIABLE: &str = if cfg!(target_os = "macos") {
    "DYLD_FALLBACK_LIBRARY_PATH"
} else {
    "LD_LIBRARY_PATH"
};

static OWN_LOCATION: LazyLock<Option<TargetLocation>> =
    LazyLock::new(|| TargetLocation::find(&name::own_executable_path(), &dirs_from_runner()));

/// The directory of a cargo profile, such as `target/debug` or
/// `target/aarch64-apple-darwin/release`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct ProfileDir<'a>(pub(super) &'a Path);

impl<'a> ProfileDir<'a> {
    /// The profile directory that contains this executable.
    pub(crate) fn own() -> Option<ProfileDir<'static>> {
        Some(ProfileDir(&OWN_LOCATION.as_ref()?.built))
    }

    /// The directory in which cargo puts the programs of this executable's profile.
    pub(super) fn own_output() -> Option<ProfileDir<'static>> {
        Some(ProfileDir(&OWN_LOCATION.as_ref()?.output))
    }

    /// The profile directory that contains `program`.
    pub(crate) fn containing(program: &'a Path) -> Option<Self> {
        private_layout::profile_dir_of(program)
            .or_else(|| {
                program
                    .ancestors()
                    .find(|folder| is_own_profile_dir(folder))
            })
            .map(Self)
    }

    /// The name of the directory. It is `debug` for the profiles `dev` and `test`.
    pub(crate) fn name(self) -> &'a str {
        self.0
            .file_name()
            .and_then(|name| name.to_str())
            .unwrap_or_default()
    }

    /// The value of `--target`, if the build had that flag.
    pub(crate) fn platform(self) -> Option<&'a str> {
        let parent = self.0.parent()?;
        let name = parent
            .file_name()?
            .to_str()
            .filter(|name| is_platform(name))?;
        // A target directory may itself be named after a platform. But with `--target`, the
        // directory above has a profile of the same name, for build scripts and procedural macros.
        let outer = parent.parent()?;
        (outer.join(self.name()).is_dir() || outer.join(ARCHIVE_METADATA).exists()).then_some(name)
    }

    /// The target directory, build directory or extracted archive that contains this directory.
    pub(super) fn root(self) -> Option<&'a Path> {
        self.0
            .ancestors()
            .nth(if self.platform().is_some() { 2 } else { 1 })
    }
}

/// Whether `name` is a target triple: that of this executable, or one for which a test may have
/// built a server.
fn is_platform(name: &str) -> bool {
    name == env!("PEER_PLATFORM")
        || name.contains("-unknown-linux-")
        || name.ends_with("-apple-darwin")
}

/// Whether `folder` is the directory of a cargo profile. `CACHEDIR.TAG` is not a reliable marker,
/// since cargo does not add it to a directory that already existed.
pub(super) fn is_profile_dir(folder: &Path) -> bool {
    is_own_profile_dir(folder) || private_layout::has_profile_markers(folder)
}

fn is_own_profile_dir(folder: &Path) -> bool {
    OWN_LOCATION
        .as_ref()
        .is_some_and(|own| folder == own.built || folder == own.output)
}

/// The profile directories of an executable. They differ only with `build.build-dir`.
#[derive(Debug, PartialEq)]
struct TargetLocation {
    /// The profile directory that contains the executable.
    built: PathBuf,
    /// The directory of the same profile in the target directory.
    output: PathBuf,
}

impl TargetLocation {
    /// `announced` contains the profile directory of the run among other directories, or is empty.
    fn find(executable: &Path, announced: &[PathBuf]) -> Option<Self> {
        // A profile has the same name in the build directory and in the target directory.
        let candidates = executable
            .ancestors()
            .skip(1)
            .filter(|folder| folder.join("build").is_dir());
        let mut found = candidates.filter_map(|built| {
            let named = announced
                .iter()
                .filter(|folder| folder.file_name() == built.file_name());
            // Build scripts add their own directories to the library path.
            let is_of_script = |folder: &PathBuf| folder.starts_with(built.join("build"));
            let output = named
                .filter_map(|folder| folder.canonicalize().ok())
                .find(|folder| !is_of_script(folder))?;
            Some(Self {
                built: built.to_owned(),
                output,
            })
        });
        found.next().or_else(|| {
            let built = private_layout::profile_dir_of(executable)?;
            Some(Self {
                built: built.to_owned(),
                output: built.to_owned(),
            })
        })
    }
}

/// The directories that cargo or nextest names in the environment.
fn dirs_from_runner() -> Vec<PathBuf> {
    if path_from_env("CARGO_MANIFEST_DIR").is_none() {
        return Vec::new();
    }
    // Before 0.9.143, nextest puts the build directory into the library path instead of the target
    // directory.
    let programs =
        env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"NEXTEST_BIN_EXE_"));
    let programs = programs.filter_map(|(_, path)| Some(Path::new(&path).parent()?.to_owned()));
    programs
        .chain(env::split_paths(
            &env::var_os(LIBRARY_PATH_VARIABLE).unwrap_or_default(),
        ))
        .collect()
}

/// Whether cargo has built `program` on this machine, or a test has put it into one of cargo's
/// directories, such as `target/tmp`.
#[cfg(hosts)]
pub(crate) fn is_cargo_artifact(program: &Path) -> bool {
    let roots = [ProfileDir::own().and_then(ProfileDir::root), target_dir()];
    // Those paths are canonical, and `target` may be a symbolic link. So may the program, to one
    // that is installed.
    let folder = program
        .parent()
        .and_then(|folder| folder.canonicalize().ok())
        .unwrap_or_default();
    ProfileDir::containing(program).is_some()
        || roots
            .into_iter()
            .flatten()
            .any(|root| folder.starts_with(root))
}

/// Returns the user's target directory, which may not exist yet. Returns `None` if this executable
/// is not inside a cargo directory.
pub fn target_dir() -> Option<&'static Path> {
    static FOUND: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
        let target = ProfileDir(&OWN_LOCATION.as_ref()?.output).root()?;
        // Do not use an extracted archive, since nextest removes it after the run.
        let Some(workspace) = workspace_root().filter(|_| target.join(ARCHIVE_METADATA).exists())
        else {
            return Some(target.to_owned());
        };
        let chosen = ["CARGO_TARGET_DIR", "CARGO_BUILD_TARGET_DIR"]
            .into_iter()
            .find_map(path_from_env);
        Some(workspace.join(chosen.unwrap_or_else(|| "target".into())))
    });
    FOUND.as_deref()
}

/// The root of the workspace that is being tested, if cargo or nextest runs this process.
pub fn workspace_root() -> Option<PathBuf> {
    path_from_env("NEXTEST_WORKSPACE_ROOT").or_else(|| {
        let package = path_from_env("CARGO_MANIFEST_DIR")?;
        Some(
            package
                .ancestors()
                .find(|folder| folder.join("Cargo.lock").exists())
                .unwrap_or(&package)
                .to_owned(),
        )
    })
}

pub(super) fn path_from_env(variable: &str) -> Option<PathBuf> {
    env::var_os(variable)
        .filter(|path| !path.is_empty())
        .map(PathBuf::from)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const TEST: &str = "it-0123456789abcdef";
    const OLD: &str = "deps";
    const NEW: &str = "build/kv/0123456789abcdef/out";

    /// Creates a temporary directory with these directories.
    fn tree(folders: &[&str]) -> PathBuf {
        let top = env::temp_dir()
            .canonicalize()
            .unwrap()
            .join(name::random_name("peer-cargo"));
        folders
            .iter()
            .for_each(|folder| fs::create_dir_all(top.join(folder)).unwrap());
        top
    }

    #[test]
    fn the_variables_of_a_run_name_its_target_directory_in_any_layout() {
        let of_script = "cache/ci/build/z/out/ci";
        let top = tree(&[
            "cache/ci/build",
            "cache/ci/deps",
            of_script,
            "target/ci",
            "outer/ci",
            "build",
            "lib",
        ]);
        let announced = [of_script, "cache/ci/deps", "target/ci", "lib", "outer/ci"]
            .map(|folder| top.join(folder));
        for layout in [OLD, NEW, "examples", "a/layout/of/the/future"] {
            let found =
                TargetLocation::find(&top.join("cache/ci").join(layout).join(TEST), &announced);
            assert_eq!(
                found,
                Some(TargetLocation {
                    built: top.join("cache/ci"),
                    output: top.join("target/ci")
                }),
                "{layout}"
            );
        }
        assert_eq!(
            TargetLocation::find(&top.join("copy").join(TEST), &announced),
            None
        );
        fs::remove_dir_all(top).unwrap();
    }

    #[test]
    fn without_variables_the_path_of_a_test_names_its_profile() {
        for layout in [OLD, NEW] {
            let found = TargetLocation::find(&Path::new("/none/ci").join(layout).join(TEST), &[]);
            assert_eq!(
                found,
                Some(TargetLocation {
                    built: "/none/ci".into(),
                    output: "/none/ci".into()
                }),
                "{layout}"
            );
        }
        for other in [
            "/opt/redis/deps/lua",
            "/none/build/kv/x/out/it-0123456789abcdef",
            "/usr/bin/store",
        ] {
            assert_eq!(TargetLocation::find(Path::new(other), &[]), None, "{other}");
            assert_eq!(ProfileDir::containing(Path::new(other)), None, "{other}");
        }
    }

    #[test]
    fn a_platform_lies_between_the_target_directory_and_the_profile() {
        let top = tree(&["debug"]);
        for platform in [
            "x86_64-unknown-linux-musl",
            "aarch64-apple-darwin",
            env!("PEER_PLATFORM"),
        ] {
            let [debug, release] =
                ["debug", "release"].map(|profile| top.join(platform).join(profile));
            assert_eq!(
                (ProfileDir(&debug).platform(), ProfileDir(&debug).root()),
                (Some(platform), Some(&*top))
            );
            assert_eq!(
                (ProfileDir(&release).platform(), ProfileDir(&release).root()),
                (None, release.parent())
            );
        }
        for inner in ["llvm-cov-target", "rust-analyzer", "docker-linux-amd64"] {
            assert_eq!(
                ProfileDir(&top.join(inner).join("debug")).root(),
                Some(&*top.join(inner))
            );
        }
        fs::remove_dir_all(top).unwrap();
    }
}
