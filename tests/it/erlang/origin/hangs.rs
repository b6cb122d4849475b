//! The report of a call that hangs in an Erlang node.

use peer::prelude::*;
use support::installed::installed;
use support::{Ran, run, under_main};

fn run_deadlock(connection: &str, subscribers: u32) -> Ran {
    let mut subject = under_main!("two_servers_call_each_other");
    subject
        .env("CONNECTION", connection)
        .env("SUBSCRIBERS", subscribers.to_string());
    run(&mut subject).failed()
}

#[peer_test]
fn a_report_shows_the_erlang_stacks() {
    installed("elixir", "elixir");

    run_deadlock("stdio", 50).says(&[
        "`Shop` monitors `Bank`, at lib/desk.ex:4",
        "`Shop` has 45 more monitors",
    ]);
    for connection in ["stdio", "tcp", "distribution"] {
        run_deadlock(connection, 0).says(&[
            "`Desk::order`, at lib/desk.ex:5 in Desk.order/0",
            "the call waits for `Shop`, at lib/desk.ex:4 in Desk.handle_call/3",
            "`Shop` waits for `Bank`, at lib/desk.ex:4",
            "`Bank` waits for `Shop`: a deadlock",
        ]);
    }
}
