//! The cleanup of a host's directories and processes spares others that look alike.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use peer::prelude::*;
use support::installed::installed;
use support::namespaces::in_pid_namespace;
use support::*;

use crate::upload::folder;

/// The name of the file that marks `directory` as created by `peer`.
pub(crate) fn mark_name(directory: &Path) -> String {
    format!("peer.{}.lock", directory.file_name().unwrap().display())
}

/// The path in `cache` for the build with this id.
pub(crate) fn build_dir(cache: &Path, id: u128) -> PathBuf {
    cache.join(format!("{id:032x}"))
}

/// Dates a directory and its entries back by decades.
pub(crate) fn make_old(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        File::open(entry?.path())?.set_modified(SystemTime::UNIX_EPOCH)?;
    }
    File::open(directory)?.set_modified(SystemTime::UNIX_EPOCH)
}

/// Creates an old directory with these empty files.
fn create_old(directory: &Path, files: &[&str]) -> io::Result<()> {
    fs::create_dir(directory)?;
    for file in files {
        File::create(directory.join(file))?;
    }
    make_old(directory)
}

/// Makes a directory that is in use look like that of an old, other build. Its lock stays.
pub(crate) fn turn_into_old_build(directory: &Path) -> io::Result<PathBuf> {
    let other = build_dir(directory.parent().unwrap(), 100);
    fs::rename(directory, &other)?;
    fs::rename(
        other.join(mark_name(directory)),
        other.join(mark_name(&other)),
    )?;
    make_old(&other)?;
    Ok(other)
}

/// An old directory that `peer` has left, and old ones of the user that look like it.
pub(crate) struct OldDirectories {
    abandoned: PathBuf,
    of_user: Vec<PathBuf>,
}

impl OldDirectories {
    /// `path_of` gives paths that `peer` could have chosen.
    pub(crate) fn create(path_of: impl Fn(u128) -> PathBuf) -> io::Result<Self> {
        let [abandoned, unmarked, renamed, link] = [1, 2, 3, 4].map(path_of);
        let link_target = priv_dir().unwrap().join("moved");

        create_old(&abandoned, &["node", "lock", &mark_name(&abandoned)])?;
        create_old(&unmarked, &["node", "lock"])?;
        create_old(&renamed, &["node", "lock", &mark_name(&abandoned)])?;
        create_old(&link_target, &["node", "lock", &mark_name(&link)])?;
        symlink(link_target, &link)?;
        run(command("touch").args(["-h", "-d", "@0"]).arg(&link)).passed();

        Ok(Self {
            abandoned,
            of_user: vec![unmarked, renamed, link],
        })
    }

    #[track_caller]
    pub(crate) fn assert_only_abandoned_is_gone(&self) {
        assert!(!self.abandoned.exists(), "{:?} is left", self.abandoned);
        for directory in &self.of_user {
            assert!(directory.join("node").exists(), "{directory:?} is gone");
        }
    }
}

/// A host that has its cache and its temporary directory in the test's directory. Each `number`
/// gets a relay of its own.
fn host(number: u32) -> peer::Result<Host> {
    let directory = priv_dir()?;
    let variables = [
        format!("XDG_CACHE_HOME={}", directory.display()),
        format!("TMPDIR={}", directory.display()),
        format!("RELAY={number}"),
    ];
    Ok(Host::command(("env", variables)))
}

#[peer_test]
async fn the_cache_evicts_only_its_own_unused_builds() -> peer::Result {
    installed("flock", "util-linux");
    let cache = priv_dir()?.join("peer");
    fs::create_dir(&cache)?;
    let old = OldDirectories::create(|id| build_dir(&cache, id))?;

    let first = ct_peer!({ on: host(1)? }).await?;
    old.assert_only_abandoned_is_gone();

    let in_use = turn_into_old_build(&first.call(folder, ()).await?)?;
    ct_peer!({ on: host(2)? }).await?;
    assert!(in_use.join("node").exists());
    Ok(())
}

#[remote]
fn relay_directory() -> PathBuf {
    let own_dir = std::env::current_dir().unwrap();
    own_dir.ancestors().nth(2).unwrap().to_owned()
}

#[peer_test]
async fn a_relay_removes_only_the_directories_of_dead_relays() -> peer::Result {
    let first = ct_peer!({ on: host(1)?, own_dir: true }).await?;
    let in_use = first.call(relay_directory, ()).await?;
    assert_eq!(in_use.parent(), Some(&*priv_dir()?.canonicalize()?));
    make_old(&in_use)?;
    let old = OldDirectories::create(|pid| in_use.with_file_name(format!("peer-relay-1-{pid}")))?;

    ct_peer!({ on: host(2)? }).await?;
    old.assert_only_abandoned_is_gone();
    assert!(in_use.join(mark_name(&in_use)).exists());
    Ok(())
}

/// Follows the common part of the guards. Its client ends, and a process that is no child of the
/// guard gets the client's pid.
const REUSED_PID: &str = r#"
sleep 1000 &
is_attached && echo "the client is attached"
kill $!
wait $!
sh -c 'echo $(($0 - 1)) >/proc/sys/kernel/ns_last_pid; sleep 1000 >/dev/null 2>&1 &' $!
kill -0 $! && echo "the pid is reused"
is_attached || echo "the stranger is not attached"
"#;

#[peer_test]
async fn a_guard_does_not_take_a_reused_pid_for_its_client() -> peer::Result {
    let guard = fs::read_to_string(root().join("peer-runtime/src/hosts/command/guard.sh"))?;

    // The first process of the namespace adopts the stranger, so it must not be the guard.
    let mut shell = in_pid_namespace(Path::new("sh"));
    shell.args(["-c", r#"sh -c "$0" sh none name token; exit"#]);
    run(shell.arg(guard + REUSED_PID)).says(&[
        "the client is attached",
        "the pid is reused",
        "the stranger is not attached",
    ]);
    Ok(())
}
