//! `Ready::Unix`, and `Ready::File` with a socket: a program is ready when its Unix socket accepts.

use std::os::unix::net::{UnixDatagram, UnixListener, UnixStream};

use peer::BootNotices;
use peer::prelude::*;
use support::programs::{sh, sleeper, utf8};
use support::*;

use super::{subject_as_program, times_out};

/// The options of a server that binds `socket` at once, and listens when the test releases the fifo
/// `PEER_TEST_FIFO`.
fn server(socket: &str, ready: Ready) -> StartOptions {
    subject_as_program(module_path!(), "unix_server")
        .env_var("PEER_TEST_SOCKET", socket)
        .ready(ready)
}

/// Asserts that the server becomes ready when it listens, and not when it binds. The same holds
/// after a restart.
async fn is_ready_when_it_listens(options: StartOptions) -> peer::Result {
    let folder = Folder::new();
    let fifo = folder.fifo("fifo");
    let mut boots = BootNotices::new();
    let options = options
        .env_var("PEER_TEST_FIFO", &*fifo)
        .wait_boot(boots.tagged("server"));
    let peer = peer::start_link(options).await?;

    for is_restart in [false, true] {
        if is_restart {
            folder.fifo("fifo");
            peer.restart().await?;
        }
        printed(&peer, "bound").await;
        assert!(boots.recv_within(SHORT).await.unwrap_err().is_timeout());

        release(&fifo);
        boots.recv_within(DEADLINE).await?.outcome?;
    }
    Ok(peer.stop().await?)
}

#[peer_test]
async fn a_socket_is_ready_when_it_accepts() -> peer::Result {
    // This path does not fit into the address of a socket.
    let folder = Folder::new();
    let long = folder.path(&"long".repeat(50));
    std::fs::create_dir(&long)?;
    let abstract_name = format!("@{}", ct_peer_name!());

    for options in [
        server("db.sock", Ready::Unix("db.sock")).own_dir(true),
        server("db.sock", Ready::Unix("db.sock")).current_dir(&long),
        server("db.sock", Ready::File(long.join("db.sock"))).current_dir(&long),
        server(&abstract_name, Ready::Unix(&abstract_name)),
    ] {
        is_ready_when_it_listens(options).await?;
    }
    Ok(())
}

#[peer_test]
async fn an_earlier_listener_satisfies_no_condition() -> peer::Result {
    let stream = priv_dir()?.join("stream");
    let _listener = UnixListener::bind(&stream)?;
    let datagram = priv_dir()?.join("datagram");
    let _receiver = UnixDatagram::bind(&datagram)?;

    for path in [stream, datagram] {
        let error = refused(peer::start_link(sleeper().ready(Ready::Unix(&path)))).await;
        assert!(error.is_bad_option(), "{error}");
        says(&error, &[&format!("{} {path:?}", wording::ALREADY_LISTENS)]);

        times_out(sleeper().ready(Ready::File(&path)), &[&format!("{path:?}")]).await;
    }
    Ok(())
}

#[peer_test]
async fn an_earlier_server_that_listens_late_does_not_count() -> peer::Result {
    let path = priv_dir()?.join("db.sock");
    let folder = Folder::new();
    let fifo = folder.fifo("fifo");
    let earlier = server(utf8(&path), Ready::Line("bound")).env_var("PEER_TEST_FIFO", &*fifo);
    peer::start_link(earlier).await?;

    let mut boots = BootNotices::new();
    let later = sleeper()
        .ready(Ready::Unix(&path))
        .wait_boot(boots.tagged("new"));
    peer::start_link(later).await?;

    release(&fifo);
    until("the listener", async || UnixStream::connect(&path).is_ok()).await;
    assert!(boots.recv_within(SHORT).await.unwrap_err().is_timeout());
    Ok(())
}

#[peer_test]
async fn a_time_out_says_what_is_at_the_path() {
    let options = |script| sh(script, []).own_dir(true).ready(Ready::Unix("db.sock"));

    let creates_nothing = options("exec sleep 1000");
    times_out(
        creates_nothing,
        &["a listener on the Unix socket \"db.sock\"", "No such file"],
    )
    .await;

    let creates_a_file = options("rm -f db.sock; : > db.sock; exec sleep 1000");
    times_out(creates_a_file, &["the file is not a socket"]).await;
}
