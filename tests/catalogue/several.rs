//! Failures that reach the test through another node.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};

use peer::prelude::*;

/// A follower that fails at the first request.
#[remote]
fn follow(aborts: bool) -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        let (mut leader, _) = listener.accept().unwrap();
        leader.read_exact(&mut [0; 3]).unwrap();
        if aborts {
            std::process::abort(); // <- cascade_of_abort
        }
        panic!("term 3 is older than term 4"); // <- cascade_of_panic
    });
    port
}

#[remote]
fn lead(follower: u16) -> peer::Result {
    let mut follower = TcpStream::connect((Ipv4Addr::LOCALHOST, follower))?;
    follower.write_all(b"set")?;
    follower
        .read_exact(&mut [0; 2])
        .expect("a follower answers");
    Ok(())
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn cascade_of_panic(nodes: Nodes) -> peer::Result {
    let port = nodes[1].call(follow, (false,)).await?;
    Ok(nodes[0].call(lead, (port,)).await?)
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn cascade_of_abort(nodes: Nodes) -> peer::Result {
    let port = nodes[1].call(follow, (true,)).await?;
    Ok(nodes[0].call(lead, (port,)).await?)
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "run by score.rs"]
async fn panic_in_rank(rank: Rank) -> peer::Result {
    if rank.rank() == 1 {
        panic!("no quorum"); // <- panic_in_rank
    }
    rank.barrier("elected").await?;
    Ok(())
}
