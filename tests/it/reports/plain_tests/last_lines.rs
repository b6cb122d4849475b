//! Libtest captures the last lines of a peer before the test goes on.

use peer::prelude::*;
use support::{Folder, run};

use super::subjects;

#[peer_test]
fn the_last_line_of_a_peer_is_captured_when_its_end_returns() {
    for (end, last_line) in [
        ("stopping guard", "| down\n"),
        ("killing guard", "| up\n"),
        ("own guard", "| down\n"),
        ("stop", "| down\n"),
        ("kill", "| up\n"),
        ("gone", "| down\n"),
        ("run", "| down\n"),
    ] {
        let folder = Folder::new();
        let mut test = subjects(&["last_lines::ends_a_server"], &folder);
        test.arg("--show-output").env("END", end);

        let ran = run(&mut test).passed();
        let (before_return, _) = ran.stdout.split_once("the server has ended").unwrap();
        assert!(before_return.contains(last_line), "{end}: {}", ran.text());
    }
}
