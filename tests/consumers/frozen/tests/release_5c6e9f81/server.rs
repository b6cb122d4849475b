//! Starts `src/bin/server_5c6e9f81.rs`, or the build of it with an older `peer-node` that `SERVER_5C6E9F81` names.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use peer::prelude::*;
use peer::Address;
use serde::{Deserialize, Serialize};

use crate::support::{ms, LONG};

const MODULE: &str = "server_5c6e9f81";

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Key {
    shard: u8,
    name: String,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Command {
    Flush,
    Delete(Key),
    Move(u8, SocketAddr),
    Put { key: Key, value: Vec<u8>, lifetime: Option<Duration> },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Batch {
    id: u128,
    offset: i64,
    commands: Vec<Command>,
    versions: BTreeMap<Key, u64>,
    leader: Option<SocketAddr>,
    /// Serde writes this type as bytes, and a `Vec<u8>` as a sequence.
    token: CString,
}

#[derive(Serialize)]
struct Request {
    batch: Batch,
    reply: Address<(String, Batch)>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Refusal {
    NotLeader { leader: SocketAddr },
}

fn server() -> String {
    std::env::var("SERVER_5C6E9F81").unwrap_or_else(|_| env!("CARGO_BIN_EXE_server_5c6e9f81").to_owned())
}

fn ipv4(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

fn ipv6(port: u16) -> SocketAddr {
    (Ipv6Addr::LOCALHOST, port).into()
}

fn batch(id: u128) -> Batch {
    let key = |shard| Key { shard, name: "café".to_owned() };
    let commands = vec![
        Command::Flush,
        Command::Delete(key(1)),
        Command::Move(2, ipv6(7)),
        Command::Put { key: key(3), value: vec![0, 127, 128, 255], lifetime: Some(ms(1_500)) },
        Command::Put { key: key(4), value: Vec::new(), lifetime: None },
    ];
    let versions = BTreeMap::from([(key(1), 0), (key(2), u64::MAX)]);

    Batch { id, offset: i64::MIN, commands, versions, leader: Some(ipv4(7)), token: c"\xff\x01".to_owned() }
}

#[remote]
fn inbox() -> Address<Batch> {
    mailbox("batches").address()
}

#[remote]
async fn receive() -> peer::Result<Batch> {
    Ok(mailbox("batches").recv_within(LONG).await?)
}

#[remote]
fn send_to(address: Address<Batch>, batch: Batch) {
    address.send(batch);
}

async fn inbox_of(server: &Peer) -> peer::Result<Address<Batch>> {
    Ok(server.apply(MODULE, "inbox", ()).timeout(LONG).await?)
}

async fn receive_in(server: &Peer) -> peer::Result<Batch> {
    Ok(server.apply(MODULE, "receive", ()).timeout(LONG).await?)
}

async fn send_from(server: &Peer, address: Address<Batch>, batch: Batch) -> peer::Result {
    Ok(server.apply(MODULE, "send_to", (address, batch)).timeout(LONG).await?)
}

#[peer_test]
async fn runs_without_a_test() -> peer::Result {
    assert_eq!(peer::run(std::process::Command::new(server())).await?, "not a node\n");
    Ok(())
}

#[peer_test(nodes = 1, exec = server())]
async fn takes_and_returns_structs_and_enums(nodes: Nodes) -> peer::Result {
    let (arrived, returned): (String, Batch) =
        nodes[0].apply(MODULE, "describe", (batch(u128::MAX),)).timeout(LONG).await?;

    assert_eq!(returned, batch(u128::MAX));
    assert_eq!(arrived, format!("{returned:?}"));
    Ok(())
}

#[peer_test(nodes = 1, exec = server(), connection = "tcp")]
async fn takes_and_returns_bytes(nodes: Nodes) -> peer::Result {
    for length in [0, 3, 100_000] {
        let bytes: Vec<u8> = (0..=255).cycle().take(length).collect();
        let reversed: Vec<u8> = nodes[0].apply(MODULE, "reverse", (bytes.clone(),)).timeout(LONG).await?;
        assert!(reversed.iter().eq(bytes.iter().rev()), "{length} bytes");
    }
    Ok(())
}

#[peer_test(nodes = 1, exec = server())]
async fn takes_and_returns_options_and_socket_addresses(nodes: Nodes) -> peer::Result {
    let with_port = |address: SocketAddr, port: Option<u16>| {
        nodes[0].apply::<Option<SocketAddr>, _>(MODULE, "with_port", (address, port)).timeout(LONG)
    };

    assert_eq!(with_port(ipv4(1), Some(2)).await?, Some(ipv4(2)));
    assert_eq!(with_port(ipv6(1), Some(2)).await?, Some(ipv6(2)));
    assert_eq!(with_port(ipv4(1), None).await?, None);
    Ok(())
}

#[peer_test(nodes = 1, exec = server())]
async fn takes_and_returns_numbers_that_are_not_finite(nodes: Nodes) -> peer::Result {
    let negate = |number: f64| nodes[0].apply::<f64, _>(MODULE, "negate", (number,)).timeout(LONG);

    assert!(negate(f64::NAN).await?.is_nan());
    assert_eq!(negate(f64::INFINITY).await?, f64::NEG_INFINITY);
    Ok(())
}

#[peer_test(nodes = 1, exec = server())]
async fn returns_its_own_error_type_as_a_value(nodes: Nodes) -> peer::Result {
    let propose = |leader: Option<SocketAddr>| {
        nodes[0].apply::<Result<u64, Refusal>, _>(MODULE, "propose", (leader,)).timeout(LONG)
    };

    assert_eq!(propose(None).await?, Ok(1));
    assert_eq!(propose(Some(ipv4(7))).await?, Err(Refusal::NotLeader { leader: ipv4(7) }));
    Ok(())
}

#[peer_test(nodes = 1, exec = server())]
async fn its_errors_keep_their_kinds(nodes: Nodes) {
    let error = nodes[0].apply::<u32, _>(MODULE, "parse", ("x",)).timeout(LONG).await.unwrap_err();
    assert!(error.is_returned(), "{error}");

    let error = nodes[0].apply::<(), _>(MODULE, "break_down", ()).timeout(LONG).await.unwrap_err();
    assert_eq!(error.panic().map(|panic| panic.message()), Some("the server broke down"));

    let error = nodes[0].apply::<(), _>(MODULE, "missing", ()).timeout(LONG).await.unwrap_err();
    assert!(error.is_undef(), "{error}");

    let error = nodes[0].apply::<(), _>(MODULE, "exit_with", (3,)).timeout(LONG).await.unwrap_err();
    assert_eq!(error.down_reason(), Some(&Reason::Exited(3)));
    assert_eq!(nodes[0].gone().await, Reason::Exited(3));
}

#[peer_test(nodes = 1, exec = server())]
async fn a_wrong_type_fails_only_its_call(nodes: Nodes) -> peer::Result {
    let wrong_argument = nodes[0].apply::<u32, _>(MODULE, "parse", (true,)).timeout(LONG).await;
    assert!(wrong_argument.is_err_and(|error| !error.is_timeout()));

    let wrong_result = nodes[0].apply::<Batch, _>(MODULE, "parse", ("7",)).timeout(LONG).await;
    assert!(wrong_result.is_err_and(|error| !error.is_timeout()));

    let number: u32 = nodes[0].apply(MODULE, "parse", ("7",)).timeout(LONG).await?;
    assert_eq!(number, 7);
    Ok(())
}

#[peer_test(nodes = 1, exec = server())]
async fn receives_messages_from_the_test(nodes: Nodes) -> peer::Result {
    nodes[0].send("batches", batch(1));
    let address = inbox_of(&nodes[0]).await?;
    nodes[0].send(&address, batch(2));
    address.send(batch(3));

    for id in 1..=3 {
        assert_eq!(receive_in(&nodes[0]).await?, batch(id));
    }
    Ok(())
}

#[peer_test(nodes = 1, exec = server())]
async fn sends_messages_to_the_test(nodes: Nodes) -> peer::Result {
    let replies = mailbox::<Batch>("replies");

    let () = nodes[0].apply(MODULE, "send_to_origin", ("replies", batch(1))).timeout(LONG).await?;
    assert_eq!(replies.recv_within(LONG).await?, batch(1));

    send_from(&nodes[0], replies.address(), batch(2)).await?;
    assert_eq!(replies.recv_within(LONG).await?, batch(2));
    Ok(())
}

#[peer_test(nodes = 1, exec = server())]
async fn replies_to_an_address_in_a_message(nodes: Nodes) -> peer::Result {
    let replies = mailbox::<(String, Batch)>("replies");
    nodes[0].send("requests", Request { batch: batch(1), reply: replies.address() });
    let () = nodes[0].apply(MODULE, "answer_request", ()).timeout(LONG).await?;

    let (arrived, returned) = replies.recv_within(LONG).await?;
    assert_eq!(returned, batch(1));
    assert_eq!(arrived, format!("{returned:?}"));
    Ok(())
}

#[peer_test(nodes = 2, exec = server())]
async fn sends_to_itself_and_to_another_server(nodes: Nodes) -> peer::Result {
    for receiver in &nodes {
        let address = inbox_of(receiver).await?;
        send_from(&nodes[0], address, batch(1)).await?;
        assert_eq!(receive_in(receiver).await?, batch(1));
    }
    Ok(())
}

#[peer_test(weight = 2)]
async fn exchanges_messages_with_a_node_of_the_test_executable() -> peer::Result {
    let server = ct_peer!({ exec: server() }).await?;
    let node = ct_peer!().await?;

    let node_address = node.call(inbox, ()).timeout(LONG).await?;
    send_from(&server, node_address, batch(1)).await?;
    assert_eq!(node.call(receive, ()).timeout(LONG).await?, batch(1));

    let server_address = inbox_of(&server).await?;
    node.call(send_to, (server_address, batch(2))).timeout(LONG).await?;
    assert_eq!(receive_in(&server).await?, batch(2));
    Ok(())
}

#[peer_test(weight = 2)]
async fn an_address_works_after_it_has_passed_through_the_server() -> peer::Result {
    let server = ct_peer!({ exec: server() }).await?;
    let node = ct_peer!().await?;

    let address = node.call(inbox, ()).timeout(LONG).await?;
    let returned: Address<Batch> = server.apply(MODULE, "return_address", (address,)).timeout(LONG).await?;
    returned.send(batch(1));

    assert_eq!(node.call(receive, ()).timeout(LONG).await?, batch(1));
    Ok(())
}

#[peer_test]
async fn stops_in_order() -> peer::Result {
    let node = ct_peer!({ exec: server(), shutdown: Shutdown::Graceful(LONG) }).await?;
    node.stop().await?;

    assert_eq!(node.output(), ["main has returned"]);
    Ok(())
}
