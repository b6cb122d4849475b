//! Stop hooks: their order, `halt`, which skips them, and calls while they run.

use std::io::Read;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::time::Duration;

use peer::prelude::*;
use support::nodes::never_return;
use support::{CONNECTIONS, gone, last_words, says, sent, soon};

/// Adds stop hooks that send their names, and one that panics.
#[remote]
fn add_hooks(names: peer::Address<String>) {
    for name in ["first", "second"] {
        let names = names.clone();
        peer::node::on_stop(move || names.send(name.to_owned()));
    }
    peer::node::on_stop(|| panic!("a hook that panics"));
    peer::node::on_stop(move || {
        names.send("last".to_owned());
        // A hook may add another hook.
        peer::node::on_stop(move || names.send("added".to_owned()));
    });
}

#[peer_test]
async fn stop_hooks_run_last_one_first() -> peer::Result {
    for connection in CONNECTIONS {
        let shutdown = Shutdown::Graceful(Duration::from_secs(10));
        let peer = ct_peer!({ connection: connection, shutdown: shutdown }).await?;
        let names = mailbox::<String>("names");
        peer.call(add_hooks, (names.address(),)).await?;

        peer.stop().await?;
        for expected in ["last", "added", "second", "first"] {
            assert_eq!(names.recv().await?, expected);
        }
        says(last_words(&peer).await, &["a hook that panics"]);
        assert_eq!(peer.exit_status().unwrap().code(), Some(101));
    }
    Ok(())
}

#[remote]
fn add_hook_and_halt(status: i32) {
    println!("halting with {status}");
    peer::node::on_stop(|| println!("a stop hook"));
    peer::node::halt(status);
}

#[peer_test]
async fn a_node_halts_with_its_status() -> peer::Result {
    for connection in CONNECTIONS {
        for status in [0, 1, 3, 255] {
            let peer = ct_peer!({ connection: connection }).await?;
            let error = peer.call(add_hook_and_halt, (status,)).await.unwrap_err();

            let reason = Reason::Exited(status);
            assert_eq!(error.down_reason(), Some(&reason), "{error}");
            assert_eq!(gone(&peer).await, reason);
            // The hook has printed nothing.
            assert_eq!(last_words(&peer).await, format!("halting with {status}"));
        }
    }
    Ok(())
}

/// Adds a stop hook that connects to a port, and blocks until the other side disconnects.
#[remote]
fn delay_stop_until_disconnected(port: u16) {
    peer::node::on_stop(move || {
        let mut connection = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
        // An error is a disconnect, too.
        let _ = connection.read(&mut [0]);
    });
}

#[peer_test]
async fn a_call_times_out_while_its_node_stops() -> peer::Result {
    for connection in CONNECTIONS {
        let shutdown = Shutdown::Graceful(peer::UNLIMITED);
        let node = ct_peer!({ connection: connection, shutdown: shutdown }).await?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let port = listener.local_addr()?.port();
        node.call(delay_stop_until_disconnected, (port,)).await?;

        let call = node.call(never_return, ());
        let call = sent(call.timeout(Duration::from_millis(500)));
        let stop = tokio::spawn(node.stop());
        let error = soon("the time-out", call).await.unwrap_err();
        assert!(error.is_timeout(), "{error}");

        drop(listener.accept()?);
        soon("the stop", stop).await??;
    }
    Ok(())
}
