//! The final stop: its order, and the kill after its time limit.

use std::path::Path;

use peer::prelude::*;
use support::{DEADLINE, driven, run};

use crate::servers::sh;
use crate::strict::is_silent;

/// A server that runs `at_stop` in `directory`, and exits with its status.
fn server(directory: &Path, at_stop: &str) -> StartOptions {
    let options = sh(&format!(
        "trap '{at_stop}; exit $?' TERM; echo up; while :; do sleep 0.01; done"
    ));
    options
        .current_dir(directory)
        .ready(Ready::Line("up"))
        .shutdown(Shutdown::HaltWithin(DEADLINE))
}

/// Each server fails, or never ends, unless it is stopped in its turn.
#[peer_test(strict)]
async fn peers_stop_in_reverse_order_and_joined_ones_together() -> peer::Result {
    let directory = priv_dir()?;
    let meets =
        |own, other| format!("test -e client && touch {own} && until test -e {other}; do :; done");
    let database = ct_peer!(server(&directory, "test -e left && test -e right")).await?;
    let [left, right] = [meets("left", "right"), meets("right", "left")]
        .map(|it| ct_peer!(server(&directory, &it)));
    tokio::try_join!(left, right)?;
    ct_peer!(server(&directory, "touch client")).await?;
    // A restart keeps the place of a peer.
    database.kill().await?;
    Ok(database.restart().await?)
}

#[peer_test(strict)]
#[ignore = "other tests run it"]
async fn deaf() -> peer::Result {
    let options = sh("trap '' TERM; echo up; exec sleep 1000").ready(Ready::Line("up"));
    let is_chosen = std::env::var_os("CHOSEN").is_some();
    ct_peer!(if is_chosen {
        options.shutdown(Shutdown::default())
    } else {
        options
    })
    .await?;
    Ok(())
}

#[peer_test]
fn the_kill_after_the_final_stop_warns_only_if_the_test_chose_a_shutdown() {
    is_silent(&run(&mut driven!("deaf")));
    run(driven!("deaf").env("CHOSEN", "1"))
        .failed()
        .says(&["SIGKILL"]);
}
