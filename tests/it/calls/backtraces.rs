//! Panics in a node: the message and the place arrive at once, and the backtrace when the test asks
//! for it.

use std::fs;
use std::panic::{set_hook, take_hook};
use std::path::{Path, PathBuf};

use peer::Call;
use peer::prelude::*;
use serde::de::DeserializeOwned;
use support::*;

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
    StartOptions::new()
        .connection(connection)
        .shutdown(Shutdown::HaltWithin(DEADLINE))
}

fn traced(connection: Connection) -> StartOptions {
    patient(connection).env([("RUST_BACKTRACE", "1")])
}

/// An executable that cannot resolve the names of a backtrace until the test allows it.
///
/// Before the standard library resolves the first name, it opens `<executable>.dwp` for split debug
/// information. Here that file is a fifo, so the open blocks.
struct Gated {
    executable: PathBuf,
    gate: Fifo,
}

impl Gated {
    fn new(original: &Path) -> std::io::Result<Self> {
        let mut gate = Fifo::new();
        let executable = gate.0.clone();
        gate.0.as_mut_os_string().push(".dwp");
        fs::rename(&executable, &gate.0)?;
        fs::hard_link(original, &executable)
            .unwrap_or_else(|_| copy_program(original, &executable));
        Ok(Self { executable, gate })
    }

    /// Fails unless the node is blocked at the gate or arrives there, which proves that it has
    /// resolved no name yet.
    async fn is_still_resolving(&self, peer: &Peer) -> peer::Result {
        self.gate.open().await;
        Ok(peer.kill().await?)
    }
}

impl Drop for Gated {
    fn drop(&mut self) {
        // A file that cannot be removed does not fail the test.
        let _ = fs::remove_file(&self.executable);
    }
}

async fn a_panic_is_answered_before_its_backtrace_is_read(connection: Connection) -> peer::Result {
    is_answered_first(connection, &std::env::current_exe()?, |peer| {
        peer.call(explode, ())
    })
    .await?;
    // A server with its own `main`.
    is_answered_first::<String>(connection, &server(), |peer| {
        peer.apply("server", "row", ("none",))
    })
    .await
}

async fn is_answered_first<R: DeserializeOwned>(
    connection: Connection,
    executable: &Path,
    panics: impl Fn(&Peer) -> Call<R>,
) -> peer::Result {
    let gated = Gated::new(executable)?;
    let peer = peer::start_link(traced(connection).exec(gated.executable.clone())).await?;
    let error = panics(&peer).timeout(DEADLINE).await.err().unwrap();
    assert!(error.is_panic(), "{error}");
    gated.is_still_resolving(&peer).await
}

async fn a_panic_is_printed_before_its_backtrace(connection: Connection) -> peer::Result {
    let gated = Gated::new(&std::env::current_exe()?)?;
    let peer = peer::start_link(traced(connection).exec(gated.executable.clone())).await?;
    peer.call(explode_beside, ()).await?;
    printed(&peer, "no quorum").await;
    says(
        last_words(&peer).await,
        &["panicked at tests/it/call/backtraces.rs:"],
    );
    gated.is_still_resolving(&peer).await
}

async fn a_printed_backtrace_is_whole_when_its_node_has_stopped(
    connection: Connection,
) -> peer::Result {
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
    says(&error, &["no quorum", "backtraces::explode"]);
    Ok(())
}

/// Sets a permanent panic hook, as `color_eyre::install` does.
#[remote]
fn install_a_hook() {
    set_hook(Box::new(|info| {
        println!(
            "a hook of its own: {}",
            info.payload().downcast_ref::<&str>().unwrap()
        )
    }));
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
        assert!(
            panic.location().contains("backtraces.rs:") && panic.backtrace().contains("explode"),
            "{error}"
        );
    };
    peer.call(install_a_hook, ()).await?;
    is_whole().await;
    printed(&peer, "a hook of its own: no quorum").await;
    assert!(
        !last_words(&peer).await.contains("panicked at"),
        "only the hook of the program prints"
    );
    peer.call(restore_the_default_hook, ()).await?;
    is_whole().await;
    printed(&peer, "panicked at").await;
    Ok(())
}
