//! The requests of clients. Any member answers reads from its own data, and the leader runs all
//! other requests.

use std::sync::Arc;

use anyhow::bail;
use tracing::{info, warn};

use crate::server::Server;
use crate::store::{Entry, Store};
use crate::{backup, forward, leader, verify};

const LARGE_VALUE: usize = 512;

pub async fn run(server: &Arc<Server>, request: &str) -> anyhow::Result<String> {
    match request.splitn(3, ' ').collect::<Vec<_>>()[..] {
        ["get", key] => Ok(server
            .store
            .read()
            .unwrap()
            .get(key)
            .unwrap_or("nil")
            .to_owned()),
        ["count"] => Ok(server.store.read().unwrap().keys().len().to_string()),
        _ if !server.config.is_leader() => forward::to_leader(server, request).await,
        ["set", key, value] => write(server, key, Some(value)).await,
        ["put", key, value] => {
            warn!("the command `put` is deprecated, use `set`");
            write(server, key, Some(value)).await
        }
        ["del", key] => write(server, key, None).await,
        ["incr", key] => increment(server, key, None).await,
        ["incr", key, id] => increment(server, key, Some(id)).await,
        ["purge", prefix] => purge(server, prefix).await,
        ["verify"] => {
            let server = server.clone();
            Ok(
                tokio::task::spawn_blocking(move || verify::all(&server.store))
                    .await?
                    .to_string(),
            )
        }
        ["backup"] => Ok(tokio::task::spawn_blocking(backup::archive)
            .await??
            .len()
            .to_string()),
        _ => bail!("unknown command"),
    }
}

async fn write(server: &Server, key: &str, value: Option<&str>) -> anyhow::Result<String> {
    if let Some(value) = value.filter(|value| value.len() > LARGE_VALUE) {
        warn!(
            key,
            bytes = value.len(),
            "large value, this may slow down replication"
        );
    }
    let index = append(server, &mut server.store.write().unwrap(), key, value)?; // waits: reread
    leader::committed(server, index).await?;
    Ok("ok".to_owned())
}

/// Adds 1 to a counter, at most once for each request id.
async fn increment(server: &Server, key: &str, id: Option<&str>) -> anyhow::Result<String> {
    let (index, value) = {
        let (mut store, mut done) = (
            server.store.write().unwrap(),
            server.increments.lock().unwrap(),
        );
        if let Some(&result) = id.and_then(|id| done.get(id)) {
            result
        } else {
            let value = store.get(key).map_or(Ok(0), str::parse::<u64>)? + 1;
            let result = (
                append(server, &mut store, key, Some(&value.to_string()))?,
                value,
            );
            done.extend(id.map(|id| (id.to_owned(), result)));
            result
        }
    };
    leader::committed(server, index).await?;
    Ok(value.to_string())
}

async fn purge(server: &Server, prefix: &str) -> anyhow::Result<String> {
    let mut keys = server.store.read().unwrap().keys();
    keys.retain(|key| key.starts_with(prefix));
    info!(prefix, keys = keys.len(), "purging");
    for key in &keys {
        server.audit.record(format!("purged {key}")).await?;
        write(server, key, None).await?;
    }
    Ok(keys.len().to_string())
}

fn append(
    server: &Server,
    store: &mut Store,
    key: &str,
    value: Option<&str>,
) -> anyhow::Result<u64> {
    let index = store.index + 1;
    store.apply(Entry {
        index,
        key: key.to_owned(),
        value: value.map(str::to_owned),
    })?;
    server.stored.send_modify(|stored| stored[0] = index);
    Ok(index)
}
