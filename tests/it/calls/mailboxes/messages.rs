//! Messages arrive by name and by address, in all directions and in order.

use peer::Address;
use peer::prelude::*;
use serde::{Deserialize, Serialize};
use support::{CONNECTIONS, DEADLINE};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Letter {
    number: u64,
    text: Option<String>,
    bytes: Vec<u8>,
}

fn letter(number: u64) -> Letter {
    Letter {
        number,
        text: number
            .is_multiple_of(2)
            .then(|| format!("\0 {number} \u{E9}")),
        bytes: vec![0xD7; 300],
    }
}

#[remote]
fn open_inbox() -> Address<Letter> {
    mailbox::<Letter>("inbox").address()
}

#[remote]
async fn receive_from_inbox() -> peer::Result<Letter> {
    Ok(mailbox::<Letter>("inbox").recv().await?)
}

#[remote]
fn send_by_address(to: Address<Letter>, letter: Letter) {
    to.send(letter);
}

#[remote]
fn send_by_name(to: String, letter: Letter) {
    peer::node::origin().unwrap().send(to.as_str(), letter);
}

#[peer_test]
async fn mailboxes_are_reached_by_name_and_by_address() -> peer::Result {
    for connection in CONNECTIONS {
        let peer = ct_peer!({ connection: connection }).await?;

        // To the node: by name, before and after the mailbox is opened, and by address, in two
        // ways.
        peer.send("inbox", letter(1));
        let address = peer.call(open_inbox, ()).await?;
        peer.send("inbox", letter(2));
        peer.send(&address, letter(3));
        address.send(letter(4));
        for number in 1..=4 {
            assert_eq!(peer.call(receive_from_inbox, ()).await?, letter(number));
        }

        // To the origin: by name and by address.
        let here = mailbox::<Letter>("here");
        peer.call(send_by_name, ("here".to_owned(), letter(5)))
            .await?;
        peer.call(send_by_address, (here.address(), letter(6)))
            .await?;
        for number in 5..=6 {
            assert_eq!(here.recv().await?, letter(number));
        }
        peer.stop().await?;
    }
    Ok(())
}

#[remote]
async fn answer_next_address() {
    let addresses = mailbox::<Address<Letter>>("addresses");
    let to = addresses.recv().await.unwrap();
    to.send(letter(7));
}

#[peer_test]
async fn an_address_may_travel_in_a_message() -> peer::Result {
    let peer = ct_peer!().await?;
    let replies = mailbox::<Letter>("replies");
    peer.send("addresses", replies.address());
    peer.call(answer_next_address, ()).await?;
    assert_eq!(replies.recv().await?, letter(7));
    peer.stop().await?;
    Ok(())
}

#[peer_test]
async fn nodes_reach_each_other_by_address() -> peer::Result {
    let [stdio, tcp] = CONNECTIONS;
    for (sender_connection, receiver_connection) in [(stdio, tcp), (tcp, stdio), (stdio, stdio)] {
        let sender = ct_peer!({ connection: sender_connection }).await?;
        let receiver = ct_peer!({ connection: receiver_connection }).await?;

        let inbox = receiver.call(open_inbox, ()).await?;
        sender.call(send_by_address, (inbox, letter(8))).await?;
        assert_eq!(receiver.call(receive_from_inbox, ()).await?, letter(8));

        sender.stop().await?;
        receiver.stop().await?;
    }
    Ok(())
}

/// Starts a peer of this node, which sends a message to an address of the test, over two
/// connections.
#[remote]
async fn send_from_a_nested_peer(to: Address<Letter>) {
    let peer = peer::start_link(()).await.unwrap();
    peer.call(send_by_address, (to, letter(9))).await.unwrap();
    peer.stop().await.unwrap();
}

#[peer_test]
async fn an_address_reaches_over_two_nodes() -> peer::Result {
    let node = ct_peer!().await?;
    let here = mailbox::<Letter>("here");
    node.call(send_from_a_nested_peer, (here.address(),))
        .await?;
    assert_eq!(here.recv().await?, letter(9));
    node.stop().await?;
    Ok(())
}

#[remote]
async fn forward_in_order(count: u64, to: Address<u64>) -> u64 {
    let inbox = mailbox::<u64>("numbers");
    for number in 0..count {
        assert_eq!(inbox.recv().await.unwrap(), number);
        to.send(number);
    }
    count
}

#[peer_test]
async fn ten_thousand_messages_stay_in_order() -> peer::Result {
    const COUNT: u64 = 10_000;

    for connection in CONNECTIONS {
        let peer = ct_peer!({ connection: connection }).await?;
        let forwarded = mailbox::<u64>("forwarded");
        let call = peer.call(forward_in_order, (COUNT, forwarded.address()));
        let forwarding = tokio::spawn(call.timeout(DEADLINE));

        for number in 0..COUNT {
            peer.send("numbers", number);
        }
        for number in 0..COUNT {
            assert_eq!(forwarded.recv().await?, number);
        }
        assert_eq!(forwarding.await??, COUNT);
        peer.stop().await?;
    }
    Ok(())
}

/// Announces itself to the test, and returns the next message for `id`.
#[remote]
async fn wait_for_message(id: u32) -> u32 {
    peer::node::origin().unwrap().send("waiting", id);
    mailbox::<u32>(&format!("for {id}")).recv().await.unwrap()
}

#[remote]
async fn echo(number: u32) -> u32 {
    number
}

#[peer_test]
async fn async_functions_run_side_by_side() -> peer::Result {
    const COUNT: u32 = 300;

    for connection in CONNECTIONS {
        let peer = ct_peer!({ connection: connection }).await?;
        let waiting = mailbox::<u32>("waiting");
        let mut calls = Vec::new();
        for id in 0..COUNT {
            calls.push(tokio::spawn(peer.call(wait_for_message, (id,))));
        }
        for _ in &calls {
            waiting.recv().await?;
        }
        assert_eq!(peer.call(echo, (7,)).await?, 7);

        for id in (0..COUNT).rev() {
            peer.send(format!("for {id}"), id + 1000);
        }
        for (id, call) in (0_u32..).zip(calls) {
            assert_eq!(call.await??, id + 1000);
        }
        peer.stop().await?;
    }
    Ok(())
}
