//! A receive that waits in vain names the mailboxes that have messages, but were never opened.

use peer::prelude::*;
use support::outcomes::failed_summary;
use support::runs::assert_has_line;
use support::{run, says, under_libtest};

async fn error_of_receive() -> String {
    let received = mailbox::<u32>("events").recv_within(Duration::ZERO).await;
    received.unwrap_err().to_string()
}

fn output_of_strict(subject: &str) -> String {
    run(under_libtest!(subject).env("PEER_STRICT", "1"))
        .passed()
        .text()
}

#[peer_test(nodes = 1, allow = ["lost"])]
async fn the_error_of_a_time_out_names_the_mailbox(nodes: Nodes) -> peer::Result {
    nodes[0].send("evnets", 1_u32);
    says(nodes[0].call(error_of_receive, ()).await?, &["`evnets`"]);

    let send = || peer::node::origin().unwrap().send("event", 1_u32);
    nodes[0].call(send, ()).await?;
    says(error_of_receive().await, &["`event`"]);

    let _opened = mailbox::<u32>("event");
    assert!(!error_of_receive().await.contains("`event`"));
    Ok(())
}

#[peer_test]
fn a_test_that_expects_the_time_out_gets_one_note() {
    let text = output_of_strict("expects_no_event");
    assert_has_line(&text, &["note (lost)", "`events`", "`evnets`"]);
    assert_eq!(text.matches("(lost)").count(), 1, "{text}");
}

#[peer_test]
fn a_test_may_open_a_mailbox_late_or_never() {
    for subject in ["opens_the_mailbox_later", "receives_nothing"] {
        let text = output_of_strict(subject);
        assert!(!text.contains("(lost)"), "{text}");
    }
}

#[peer_test]
fn the_report_of_a_hanging_test_names_the_mailbox() {
    let summary = failed_summary(&mut under_libtest!("waits_for_ever"));
    says(&summary["comments"], &["`evnets`"]);
}
