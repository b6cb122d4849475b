//! The last output of a node arrives, whatever ends the node, and does not delay that end.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use peer::prelude::*;
use support::{
    CONNECTIONS, DEADLINE, KILLED_FROM_OUTSIDE, Lifeline, gone, last_words, run, signal,
    tool_command, under_libtest, within,
};

#[remote]
fn print_much_and_end(end: String) {
    // More than a pipe holds, so that the reader falls behind.
    for line in 0..5000 {
        println!("line {line} of many before the last words");
    }
    print!("the last words, without an end of line");
    std::io::stdout().flush().unwrap();

    match end.as_str() {
        "exit" => peer::node::halt(4),
        "abort" => std::process::abort(),
        "kill" => signal("KILL", std::process::id()),
        // The test stops the node.
        _ => {}
    }
}

#[peer_test]
async fn the_last_output_arrives_however_a_node_ends() -> peer::Result {
    const LAST_LINES: &str =
        "line 4999 of many before the last words\nthe last words, without an end of line";

    for connection in CONNECTIONS {
        for (end, reason) in [
            ("exit", Reason::Exited(4)),
            ("abort", Reason::Killed(6)),
            ("kill", KILLED_FROM_OUTSIDE),
            ("stop", Reason::Stopped),
        ] {
            let peer = ct_peer!({ connection: connection }).await?;
            let call = peer.call(print_much_and_end, (end.to_owned(),));
            // The error waits for the line of the crash, which takes seconds to find on a busy
            // machine.
            let result = call.timeout(peer::UNLIMITED).await;
            if reason == Reason::Stopped {
                result?;
                peer.stop().await?;
            } else {
                assert_eq!(result.unwrap_err().down_reason(), Some(&reason));
            }

            assert_eq!(gone(&peer).await, reason);
            let output = last_words(&peer).await;
            assert!(output.ends_with(LAST_LINES), "{end}: {output}");
        }
    }
    Ok(())
}

#[cfg(unix)] // Needs signals.
#[peer_test]
fn the_last_output_arrives_even_if_it_is_read_late() {
    let lifeline = Lifeline::new();
    let mut subject = under_libtest!("is_stopped_while_its_nodes_print_and_abort");
    subject.env("PEER_TEST_PORT", lifeline.port().to_string());
    let running = std::thread::spawn(move || run(&mut subject));

    // Each node stops its origin and reports the origin's pid. Continue it after the node's end.
    for _ in CONNECTIONS {
        let held_by_node = lifeline.held();
        let origin = held_by_node.pid;
        held_by_node.ended();
        signal("CONT", origin);
    }

    let ran = within("the subject", move || running.join()).unwrap();
    let output = ran.passed().text();
    assert_eq!(output.matches("| many words").count(), 2 * 5000);
    assert_eq!(output.matches("| the very last words").count(), 2);
}

#[remote]
fn print_without_line_break(bytes: usize) {
    let mut stdout = std::io::stdout().lock();
    stdout.write_all(&vec![b'x'; bytes]).unwrap();
    stdout.write_all(b"!").unwrap();
    stdout.flush().unwrap();
}

#[peer_test]
async fn one_mebibyte_without_a_line_break_blocks_no_node() -> peer::Result {
    for connection in CONNECTIONS {
        let peer = ct_peer!({ connection: connection }).await?;
        let call = peer.call(print_without_line_break, (1 << 20,));
        call.timeout(DEADLINE).await?;
        peer.stop().await?;

        let output = last_words(&peer).await;
        assert!(output.ends_with("xxx!"), "{} bytes", output.len());
    }
    Ok(())
}

/// Leaves a child behind that holds standard error open. Returns when the child runs.
#[remote]
#[expect(clippy::zombie_processes, reason = "it leaks on purpose")]
fn leave_a_child() {
    let mut child = tool_command(&["say ready", "wait"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();

    let mut stdout = BufReader::new(child.stdout.take().unwrap());
    let mut line = String::new();
    stdout.read_line(&mut line).unwrap();
    assert_eq!(line, "ready\n");
    println!("child {}", child.id());
}

#[peer_test]
async fn a_child_that_holds_the_console_does_not_delay_the_end() -> peer::Result {
    for connection in CONNECTIONS {
        let peer = ct_peer!({ connection: connection }).await?;
        peer.call(leave_a_child, ()).await?;
        peer.stop().await?;

        let output = last_words(&peer).await;
        assert!(output.starts_with("child "), "{output}");
    }
    Ok(())
}
