//! The start options of the servers, and waits for their clusters.

use std::io;

use everyday::redis::Redis;
use everyday::tally::ask;
use peer::Member;
use peer::prelude::*;

pub const TALLY: &str = env!("CARGO_BIN_EXE_tally");
pub const REDIS_READY: &str = "Ready to accept";
pub const NATS_READY: &str = "Server is ready";

/// How long a test waits for replication.
pub const PATIENCE: Duration = Duration::from_secs(4);

pub fn db(node: &Peer) -> u16 {
    node.port("db")
}

pub fn tally(node: &Member) -> Vec<String> {
    [node.rank().to_string()]
        .into_iter()
        .chain(node.all().map(|one| one.port("db").to_string()))
        .collect()
}

/// The variable that switches a bug of `tally` on.
pub fn bug(name: &'static str) -> [(&'static str, &'static str); 1] {
    [("TALLY_BUG", if crate::HAS_BUGS { name } else { "none" })]
}

/// Succeeds if this member of `tally` has this number of keys.
pub async fn has_keys(node: &Peer, expected: usize) -> io::Result<()> {
    match ask(db(node), "count").await? {
        count if count == expected.to_string() => Ok(()),
        count => Err(io::Error::other(format!(
            "it has {count} of {expected} keys"
        ))),
    }
}

/// The first node is the primary, and the others are its replicas.
pub fn redis(node: &Member, settings: &str) -> Vec<String> {
    let mut line = format!(
        "--bind 127.0.0.1 --port {} --save 1 1 --repl-diskless-sync-delay 0",
        node.port("db")
    );
    if let Some(primary) = node.all().next().filter(|_| node.rank() > 0) {
        line += &format!(" --replicaof 127.0.0.1 {}", primary.port("db"));
    }
    words(&format!("{line} {settings}"))
}

/// Succeeds if this number of replicas receive the changes of `primary`.
pub async fn has_replicas(mut primary: Redis, expected: usize) -> io::Result<()> {
    primary.run(&["INCR", "probes"]).await?;
    match primary.run(&["WAIT", &expected.to_string(), "200"]).await? {
        count if count == expected.to_string() => Ok(()),
        count => Err(io::Error::other(format!(
            "it has {count} of {expected} replicas"
        ))),
    }
}

pub fn nats(node: &Member, cluster: &str) -> Vec<String> {
    let url = |one: &Member| format!("nats://127.0.0.1:{}", one.port("route"));
    let routes: Vec<_> = node
        .all()
        .filter(|one| one.rank() != node.rank())
        .map(|one| url(&one))
        .collect();
    let (port, own, routes) = (node.port("db"), url(node), routes.join(","));
    words(&format!(
        "--addr 127.0.0.1 --port {port} --cluster_name {cluster} --cluster {own} --routes {routes}"
    ))
}

fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}
