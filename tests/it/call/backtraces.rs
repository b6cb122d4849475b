//! Panics in a node: the message and the place arrive at once, and the backtrace when the test asks for it.

use std::panic::{set_hook, take_hook};
use std::time::Duration;

use peer::Call;
use peer::prelude::*;
use serde::de::DeserializeOwned;
use support::*;

/// Less time than a debug build needs to resolve the names of its first backtrace.
const AT_ONCE: Duration = Duration::from_millis(50);

/// The number of attempts. A busy machine may delay a few of them, but not all.
const NODES: usize = 20;

for_each_connection! {
    a_panic_is_answered_before_its_backtrace_is_read
    a_panic_is_printed_before_its_backtrace
    a_printed_backtrace_is_whole_when_its_node_has_stopped
    a_backtrace_outlives_its_node
    a_hook_of_the_program_keeps_place_and_backtrace
}

#[remote]
fn explode() {
    panic!("no quorum");
}

/// Panics on a thread that no call waits for.
#[remote]
fn explode_beside() {
    std::thread::spawn(explode);
}

/// On a busy machine a backtrace takes long, and delays the end of its node.
fn patient(connection: Connection) -> StartOptions {
    StartOptions::new().connection(connection).shutdown(Shutdown::HaltWithin(DEADLINE))
}

fn traced(connection: Connection) -> StartOptions {
    patient(connection).env([("RUST_BACKTRACE", "1")])
}

async fn a_panic_is_answered_before_its_backtrace_is_read(connection: Connection) -> peer::Result {
    is_answered_at_once(traced(connection), |peer| peer.call(explode, ())).await?;
    // A server with its own `main`.
    let missing = |peer: &Peer| peer.apply("server", "row", ("none",));
    is_answered_at_once::<String>(traced(connection).exec(server()), missing).await
}

async fn is_answered_at_once<R: DeserializeOwned>(
    options: StartOptions,
    panics: impl Fn(&Peer) -> Call<R>,
) -> peer::Result {
    for _ in 0..NODES {
        let peer = peer::start_link(options.clone()).await?;
        if panics(&peer).timeout(AT_ONCE).await.err().unwrap().is_panic() {
            return Ok(());
        }
        peer.kill().await?;
    }
    panic!("no panic was answered within {AT_ONCE:?}: {options}");
}

async fn a_panic_is_printed_before_its_backtrace(connection: Connection) -> peer::Result {
    for _ in 0..NODES {
        let peer = peer::start_link(traced(connection)).await?;
        peer.call(explode_beside, ()).await?;
        // Enough time to print a line. If it was too short, the next node is tried.
        tokio::time::timeout(AT_ONCE, printed(&peer, "no quorum")).await.ok();
        peer.kill().await?;
        let words = last_words(&peer).await;
        if words.contains("backtraces.rs:") && words.contains("no quorum") {
            return Ok(());
        }
    }
    panic!("no panic was printed within {AT_ONCE:?}");
}

async fn a_printed_backtrace_is_whole_when_its_node_has_stopped(connection: Connection) -> peer::Result {
    let peer = peer::start_link(traced(connection)).await?;
    peer.call(explode_beside, ()).await?;
    printed(&peer, "no quorum").await;
    peer.stop().await?;
    let words = last_words(&peer).await;
    assert!(words.contains("backtraces::explode"), "{words}");
    Ok(())
}

async fn a_backtrace_outlives_its_node(connection: Connection) -> peer::Result {
    let peer = peer::start_link(patient(connection)).await?;
    let error = peer.call(explode, ()).await.unwrap_err();
    peer.stop().await?;
    let backtrace = error.panic().unwrap().backtrace();
    assert!(backtrace.contains("backtraces::explode"), "{backtrace}");
    says(&error, &["no quorum", "remote backtrace:", "backtraces::explode"]);
    Ok(())
}

/// Sets a permanent panic hook, as `color_eyre::install` does.
#[remote]
fn install_a_hook() {
    set_hook(Box::new(|info| println!("a hook of its own: {}", info.payload().downcast_ref::<&str>().unwrap())));
}

#[remote]
fn restore_the_default_hook() {
    drop(take_hook());
}

async fn a_hook_of_the_program_keeps_place_and_backtrace(connection: Connection) -> peer::Result {
    let peer = ct_peer!({ connection: connection }).await?;
    let is_whole = async || {
        let error = peer.call(explode, ()).await.unwrap_err();
        let panic = error.panic().unwrap();
        assert!(panic.location().contains("backtraces.rs:") && panic.backtrace().contains("explode"), "{error}");
    };
    peer.call(install_a_hook, ()).await?;
    is_whole().await;
    printed(&peer, "a hook of its own: no quorum").await;
    assert!(!last_words(&peer).await.contains("panicked at"), "only the hook of the program prints");
    peer.call(restore_the_default_hook, ()).await?;
    is_whole().await;
    printed(&peer, "panicked at").await;
    Ok(())
}
