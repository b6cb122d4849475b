//! The way from a builder's steps to the server of one test, through the prepared data directories
//! of the run.

use std::path::PathBuf;
use std::sync::Arc;

use super::initdb::Data;
use super::process::Config;
use super::psql::{Client, Logins};
use super::server::Server;
use super::steps::{self, Plan, SharedStep, Sharing, Step};
use super::tool::Attempt;
use super::{dump, name, owner, policies};
use crate::servers::error::{ErrorKind, Result, WithKind, print_note, print_note_once};
use crate::servers::launch::{Edits, is_in_test_network};

pub(super) async fn start(
    config: Config,
    owner: Option<String>,
    steps: Vec<Step>,
    edits: &Edits,
) -> Result<Server> {
    let plan = Plan::new(steps, true);
    let data = data_for(&config, owner.as_ref(), &plan).await?;
    let (peer, psql) = config.start(&data, &[], edits).await?;

    let is_complete = plan.for_each_test.is_empty();
    // Only the threads of a test can reach its network.
    if !psql.url.host.parse().is_ok_and(is_in_test_network) {
        let name = name::of_test(&crate::test_name());
        dump::on_failure(
            psql.clone(),
            &name,
            data.lacks_versions && is_complete,
            Arc::default(),
            None,
        );
    }

    let logins = Logins {
        superuser: psql,
        owner,
    };
    if !is_complete {
        plan.finish(logins.clone()).await?;
        logins.superuser.sql("CHECKPOINT").await?;
        if let Some(note) = policies::note_if_bypassed(&logins.of_test()).await {
            print_note_once(&note);
        }
    }
    Ok(Server::new(peer, logins))
}

async fn data_for(config: &Config, owner: Option<&String>, plan: &Plan) -> Result<Data> {
    // Without steps, all configurations share this start. With them, a wrong setting must not look
    // like a failed migration.
    let first = match plan.stages().next() {
        Some(_) => config.clone(),
        None => config.without_changes(),
    };
    let empty = empty_data(first, owner.cloned()).await;
    let mut data = empty.with_kind(ErrorKind::Start)?;

    let mut sharing = Sharing {
        socket_directory: PathBuf::new(),
        key: name::hash((config, owner)),
        client: Client {
            program: config.installation.directory.join("psql"),
            version: config.installation.version,
            is_existing: false,
        },
    };
    if plan.shares_a_tool() {
        sharing.socket_directory = socket_directory().await?;
    }
    for (steps, kind) in plan.stages() {
        let make = |steps| migrated_data(config.clone(), owner.cloned(), data.clone(), steps);
        data = sharing.call(steps, make).await.with_kind(kind)?;
    }
    Ok(data)
}

#[crate::shared(crate = "crate")]
async fn socket_directory() -> Result<PathBuf> {
    Ok(crate::priv_dir()?)
}

/// Returns the directory of a stopped server that has the password of this run, and the role
/// `owner`.
#[crate::shared(timetrap = "10m", crate = "crate")]
async fn empty_data(config: Config, owner: Option<String>) -> Result<Data> {
    let (peer, psql, session) = config.start_empty(&["fsync=off"]).await?;
    drop(session);
    if let Some(role) = &owner {
        owner::provide_on_own_server(&psql, role).await?;
    }
    peer.stop().await?;
    Ok(Data {
        path: peer.priv_dir()?.join("data"),
        password: psql.url.password,
        lacks_versions: false,
        policy_note: None,
    })
}

/// Returns the directory of a server that has run the steps on a copy of `source`, and has stopped.
#[crate::shared(timetrap = "10m", crate = "crate")]
async fn migrated_data(
    config: Config,
    owner: Option<String>,
    source: Data,
    steps: Vec<SharedStep>,
) -> Result<Attempt<Data>> {
    let (peer, psql) = config
        .start(&source, &["fsync=off"], &Edits::default())
        .await?;
    let logins = Logins {
        superuser: psql,
        owner,
    };
    let applied = steps::apply(steps, logins.clone()).await?;
    let policy_note = policies::note_if_bypassed(&logins.of_test()).await;
    peer.stop().await?;

    let Attempt::Done(applied) = applied else {
        return Ok(Attempt::Abandoned);
    };
    if let Some(note) = &policy_note
        && policy_note != source.policy_note
    {
        print_note(note);
    }
    Ok(Attempt::Done(Data {
        path: peer.priv_dir()?.join("data"),
        password: source.password,
        lacks_versions: source.lacks_versions || applied.lacks_versions,
        policy_note,
    }))
}
