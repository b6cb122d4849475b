//! PostgreSQL: the databases of tests, their migrations and owners, and their part in reports.

mod crashes;
mod data_migrations;
mod dumps;
mod existing;
pub(super) mod initdb_cache;
mod migration_files;
mod options;
mod owners;
mod reclaim;
mod reports;
mod roles;
mod templates;
mod tool_results;
mod tools;
mod two_files;
mod under_libtest;
mod versions;

use peer::servers::Server;
use support::Ran;
use support::databases::postgres;

/// Starts a server that a subject can use through `PEER_POSTGRES_URL`.
async fn start_existing_server() -> peer::Result<Server> {
    Ok(postgres().setting("fsync", "off").start().await?)
}

/// The URL with which `user` logs in. It has `password` as it is, without further escapes.
fn url_of(server: &Server, user: &str, password: &str) -> String {
    format!(
        "postgres://{user}:{password}@127.0.0.1:{}",
        server.port("db")
    )
}

/// Asserts that `peer` has printed no note in a run.
#[track_caller]
fn assert_no_note(ran: &Ran) {
    let text = ran.text();
    assert!(!text.contains("peer: "), "{text}");
}
