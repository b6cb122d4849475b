//! A test and its group have separate mailboxes, even if these have the same name.

use peer::Address;
use peer::prelude::*;
use support::outcomes::failed_summary;
use support::{says, under_libtest};

/// A part of the hint about the other mailbox.
const ADDRESS_HINT: &str = "`mailbox.address()`";

#[remote]
fn send_to(address: Address<u32>) {
    address.send(7);
}

#[peer_group]
mod cluster {
    use super::*;

    #[init_per_group]
    async fn start_node() -> peer::Result<Peer> {
        Ok(ct_peer!().await?)
    }

    #[peer_test]
    async fn an_address_leads_from_the_group_to_the_test(node: &Peer) -> peer::Result {
        let events = mailbox::<u32>("events");
        node.call(send_to, (events.address(),)).await?;
        assert_eq!(events.recv().await?, 7);
        Ok(())
    }
}

fn comments_of(subject: &str) -> String {
    failed_summary(&mut under_libtest!(format!("cluster::{subject}")))["comments"].to_string()
}

#[peer_test]
fn a_time_out_names_the_mailbox_that_has_the_message() {
    let group = "the group `calls::mailboxes::groups::cluster`";
    let test = "`calls::mailboxes::groups::cluster::node_of_the_test_sends`";
    for (subject, mailbox, owner) in [
        ("node_of_the_group_sends", "events", group),
        ("both_open_the_mailbox", "alarms", group),
        ("node_of_the_test_sends", "alarms", test),
    ] {
        let whereabouts = format!("waits in the mailbox `{mailbox}` of {owner}");
        says(comments_of(subject), &[&whereabouts, ADDRESS_HINT]);
    }
}

#[peer_test]
fn other_time_outs_are_not_blamed_on_a_mailbox() {
    for subject in [
        "sends_to_another_name",
        "waits_for_something_else",
        "sends_to_another_address",
    ] {
        let comments = comments_of(subject);
        assert!(!comments.contains(ADDRESS_HINT), "{subject}: {comments}");
    }
}
