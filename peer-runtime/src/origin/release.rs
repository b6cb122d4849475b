//! Builds a peer's program from another release of its source code: a tag, a branch or a commit. Each commit is built
//! only once.

use std::ffi::OsString;
use std::path::PathBuf;

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread;
use peer_node::diag::error::{Error, ErrorKind};
use peer_node::protocol::link::reader::Reader;

use super::last_output::Tail;
use crate::api::options::{Exec, StartOptions};
use crate::process::client::{self, Output, SpawnRequest, Spawned, Stdin};
use crate::process::launch::RELEASES;
use crate::util::cargo;

const BUILD: &str = include_str!("release/build.sh");

/// The value of the option `release` that selects the current program, without building another one.
const SELF: &str = "self";

/// Number of output lines that the error of a failed build includes.
const LINES: usize = 40;

/// If the option `release` is set, builds that release and replaces the program in the option `exec` with the result.
pub(super) async fn build(options: &mut StartOptions) -> Result<(), Error> {
    let (Some(release), Some(exec)) = (options.release.clone(), options.exec.clone()) else { return Ok(()) };
    if release == SELF {
        return Ok(());
    }
    let program = exec.program.file_name().unwrap_or_default().to_owned();
    let own = cargo::Profile::own();
    let cache = cargo::output_dir().map(|target| target.join(RELEASES)).unwrap_or_default();
    let profile = if own.is_some_and(|own| own.name() == "release") { "--release" } else { "" };
    let platform = own.and_then(cargo::Profile::platform);
    let args: [OsString; 7] =
        ["-c".into(), BUILD.into(), "sh".into(), (&release).into(), program.clone(), cache.into(), profile.into()];
    let request = SpawnRequest {
        program: "sh".into(),
        arg0: None,
        args: args.to_vec(),
        env: platform.map(|platform| ("CARGO_BUILD_TARGET".into(), platform.into())).into_iter().collect(),
        // Cargo sets this variable when it runs tests.
        current_dir: std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from),
        stdin: Stdin::Null,
        output: Output::Separate,
        intercept: None,
        namespaces: Vec::new(),
    };
    let failed = |what: String| {
        let program = program.to_string_lossy();
        Error::new(ErrorKind::Io, format!("building `{program}` of release `{release}`"), what)
    };
    match io_thread::run(run(request)).await {
        Some(Ok(path)) => {
            options.exec = Some(Exec { program: path, args: exec.args });
            Ok(())
        }
        Some(Err(what)) => Err(failed(what)),
        None => Err(failed("the I/O thread has finished".to_owned())),
    }
}

/// Runs the build script, and returns the path that the script prints. On failure, returns the script's error output.
async fn run(request: SpawnRequest) -> Result<PathBuf, String> {
    let spawned = client::spawn(request, None).await.map_err(|error| error.to_string())?;
    let Spawned { process, frames: Some(printed), console: Some(errors), .. } = spawned else {
        unreachable!("the script has separate outputs");
    };
    let (path, words) = tokio::join!(read(printed), read(errors));
    match process.ended().await {
        Reason::Exited(0) => Ok(PathBuf::from(path.lines(1))),
        reason => Err(format!("{reason}\n{}", words.lines(LINES))),
    }
}

async fn read(pipe: std::os::fd::OwnedFd) -> Tail {
    let (mut tail, mut buffer) = (Tail::default(), vec![0; 4 << 10]);
    if let Ok(reader) = Reader::new(pipe) {
        while let Ok(bytes @ 1..) = reader.read(&mut buffer).await {
            tail.push(&buffer[..bytes]);
        }
    }
    tail
}
