//! Nodes may print any bytes. All of them arrive, and none disturbs the control connection.

use std::io::Write;

use peer::prelude::*;
use support::{for_each_connection, goes_on, last_words, printed, run, under_libtest};

for_each_connection! {
    invalid_text_does_not_disturb_calls
    half_a_character_may_be_read
}

/// Decodes bytes and escapes their control characters, as errors and the console do to be safe on a
/// terminal.
fn escaped(bytes: &[u8]) -> String {
    let mut text = String::new();
    for c in String::from_utf8_lossy(bytes).chars() {
        if c.is_control() && c != '\t' {
            text.extend(c.escape_debug());
        } else {
            text.push(c);
        }
    }
    text
}

#[peer_test]
fn any_bytes_may_be_printed() {
    let ran = run(&mut under_libtest!("prints_any_bytes_in_ten_nodes")).passed();
    for connection in ["stdio", "tcp"] {
        for end in ["abort", "halt", "kill", "panic", "stop"] {
            assert_output_is_complete(&ran.stderr, &format!("{connection}-{end}"), end);
        }
    }
}

/// Checks the lines of one node on the console of the subject.
fn assert_output_is_complete(console: &str, node: &str, end: &str) {
    let prefix = format!("{node} | ");
    let lines: Vec<&str> = console
        .split('\n')
        .filter_map(|line| line.strip_prefix(&prefix))
        .collect();
    let index_of = |start: &str| {
        let found = lines.iter().position(|line| line.starts_with(start));
        found.unwrap_or_else(|| panic!("{node}: no line {start:?} among {}", lines.len()))
    };

    let all_bytes: Vec<u8> = (0..=255).filter(|byte| *byte != b'\n').collect();
    let expected = format!("all bytes:{}", escaped(&all_bytes));
    assert_eq!(lines[index_of("all bytes:")], expected);

    // The magic bytes contain a line break.
    let magic = index_of("magic:");
    assert_eq!(lines[magic], "magic:\\0\u{fffd}peer-1\u{fffd}");
    assert_eq!(lines[magic + 1], format!("\\0{}", "\u{fffd}".repeat(64)));

    // A very long line may arrive in pieces, but completely.
    let pieces = lines.iter().filter(|line| line.ends_with("xxx"));
    let length: usize = pieces.map(|piece| piece.matches('x').count()).sum();
    assert_eq!(length, 200_000, "{node}");

    assert_eq!(lines[index_of("not utf-8")], "not utf-8: \u{fffd}(");
    assert_eq!(lines[index_of("no end yet")], "no end yet, and now");

    let numbered: Vec<_> = lines
        .iter()
        .filter(|line| line.starts_with("line "))
        .collect();
    assert_eq!(numbered.len(), 2000, "{node}");
    for (number, line) in numbered.into_iter().enumerate() {
        assert_eq!(*line, format!("line {number}"), "{node}");
    }

    let first_of_child = index_of("from a child");
    assert_eq!(first_of_child, index_of("line 1999") + 1);
    assert_eq!(index_of("and its other output"), first_of_child + 1);

    let last_words = format!("last words before {end}");
    let has_last_words = lines.iter().any(|line| line.starts_with(&last_words));
    assert!(has_last_words, "{node}");
}

#[remote]
fn write_bytes(bytes: Vec<u8>) {
    let mut stdout = std::io::stdout().lock();
    stdout.write_all(&bytes).unwrap();
    stdout.flush().unwrap();
}

async fn invalid_text_does_not_disturb_calls(connection: Connection) -> peer::Result {
    let cases: [(&[u8], &str); 5] = [
        (b"<\xC3>\n", "<\u{FFFD}>\n"),
        (b"<\xC3\xA9>\n", "<\u{E9}>\n"),
        (b"<\xFE>\n", "<\u{FFFD}>\n"),
        (b"<\xFF\x00>\n", "<\u{FFFD}\\0>\n"),
        (
            b"<\xD7\xC3\xC3\xFF>\n",
            "<\u{FFFD}\u{FFFD}\u{FFFD}\u{FFFD}>\n",
        ),
    ];
    let peer = ct_peer!({ connection: connection }).await?;

    let mut expected = String::new();
    for (bytes, text) in cases {
        peer.call(write_bytes, (bytes.to_vec(),)).await?;
        goes_on(&peer).await;
        expected.push_str(text);
    }

    let all_bytes: Vec<u8> = (0..=255).filter(|byte| !b"\r\n".contains(byte)).collect();
    expected.push_str(&escaped(&all_bytes));
    peer.call(write_bytes, (all_bytes,)).await?;
    goes_on(&peer).await;

    peer.stop().await?;
    assert_eq!(last_words(&peer).await, expected);
    Ok(())
}

async fn half_a_character_may_be_read(connection: Connection) -> peer::Result {
    let peer = ct_peer!({ connection: connection }).await?;
    peer.call(write_bytes, (b"caf\xC3".to_vec(),)).await?;
    printed(&peer, "caf\u{FFFD}").await;

    peer.call(write_bytes, (b"\xA9 au lait\n".to_vec(),))
        .await?;
    printed(&peer, "caf\u{E9} au lait").await;

    peer.stop().await?;
    assert_eq!(last_words(&peer).await, "caf\u{E9} au lait");
    Ok(())
}

#[remote]
fn write_to_stderr(text: String) {
    std::io::stderr().write_all(text.as_bytes()).unwrap();
}

#[remote]
fn halt() {
    peer::node::halt(0);
}

/// The origin reads the output of a function before its reply, so it reads the two parts
/// separately.
#[peer_test]
async fn a_crash_notice_that_arrives_in_two_reads_is_not_output() -> peer::Result {
    let peer = peer::start(()).await?;
    for part in ["before \x1epeer lo", "oks at 1 2 3 0\nafter \x1epeer"] {
        peer.call(write_to_stderr, (part.to_owned(),)).await?;
    }
    peer.call(halt, ()).await.unwrap_err();
    assert_eq!(peer.output(), ["before after \x1epeer"]);
    Ok(())
}
