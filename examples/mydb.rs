//! A server in Rust that Common Test starts as a peer. `examples/mydb/mydb_SUITE.erl` tests it.
#![expect(clippy::print_stdout, reason = "a server prints what it does")]

use std::collections::BTreeMap;
use std::sync::Mutex;

use peer_node::erlang::{Atom, Class, own_node, raise};
use peer_node::remote;

static ROWS: Mutex<BTreeMap<String, i64>> = Mutex::new(BTreeMap::new());

/// Erlang calls it as `mydb_admin:put(Key, Value)`. It returns the old value, or `undefined`.
#[remote(erlang = "mydb_admin")]
fn put(key: String, value: i64) -> Option<i64> {
    println!("{key} is {value}");
    ROWS.lock().expect("no call panics here").insert(key, value)
}

/// Throws `{no_row, Key}` if there is no such row.
#[remote(erlang = "mydb_admin")]
fn get(key: String) -> i64 {
    let row = ROWS.lock().expect("no call panics here").get(&key).copied();
    match row {
        Some(value) => value,
        None => raise(Class::Throw, &(Atom::new("no_row"), key)),
    }
}

/// Panics if `count` is 0.
#[remote(erlang = "mydb_admin")]
fn divide(key: String, count: i64) -> i64 {
    get(key) / count
}

/// Copies a row from another server of the cluster.
#[remote(erlang = "mydb_admin")]
async fn copy(from: String, key: String) -> peer_node::Result<i64> {
    let this_node = own_node().ok_or("this server is in no cluster")?;
    let value = this_node.call(&from, "mydb_admin", "get", &(&key,)).await?;
    put(key, value);
    Ok(value)
}

fn main() {
    let _node = peer_node::enter(); // does nothing unless a test started this process
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    println!("mydb serves {arguments:?}");
    loop {
        std::thread::park(); // a server would serve its clients here
    }
}
