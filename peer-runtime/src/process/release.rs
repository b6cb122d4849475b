//! Builds a peer's program from another release of its source code: a tag, a branch or a commit.
//! Each commit is built only once.

use std::ffi::OsString;
use std::path::PathBuf;

use peer_node::diag::error::{Error, ErrorKind};

use super::build::run_for_output;
use super::client::SpawnRequest;
use super::launch::RELEASES_FOLDER;
use crate::options::Exec;
use crate::options::resolved::ResolvedOptions;
use crate::util::cargo;

const BUILD_SCRIPT: &str = include_str!("release/build.sh");

/// The value of the option `release` that selects the current program, without building another
/// one.
const CURRENT_RELEASE: &str = "self";

/// If the option `release` is set, builds that release and replaces the program in the option
/// `exec` with the result.
pub(crate) async fn build(options: &mut ResolvedOptions) -> Result<(), Error> {
    let (Some(release), Some(exec)) = (options.given.release.clone(), options.exec.clone()) else {
        return Ok(());
    };
    if release == CURRENT_RELEASE {
        return Ok(());
    }
    let program = exec.program.file_name().unwrap_or_default().to_owned();
    let own = cargo::ProfileDir::own();
    let cache = cargo::target_dir()
        .map(|target| target.join(RELEASES_FOLDER))
        .unwrap_or_default();
    let profile = if own.is_some_and(|own| own.name() == "release") {
        "--release"
    } else {
        ""
    };
    let platform = own.and_then(cargo::ProfileDir::platform);
    let args: [OsString; 7] = [
        "-c".into(),
        BUILD_SCRIPT.into(),
        "sh".into(),
        (&release).into(),
        program.clone(),
        cache.into(),
        profile.into(),
    ];
    let request = SpawnRequest {
        env: platform
            .map(|platform| ("CARGO_BUILD_TARGET".into(), platform.into()))
            .into_iter()
            .collect(),
        // Cargo sets this variable when it runs tests.
        current_dir: std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from),
        ..SpawnRequest::new("sh", args.to_vec())
    };
    let failed = |what: String| {
        let program = program.to_string_lossy();
        Error::new(
            ErrorKind::Io,
            format!("building `{program}` of release `{release}`"),
            what,
        )
    };
    let path = PathBuf::from(run_for_output(request).await.map_err(failed)?.last_lines(1));
    options.exec = Some(Exec {
        program: path,
        args: exec.args,
    });
    Ok(())
}
