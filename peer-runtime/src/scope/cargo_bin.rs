//! Builds a program of the workspace, once for each test run.
//!
//! Cargo links the latest build of a binary to one path, whatever its features. So the builds have
//! a target directory apart from that of the run, and this module links each result into a folder
//! that is named after the build's arguments.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_node::diag::error::{Error, ErrorKind};
use rustix::fs::{FlockOperation, flock};

use super::time_off::BUILDS;
use crate::options::Exec;
use crate::os::processes::{self, Seen};
use crate::process::build;
use crate::process::client::SpawnRequest;
use crate::process::run::{Run, is_runner};
use crate::util::cargo::{self, BinBuild, Invocation};

/// How long the record of a run is kept.
const RECORD_KEPT: Duration = Duration::from_secs(24 * 60 * 60);

/// Builds the binary target `name` of any member of the workspace, and returns the path of its
/// executable.
///
/// `cargo test` builds only the binaries of the packages that it tests. This function runs
/// `cargo build`, with the profile, the platform and the features of the run. It does so once for
/// each run, also under nextest. The build counts against the time limit of no test in the process,
/// and does not replace the executables in `target/debug`.
///
/// As in cargo, `--all-features` and `--no-default-features` apply only to the packages that the
/// run selects. A pair passes further arguments to cargo: `("kv", ["--features", "hooks"])`. Its
/// flags for features replace those of the run.
///
/// In a nextest archive, without cargo, and if the target directory is not writable, it returns the
/// executable that was built before. Starting that gives a [warning](crate::Warning::Outdated) if
/// it is older than its sources, or if it may lack the features of the run.
///
/// Pass the result to the option `program` or `exec`.
///
/// The features of the run are read from the command line of cargo or nextest, whose `--config` is
/// not passed on. If that process is not visible, only the features of the tested package are
/// known, and in an archive they are not checked. Before cargo 1.91, the build compiles the
/// dependencies a second time.
///
/// # Errors
/// Fails with the compiler's messages if the build fails. Where no build is possible, fails if the
/// executable does not exist, or if there are arguments for cargo.
///
/// ```test_harness,no_run
/// use peer::prelude::*;
/// #[peer_test]
/// async fn it_starts() -> peer::Result {
///     ct_peer!({ program: peer::cargo_bin("kv")?, ready: Ready::Line("listening") }).await?;
///     Ok(())
/// }
/// ```
pub fn cargo_bin(name: impl Into<Exec>) -> Result<PathBuf, Error> {
    static BUILT: Mutex<BTreeMap<String, Result<PathBuf, Error>>> = Mutex::new(BTreeMap::new());
    let Exec {
        program: name,
        args,
    } = name.into();
    let key = hash(&(&name, &args));
    BUILT
        .lock()
        .entry(key)
        .or_insert_with_key(|key| BUILDS.during(|| provide(&name, &args, key)))
        .clone()
}

fn provide(name: &Path, args: &[OsString], key: &str) -> Result<PathBuf, Error> {
    let failed = |what: String| {
        Error::new(
            ErrorKind::Io,
            format!("building `{}`", name.display()),
            what,
        )
    };
    let plan = BinBuild::of(name, args, runner_arguments()).ok_or_else(|| {
        failed("this executable is not in a target directory of cargo".to_owned())
            .hint("pass the path of the program")
    })?;
    match plan.cargo() {
        Ok(cargo) => {
            let folder = plan.folder();
            let built = once_for_run(&folder, key, || build(&cargo, plan.invocation()?, &folder));
            built
                .unwrap_or_else(|error| Err(format!("`{}`: {error}", folder.display())))
                .map_err(failed)
        }
        Err(why) if !args.is_empty() => Err(failed(format!(
            "the arguments `{}` need a build, but {why}",
            args.join(" ".as_ref()).display()
        ))
        .hint("build the program with these arguments first, and pass only its name")),
        Err(why) => match plan.use_prebuilt() {
            program if program.is_file() => Ok(program),
            program => Err(
                failed(format!("{why}, and `{}` does not exist", program.display())).hint(
                    "build it with `cargo build --workspace --bins` first; for a nextest archive, \
                     also list it under `archive.include` in `.config/nextest.toml`",
                ),
            ),
        },
    }
}

/// Returns the arguments of the cargo or nextest that runs the tests. A wrapper script or rustdoc
/// may stand in between.
fn runner_arguments() -> Vec<String> {
    let parent = |pid: &u32| Seen::read(*pid).map(|it| it.parent).filter(|it| *it > 0);
    let mut ancestors = std::iter::successors(Some(Run::own().pid), parent);
    let runner = ancestors.find(|pid| is_runner(*pid));
    let words = runner.map(processes::arguments).unwrap_or_default();
    words
        .iter()
        .skip(1)
        .map(|word| String::from_utf8_lossy(word).into_owned())
        .collect()
}

/// Returns the result that another process of this run has recorded for `key`, or else the result
/// of `build`.
fn once_for_run(
    folder: &Path,
    key: &str,
    build: impl FnOnce() -> Result<PathBuf, String>,
) -> io::Result<Result<PathBuf, String>> {
    let run = &Run::whole().id;
    let (records, failed) = (folder.join("runs"), |record: &Path| {
        record.with_extension("failed")
    });
    fs::create_dir_all(&records)?;
    // One lock for all builds, because they may write the same executable.
    let (lock, record) = (
        File::create(folder.join("lock"))?,
        records.join(hash(&(run, key))),
    );
    rustix::io::retry_on_intr(|| flock(&lock, FlockOperation::LockExclusive))?;
    let result = match (
        fs::read_to_string(&record),
        fs::read_to_string(failed(&record)),
    ) {
        (Ok(path), _) => Ok(path.into()),
        (_, Ok(why)) => Err(why),
        _ => {
            let is_old = |it: &fs::DirEntry| {
                it.metadata()
                    .and_then(|it| it.modified())
                    .is_ok_and(|at| at.elapsed().is_ok_and(|age| age > RECORD_KEPT))
            };
            fs::read_dir(&records)?
                .flatten()
                .filter(is_old)
                .try_for_each(|old| fs::remove_file(old.path()))?;
            let result = build();
            match &result {
                Ok(path) => fs::write(record, path.as_os_str().as_encoded_bytes())?,
                Err(why) => fs::write(failed(&record), why)?,
            }
            result
        }
    };
    // Closing the file would not release the lock while a forked child has a copy of the
    // descriptor.
    flock(&lock, FlockOperation::Unlock)?;
    Ok(result)
}

fn hash(value: &impl Hash) -> String {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// Runs cargo, and links the executable into a folder below `folder`.
fn build(
    cargo: &Path,
    Invocation { args, directory }: Invocation,
    folder: &Path,
) -> Result<PathBuf, String> {
    let folder = folder.join(hash(&args));
    // The variables of the test's package would make cargo run some build scripts again, in this
    // build and in the next.
    let removed = std::env::vars_os()
        .map(|(name, _)| name)
        .filter(|name| cargo::is_of_package(name));
    let removals = removed.flat_map(|name| ["-u".into(), name]);
    let request = SpawnRequest {
        current_dir: directory,
        ..SpawnRequest::new(
            "env",
            removals
                .chain([cargo.into()])
                .chain(args)
                .collect::<Vec<OsString>>(),
        )
    };
    let messages = threads::block_on(build::output(request))?.text();
    let built = cargo::executable_in(&messages).ok_or("cargo has reported no executable")?;
    let (new, own) = (
        folder.join("new"),
        folder
            .join("bin")
            .join(built.file_name().unwrap_or_default()),
    );
    let link = || {
        fs::create_dir_all(folder.join("bin"))?;
        // A rename leaves both names in place if they are links to the same file.
        let _ = fs::remove_file(&new);
        fs::hard_link(&built, &new).or_else(|_| fs::copy(&built, &new).map(drop))?;
        fs::rename(&new, &own)
    };
    link()
        .map(|()| own.clone())
        .map_err(|error| format!("cannot create `{}`: {error}", own.display()))
}
