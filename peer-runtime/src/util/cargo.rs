//! Finds the directories of cargo and nextest, the command that builds an executable, and whether an executable is
//! older than its sources.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::SystemTime;
use std::{env, fs};

use peer_base::util::name;

/// Nextest writes this file into the target directory of an archive.
const ARCHIVE: &str = "nextest/binaries-metadata.json";

/// The library path variable, to which cargo and nextest add their build directories.
const LIBRARY_PATH: &str = if cfg!(target_os = "macos") { "DYLD_FALLBACK_LIBRARY_PATH" } else { "LD_LIBRARY_PATH" };

static OWN: LazyLock<PathBuf> = LazyLock::new(name::own_path);

/// Returns the cargo directory that contains `program`: a target directory, a `build.build-dir`, or an extracted
/// nextest archive. Files that must outlive the run belong in [`output_dir`].
pub(crate) fn target_dir(program: &Path) -> Option<&Path> {
    let own = profile_dir(&OWN).and_then(root);
    profile_dir(program).and_then(root).or_else(|| {
        // The program may be outside any profile directory, for example if a test has built it in `target/tmp`.
        program.ancestors().skip(1).find(|folder| Some(*folder) == own || Some(*folder) == output_dir())
    })
}

/// The directory of the profile in which cargo built `program`, such as `target/debug`.
pub(crate) fn profile_dir(program: &Path) -> Option<&Path> {
    let folder = program.parent()?;
    // Recognize a test executable by its parent directory `deps` and by the hash in its file name. `is_profile` is not
    // enough, because a copied target directory may lack the hidden files that mark a profile directory.
    if folder.ends_with("deps") && program.file_stem().is_some_and(|stem| stem != &*name::of_program(program)) {
        return folder.parent();
    }
    folder.ancestors().find(|folder| is_profile(folder))
}

/// Whether `folder` is the directory of a cargo profile, which has a lock file or fingerprints. `CACHEDIR.TAG` is not a
/// reliable marker, since cargo does not add it to a directory that already existed.
fn is_profile(folder: &Path) -> bool {
    folder.join(".cargo-lock").exists()
        || folder.join(".fingerprint").exists()
        || OWN.parent() == Some(&folder.join("deps"))
}

/// Returns the target directory that contains a profile directory. With `--target`, a directory named after the
/// platform lies between the two.
fn root(profile: &Path) -> Option<&Path> {
    let parent = profile.parent()?;
    let is_platform = parent.file_name()?.to_string_lossy().contains("-linux-");
    // With `--target`, the target directory also has a profile of the same name, for build scripts and procedural
    // macros.
    let name = profile.file_name()?;
    let is_root = |outer: &&Path| is_platform && (outer.join(name).is_dir() || outer.join(ARCHIVE).exists());
    parent.parent().filter(is_root).or(Some(parent))
}

/// Returns the user's target directory, which may not exist yet. Returns `None` if this executable is not inside a
/// cargo directory.
pub(crate) fn output_dir() -> Option<&'static Path> {
    static FOUND: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
        let profile = profile_dir(&OWN)?;
        let built = root(profile)?;
        // Do not use an extracted archive, since nextest removes it after the run.
        if let Some(workspace) = workspace_root().filter(|_| built.join(ARCHIVE).exists()) {
            let chosen = ["CARGO_TARGET_DIR", "CARGO_BUILD_TARGET_DIR"].into_iter().find_map(path_in);
            return Some(workspace.join(chosen.unwrap_or_else(|| "target".into())));
        }
        // With `build.build-dir`, test executables are outside the target directory. The test runner puts both
        // directories in the library path, so look for the target directory there. `cargo metadata` cannot be used,
        // because it does not know the flags of this run.
        let listed: Vec<PathBuf> = env::split_paths(&env::var_os(LIBRARY_PATH).unwrap_or_default()).collect();
        let own = listed.iter().position(|path| path.canonicalize().ok().as_deref() == OWN.parent());
        let around = own.into_iter().flat_map(|own| listed.iter().take(own + 2).skip(own.saturating_sub(1)));
        let programs = env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"NEXTEST_BIN_EXE_"));
        let programs = programs.filter_map(|(_, path)| Some(Path::new(&path).parent()?.to_owned()));
        let found = programs
            .filter(|_| own.is_some())
            .chain(around.cloned())
            .find(|path| path.file_name() == profile.file_name() && is_profile(path));
        let found = found.and_then(|path| root(&path)?.canonicalize().ok());
        Some(found.unwrap_or_else(|| built.to_owned()))
    });
    FOUND.as_deref()
}

/// The root of the workspace that is being tested, if cargo or nextest runs this process.
pub(crate) fn workspace_root() -> Option<PathBuf> {
    path_in("NEXTEST_WORKSPACE_ROOT").or_else(|| {
        let package = path_in("CARGO_MANIFEST_DIR")?;
        Some(package.ancestors().find(|folder| folder.join("Cargo.lock").exists()).unwrap_or(&package).to_owned())
    })
}

fn path_in(variable: &str) -> Option<PathBuf> {
    env::var_os(variable).filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// Returns the current path of a program when nextest runs an archived or moved build. `program` is the path at build
/// time.
pub(crate) fn relocated(program: &Path) -> Option<PathBuf> {
    if !program.is_absolute() || env::var_os("NEXTEST").is_none() {
        return None;
    }
    let archived = || {
        let archive = target_dir(&OWN)?;
        let metadata = fs::read_to_string(archive.join(ARCHIVE)).ok()?;
        let built = metadata.split_once("\"target-directory\"")?.1.split('"').nth(1)?;
        Some(archive.join(program.strip_prefix(built).ok()?)).filter(|moved| moved.exists())
    };
    archived().or_else(|| {
        let moved = path_in(&format!("NEXTEST_BIN_EXE_{}", program.file_name()?.to_str()?))?;
        (!program.exists() && moved.parent()?.file_name() == program.parent()?.file_name()).then_some(moved)
    })
}

/// The command that builds `program`, if the program is in the directory of a profile.
pub(crate) fn build_command(program: &Path) -> Option<String> {
    let (name, folder) = (program.file_name()?.to_str()?, program.parent()?);
    let (kind, folder) = if folder.ends_with("examples") { ("example", folder.parent()?) } else { ("bin", folder) };
    // A profile that was never built has no directory, so also check whether the parent of `folder` is a target
    // directory, which contains `.rustc_info.json`.
    let is_in_target = is_profile(folder) || folder.with_file_name(".rustc_info.json").is_file();
    let mut flags = match folder.file_name()?.to_str()? {
        "debug" if is_in_target => String::new(),
        "release" if is_in_target => " --release".to_owned(),
        profile if is_profile(folder) => format!(" --profile {profile}"),
        _ => return None,
    };
    if root(folder) != folder.parent() {
        flags = format!("{flags} --target {}", folder.parent()?.file_name()?.to_str()?);
    }
    Some(format!("cargo build{flags} --workspace --{kind} {name}"))
}

/// What cargo has recorded about the build of an executable.
#[cfg(feature = "test")]
#[derive(Debug, PartialEq)]
pub(crate) struct Build {
    pub(crate) package: String,
    /// The cargo flags that select the executable's target, platform and features.
    pub(crate) flags: Vec<String>,
    /// The name of the profile directory, such as `debug`.
    pub(crate) profile: String,
}

/// Reads the fingerprint of a test executable. `None` if there is none, as in an archive of nextest.
#[cfg(feature = "test")]
pub(crate) fn build_of_test(program: &Path) -> Option<Build> {
    let (profile, (_, hash)) = (profile_dir(program)?, program.file_name()?.to_str()?.rsplit_once('-')?);
    let names = |folder: &Path| {
        fs::read_dir(folder).into_iter().flatten().flatten().filter_map(|it| it.file_name().into_string().ok())
    };
    let (units, suffix) = (profile.join(".fingerprint"), format!("-{hash}"));
    let unit = names(&units).find(|unit| unit.ends_with(&suffix))?;
    let file = names(&units.join(&unit)).find(|file| file.starts_with("test-") && file.ends_with(".json"))?;
    let target = file.strip_prefix("test-")?.strip_suffix(".json")?;
    let kinds = [("integration-test-", "--test"), ("bin-", "--bin"), ("example-", "--example"), ("bench-", "--bench")];
    let mut flags = match kinds.iter().find_map(|(kind, flag)| Some([*flag, target.strip_prefix(kind)?])) {
        Some(flags) => flags.to_vec(),
        None => target.starts_with("lib-").then(|| vec!["--lib"])?,
    };
    if root(profile) != profile.parent() {
        flags.extend(["--target", profile.parent()?.file_name()?.to_str()?]);
    }
    // Each list is JSON inside a string: `"features":"[\"a\", \"b\"]"`.
    let fingerprint = fs::read_to_string(units.join(&unit).join(&file)).ok()?;
    let list = |field: &str| {
        let (list, _) = fingerprint.split_once(&format!("\"{field}\":\"["))?.1.split_once(']')?;
        Some(list.split("\\\"").skip(1).step_by(2).collect::<Vec<_>>())
    };
    let (defaults, features): (Vec<_>, Vec<_>) = list("features")?.into_iter().partition(|name| *name == "default");
    if defaults.is_empty() && list("declared_features")?.contains(&"default") {
        flags.push("--no-default-features");
    }
    let features = features.join(",");
    if !features.is_empty() {
        flags.extend(["--features", &features]);
    }
    Some(Build {
        package: unit.strip_suffix(&suffix)?.to_owned(),
        flags: flags.into_iter().map(str::to_owned).collect(),
        profile: profile.file_name()?.to_str()?.to_owned(),
    })
}

/// Returns a warning if the program of a command line is older than one of its sources.
pub(crate) fn outdated(command_line: &[OsString]) -> Option<String> {
    let program = Path::new(command_line.first()?);
    let command = build_command(program)?;
    let built = modified(program)?;
    // Cargo lists the sources in a `.d` file beside the executable, in Makefile syntax. A backslash escapes a space in
    // a path.
    let rule = fs::read_to_string(program.with_extension("d")).ok()?.replace("\\ ", "\0");
    let sources = rule.split_once(": ")?.1.split_whitespace().map(|source| source.replace('\0', " "));
    let newer =
        sources.into_iter().find(|source| modified(Path::new(source)).is_some_and(|changed| changed > built))?;
    Some(format!("`{}` is older than its source `{newer}`: rebuild it with `{command}`", program.display()))
}

fn modified(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).ok()?.modified().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn platforms_profiles_and_examples_are_recognized_without_a_tag() {
        let target = env::temp_dir().join(name::random_name("peer-cargo"));
        for profile in ["debug", "ci", "x86_64-unknown-linux-gnu/ci", "inner/debug"] {
            fs::create_dir_all(target.join(profile)).unwrap();
            fs::write(target.join(profile).join(".cargo-lock"), "").unwrap();
        }
        for (program, root, flags) in [
            ("debug/kv", "", "--workspace --bin kv"),
            ("inner/debug/examples/kv", "inner", "--workspace --example kv"),
            (
                "x86_64-unknown-linux-gnu/ci/kv",
                "",
                "--profile ci --target x86_64-unknown-linux-gnu --workspace --bin kv",
            ),
        ] {
            assert_eq!(target_dir(&target.join(program)), Some(&*target.join(root)));
            assert_eq!(build_command(&target.join(program)), Some(format!("cargo build {flags}")));
        }
        assert_eq!(target_dir(Path::new("/opt/redis/deps/lua")), None);
        fs::remove_dir_all(target).unwrap();
    }

    #[cfg(feature = "test")]
    #[test]
    fn the_fingerprint_of_a_test_names_its_package_target_and_features() {
        let target = env::temp_dir().join(name::random_name("peer-cargo"));
        let plain = r#"{"features":"[]","declared_features":"[]"}"#;
        let chosen = r#"{"features":"[\"a\", \"b-c\"]","declared_features":"[\"a\", \"b-c\", \"default\"]"}"#;
        fs::create_dir_all(target.join("ci")).unwrap();
        for (hash, (profile, file, content, flags)) in [
            ("debug", "test-lib-my_db", plain, "--lib"),
            ("debug", "test-bin-my-db", plain, "--bin my-db"),
            ("release", "test-integration-test-a-b", chosen, "--test a-b --no-default-features --features a,b-c"),
            ("x86_64-unknown-linux-gnu/ci", "test-example-a", plain, "--example a --target x86_64-unknown-linux-gnu"),
        ]
        .into_iter()
        .enumerate()
        {
            let program = target.join(format!("{profile}/deps/a-{hash:016}"));
            assert_eq!(build_of_test(&program), None);
            let unit = target.join(format!("{profile}/.fingerprint/my-db-{hash:016}"));
            fs::create_dir_all(&unit).unwrap();
            fs::write(unit.join(format!("{file}.json")), content).unwrap();
            let build = build_of_test(&program).unwrap();
            assert_eq!((&*build.package, &*build.flags.join(" ")), ("my-db", flags));
            assert!(profile.ends_with(&build.profile));
        }
        fs::remove_dir_all(target).unwrap();
    }
}
