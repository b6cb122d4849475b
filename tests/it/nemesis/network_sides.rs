//! The network faults of the nemesis where they cannot simply cut the traffic.

use std::future::pending;

use peer::Net;
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use peer_runtime::verdicts::pending_warning::WarningMessage;
use support::outcomes::{ANY, lines_like};
use support::run;

#[peer_group]
mod with_networks {
    use super::*;

    #[init_per_group]
    async fn needs_networks() {
        support::needs::networks().await;
    }

    #[peer_test(nodes = 4, network, allow = ["fault"])]
    async fn nodes_with_one_address_stay_on_one_side(nodes: Nodes, net: Net) -> peer::Result {
        let mut all = nodes.to_vec();
        for node in nodes.iter() {
            all.push(ct_peer!({ network: net.endpoint(node)? }).await?);
        }
        let brief = Duration::from_millis(1)..Duration::from_millis(1);
        let faults = [
            Fault::partition(),
            Fault::mute(),
            Fault::mute().of_any(7),
            Fault::ring(),
            Fault::isolate(),
        ];
        Nemesis::new(&all)
            .faults(faults)
            .lasting(brief.clone())
            .gaps(brief)
            .run(Duration::from_millis(60), pending())
            .await
    }

    #[peer_test(weight = 2)]
    async fn a_fault_that_another_one_has_silenced_counts_as_not_run() {
        let ran =
            run(&mut support::Harness::Main.subject("nemesis::network_sides::silent")).passed();
        ran.says(&[
            &WarningMessage::NoTraffic("isolate: nodes[0]".into()).to_string(),
            &WarningMessage::FaultIdle("isolate 1 for 1ms".into()).to_string(),
        ]);
        // The count of the nemesis leaves that fault out.
        assert_eq!(
            lines_like(&ran.stderr, format!("nemesis {ANY} 2 ")),
            1,
            "{}",
            ran.stderr
        );
        assert_eq!(
            lines_like(&ran.stderr, WarningMessage::NoTraffic(ANY.into())),
            1,
            "{}",
            ran.stderr
        );
    }
}
