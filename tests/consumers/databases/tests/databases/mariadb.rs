//! MariaDB's repeatable read lets a transaction update a row that has changed since its snapshot.

mod client;

use peer::history::{Client, History, Isolation, Lists};
use peer::prelude::*;

use crate::{DEADLINE, SECOND, find, installed};

async fn start(setting: &str) -> peer::Result<Peer> {
    let common =
        "--no-defaults --datadir=. --socket=socket --skip-grant-tables --skip-name-resolve";
    let args = common
        .split(' ')
        .chain(["--transaction-isolation=REPEATABLE-READ", setting]);
    let options = StartOptions::new()
        .program(installed("/usr/sbin/mariadbd"))
        .args(args)
        .own_dir(true);
    let options = options
        .ready(Ready::Line("ready for connections"))
        .wait_boot(WaitBoot::For(DEADLINE));
    let server = ct_peer!(options).await?;
    client::create_table(&server).await?;
    Ok(server)
}

async fn run(history: &History<Lists>, server: &Peer, duration: Duration) -> peer::Result {
    let round = async |client: Client<Lists>, idle: &mut _| {
        let steps = client.steps(1..=4);
        client
            .transact(&steps, client::transact(server, idle, &steps))
            .await;
    };
    history
        .clients_with(8, |_| None, round)
        .lasting(duration)
        .await
}

#[peer_test(network, timetrap = "5m")]
async fn repeatable_read_loses_updates() -> peer::Result {
    let server = start("--innodb-snapshot-isolation=OFF").await?;
    let history = History::<Lists>::new().isolation(Isolation::Snapshot);
    find("lost update", &history, async || {
        run(&history, &server, SECOND).await
    })
    .await
}

#[peer_test(network, timetrap = "5m")]
async fn snapshot_isolation_loses_none() -> peer::Result {
    let server = start("--innodb-snapshot-isolation=ON").await?;
    let history = History::<Lists>::new().isolation(Isolation::Snapshot);
    run(&history, &server, 5 * SECOND).await?;
    history.check().await
}
