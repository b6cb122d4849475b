//! Large calls, whose buffers are reused.

use peer::prelude::*;
use support::*;

#[remote]
fn echo_rows(rows: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    rows
}

#[peer_test]
async fn concurrent_large_calls_keep_their_own_bytes() -> peer::Result {
    for connection in [Connection::StandardIo, Connection::Tcp(0)] {
        let peer = ct_peer!({ connection: connection }).await?;
        let caller = async |mark: u8| {
            for length in [
                1 << 20,
                0,
                65_500,
                65_536,
                3 << 20,
                16_384,
                131_072,
                1,
                1 << 20,
            ] {
                let rows = vec![vec![mark; length], vec![!mark; length / 1000]];
                let back = peer
                    .call(echo_rows, (rows.clone(),))
                    .timeout(DEADLINE)
                    .await
                    .unwrap();
                assert!(
                    back == rows,
                    "{length} bytes of caller {mark} on {connection:?}"
                );
            }
        };
        tokio::join!(caller(1), caller(2), caller(3), caller(4));
    }
    Ok(())
}

#[cfg(target_os = "linux")]
#[peer_test]
async fn an_idle_node_frees_the_buffers_of_a_large_call() -> peer::Result {
    // With a fixed threshold, glibc keeps no large free block itself.
    let peer = ct_peer!({ on: Host::here(), env: [("MALLOC_MMAP_THRESHOLD_", "65536")] }).await?;
    let kibibytes = || {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", peer.os_pid().unwrap())).unwrap();
        status
            .split_whitespace()
            .skip_while(|word| *word != "RssAnon:")
            .nth(1)
            .unwrap()
            .parse::<u32>()
            .unwrap()
    };
    peer.call(echo_rows, (Vec::new(),)).await?;
    let before = kibibytes();
    peer.call(echo_rows, (vec![vec![7; 12 << 20]],))
        .timeout(DEADLINE)
        .await?;
    // The margin is for the stacks of new threads, which may be huge pages.
    peer::eventually(DEADLINE, || async { kibibytes() < before + (8 << 10) }).await?;
    Ok(())
}
