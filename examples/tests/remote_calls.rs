//! Starts nodes of the test executable, calls functions in them, and sends them messages.

use peer::prelude::*;

fn divide(a: i32, b: i32) -> i32 {
    a / b
}

#[peer_test(nodes = 3)]
async fn nodes_answer_calls(nodes: Nodes) -> peer::Result {
    let limit = Duration::from_secs(30);
    assert_eq!(nodes[0].call(divide, (6, 2)).timeout(limit).await?, 3);
    assert_eq!(nodes.call_all(divide, (6, 2)).await?, [3, 3, 3]);

    let extra = ct_peer!({ env: [("RUST_LOG", "debug")] }).await?;
    let error = extra.call(divide, (1, 0)).await.unwrap_err();
    assert_eq!(error.kind(), peer::ErrorKind::Panic);
    Ok(())
}

fn leader() -> Option<u32> {
    Some(1) // ask your library here
}

#[peer_test(nodes = 3)]
async fn the_survivors_know_the_leader(nodes: Nodes) -> peer::Result {
    nodes[0].kill().await?;
    let elected = nodes[1..]
        .agree(Duration::from_secs(10), leader, ())
        .await?;
    assert_eq!(elected, Some(1));
    Ok(())
}

async fn echo() -> peer::Result {
    let text = mailbox::<String>("inbox").recv().await?;
    peer::node::origin()
        .expect("a test has started this node")
        .send("replies", text);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_node_echoes_a_message(nodes: Nodes) -> peer::Result {
    nodes[0].send("inbox", "hello".to_owned());
    nodes[0].call(echo, ()).await?;
    assert_eq!(mailbox::<String>("replies").recv().await?, "hello");
    Ok(())
}

#[peer_test(nodes = 3, everywhere)]
async fn all_know_the_leader(rank: Rank) -> peer::Result {
    let leader = rank.mailbox::<String>("leader");
    if rank.rank() == 0 {
        for receiver in 0..rank.size() {
            rank.send(receiver, "leader", rank.name());
        }
    }
    assert_eq!(leader.recv().await?, rank.names()[0]);
    rank.barrier("elected").await?; // waits until all three are here
    Ok(())
}
