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
use std::sync::mpsc;
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_node::diag::error::{Error, ErrorKind};
use rustix::fs::{FlockOperation, flock};

use super::excluded_time::BUILD_TIME;
use crate::options::{EnvValue, Exec};
use crate::os::{process_env, processes};
use crate::process::build;
use crate::process::client::SpawnRequest;
use crate::process::run_identity::{RunIdentity, is_runner, pid_and_ancestors, runs_program};
use crate::util::cargo::{self, BinBuild, BinSource, RunnerInvocation};

/// How long the record of a run is kept.
const RECORD_RETENTION: Duration = Duration::from_secs(24 * 60 * 60);

/// Builds the binary target `name` of any member of the workspace, and returns the path of its
/// executable.
///
/// This function runs `cargo build`, with the profile, the platform and the features of the run. It
/// does so once for each run, also under nextest. The build counts against the time limit of no
/// test in the process, and does not replace the executables in `target/debug`. On Linux, an
/// integration test usually needs no build for a binary of its own package, unless the binary has
/// `required-features` or the call has arguments for cargo.
///
/// The build has the environment, the working directory and the `--config` of cargo or nextest, so
/// the variables that a test or a build script sets do not reach it. It reuses what the run has
/// compiled, with the features that dev-dependencies enable. Cargo applies those only if it also
/// builds examples, so the build may include some. An example that does not compile is ignored.
///
/// As in cargo, `--all-features` and `--no-default-features` apply only to the packages that the
/// run selects. A pair passes further arguments to cargo: `("kv", ["--features", "hooks"])`. Its
/// flags for features replace those of the run. With `--config` or `-Z`, the build has a directory
/// of its own, in which it compiles the dependencies, too.
///
/// In a nextest archive, without cargo, and if the target directory is not writable, it returns the
/// executable that was built before. Starting that gives a [warning](crate::Warning::Outdated) if
/// it is older than its sources, or if it may lack the features of the run.
///
/// Pass the result to the option `program` or `exec`.
///
/// # Limits
/// The features of the run are read from the command line of cargo or nextest. If that process is
/// not visible, only the features of the tested package are known, and in an archive they are not
/// checked.
///
/// The binary may lack the features that dev-dependencies enable if the call has arguments for
/// cargo, or if its package is outside the run and would change the features of a dependency.
///
/// In all these cases, the build may compile dependencies a second time. It may also do so before
/// cargo 1.91, with `panic = "abort"`, and if a build script is never fresh.
///
/// If another cargo replaces the binary of an integration test during the run, this function
/// notices other features, dependencies and `RUSTFLAGS`. It may miss edited sources, another value
/// for `env!`, and compiler settings that apply to the binary alone.
///
/// # Errors
/// Fails with the compiler's messages if the build fails, or if it takes more than an hour. A
/// `PEER_TIMETRAP_FACTOR` above 1 multiplies that limit. Where no build is possible, fails if the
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
    let key = hex_hash(&(&name, &args));
    BUILT
        .lock()
        .entry(key)
        .or_insert_with_key(|key| BUILD_TIME.exclude(|| build_or_find(&name, &args, key)))
        .clone()
}

fn build_or_find(name: &Path, args: &[OsString], key: &str) -> Result<PathBuf, Error> {
    let failed = |what: String| {
        Error::new(
            ErrorKind::Io,
            format!("building `{}`", name.display()),
            what,
        )
    };
    let runner = describe_runner();
    let plan = BinBuild::new(name, args, &runner).ok_or_else(|| {
        failed("this executable is not in a target directory of cargo".to_owned())
            .hint("pass the path of the program")
    })?;
    match plan.find_cargo() {
        Ok(cargo) => {
            let folder = plan.bins_dir();
            let built = build_once_per_run(&folder, key, || {
                build_and_store(name, plan.choose_source()?, &cargo, &runner, &folder)
            });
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

/// Describes the cargo or nextest that runs the tests. A wrapper script or rustdoc may stand in
/// between.
fn describe_runner() -> RunnerInvocation {
    let leader = RunIdentity::whole_invocation().leader_pid;
    let pid = pid_and_ancestors(leader).find(|pid| is_runner(*pid));
    let rustdoc = pid_and_ancestors(RunIdentity::current().leader_pid)
        .find(|pid| runs_program(*pid, "rustdoc"));
    let environment = pid
        .and_then(process_env::initial_environment)
        .unwrap_or_else(|| {
            let of_test = process_env::initial_environment(leader)
                .or_else(|| process_env::initial_environment(std::process::id()));
            cargo::without_cargo_variables(of_test.unwrap_or_else(|| std::env::vars_os().collect()))
        });
    RunnerInvocation {
        arguments: pid.map(process_arguments).unwrap_or_default(),
        environment,
        directory: pid.and_then(process_env::working_directory),
        includes_this_process: pid == Some(leader),
        rustdoc_arguments: rustdoc.map(process_arguments).unwrap_or_default(),
    }
}

fn process_arguments(pid: u32) -> Vec<String> {
    processes::arguments(pid)
        .iter()
        .skip(1)
        .map(|word| String::from_utf8_lossy(word).into_owned())
        .collect()
}

/// Returns the result that another process of this run has recorded for `key`, or else the result
/// of `build`.
fn build_once_per_run(
    folder: &Path,
    key: &str,
    build: impl FnOnce() -> Result<PathBuf, String>,
) -> io::Result<Result<PathBuf, String>> {
    let run = &RunIdentity::whole_invocation().id;
    let (records, failed) = (folder.join("runs"), |record: &Path| {
        record.with_extension("failed")
    });
    fs::create_dir_all(&records)?;
    // One lock for all builds, because they may write the same executable.
    let _lock = CargoBinLock::acquire(File::create(folder.join("lock"))?, build::time_limit())?;
    let record = records.join(hex_hash(&(run, key)));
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
                    .is_ok_and(|at| at.elapsed().is_ok_and(|age| age > RECORD_RETENTION))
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
    Ok(result)
}

/// The exclusive lock of a file.
#[derive(Debug)]
struct CargoBinLock(File);

impl CargoBinLock {
    fn acquire(file: File, limit: Duration) -> io::Result<Self> {
        let (sender, receiver) = mpsc::channel();
        threads::spawn("peer-build-lock", move || {
            let locked = rustix::io::retry_on_intr(|| flock(&file, FlockOperation::LockExclusive));
            // The send fails only after the deadline, and then releases the lock.
            let _ = sender.send(locked.map(|()| Self(file)));
        })?;
        let locked = receiver.recv_timeout(limit).map_err(|_| {
            let what = format!("the build of another test did not finish within {limit:?}");
            io::Error::new(io::ErrorKind::TimedOut, what)
        })?;
        Ok(locked?)
    }
}

impl Drop for CargoBinLock {
    fn drop(&mut self) {
        // Closing the file would not release the lock while a forked child has a copy of the
        // descriptor. If this call fails, the lock ends with the last copy.
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}

fn hex_hash(value: &impl Hash) -> String {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// Runs cargo if necessary, and keeps the executable in a folder below `folder`.
fn build_and_store(
    name: &Path,
    source: BinSource,
    cargo: &Path,
    runner: &RunnerInvocation,
    folder: &Path,
) -> Result<PathBuf, String> {
    let (args, directory) = match source {
        BinSource::BuiltByRunner { program, flags } => {
            return store_executable(&program, &folder.join(hex_hash(&flags)));
        }
        BinSource::NeedsBuild { args, directory } => (args, directory),
    };
    let folder = folder.join(hex_hash(&args));
    let removed = std::env::vars_os().map(|(name, _)| (name, EnvValue::Remove));
    let of_runner = runner.environment.iter().cloned();
    let set = of_runner.map(|(name, value)| (name, EnvValue::Set(value)));
    let request = SpawnRequest {
        env: removed.chain(set).collect(),
        current_dir: Some(directory),
        ..SpawnRequest::new(cargo, args)
    };

    let build::FinishedBuild { output, failure } =
        threads::block_on(build::run_to_completion(request))?;
    match (cargo::parse_built_executable(&output.text()), failure) {
        (Some(built), None) => store_executable(&built, &folder),
        // Only another target has failed, such as an example.
        (Some(built), Some(_)) if built.ends_with(name) => store_executable(&built, &folder),
        (_, Some(failure)) => Err(failure),
        (None, None) => Err("cargo has reported no executable".to_owned()),
    }
}

/// Gives `built` a path below `folder`, which later builds of cargo do not replace.
fn store_executable(built: &Path, folder: &Path) -> Result<PathBuf, String> {
    let new = folder.join("new");
    let own = folder
        .join("bin")
        .join(built.file_name().unwrap_or_default());
    let create = || {
        fs::create_dir_all(folder.join("bin"))?;
        // A rename leaves both names in place if they are links to the same file.
        let _ = fs::remove_file(&new);
        // macOS sometimes kills a program that starts from a new hard link, so cargo copies there,
        // too.
        let is_linked = cfg!(linux_backend) && fs::hard_link(built, &new).is_ok();
        if !is_linked {
            fs::copy(built, &new)?;
        }
        fs::rename(&new, &own)
    };
    create().map_err(|error| format!("cannot create `{}`: {error}", own.display()))?;
    Ok(own)
}

#[cfg(test)]
mod tests {
    use peer_base::util::name;

    use super::*;

    #[test]
    fn the_wait_for_another_build_has_a_deadline() {
        let path = std::env::temp_dir().join(name::random_name("peer-lock"));
        let take = |limit| CargoBinLock::acquire(File::create(&path).unwrap(), limit);
        let held = take(Duration::from_secs(60)).unwrap();
        assert_eq!(
            take(Duration::ZERO).unwrap_err().kind(),
            io::ErrorKind::TimedOut
        );
        drop(held);
        take(Duration::from_secs(60)).unwrap();
        fs::remove_file(&path).unwrap();
    }
}
