//! What this crate knows of cargo's private files, in the layouts before and since Cargo 1.100. In
//! a layout that is unknown here, a run under cargo or nextest still finds its directories and its
//! target.

use std::os::unix::fs::{DirEntryExt, MetadataExt};
use std::path::{Path, PathBuf};

use peer_base::util::name;
use serde::Deserialize;

/// Whether `folder` has the hidden files of a profile directory. On NFS, cargo creates no lock
/// file.
pub(super) fn has_profile_markers(folder: &Path) -> bool {
    [".cargo-lock", ".cargo-build-lock", ".fingerprint"]
        .iter()
        .any(|marker| folder.join(marker).exists())
}

/// Whether `folder` is a target directory or a build directory.
pub(super) fn is_target_or_build_dir(folder: &Path) -> bool {
    folder.join(".rustc_info.json").is_file()
}

/// Returns the profile directory that contains `program`.
pub(super) fn profile_dir_of(program: &Path) -> Option<&Path> {
    profile_dir_of_test(program).or_else(|| {
        program
            .ancestors()
            .skip(1)
            .find(|folder| has_profile_markers(folder))
    })
}

/// Finds the compiler's output below `profile`, of which `program` is a hard link.
pub(super) fn find_compiler_output(program: &Path, profile: &Path) -> Option<PathBuf> {
    let inode = program.metadata().ok().filter(|it| it.nlink() > 1)?.ino();
    let entries = |folder: PathBuf| std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries(profile.join("deps"))
        .find(|entry| entry.ino() == inode)
        .map(|entry| entry.path())
        .or_else(|| {
            // `PROFILE/build/PACKAGE/HASH/out/CRATE`
            let file = Path::new("out").join(program.file_name()?.to_str()?.replace('-', "_"));
            let units = entries(profile.join("build")).flat_map(|package| entries(package.path()));
            units
                .map(|unit| unit.path().join(&file))
                .find(|file| file.metadata().is_ok_and(|it| it.ino() == inode))
        })
}

/// Recognises a test executable by its path alone, because a copied target directory may lack the
/// hidden files.
fn profile_dir_of_test(executable: &Path) -> Option<&Path> {
    let (folder, hash) = (executable.parent()?, hash_of_test(executable)?);
    if folder.ends_with("deps") {
        return folder.parent();
    }
    // `PROFILE/build/PACKAGE/HASH/out`
    let units = folder.ancestors().nth(3)?;
    units
        .parent()
        .filter(|_| units.ends_with("build") && folder.ends_with(Path::new(hash).join("out")))
}

/// The hash that cargo appends to the name of a test executable.
pub(super) fn hash_of_test(executable: &Path) -> Option<&str> {
    executable
        .file_name()?
        .to_str()?
        .strip_prefix(&name::from_program_path(executable))?
        .strip_prefix('-')
}

/// Whether this executable has a file name that cargo gives to test targets, or rustdoc to
/// doctests.
pub fn has_test_executable_name() -> bool {
    let own = name::own_executable_path();
    hash_of_test(&own).is_some() || own.ends_with("rust_out")
}

/// Reads the fingerprint of an executable that the compiler has written, which is the only record
/// of its features. A nextest archive has none.
pub(super) fn read_fingerprint(
    executable: &Path,
    profile: &Path,
    package: &str,
) -> Option<Vec<u8>> {
    let old =
        hash_of_test(executable).map(|hash| profile.join(format!(".fingerprint/{package}-{hash}")));
    let new = executable.parent()?.with_file_name("fingerprint");
    let mut files = old
        .into_iter()
        .chain([new])
        .flat_map(std::fs::read_dir)
        .flatten()
        .flatten()
        .map(|file| file.path());
    std::fs::read(files.find(|file| {
        file.extension()
            .is_some_and(|extension| extension == "json")
    })?)
    .ok()
}

/// Whether `program` was compiled with the same compiler, flags, features and dependencies as this
/// executable, which is an integration test of the same package. Returns `None` if the fingerprints
/// are not found, as on macOS, where `program` is a copy.
///
/// The fingerprints do not show a change to the sources, or to a variable that `env!` reads. Their
/// hash of the profile always differs between a binary and a test.
pub(super) fn is_built_like_this_test(
    program: &Path,
    profile: &Path,
    package: &str,
) -> Option<bool> {
    #[derive(Deserialize)]
    struct Fingerprint<'a> {
        rustc: u64,
        rustflags: Vec<&'a str>,
        config: u64,
        features: &'a str,
        /// The last field is a hash of the dependency's fingerprint, so it covers indirect ones.
        deps: Vec<(u64, &'a str, bool, u64)>,
    }

    let binary = read_fingerprint(&find_compiler_output(program, profile)?, profile, package)?;
    let test = read_fingerprint(&name::own_executable_path(), profile, package)?;
    let (binary, _) = serde_json_core::from_slice::<Fingerprint<'_>>(&binary).ok()?;
    let (test, _) = serde_json_core::from_slice::<Fingerprint<'_>>(&test).ok()?;
    Some(
        binary.rustc == test.rustc
            && binary.rustflags == test.rustflags
            && binary.config == test.config
            && binary.features == test.features
            && binary.deps.iter().all(|it| test.deps.contains(it)),
    )
}
