//! The network faults of the nemesis.

use std::net::{SocketAddr, UdpSocket};

use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use support::{DEADLINE, SHORT, says};

/// Sends a datagram with this node's rank to all nodes, again and again. Returns the ranks of those
/// that arrive.
#[remote]
fn hears(rank: u8, all: Vec<SocketAddr>) -> peer::Result<Vec<u8>> {
    let socket = UdpSocket::bind(all[usize::from(rank)])?;
    socket.set_read_timeout(Some(SHORT / 30))?;
    let (mut heard, mut sender) = (std::collections::BTreeSet::new(), [0]);
    for _ in 0..10 {
        all.iter()
            .try_for_each(|other| socket.send_to(&[rank], other).map(drop))?;
        while socket.recv(&mut sender).is_ok() {
            heard.extend(sender);
        }
    }
    Ok(heard.into_iter().collect())
}

/// Waits until each node hears exactly these ranks.
async fn until_heard<const N: usize>(nodes: &Nodes, expected: [&[u8]; N]) -> peer::Result {
    let all: Vec<_> = nodes.iter().map(|node| node.addr(7000)).collect();
    let of = |rank: u8| {
        nodes[usize::from(rank)]
            .call(hears, (rank, all.clone()))
            .timeout(DEADLINE)
    };
    let is_expected = async || -> peer::Result {
        let mut heard = Vec::new();
        for call in Vec::from_iter((0..N as u8).map(|rank| tokio::spawn(of(rank)))) {
            heard.push(call.await??);
        }
        if heard == expected {
            Ok(())
        } else {
            Err(format!("{heard:?}").into())
        }
    };
    Ok(eventually(DEADLINE, is_expected).await?)
}

#[peer_group]
mod with_networks {
    use super::*;

    #[init_per_group]
    async fn needs_networks() {
        support::needs::networks().await;
    }

    macro_rules! network_fault {
        ($name:ident, $fault:literal, $heard:expr) => {
            #[peer_test(nodes = 3, network)]
            async fn $name(nodes: Nodes) -> peer::Result {
                let nemesis =
                    Nemesis::new(&nodes).schedule(concat!("peer schedule 1\n", $fault, "\nend"));
                nemesis
                    .run(Duration::ZERO, until_heard(&nodes, $heard))
                    .await?;
                until_heard(&nodes, [&[0, 1, 2]; 3]).await
            }
        };
    }

    network_fault!(
        an_isolated_node_is_alone,
        "isolate 1 for 1h",
        [&[0, 2], &[1], &[0, 2]]
    );
    network_fault!(
        a_partition_has_two_sides,
        "partition 0,1 for 1h",
        [&[0, 1], &[0, 1], &[2]]
    );
    network_fault!(
        a_muted_node_still_hears,
        "mute 0 for 1h",
        [&[0, 1, 2], &[1, 2], &[1, 2]]
    );
    network_fault!(
        loss_hits_both_directions,
        "loss 100% 0 for 1h",
        [&[0], &[1, 2], &[1, 2]]
    );
    network_fault!(
        delay_hits_both_directions,
        "delay 50s 0 for 1h",
        [&[0], &[1, 2], &[1, 2]]
    );
    network_fault!(
        overlapping_cuts_add_up,
        "start isolate 0 for 1h\nmute 1 for 1h",
        [&[0], &[1, 2], &[2]]
    );
    network_fault!(
        a_cut_outlasts_an_overlap,
        "start isolate 1 for 1h\npartition 0 for 1ms",
        [&[0, 2], &[1], &[0, 2]]
    );

    #[peer_test(nodes = 5, network)]
    async fn each_node_of_a_ring_hears_another_majority(nodes: Nodes) -> peer::Result {
        let playing = |ring| {
            Nemesis::new(&nodes).schedule(format!("peer schedule 3\nring {ring} for 1h\nend"))
        };
        for (nemesis, why) in [
            (
                Nemesis::new(&nodes[..3]).faults([Fault::ring()]),
                "a ring needs at least four nodes",
            ),
            (playing("0,1,2,3"), "each rank once"),
            (playing("0,1,2,3,3"), "each rank once"),
        ] {
            says(
                nemesis
                    .run(Duration::ZERO, std::future::pending())
                    .await
                    .unwrap_err(),
                &[why],
            );
        }
        let heard = until_heard(
            &nodes,
            [&[0, 2, 3], &[1, 3, 4], &[0, 2, 4], &[0, 1, 3], &[1, 2, 4]],
        );
        playing("0,3,1,4,2").run(Duration::ZERO, heard).await?;
        until_heard(&nodes, [&[0, 1, 2, 3, 4]; 5]).await
    }
}
