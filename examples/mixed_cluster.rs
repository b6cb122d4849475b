//! Rust and Elixir in one cluster, tested together: a shop in Elixir sells what a ledger in Rust
//! has. The shop is killed.
//!
//! Run it with `cargo run --example mixed_cluster --features erlang`. It needs `elixir` in `PATH`,
//! and compiles `examples/mixed_cluster/shop.ex` itself.
#![expect(clippy::print_stdout, reason = "an example is read on a terminal")]

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::Duration;

use peer::erlang::{self, Atom, Erlang, NodeEvent};
use peer::prelude::*;

/// The time-out for everything that takes milliseconds here.
const PATIENCE: Duration = Duration::from_secs(10);

static STOCK: LazyLock<Mutex<BTreeMap<String, u32>>> =
    LazyLock::new(|| Mutex::new([("tea".to_owned(), 10)].into()));

/// How many of an item there are. The shop calls `:ledger.stock("tea")` on this node.
#[remote(erlang = "ledger")]
fn stock(item: String) -> u32 {
    let left = STOCK
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .get(&item)
        .copied()
        .unwrap_or(0);
    println!("  ledger: {left} {item} in stock");
    left
}

#[remote(erlang = "ledger")]
fn record(item: String, sold: u32) {
    println!("  ledger: {sold} {item} sold");
    *STOCK
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .entry(item)
        .or_default() -= sold;
}

#[tokio::main]
async fn main() -> peer::Result {
    // This process becomes a node of the cluster. Other nodes can call its `#[remote]` functions.
    let ledger = erlang::node().start().await?;
    println!("the ledger is this process: {}", ledger.name().as_str());

    let application = Erlang::new()
        .elixir()
        .pa(compile().await?)
        // the configuration of the application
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
    let NodeEvent::Down { reason, .. } = events.next(PATIENCE).await? else {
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
async fn compile() -> peer::Result<PathBuf> {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/mixed_cluster");
    let ebin = peer::priv_dir()?;
    let elixirc =
        ct_peer!({ program: "elixirc", args: ["-o", &ebin, &format!("{source}/shop.ex")] }).await?;
    assert_eq!(
        elixirc.gone().await,
        Reason::Exited(0),
        "{:?}",
        elixirc.output()
    );
    std::fs::copy(format!("{source}/shop.app"), ebin.join("shop.app"))?;
    Ok(ebin)
}
