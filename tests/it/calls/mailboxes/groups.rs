//! A test and its group have separate mailboxes, even if these have the same name.

use std::time::Duration;

use peer::prelude::*;
use peer::{Address, Mailbox};
use support::outcomes::failed_summary;
use support::*;

/// A part of the hint about the other mailbox.
const ADDRESS: &str = "`mailbox.address()`";

#[remote]
fn send_by_name(name: String) {
    peer::node::origin().unwrap().send(name.as_str(), 7_u32);
}

#[remote]
fn send_to(address: Address<u32>) {
    address.send(7);
}

#[peer_group]
mod cluster {
    use super::*;

    struct Cluster {
        node: Peer,
        alarms: Mailbox<u32>,
    }

    #[init_per_group]
    async fn init_per_group() -> peer::Result<Cluster> {
        Ok(Cluster {
            node: ct_peer!().await?,
            alarms: mailbox("alarms"),
        })
    }

    #[peer_test]
    async fn an_address_leads_from_the_group_to_the_test(cluster: &Cluster) -> peer::Result {
        let events = mailbox::<u32>("events");
        cluster.node.call(send_to, (events.address(),)).await?;
        assert_eq!(events.recv().await?, 7);
        Ok(())
    }

    /// A message arrives before the reply to the call that sent it, so no test needs to wait.
    async fn send_and_receive(node: &Peer, sent: &str, received: &Mailbox<u32>) -> peer::Result {
        node.call(send_by_name, (sent.to_owned(),)).await?;
        received.recv_within(Duration::ZERO).await?;
        Ok(())
    }

    #[peer_test]
    #[ignore = "fails; run by `a_time_out_names_the_mailbox_that_has_the_message`"]
    async fn driven_node_of_the_group(cluster: &Cluster) -> peer::Result {
        send_and_receive(&cluster.node, "events", &mailbox("events")).await
    }

    #[peer_test]
    #[ignore = "fails; run by `a_time_out_names_the_mailbox_that_has_the_message`"]
    async fn driven_opened_twice(cluster: &Cluster) -> peer::Result {
        send_and_receive(&cluster.node, "alarms", &mailbox("alarms")).await
    }

    #[peer_test(nodes = 1)]
    #[ignore = "fails; run by `a_time_out_names_the_mailbox_that_has_the_message`"]
    async fn driven_node_of_the_test(nodes: Nodes, cluster: &Cluster) -> peer::Result {
        send_and_receive(&nodes[0], "alarms", &cluster.alarms).await
    }

    #[peer_test]
    #[ignore = "fails; run by `other_time_outs_are_not_blamed_on_a_mailbox`"]
    async fn driven_other_name(cluster: &Cluster) -> peer::Result {
        send_and_receive(&cluster.node, "metrics", &mailbox("events")).await
    }

    #[peer_test]
    #[ignore = "fails; run by `other_time_outs_are_not_blamed_on_a_mailbox`"]
    async fn driven_other_wait(cluster: &Cluster) -> peer::Result {
        let _events = mailbox::<u32>("events");
        cluster
            .node
            .call(send_by_name, ("events".to_owned(),))
            .await?;
        eventually(Duration::ZERO, || async { false }).await?;
        Ok(())
    }

    #[peer_test]
    #[ignore = "fails; run by `other_time_outs_are_not_blamed_on_a_mailbox`"]
    async fn driven_other_address(cluster: &Cluster) -> peer::Result {
        cluster
            .node
            .call(send_to, (cluster.alarms.address(),))
            .await?;
        mailbox::<u32>("alarms").recv_within(Duration::ZERO).await?;
        Ok(())
    }
}

fn comments_of(test: &str) -> String {
    failed_summary(&mut driven!(format!("cluster::{test}")))["comments"].to_string()
}

#[test]
fn a_time_out_names_the_mailbox_that_has_the_message() {
    let group = "the group `mailbox::groups::cluster`";
    for (test, mailbox, owner) in [
        ("driven_node_of_the_group", "events", group),
        ("driven_opened_twice", "alarms", group),
        (
            "driven_node_of_the_test",
            "alarms",
            "`mailbox::groups::cluster::driven_node_of_the_test`",
        ),
    ] {
        let place = format!("waits in the mailbox `{mailbox}` of {owner}");
        says(comments_of(test), &[&place, ADDRESS]);
    }
}

#[test]
fn other_time_outs_are_not_blamed_on_a_mailbox() {
    for test in [
        "driven_other_name",
        "driven_other_wait",
        "driven_other_address",
    ] {
        let comments = comments_of(test);
        assert!(!comments.contains(ADDRESS), "{test}: {comments}");
    }
}
