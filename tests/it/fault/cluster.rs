//! Faults in a cluster: three nodes that send each other requests over the network.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown as End, TcpListener, TcpStream};

use super::*;

/// Starts a server in this node, which answers every connection with `value`. Returns its port.
#[remote]
fn open(value: String) -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            stream.unwrap().write_all(value.as_bytes()).unwrap();
        }
    });
    port
}

/// Asks the server of another node. Fails if the answer takes longer than half a second.
#[remote]
fn ask(port: u16) -> Result<String, String> {
    let reported = |error: std::io::Error| format!("{:?}", error.kind());
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).map_err(reported)?;
    stream
        .set_read_timeout(Some(Duration::from_millis(500)))
        .map_err(reported)?;
    stream.shutdown(End::Write).map_err(reported)?;
    let mut value = String::new();
    stream.read_to_string(&mut value).map_err(reported)?;
    Ok(value)
}

#[peer_test(nodes = 3)]
async fn other_ranks_see_what_happens_to_one(nodes: Nodes) -> peer::Result {
    let (one, others) = nodes.split_first().unwrap();
    let port = one.call(open, ("first".to_owned(),)).await?;
    for other in others {
        assert_eq!(other.call(ask, (port,)).await?, Ok("first".to_owned()));
    }
    // The kernel still accepts connections for the paused node, but the node does not answer.
    one.pause().await?;
    for other in others {
        assert_eq!(
            other.call(ask, (port,)).await?,
            Err("WouldBlock".to_owned())
        );
    }
    assert!(
        one.call(ask, (port,))
            .timeout(SHORT)
            .await
            .unwrap_err()
            .is_timeout()
    );
    one.resume().await?;
    for other in others {
        assert_eq!(other.call(ask, (port,)).await?, Ok("first".to_owned()));
    }
    // The port of a killed node is closed.
    one.kill().await?;
    for other in others {
        assert_eq!(
            other.call(ask, (port,)).await?,
            Err("ConnectionRefused".to_owned())
        );
    }
    // The same handle now refers to the new process.
    one.restart().await?;
    let port = one.call(open, ("second".to_owned(),)).await?;
    for other in others {
        assert_eq!(other.call(ask, (port,)).await?, Ok("second".to_owned()));
    }
    Ok(())
}
