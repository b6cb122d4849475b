//! The way from a builder's steps to the server of one test, through the prepared data directories
//! of the run.

use std::path::PathBuf;
use std::sync::Arc;

use super::initdb::Data;
use super::process::Config;
use super::psql::Client;
use super::server::Server;
use super::steps::{self, Plan, SharedStep, Sharing, Step};
use super::tool::Attempt;
use super::{dump, name};
use crate::servers::error::{ErrorKind, Result, WithKind};
use crate::servers::launch::{Edits, is_in_test_network};

pub(super) async fn start(config: Config, steps: Vec<Step>, edits: &Edits) -> Result<Server> {
    let plan = Plan::new(steps, true);
    let data = data_for(&config, &plan).await?;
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
    if !is_complete {
        plan.finish(psql.clone()).await?;
        psql.sql("CHECKPOINT").await?;
    }
    Ok(Server::new(peer, psql))
}

async fn data_for(config: &Config, plan: &Plan) -> Result<Data> {
    // Without steps, all configurations share this start. With them, a wrong setting must not look
    // like a failed migration.
    let first = match plan.stages().next() {
        Some(_) => config.clone(),
        None => config.without_changes(),
    };
    let mut data = empty_data(first).await.with_kind(ErrorKind::Start)?;

    let mut sharing = Sharing {
        socket_directory: PathBuf::new(),
        key: name::hash(config),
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
        let make = |steps| migrated_data(config.clone(), data.clone(), steps);
        data = sharing.call(steps, make).await.with_kind(kind)?;
    }
    Ok(data)
}

#[crate::shared(crate = "crate")]
async fn socket_directory() -> Result<PathBuf> {
    Ok(crate::priv_dir()?)
}

/// Returns the directory of a stopped server that has the password of this run.
#[crate::shared(timetrap = "10m", crate = "crate")]
async fn empty_data(config: Config) -> Result<Data> {
    let (peer, psql, session) = config.start_empty(&["fsync=off"]).await?;
    drop(session);
    peer.stop().await?;
    Ok(Data {
        path: peer.priv_dir()?.join("data"),
        password: psql.url.password,
        lacks_versions: false,
    })
}

/// Returns the directory of a server that has run the steps on a copy of `source`, and has stopped.
#[crate::shared(timetrap = "10m", crate = "crate")]
async fn migrated_data(
    config: Config,
    source: Data,
    steps: Vec<SharedStep>,
) -> Result<Attempt<Data>> {
    let (peer, psql) = config
        .start(&source, &["fsync=off"], &Edits::default())
        .await?;
    let applied = steps::apply(steps, psql).await?;
    peer.stop().await?;

    let Attempt::Done(applied) = applied else {
        return Ok(Attempt::Abandoned);
    };
    Ok(Attempt::Done(Data {
        path: peer.priv_dir()?.join("data"),
        password: source.password,
        lacks_versions: source.lacks_versions || applied.lacks_versions,
    }))
}
