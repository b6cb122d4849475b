//! PostgreSQL's isolation levels. `NEMESIS_SECONDS=600` makes the test with faults longer.

mod client;

use std::path::PathBuf;

use peer::history::{Client, History, Isolation, Lists, Step, Workload};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;

use crate::{DEADLINE, SECOND, cached, find, installed};

/// Debian installs each version in a folder of its own, outside of `PATH`.
fn debian() -> PathBuf {
    let versions = std::fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten()
        .flatten();
    let newest = versions
        .map(|version| version.path().join("bin/postgres"))
        .filter(|path| path.is_file())
        .max();
    installed(newest.unwrap_or("/usr/lib/postgresql/*/bin/postgres".into()))
}

/// PostgreSQL refuses to run as root. In a network, it starts for every user.
async fn start(postgres: PathBuf, level: &str) -> peer::Result<Peer> {
    let script = r#"[ -d data ] || "${0%/*}/initdb" --no-sync -U postgres --locale=C -A trust data || exit
        echo 'host all all all trust' >data/pg_hba.conf
        exec "$0" -D data -h '*' -k '' --dynamic_shared_memory_type=mmap --default_transaction_isolation="$1""#;
    let options = StartOptions::new()
        .program(("sh", ["-c", script]))
        .arg(postgres)
        .arg(level)
        .disk(true);
    let options = options
        .ready(Ready::Line("ready to accept"))
        .wait_boot(WaitBoot::For(DEADLINE));
    let server = ct_peer!(options.shutdown(Shutdown::Signal(Signal::Int, DEADLINE))).await?;
    client::create_table(&server).await?;
    server.disk().sync().await?;
    Ok(server)
}

/// A quarter of the transactions are slow, so that several others begin and commit during each.
fn workload(
    history: &History<Lists>,
    server: &Peer,
) -> Workload<Lists, impl Future<Output = peer::Result>> {
    let round = async move |client: Client<Lists>, idle: &mut _| {
        let steps = client.steps(2..=4);
        let pause = Duration::from_millis([0, 0, 0, 10][client.random(4)]);
        client
            .transact(&steps, client::transact(server, idle, &steps, pause))
            .await;
    };
    history.clients_with(16, |_| None, round)
}

#[peer_test(network, timetrap = "5m")]
async fn repeatable_read_allows_write_skew() -> peer::Result {
    let server = start(debian(), "repeatable read").await?;
    let history = History::<Lists>::new().isolation(Isolation::Serializable);
    find("G2-item", &history, async || {
        workload(&history, &server).lasting(SECOND).await
    })
    .await?;
    history.isolation(Isolation::Snapshot).check().await
}

#[peer_test(network, timetrap = "5m")]
async fn serializable_prevents_write_skew() -> peer::Result {
    let server = start(debian(), "serializable").await?;
    let history = History::<Lists>::new().isolation(Isolation::Serializable);
    workload(&history, &server).lasting(5 * SECOND).await?;
    history.check().await
}

/// The bug needs a row that one transaction inserts and a second updates, while a third cannot see
/// it yet.
fn fresh_keys() -> History<Lists> {
    History::new()
        .isolation(Isolation::Serializable)
        .successes_per_key(1)
        .interval(Duration::ZERO)
}

#[peer_test(network, timetrap = "10m")]
async fn version_12_3_is_not_serializable() -> peer::Result {
    let server = start(
        installed(cached("peer-postgresql-12.3/bin/postgres")),
        "serializable",
    )
    .await?;
    let history = fresh_keys();
    find("G2-item", &history, async || {
        workload(&history, &server).lasting(SECOND).await
    })
    .await
}

#[peer_test(network, timetrap = "5m")]
async fn a_later_version_is_serializable() -> peer::Result {
    let server = start(debian(), "serializable").await?;
    let history = fresh_keys();
    workload(&history, &server).lasting(30 * SECOND).await?;
    history.check().await
}

#[peer_test(network, timetrap = "60m")]
async fn faults_leave_it_serializable() -> peer::Result {
    let seconds = std::env::var("NEMESIS_SECONDS").map_or(Ok(10), |seconds| seconds.parse())?;
    let server = start(debian(), "serializable").await?;
    let history = History::<Lists>::new().isolation(Isolation::Serializable);
    Nemesis::new(std::slice::from_ref(&server))
        .faults([Fault::kill(), Fault::pause(), Fault::power_off()])
        .run(seconds * SECOND, workload(&history, &server))
        .await?;
    let read = async |client: Client<Lists>, key: &str, idle: &mut _| {
        let steps = [Step::Read(key.to_owned())];
        client
            .transact(
                &steps,
                client::transact(&server, idle, &steps, Duration::ZERO),
            )
            .await
    };
    history.finally_with(1, |_| None, read).await?;
    println!("{} transactions", history.operations().len());
    history.check().await
}
