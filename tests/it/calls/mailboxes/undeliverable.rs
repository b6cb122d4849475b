//! Messages for mailboxes that are not open or out of reach, and messages of the wrong type.

use peer::Address;
use peer::prelude::*;
use support::{SHORT, for_each_connection, goes_on, printed, run, says, under_libtest};

for_each_connection! {
    a_message_to_an_unknown_address_is_harmless
    a_stray_message_kills_no_control_process
    a_message_of_the_wrong_type_is_dropped_alone
}

#[remote]
async fn receive_number(name: String) -> u32 {
    mailbox::<u32>(&name).recv().await.unwrap()
}

#[remote]
fn send_number_to_origin(name: String, number: u32) {
    peer::node::origin().unwrap().send(name, number);
}

#[remote]
fn send_text_to_origin(name: String, text: String) {
    peer::node::origin().unwrap().send(name, text);
}

#[remote]
fn open_inbox() -> Address<u32> {
    mailbox::<u32>("inbox").address()
}

#[remote]
fn send_to(address: Address<u32>) {
    address.send(7);
}

async fn a_message_to_an_unknown_address_is_harmless(connection: Connection) -> peer::Result {
    let peer = ct_peer!({ connection: connection }).await?;
    peer.send("nobody", 7_u32);
    goes_on(&peer).await;
    assert_eq!(peer.state(), PeerState::Running);

    // The node notes the message on its console, and keeps it until the mailbox is opened.
    printed(&peer, "`nobody`").await;
    assert_eq!(peer.call(receive_number, ("nobody".to_owned(),)).await?, 7);
    peer.stop().await?;
    Ok(())
}

async fn a_stray_message_kills_no_control_process(connection: Connection) -> peer::Result {
    let peer = ct_peer!({ connection: connection }).await?;
    peer.call(send_number_to_origin, ("stray".to_owned(), 8))
        .await?;
    goes_on(&peer).await;
    assert_eq!(mailbox::<u32>("stray").recv().await?, 8);
    peer.stop().await?;
    Ok(())
}

#[remote]
fn send_text_to(address: Address<String>) {
    address.send("a text".to_owned());
}

async fn a_message_of_the_wrong_type_is_dropped_alone(connection: Connection) -> peer::Result {
    let peer = ct_peer!({ connection: connection }).await?;
    let texts = mailbox::<String>("texts");
    peer.call(send_number_to_origin, ("texts".to_owned(), 9))
        .await?;
    let error = texts.recv().await.unwrap_err();
    assert!(error.is_codec(), "{error}");
    says(&error, &["u32"]);

    peer.call(send_text_to, (texts.address(),)).await?;
    assert_eq!(texts.recv().await?, "a text");
    peer.stop().await?;
    Ok(())
}

/// Asserts that the next message in `numbers` cannot be decoded, and returns the error.
#[remote]
async fn receive_undecodable_number() -> String {
    let error = mailbox::<u32>("numbers").recv().await.unwrap_err();
    assert!(error.is_codec(), "{error}");
    error.to_string()
}

#[peer_test(nodes = 1)]
async fn a_message_of_the_wrong_type_is_dropped_alone_in_a_node(nodes: Nodes) -> peer::Result {
    let node = &nodes[0];
    node.send("numbers", "seven".to_owned());
    node.send("numbers", 7_u32);

    let error = node.call(receive_undecodable_number, ()).await?;
    says(error, &["`numbers`", "String", "u32"]);
    assert_eq!(node.call(receive_number, ("numbers".to_owned(),)).await?, 7);
    Ok(())
}

#[peer_test(nodes = 2)]
async fn a_message_of_the_wrong_type_is_dropped_alone_in_the_origin(nodes: Nodes) -> peer::Result {
    let node = &nodes[0];
    let numbers = mailbox::<u32>("numbers");
    let arguments = ("numbers".to_owned(), "seven".to_owned());
    node.call(send_text_to_origin, arguments).await?;

    let error = numbers.recv().await.unwrap_err();
    assert!(error.is_codec(), "{error}");
    assert!(!error.is_timeout(), "{error}");
    says(&error, &["`numbers`", "String", "u32"]);

    let error = numbers.recv_within(SHORT).await.unwrap_err();
    assert!(error.is_timeout(), "{error}");
    says(&error, &["`numbers`", "no message within 300ms"]);
    goes_on(node).await;
    Ok(())
}

#[peer_test(nodes = 2)]
async fn an_undeliverable_message_is_never_fatal(nodes: Nodes) -> peer::Result {
    let node = &nodes[0];
    node.send("nobody", 7_u32);
    let arguments = ("nobody".to_owned(), "up".to_owned());
    node.call(send_text_to_origin, arguments).await?;

    let address = nodes[1].call(open_inbox, ()).await?;
    nodes[1].stop().await?;
    address.send(7);

    // The first node does not know this address. It notes that on its console, and the sender gets
    // no error.
    node.send(&address, 7_u32);
    node.call(send_to, (address,)).await?;
    goes_on(node).await;
    Ok(())
}

#[peer_test]
fn undeliverable_messages_are_noted_on_the_console() {
    let ran = run(&mut under_libtest!(
        "sends_undeliverable_messages_and_casts"
    ))
    .passed();
    ran.says(&["the end of the test", "a cast that panics"]);

    let assert_noted = |parts: &[&str]| {
        let mut notes = ran.stderr.lines().filter(|line| line.contains("[peer]"));
        let is_noted = notes.any(|note| parts.iter().all(|part| note.contains(part)));
        assert!(is_noted, "no note with {parts:?} in:\n{}", ran.text());
    };
    assert_noted(&["mailbox `nobody`"]);
    assert_noted(&["mailbox `nobody-either`"]);
    assert_noted(&["mailbox `large`", "8192"]);
    assert_noted(&["mailbox `larger`", "8192"]);
    assert_noted(&["cast to", "captures a variable"]);
    assert_noted(&["mailbox `late`", "down"]);
    assert_noted(&["cast to", "sum", "down"]);
    assert_noted(&["mailbox `inbox`"]);
}

#[peer_test]
fn dropped_messages_are_reported() {
    let ran = run(&mut under_libtest!("sends_to_unreachable_addresses")).passed();
    let output = ran.stderr;

    let about_inbox = output.lines().filter(|line| line.contains("`inbox`"));
    let (warnings, notes): (Vec<_>, Vec<_>) =
        about_inbox.partition(|line| line.contains("warning (lost)"));
    assert_eq!(notes.len(), 4, "{output}");
    assert_eq!(
        warnings.len(),
        2,
        "the messages for the stopped node cause no warning: {output}"
    );
    let unknown_addresses = notes.concat().matches("unknown address").count();
    assert_eq!(unknown_addresses, 2, "{output}");
}
