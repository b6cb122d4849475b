//! When `stop` returns, the process is reaped, and its name and its ports are free.

use peer::prelude::*;
use support::nodes::assert_reaped;
use support::{DEADLINE, can_bind};

#[peer_test]
async fn stop_means_gone() -> peer::Result {
    let name = ct_peer_name!();
    for connection in [Connection::StandardIo, Connection::Tcp(peer::free_port()?)] {
        for shutdown in [Shutdown::Halt, Shutdown::Graceful(DEADLINE)] {
            let options = StartOptions::new()
                .name(&name)
                .connection(connection)
                .shutdown(shutdown);
            for _ in 0..10 {
                let peer = ct_peer!(options.clone()).await?;
                peer.stop().await?;
                assert_reaped(peer.os_pid().unwrap());
                if let Connection::Tcp(port) = connection {
                    can_bind(port)?;
                }
            }
        }
    }
    Ok(())
}
