//! Builds the program of a peer from another release of its source: a tag, a branch or a commit. Each commit is built
//! once.

use std::ffi::OsString;
use std::path::PathBuf;

use super::last_output::Tail;
use crate::cargo;
use crate::error::{Error, ErrorKind};
use crate::io_thread;
use crate::link::reader::Reader;
use crate::name;
use crate::options::{Exec, StartOptions};
use crate::process::{self, Output, SpawnRequest, Spawned};
use crate::reason::Reason;

/// The arguments: the release, the program, the cache, and `--release` or nothing. Prints the path of the program.
const BUILD: &str = r#"set -e
release=$1 program=$2 cache=$3 profile=$4
commit=$(git rev-parse --verify --quiet "$release^{commit}") || { echo "there is no tag, branch or commit \`$release\`" >&2; exit 1; }
folder=$cache/$commit$profile
if ! test -x "$folder/$program"; then
    mkdir -p "$folder"
    exec 9>"$cache/lock"
    flock 9
fi
if ! test -x "$folder/$program"; then
    below=$(git rev-parse --show-prefix)
    # Touched, since cargo compares only times: the sources of another commit may be as old.
    git -C "$(git rev-parse --show-toplevel)" archive --prefix=source/ "$commit" | tar -x --touch --directory "$folder"
    cd "$folder/source/$below"
    "${CARGO:-cargo}" build --quiet --bin "$program" --target-dir "$cache/target" $profile >&2
    built=debug
    test -z "$profile" || built=release
    cp "$cache/target/$built/$program" "$folder/.$program"
    mv "$folder/.$program" "$folder/$program"
    rm -rf "$folder/source"
fi
echo "$folder/$program""#;

/// The release that is the program as it is.
const SELF: &str = "self";

/// How many lines of a failed build an error has.
const LINES: usize = 40;

/// Replaces the program of the option `exec` by that of the option `release`, if there is one.
pub(super) async fn build(options: &mut StartOptions) -> Result<(), Error> {
    let (Some(release), Some(exec)) = (options.release.clone(), options.exec.clone()) else { return Ok(()) };
    if release == SELF {
        return Ok(());
    }
    let program = exec.program.file_name().unwrap_or_default().to_owned();
    let own = name::own_path();
    let cache = cargo::target_dir(&own).map_or_else(std::env::temp_dir, PathBuf::from).join("peer-releases");
    let is_release = cargo::target_dir(&own)
        .and_then(|target| own.strip_prefix(target).ok())
        .is_some_and(|below| below.iter().any(|folder| folder == "release"));
    let profile = if is_release { "--release" } else { "" };
    let args: [OsString; 7] =
        ["-c".into(), BUILD.into(), "sh".into(), (&release).into(), program.clone(), cache.into(), profile.into()];
    let request = SpawnRequest {
        program: "sh".into(),
        arg0: None,
        args: args.to_vec(),
        env: Vec::new(),
        // Cargo sets it for tests.
        current_dir: std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from),
        output: Output::Separate,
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

/// Returns the path that the script prints, or what it says if it fails.
async fn run(request: SpawnRequest) -> Result<PathBuf, String> {
    let spawned = process::spawn(request, None).await.map_err(|error| error.to_string())?;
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
