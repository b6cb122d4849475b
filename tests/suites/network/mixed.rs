//! 20 tests with a network beside 20 without. All use one runtime, which any of them may have
//! started.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::LazyLock;

use peer::prelude::*;
use tokio::runtime::Runtime;

static SHARED: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());

/// Answers each connection with the name of this node.
#[remote]
fn serve(port: u16) -> SocketAddr {
    let listener = TcpListener::bind(peer::node::addr(port)).unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        listener
            .incoming()
            .try_for_each(|stream| stream?.write_all(peer::node::name().as_bytes()))
    });
    address
}

fn name_at(address: SocketAddr) -> String {
    let mut name = String::new();
    TcpStream::connect(address)
        .unwrap()
        .read_to_string(&mut name)
        .unwrap();
    name
}

async fn is_reached_from_every_thread(node: &Peer, port: u16) -> peer::Result {
    let address = node.call(serve, (port,)).timeout(peer::UNLIMITED).await?;
    assert_eq!(name_at(address), node.node());
    assert_eq!(
        SHARED.spawn(async move { name_at(address) }).await?,
        node.node()
    );
    assert_eq!(
        SHARED.spawn_blocking(move || name_at(address)).await?,
        node.node()
    );
    Ok(())
}

/// How many seccomp filters a thread has.
fn filters(thread: &str) -> Option<String> {
    let status = std::fs::read_to_string(format!("/proc/{thread}/status")).unwrap();
    status
        .lines()
        .find(|line| line.starts_with("Seccomp_filters"))
        .map(str::to_owned)
}

macro_rules! pairs {
    ($($module:ident)*) => {$(
        mod $module {
            use super::*;

            #[peer_test(nodes = 1, network)]
            async fn networked(nodes: Nodes) -> peer::Result {
                is_reached_from_every_thread(&nodes[0], 7000).await
            }

            #[peer_test(nodes = 1, connection = "tcp")]
            async fn plain(nodes: Nodes) -> peer::Result {
                let inherited = filters(&std::os::unix::process::parent_id().to_string());
                for thread in ["self", "thread-self", &nodes[0].os_pid().unwrap().to_string()] {
                    assert_eq!(filters(thread), inherited, "{thread}");
                }
                is_reached_from_every_thread(&nodes[0], 0).await
            }
        }
    )*};
}

pairs!(a b c d e f g h i j k l m n o p q r s t);
