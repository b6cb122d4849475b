//! Large arguments and results: their limit, and their buffers, which are reused.

use peer::prelude::*;
use support::{CONNECTIONS, DEADLINE, says};

const HERE: &str = module_path!();
const MIB: usize = 1 << 20;

#[remote]
fn blob(bytes: usize) -> Vec<u8> {
    vec![7; bytes]
}

#[remote]
async fn blob_later(bytes: usize) -> Vec<u8> {
    vec![7; bytes]
}

#[remote]
fn length(bytes: Vec<u8>) -> usize {
    bytes.len()
}

#[remote]
fn panic_with(bytes: usize) {
    panic!("{}", "x".repeat(bytes))
}

#[peer_test]
async fn messages_too_large_are_reported_both_ways() -> peer::Result {
    for connection in CONNECTIONS {
        let limited = ct_peer!({ connection: connection, frame_limit: 4096 }).await?;
        let errors = [
            limited.call(blob, (5000,)).await.unwrap_err(),
            limited.call(length, (vec![0; 5000],)).await.unwrap_err(),
        ];
        for error in errors {
            assert!(error.is_too_large(), "{error}");
            says(&error, &["frame_limit"]);
        }
        assert_eq!(limited.call(blob, (3000,)).await?.len(), 3000);
        assert_eq!(limited.call(length, (vec![0; 3000],)).await?, 3000);
        limited.stop().await?;

        // The default limit is much higher.
        let peer = ct_peer!({ connection: connection }).await?;
        let bytes = peer.call(blob, (4 * MIB,)).timeout(DEADLINE).await?;
        assert_eq!(
            peer.call(length, (bytes,)).timeout(DEADLINE).await?,
            4 * MIB
        );
        peer.stop().await?;
    }
    Ok(())
}

#[peer_test]
async fn a_value_beyond_the_limit_fails_only_its_call() -> peer::Result {
    const FITS: usize = 60_000;
    const TOO_LARGE: usize = 70_000;

    for connection in CONNECTIONS {
        let node = ct_peer!({ connection: connection, frame_limit: 65_536 }).await?;
        let in_flight = tokio::spawn(node.call(blob, (FITS,)));

        let blob_by_name = node.apply::<Vec<u8>, _>(HERE, "blob", (TOO_LARGE,));
        let length_by_name = node.apply::<usize, _>(HERE, "length", (vec![0_u8; TOO_LARGE],));
        let errors = [
            node.call(blob, (TOO_LARGE,)).await.unwrap_err(),
            node.call(blob_later, (TOO_LARGE,)).await.unwrap_err(),
            node.call(blob, (10 * MIB,)).await.unwrap_err(),
            blob_by_name.await.unwrap_err(),
            node.call(length, (vec![0; TOO_LARGE],)).await.unwrap_err(),
            length_by_name.await.unwrap_err(),
        ];
        for error in errors {
            assert!(error.is_too_large(), "{error}");
            assert!(!error.is_codec(), "{error}");
            says(
                &error,
                &[&node.node(), "the limit is 65536", "`frame_limit`"],
            );
        }
        let error = node.call(panic_with, (TOO_LARGE,)).await.unwrap_err();
        assert!(error.is_too_large() || error.is_panic(), "{error}");

        assert_eq!(in_flight.await??.len(), FITS);
        assert_eq!(node.call(length, (vec![0; FITS],)).await?, FITS);
        node.stop().await?;
    }
    Ok(())
}

#[remote]
fn echo(text: String) -> String {
    text
}

#[remote]
async fn echo_later(text: String) -> String {
    tokio::task::yield_now().await;
    text
}

#[peer_test]
async fn many_large_calls_run_side_by_side() -> peer::Result {
    let text = |number: u8| char::from(b'0' + number).to_string().repeat(MIB);

    for connection in CONNECTIONS {
        let peer = ct_peer!({ connection: connection }).await?;
        let mut calls = Vec::new();
        for number in 0..32_u8 {
            let call = if number.is_multiple_of(2) {
                peer.call(echo, (text(number),))
            } else {
                peer.call(echo_later, (text(number),))
            };
            calls.push(tokio::spawn(call.timeout(DEADLINE)));
        }

        for (number, call) in (0_u8..).zip(calls) {
            // `assert_eq!` would print megabytes.
            assert!(call.await?? == text(number), "call {number}");
        }
        peer.stop().await?;
    }
    Ok(())
}

#[remote]
fn echo_rows(rows: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    rows
}

#[peer_test]
async fn concurrent_large_calls_keep_their_own_bytes() -> peer::Result {
    const LENGTHS: [usize; 9] = [MIB, 0, 65_500, 65_536, 3 * MIB, 16_384, 131_072, 1, MIB];

    for connection in CONNECTIONS {
        let peer = ct_peer!({ connection: connection }).await?;
        let caller = async |mark: u8| {
            for length in LENGTHS {
                let rows = vec![vec![mark; length], vec![!mark; length / 1000]];
                let call = peer.call(echo_rows, (rows.clone(),)).timeout(DEADLINE);
                let echoed = call.await.unwrap();
                assert!(
                    echoed == rows,
                    "{length} bytes of caller {mark} on {connection:?}"
                );
            }
        };
        tokio::join!(caller(1), caller(2), caller(3), caller(4));
    }
    Ok(())
}

/// The resident memory of a peer that no file backs.
#[cfg(target_os = "linux")]
fn anonymous_bytes(peer: &Peer) -> usize {
    let status = support::dumps::text(format!("/proc/{}/status", peer.os_pid().unwrap()));
    let (_, after_label) = status.split_once("RssAnon:").unwrap();
    let kibibytes = after_label.split_whitespace().next().unwrap();
    kibibytes.parse::<usize>().unwrap() * 1024
}

#[cfg(target_os = "linux")]
#[peer_test]
async fn an_idle_node_frees_the_buffers_of_a_large_call() -> peer::Result {
    // With a fixed threshold, glibc keeps no large free block itself.
    let peer = ct_peer!({ on: Host::here(), env: [("MALLOC_MMAP_THRESHOLD_", "65536")] }).await?;
    peer.call(echo_rows, (Vec::new(),)).await?;
    let before = anonymous_bytes(&peer);

    let rows = vec![vec![7; 12 * MIB]];
    peer.call(echo_rows, (rows,)).timeout(DEADLINE).await?;

    // The margin is for the stacks of new threads, which may be huge pages.
    let limit = before + 8 * MIB;
    eventually(DEADLINE, || async { anonymous_bytes(&peer) < limit }).await?;
    Ok(())
}
