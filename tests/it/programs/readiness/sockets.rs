//! `Ready::Unix`, and `Ready::File` with a socket: a program is ready when its Unix socket accepts.

use std::os::unix::net::{UnixDatagram, UnixListener};
use std::path::Path;

use rustix::net::{self, AddressFamily, SocketAddrUnix, SocketType};

use super::ready::{text, times_out};
use super::*;

/// Replaces the socket `PEER_TEST_SOCKET`, and listens when the test releases its fifo.
#[test]
#[ignore = "run by the tests of this file"]
fn driven_server() {
    let name = variable("PEER_TEST_SOCKET");
    // Fails if there is none.
    let _ = std::fs::remove_file(&name);
    let address = match name.strip_prefix('@') {
        Some(name) => SocketAddrUnix::new_abstract_name(name.as_bytes()),
        None => SocketAddrUnix::new(&*name),
    };
    let socket = net::socket(AddressFamily::UNIX, SocketType::STREAM, None).unwrap();
    net::bind(&socket, &address.unwrap()).unwrap();
    println!("bound");
    std::fs::read(variable("PEER_TEST_FIFO")).unwrap();
    net::listen(&socket, 8).unwrap();
    loop {
        net::accept(&socket).unwrap();
    }
}

fn server(socket: &str, ready: Ready) -> StartOptions {
    let script = r#"exec "$1" --ignored --exact program::socket::driven_server --nocapture"#;
    let options = shell(script, [text(&std::env::current_exe().unwrap())])
        .env([("PEER_TEST_SOCKET", socket)]);
    options.ready(ready)
}

/// Asserts that the server becomes ready when it listens, and not when it binds. The same after a
/// restart.
async fn is_ready_when_it_listens(options: StartOptions) -> peer::Result {
    let (folder, mut boots) = (Folder::new(), peer::BootNotices::new());
    let fifo = folder.fifo("fifo");
    let peer = peer::start_link(
        options
            .env_var("PEER_TEST_FIFO", &*fifo)
            .wait_boot(boots.tagged("server")),
    )
    .await?;
    for is_restart in [false, true] {
        if is_restart {
            folder.fifo("fifo");
            peer.restart().await?;
        }
        printed(&peer, "bound").await;
        assert!(boots.recv_within(SOON).await.unwrap_err().is_timeout());
        release(&fifo);
        boots.recv_within(DEADLINE).await?.outcome?;
    }
    Ok(peer.stop().await?)
}

#[peer_test]
async fn a_socket_is_ready_when_it_accepts() -> peer::Result {
    let folder = Folder::new();
    let long = folder.path(&"long".repeat(50));
    std::fs::create_dir(&long)?;
    is_ready_when_it_listens(server("db.sock", Ready::Unix("db.sock")).own_dir(true)).await?;
    is_ready_when_it_listens(server("db.sock", Ready::Unix("db.sock")).current_dir(&long)).await?;
    is_ready_when_it_listens(
        server("db.sock", Ready::File(long.join("db.sock"))).current_dir(&long),
    )
    .await?;
    let name = format!("@{}", ct_peer_name!());
    is_ready_when_it_listens(server(&name, Ready::Unix(&name))).await
}

#[peer_test]
async fn an_earlier_listener_satisfies_no_condition() -> peer::Result {
    let [stream, datagram] =
        ["stream", "datagram"].map(|name| peer::priv_dir().unwrap().join(name));
    let _earlier = (UnixListener::bind(&stream)?, UnixDatagram::bind(&datagram)?);
    for path in [stream, datagram] {
        let error = refused(peer::start_link(
            shell("exec sleep 1000", []).ready(Ready::Unix(&path)),
        ))
        .await;
        assert!(error.is_bad_option(), "{error}");
        says(&error, &[&format!("{} {path:?}", wording::ALREADY_LISTENS)]);
        times_out(
            shell("exec sleep 1000", []).ready(Ready::File(&path)),
            &[&format!("{path:?}")],
        )
        .await;
    }
    Ok(())
}

#[peer_test]
async fn an_earlier_server_that_listens_late_does_not_count() -> peer::Result {
    let path = peer::priv_dir()?.join("db.sock");
    let folder = Folder::new();
    let fifo = folder.fifo("fifo");
    peer::start_link(server(text(&path), Ready::Line("bound")).env_var("PEER_TEST_FIFO", &*fifo))
        .await?;
    let mut boots = peer::BootNotices::new();
    peer::start_link(
        shell("exec sleep 1000", [])
            .ready(Ready::Unix(&path))
            .wait_boot(boots.tagged("new")),
    )
    .await?;
    release(&fifo);
    until("the listener", async || {
        std::os::unix::net::UnixStream::connect(&path).is_ok()
    })
    .await;
    assert!(boots.recv_within(SOON).await.unwrap_err().is_timeout());
    Ok(())
}

#[peer_test]
async fn a_time_out_says_what_is_at_the_path() {
    let options = |script| {
        shell(script, [])
            .own_dir(true)
            .ready(Ready::Unix(Path::new("db.sock")))
    };
    times_out(
        options("exec sleep 1000"),
        &["a listener on the Unix socket \"db.sock\"", "No such file"],
    )
    .await;
    times_out(
        options("rm -f db.sock; : > db.sock; exec sleep 1000"),
        &["the file is not a socket"],
    )
    .await;
}
