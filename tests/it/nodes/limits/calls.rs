//! Many blocked calls in one node, and many arguments in one call.

use peer::prelude::*;
use support::{CONNECTIONS, is_gone, open_gate, soon, sum, wait_at_gate};

#[peer_test]
async fn two_hundred_blocked_calls_block_no_other() -> peer::Result {
    for connection in CONNECTIONS {
        let peer = ct_peer!({ connection: connection }).await?;
        let arrived = mailbox::<u32>("arrived");
        let mut blocked_calls = Vec::new();
        for _ in 0..200 {
            let call = peer.call(wait_at_gate, (Some(arrived.address()),));
            blocked_calls.push(tokio::spawn(call.timeout(peer::UNLIMITED)));
        }
        for _ in &blocked_calls {
            arrived.recv().await?;
        }

        assert_eq!(peer.call(sum, (vec![200, 1],)).await?, 201);

        peer.call(open_gate, ()).await?;
        for call in blocked_calls {
            assert_eq!(soon("a blocked call", call).await??, 1);
        }
        peer.stop().await?;
        assert!(is_gone(peer.os_pid().unwrap()));
    }
    Ok(())
}

#[remote]
#[allow(
    clippy::too_many_arguments,
    reason = "`#[remote]` supports up to twelve"
)]
fn twelve(
    a: u8,
    b: i64,
    c: String,
    d: Option<u32>,
    e: Vec<u8>,
    f: (u8, u8),
    g: bool,
    h: char,
    i: f64,
    j: Result<(), String>,
    k: [u16; 2],
    l: (),
) -> String {
    format!("{a} {b} {c} {d:?} {e:?} {f:?} {g} {h} {i} {j:?} {k:?} {l:?}")
}

#[peer_test]
async fn a_function_has_up_to_twelve_arguments() -> peer::Result {
    let peer = ct_peer!().await?;
    let args = (
        1,
        -2,
        "c".to_owned(),
        Some(4),
        vec![5, 5],
        (6, 6),
        true,
        '8',
        9.5,
        Err("j".to_owned()),
        [11, 11],
        (),
    );
    let expected = "1 -2 c Some(4) [5, 5] (6, 6) true 8 9.5 Err(\"j\") [11, 11] ()";

    assert_eq!(peer.call(twelve, args.clone()).await?, expected);
    let applied: String = peer.apply(module_path!(), "twelve", args).await?;
    assert_eq!(applied, expected);
    peer.stop().await?;
    Ok(())
}
