//! The warning about a lost error or message has the source location of its `cast`, `call` or
//! `send`.

use peer::peer_test;
use support::runs::assert_has_line;
use support::{run, under_libtest};

#[peer_test]
fn the_warning_has_the_line_that_has_sent_it() {
    for way in [
        "remote cast",
        "async remote cast",
        "plain cast",
        "async plain cast",
        "unsent cast",
        "dropped call",
        "unsent message",
        "unsent message of a node",
        "unsent message to an address",
        "full mailbox of a node",
        "full mailbox of the test",
    ] {
        let mut subject = under_libtest!("loses");
        subject.env("WAY", way).env("PEER_STRICT", "0");
        let text = run(&mut subject).passed().text();

        let blamed = text.lines().find_map(|line| line.split_once("blamed: "));
        let (_, location) = blamed.unwrap_or_else(|| panic!("{way}: no location in:\n{text}"));
        assert_has_line(&text, &["warning (lost)", location]);
    }
}
