//! Prepares the directories of the options `own_tmp` and `user`.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use peer_base::util::io_thread;
use peer_node::diag::error::{Error, ErrorKind, FailedOperation};

use crate::os::{UserCredentials, processes, untrusted_tree};
use crate::process::client::{self, SpawnRequest};
use crate::resources::ScopeResources;
use crate::state::handle::LaunchSpec;

/// Creates the directory of the peer `name` if it is missing, and moves it to where another user
/// can reach it.
pub async fn move_to_scope_temp_dir(
    name: &str,
    resources: Arc<ScopeResources>,
) -> Result<(), Error> {
    let annex = &resources.priv_dir.temp_dir;
    client::remove_at_exit(annex.planned_path().to_owned()).await;
    annex
        .move_peer_dir_in(&resources.priv_dir.create_peer_dir_entry(name)?)
        .map_err(|error| directory_error("user", annex.planned_path(), &error))
}

pub(super) async fn create_own_tmp(resources: Arc<ScopeResources>) -> Result<PathBuf, Error> {
    let annex = &resources.priv_dir.temp_dir;
    client::remove_at_exit(annex.planned_path().to_owned()).await;
    annex
        .create_peer_tmp()
        .map_err(|error| directory_error("own_tmp", annex.planned_path(), &error))
}

/// Gives the directories to the peer's user. Call it before each spawn, while the peer's name is
/// reserved.
pub(super) async fn chown_to_peer_user(
    LaunchSpec {
        options, owner, id, ..
    }: &LaunchSpec,
) -> Result<(), Error> {
    if options.given.own_tmp || options.account.is_some() {
        // The keeper of the first start may have been replaced.
        client::remove_at_exit(
            owner
                .owned_resources()
                .priv_dir
                .temp_dir
                .planned_path()
                .to_owned(),
        )
        .await;
    }
    let Some(user) = options.credentials() else {
        return Ok(());
    };
    for directory in [owner.make_dir(&id.name)?]
        .into_iter()
        .chain(options.tmp_dir.clone())
    {
        let (path, user) = (directory.clone(), user.clone());
        let done = io_thread::handle()
            .spawn_blocking(move || untrusted_tree::chown_tree(&path, &user))
            .await;
        done.map_err(io::Error::other)
            .and_then(|done| done)
            .map_err(|error| directory_error("user", &directory, &error))?;
    }
    Ok(())
}

fn directory_error(option: &str, directory: &Path, error: &io::Error) -> Error {
    let what = format!(
        "cannot prepare `{}` for the option `{option}`: {error}",
        directory.display()
    );
    Error::new(ErrorKind::Io, FailedOperation::Start, what)
}

/// Says which directory above the program its user cannot enter, if any.
pub(super) fn describe_inaccessible_ancestor(request: &SpawnRequest) -> Option<String> {
    let user = request
        .user
        .as_ref()
        .filter(|user| user.uid != 0 && request.program != processes::own_executable())?;
    let is_name = request.program.parent() == Some(Path::new(""));
    let search = request
        .effective_variable("PATH", std::env::var_os("PATH"))
        .filter(|_| is_name)
        .unwrap_or_default();
    let programs = std::env::split_paths(&search)
        .filter_map(|it| it.join(&request.program).canonicalize().ok());
    let closed = programs.map(|program| {
        program
            .ancestors()
            .skip(1)
            .filter(|it| is_inaccessible(it, user))
            .last()
            .map(Path::to_owned)
    });
    // The search prefers a program that the user can reach.
    let closed: Vec<_> = closed.collect::<Option<_>>()?;
    Some(format!(
        "the peer's `user` cannot enter `{}`",
        closed.first()?.display()
    ))
}

fn is_inaccessible(directory: &Path, user: &UserCredentials) -> bool {
    directory.metadata().is_ok_and(|found| {
        let is_member = found.gid() == user.gid || user.groups.contains(&found.gid());
        let permission = match (found.uid() == user.uid, is_member) {
            (true, _) => 0o100,
            (false, true) => 0o010,
            (false, false) => 0o001,
        };
        found.mode() & permission == 0
    })
}
