//! Builds a program of the workspace, once for each test run.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};

use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_node::diag::error::{Error, ErrorKind};
use rustix::fs::{FlockOperation, flock};

use super::current;
use crate::api::options::Exec;
use crate::origin::build;
use crate::os::processes;
use crate::process::client::{self, Output, SpawnRequest, Stdin};
use crate::process::run::Run;
use crate::util::cargo::{self, BinBuild};

/// The folder of the target directory that has the record and the result of each build.
const FOLDER: &str = "peer-bins";

/// Builds the binary target `name` of any member of the workspace, and returns the path of its executable.
///
/// `cargo test` builds only the binaries of the packages that it tests. This function runs `cargo build`, with the
/// profile and the platform of the test. It does so once for each run, also under nextest, and the build does not count
/// against the time limit of a test. A pair passes further arguments to cargo: `("kv", ["--features", "hooks"])`.
///
/// In a nextest archive, and if cargo is not installed, it returns the executable that was built before.
///
/// # Errors
/// Fails with the compiler's messages if the build fails, and if neither cargo nor the executable exists.
///
/// ```no_run
/// use peer::prelude::*;
/// #[peer_test]
/// async fn it_starts() -> peer::Result {
///     ct_peer!({ program: peer::cargo_bin("kv")?, ready: Ready::Line("listening") }).await?;
///     Ok(())
/// }
/// # fn main() {}
/// ```
pub fn cargo_bin(name: impl Into<Exec>) -> Result<PathBuf, Error> {
    static BUILT: Mutex<BTreeMap<u64, Result<PathBuf, Error>>> = Mutex::new(BTreeMap::new());
    let Exec { program: name, args } = name.into();
    let failed = |what: String| Error::new(ErrorKind::Io, format!("building `{}`", name.display()), what);
    let plan = BinBuild::of(&name, &args).ok_or_else(|| {
        failed("this executable is not in a target directory of cargo".to_owned()).hint("pass the path of the program")
    })?;
    let mut hasher = DefaultHasher::new();
    plan.args.hash(&mut hasher);
    let (key, scope) = (hasher.finish(), current::existing());
    let build = || match &plan.cargo {
        Some(cargo) => {
            let folder = plan.target.join(FOLDER).join(format!("{key:016x}"));
            let built = once_for_run(&folder, || build(cargo, &plan, (!args.is_empty()).then_some(&folder)));
            built.unwrap_or_else(|error| Err(format!("`{}`: {error}", folder.display()))).map_err(failed)
        }
        None if plan.prebuilt.is_file() => Ok(plan.prebuilt.clone()),
        None => Err(failed(format!("cargo cannot run here, and `{}` does not exist", plan.prebuilt.display())).hint(
            "build it with `cargo build --workspace --bins` first; for a nextest archive, also list it under \
             `archive.include` in `.config/nextest.toml`",
        )),
    };
    let cached = || BUILT.lock().entry(key).or_insert_with(build).clone();
    scope.map_or_else(cached, |scope| scope.time_off().during(cached))
}

/// Returns the result that another process of this run has recorded in `folder`, or else the result of `build`.
fn once_for_run(folder: &Path, build: impl FnOnce() -> Result<PathBuf, String>) -> io::Result<Result<PathBuf, String>> {
    // The test executables of one `cargo test` have cargo as their parent.
    let of_cargo = client::runner().filter(|_| !Run::own().outlives_this_process());
    let run = of_cargo.map_or_else(|| Run::own().id.clone(), |pid| format!("{pid} {:?}", processes::start_time(pid)));
    fs::create_dir_all(folder)?;
    let (lock, record) = (File::create(folder.join("lock"))?, folder.join("run"));
    rustix::io::retry_on_intr(|| flock(&lock, FlockOperation::LockExclusive))?;
    let result = match fs::read_to_string(&record).unwrap_or_default().splitn(3, '\n').collect::<Vec<_>>()[..] {
        [of, "built", path] if of == run => Ok(path.into()),
        [of, "failed", why] if of == run => Err(why.to_owned()),
        _ => {
            let result = build();
            let text = result.as_ref().map_or_else(|why| format!("failed\n{why}"), |it| format!("built\n{}", it.display()));
            fs::write(record, format!("{run}\n{text}"))?;
            result
        }
    };
    // Closing the file would not release the lock while a forked child has a copy of the descriptor.
    flock(&lock, FlockOperation::Unlock)?;
    Ok(result)
}

/// Runs cargo. If `own_folder` is set, links the executable into it, since a build with other arguments would replace it.
fn build(cargo: &Path, plan: &BinBuild, own_folder: Option<&Path>) -> Result<PathBuf, String> {
    // The variables of the test's package would make cargo run some build scripts again, in this build and in the next.
    let removed = std::env::vars_os().map(|(name, _)| name).filter(|name| cargo::is_of_package(name));
    let removals = removed.flat_map(|name| ["-u".into(), name]);
    let request = SpawnRequest {
        program: "env".into(),
        arg0: None,
        args: removals.chain([cargo.into()]).chain(plan.args.iter().cloned()).collect::<Vec<OsString>>(),
        env: Vec::new(),
        current_dir: plan.directory.clone(),
        stdin: Stdin::Null,
        output: Output::Separate,
        intercept: None,
        namespaces: Vec::new(),
    };
    let messages = threads::block_on(build::output(request))?.text();
    let built = cargo::executable_in(&messages).ok_or("cargo has reported no executable")?;
    let Some(folder) = own_folder else { return Ok(built) };
    let (new, own) = (folder.join("new"), folder.join("bin").join(built.file_name().unwrap_or_default()));
    let link = || {
        fs::create_dir_all(folder.join("bin"))?;
        // A rename leaves both names in place if they are links to the same file.
        let _ = fs::remove_file(&new);
        fs::hard_link(&built, &new).or_else(|_| fs::copy(&built, &new).map(drop))?;
        fs::rename(&new, &own)
    };
    link().map(|()| own.clone()).map_err(|error| format!("cannot create `{}`: {error}", own.display()))
}
