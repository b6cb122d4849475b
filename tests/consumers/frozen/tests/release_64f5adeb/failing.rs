//! The tests that left the files in `stored/bundles`. Those files contain these lines and their numbers: do not edit.

use std::future::Future;
use std::io::Read;
use std::net::{TcpListener, TcpStream};
use std::pin::Pin;
use std::task::{Context, Waker};

use peer::prelude::*;

/// A name must be unique on this machine.
fn own(name: &str) -> String {
    format!("{name}-{}", std::process::id())
}

#[remote]
fn greet() {
    println!("hello from the node");
}

#[remote]
fn meet() {
    barrier("meeting").parties(2).wait().unwrap();
}

#[remote]
fn break_down() {
    panic!("the node broke down");
}

#[remote]
fn give_up() {
    peer::node::halt(3)
}

#[peer_test(retries = 1)]
#[ignore = "other tests run it"]
async fn crash() -> peer::Result {
    let (alpha, beta) = (ct_peer!({ name: own("alpha") }).await?, ct_peer!({ name: own("beta"), args: ["-v"] }).await?);
    peer::comment("a comment");
    std::fs::write(priv_dir()?.join("evidence.txt"), "evidence")?;
    alpha.call(greet, ()).await?;
    alpha.wait_for_line("hello").await?;
    alpha.cast(meet, ());
    barrier("meeting").parties(2).await?;
    alpha.kill().await?;
    alpha.restart().await?;
    alpha.call(break_down, ()).await.unwrap_err();
    alpha.wait_for_line("the node broke down").await?;
    Ok(beta.call(give_up, ()).await?)
}

#[cfg(feature = "faults")]
#[peer_test]
#[ignore = "other tests run it"]
async fn history() -> peer::Result {
    use std::future::{pending, ready};

    let nodes = [ct_peer!({ name: own("alpha") }).await?];
    let history = peer::history::History::<peer::history::Registers<u64>>::new();
    history.client(0).write("x", 1, ready(Ok::<_, String>(()))).await;
    let nemesis = peer::nemesis::Nemesis::new(&nodes).schedule("peer schedule 1\npause 0 for 1ms\nend");
    nemesis.run(Duration::ZERO, pending()).await?;
    history.client(1).read("x", ready(Ok::<_, String>(None))).await;
    history.check().await
}

/// The origin learns of the arrival at the barrier before it receives the message.
#[remote]
fn wait_for_ever() {
    let mut never = barrier("never").parties(2);
    begin(&mut never);
    peer::node::origin().unwrap().send("waiting", ());
    never.wait().ok();
}

#[remote]
fn abort(port: u16) {
    let _connection = TcpStream::connect(("127.0.0.1", port)).unwrap();
    std::thread::spawn(break_down).join().unwrap_err();
    std::process::abort()
}

fn begin(future: &mut (impl Future + Unpin)) {
    assert!(Pin::new(future).poll(&mut Context::from_waker(Waker::noop())).is_pending());
}

#[peer_test]
#[ignore = "other tests run it"]
async fn first_cause() -> peer::Result {
    let (alpha, beta) = (ct_peer!({ name: own("alpha") }).await?, ct_peer!({ name: own("beta") }).await?);
    let mut call = alpha.call(wait_for_ever, ());
    begin(&mut call);
    mailbox::<()>("waiting").recv().await?;
    // The test sees only that a connection closes. A crash that it had observed would not be the first cause.
    let listener = TcpListener::bind("127.0.0.1:0")?;
    beta.cast(abort, (listener.local_addr()?.port(),));
    listener.accept()?.0.read_to_end(&mut Vec::new())?;
    panic!("the test saw no reply");
}
