//! Rust and Elixir in one cluster, tested together. A shop in Elixir sells items, and a ledger in
//! Rust keeps their stock. The example kills and restarts the shop.
//!
//! Run it with `cargo run --example mixed_cluster --features erlang`. It needs `elixir` in `PATH`,
//! and compiles `examples/mixed_cluster/shop.ex` itself.
#![expect(clippy::print_stdout, reason = "an example is read on a terminal")]

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use peer::erlang::{self, Atom, Erlang, NodeEvent};
use peer::prelude::*;

/// The time limit for an event, which normally takes milliseconds.
const DEADLINE: Duration = Duration::from_secs(10);

static STOCK: LazyLock<Mutex<BTreeMap<String, u32>>> =
    LazyLock::new(|| Mutex::new([("tea".to_owned(), 10)].into()));

fn lock_stock() -> MutexGuard<'static, BTreeMap<String, u32>> {
    STOCK.lock().unwrap_or_else(PoisonError::into_inner)
}

/// How many of an item there are. The shop calls `:ledger.stock("tea")` on this node.
#[remote(erlang = "ledger")]
fn stock(item: String) -> u32 {
    let left = lock_stock().get(&item).copied().unwrap_or(0);
    println!("  ledger: {left} {item} in stock");
    left
}

/// Takes sold items out of the stock. The shop calls `:ledger.record("tea", 3)`.
#[remote(erlang = "ledger")]
fn record(item: String, sold: u32) {
    println!("  ledger: {sold} {item} sold");
    *lock_stock().entry(item).or_default() -= sold;
}

#[tokio::main]
async fn main() -> peer::Result {
    // This process becomes a node of the cluster. Other nodes can call `stock` and `record`.
    let ledger = erlang::node().start().await?;
    println!("the ledger is this process: {}", ledger.name().as_str());

    let ebin = compile_shop().await?;
    let application = Erlang::new()
        .elixir()
        .pa(ebin)
        // This sets the key `ledger` in the configuration of the application `shop`.
        .flags(["-shop", "ledger", &ledger.name().to_string()])
        .app("shop")
        .cluster(&ledger);
    let shop = ct_peer!({ name: peer::random_name("shop"), erlang: application }).await?;
    let name: Atom = shop.apply("erlang", "node", ()).await?;
    println!("the shop runs Elixir:       {}", name.as_str());

    ledger.connect(name.as_str()).await?;
    let mut events = ledger.monitor_node(name.as_str());

    println!("order 3 tea");
    let left: Result<u32, Atom> = shop.apply("Shop", "order", ("tea", 3)).await?;
    assert_eq!(left, Ok(7));

    println!("kill the shop");
    shop.kill().await?;
    let NodeEvent::Down { reason, .. } = events.next(DEADLINE).await? else {
        panic!("the shop connected again")
    };
    println!("  ledger: the shop is down: {reason}");

    println!("restart the shop, and order 8 tea");
    shop.restart().await?;
    let left: Result<u32, Atom> = shop.apply("Shop", "order", ("tea", 8)).await?;
    assert_eq!(left, Err(Atom::new("sold_out")));
    println!("  shop: sold out");

    shop.stop().await?;
    ledger.stop().await;
    Ok(())
}

/// Compiles the application. Returns its directory, which is removed when this program ends.
async fn compile_shop() -> peer::Result<PathBuf> {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/mixed_cluster");
    let ebin = peer::priv_dir()?;
    let mut elixirc = Command::new("elixirc");
    elixirc.arg("-o").arg(&ebin);
    elixirc.arg(format!("{source}/shop.ex"));
    peer::run(elixirc).await?;

    std::fs::copy(format!("{source}/shop.app"), ebin.join("shop.app"))?;
    Ok(ebin)
}
