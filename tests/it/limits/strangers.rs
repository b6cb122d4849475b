//! Strangers on a TCP control port while its peer boots, and callers that know the token.

use std::io::Write;
use std::net::{Ipv4Addr, Shutdown as Half, TcpStream};
use std::thread;

use super::*;

/// A frame with the message that the node `a@b` is started.
const STARTED: &[u8] = b"\0\0\0\x05\x01\x03a@b";

/// Connects callers one after the other. Each sends something that no peer sends, and must be
/// disconnected.
fn come(port: u16, strangers: usize) {
    for number in 0..strangers {
        let mut stranger = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
        // This fails if the origin has already disconnected the caller.
        let _ = match number % 3 {
            0 => stranger.write_all(&[0xA5; 4096]),
            1 => stranger.write_all(&hello(&[number as u8; 32])),
            _ => stranger
                .write_all(&hello(&[0; 32])[..30])
                .and_then(|()| stranger.shutdown(Half::Write)),
        };
        assert!(is_dropped(&stranger), "stranger {number} got an answer");
    }
}

// Each wait has its own deadline. A limit for all strangers together would only measure the load of
// the machine.
#[peer_test(timetrap = "off")]
async fn a_thousand_strangers_stay_out() -> peer::Result {
    let late = Late::unhurried().await;
    let port = late.port;
    tokio::task::spawn_blocking(move || come(port, 1_000)).await?;
    assert_eq!(late.peer.state(), PeerState::Booting);
    release(&late.fifo);
    until("the boot", async || late.peer.state() == PeerState::Running).await;
    goes_on(&late.peer).await;
    late.peer.stop().await?;
    Ok(())
}

/// Reads the token from a boot specification. Every text before it must be shorter than 128 bytes.
fn token(specification: &[u8]) -> [u8; 32] {
    // The length of the frame, the number of the message, and the version of the protocol.
    let mut at = 4 + 2;
    let skip_text = |at: &mut usize| *at += 1 + usize::from(specification[*at]);
    skip_text(&mut at);
    assert_eq!(specification[at..at + 2], [0, 0], "no host, no long names");
    at += 2;
    skip_text(&mut at);
    specification[at..at + 32].try_into().unwrap()
}

/// Sends a hello and `started` to a port. Returns whether the origin disconnects without an answer.
fn say_hello(port: u16, token: &[u8; 32]) -> bool {
    let mut caller = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    // This fails if the origin has already disconnected.
    let _ = caller.write_all(&[&hello(token)[..], STARTED].concat());
    is_dropped(&caller)
}

// The caller that the origin takes for the peer disconnects, which counts as a crash.
#[peer_test(crashes = "ignore")]
async fn one_caller_for_each_token() -> peer::Result {
    // This process writes its boot specification to the fifo, and never connects. The test connects
    // in its place.
    let mut late = Late::running(r#"cat > "$0"; exec sleep 1000"#, &[]).await;
    let fifo = late.fifo.clone();
    let token = token(&within("the boot specification", move || std::fs::read(fifo)).unwrap());
    let mut wrong = token;
    wrong[31] ^= 1;
    assert!(say_hello(late.port, &wrong));
    assert_eq!(late.peer.state(), PeerState::Booting);

    let (report, reports) = std::sync::mpsc::channel();
    let (port, count) = (late.port, 8);
    // All callers connect before any of them sends: the first hello closes the port.
    let callers: Vec<_> = (0..count)
        .map(|_| TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap())
        .collect();
    for mut caller in callers {
        let report = report.clone();
        thread::spawn(move || {
            let _ = caller.write_all(&[&hello(&token)[..], STARTED].concat());
            report.send(is_dropped(&caller))
        });
    }
    // The origin disconnects all callers but one, which it takes for the peer.
    for _ in 1..count {
        assert!(reports.recv_timeout(DEADLINE)?);
    }
    assert_eq!(late.notices.recv_within(DEADLINE).await?.outcome?, "a@b");
    late.peer.send("inbox", 1_u8);
    assert!(!reports.recv_timeout(DEADLINE)?);
    assert!(
        TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err(),
        "the port is open still"
    );
    // The token is not valid for another peer.
    let mut next = Late::start().await;
    assert!(say_hello(next.port, &token));
    next.comes().await;
    Ok(())
}
