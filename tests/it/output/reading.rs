//! A test reads all output of a peer, exactly as it was printed, or learns that a part is lost.

use peer::prelude::*;
use peer::{Line, UNLIMITED};
use support::{
    CONNECTIONS, DEADLINE, Harness, SHORT, command, gone, run, say, says, test_name, tool,
};

/// Returns an action of the tool that prints these bytes.
fn print(bytes: impl AsRef<[u8]>) -> peer::Result<String> {
    let file = peer::priv_dir()?.join(peer::random_name("text"));
    std::fs::write(&file, bytes)?;
    Ok(format!("cat {}", file.display()))
}

/// The numbers from 1 to 50,000 in 5 MB, more than the origin keeps in memory.
fn many_lines() -> String {
    let lines: Vec<String> = (1..=50_000)
        .map(|number| format!("{number:099}\n"))
        .collect();
    lines.concat()
}

fn fed_tool(actions: &[&str]) -> StartOptions {
    tool(actions).input(Input::Fed)
}

async fn run_to_end(options: StartOptions) -> peer::Result<Peer> {
    let peer = peer::start_link(options).await?;
    assert_eq!(peer.gone().await, Reason::Exited(0));
    Ok(peer)
}

fn concat_bytes<'a>(lines: impl IntoIterator<Item = &'a Line>) -> Vec<u8> {
    let lines: Vec<&[u8]> = lines.into_iter().map(Line::bytes).collect();
    lines.concat()
}

#[peer_test]
async fn a_test_reads_what_its_node_prints() -> peer::Result {
    for connection in CONNECTIONS {
        let peer = ct_peer!({ connection: connection }).await?;
        for words in ["one", "two\nthree"] {
            peer.call(say, (words.to_owned(),)).await?;
        }
        let last_line = peer.wait_for_line("three").timeout(DEADLINE).await?;
        assert_eq!(last_line, "three");
        for line in ["one", "two", "three"] {
            assert_eq!(peer.clone().next_line().timeout(DEADLINE).await?, line);
        }

        // The origin's note about the signal is not part of the output.
        peer.signal(if cfg!(unix) {
            Signal::Term
        } else {
            Signal::Kill
        })?;
        gone(&peer).await;
        assert_eq!(peer.output(), ["one", "two", "three"]);

        peer.restart().await?;
        assert!(peer.output().is_empty(), "a new process has no output");
        assert_eq!(peer.exit_status(), None);
        peer.call(say, ("four".to_owned(),)).await?;
        assert_eq!(peer.next_line().timeout(DEADLINE).await?, "four");
    }
    Ok(())
}

#[peer_test]
async fn every_reader_sees_a_line_that_much_output_follows() -> peer::Result {
    let options = fed_tool(&["say ERROR", &print(many_lines())?, "print last"]);
    let peer = run_to_end(options.own_dir(true)).await?;
    // The output is not stored in a directory that the peer or the test may clear.
    assert_eq!(std::fs::read_dir(peer.priv_dir()?)?.count(), 0);
    std::fs::remove_dir_all(peer::priv_dir()?)?;

    let lines = peer.output();
    assert_eq!(lines.len(), 50_002);
    assert_eq!(lines[0], "ERROR");
    for (line, number) in lines[1..=50_000].iter().zip(1_u32..) {
        assert_eq!(line.text().parse(), Ok(number));
    }
    assert_eq!(lines[50_001], "last");
    assert!(lines.is_sorted_by_key(Line::time));

    assert_eq!(peer.wait_for_line("ERROR").await?, "ERROR");
    // The time limit is for the peer, and not for the search.
    let last_line = peer.wait_for_line("last").timeout(Duration::ZERO).await?;
    assert_eq!(last_line, "last");

    for line in lines {
        assert_eq!(peer.next_line().await?, line);
    }
    assert!(peer.next_line().await.unwrap_err().is_noproc());
    Ok(())
}

#[peer_test]
async fn a_wait_from_now_may_be_awaited_late() -> peer::Result {
    // The line "done 2" begins before the wait, and ends after it.
    let flood = print(many_lines())?;
    let options = fed_tool(&[
        "say done 1",
        &flood,
        "print up\ndo",
        "read",
        "say ne 2",
        &flood,
    ])
    .ready(Ready::Line("up"))
    .wait_boot(WaitBoot::For(UNLIMITED));
    let peer = peer::start_link(options).await?;

    let wait = peer.wait_for_line("done").from_now();
    peer.input("\n")?;
    peer.gone().await;
    assert_eq!(wait.await?, "done 2");
    Ok(())
}

#[peer_test]
async fn a_wait_for_output_finds_each_prompt_once() -> peer::Result {
    let actions = ["say up", "print Name: ", "read", "print Name: ", "cat"];
    let peer = peer::start_link(fed_tool(&actions)).await?;
    let prompt = peer.wait_for_output("Name: ").timeout(DEADLINE).await?;
    assert_eq!(prompt.bytes(), b"Name: ");
    assert_eq!(peer.wait_for_output("up").await?.bytes(), b"up\n");

    let old_prompt = peer.wait_for_output("Name: ").from_now();
    assert!(old_prompt.timeout(SHORT).await.unwrap_err().is_timeout());

    let next_prompt = peer.wait_for_output("Name: ").from_now();
    peer.input("\n")?;
    assert_eq!(next_prompt.timeout(DEADLINE).await?, "Name: ");

    // The waits have consumed nothing.
    peer.end_input()?;
    peer.gone().await;
    assert_eq!(peer.next_line().await?, "up");
    assert_eq!(peer.next_line().await?, "Name: Name: ");
    assert!(peer.wait_for_output("never").await.unwrap_err().is_noproc());
    Ok(())
}

#[peer_test]
async fn a_wait_for_output_does_not_speak_of_a_line() -> peer::Result {
    let peer = peer::start_link(fed_tool(&["cat"])).await?;

    let for_text = peer.wait_for_output("Name: ").timeout(SHORT).await;
    says(
        for_text.unwrap_err(),
        &[
            "waiting for output that contains \"Name: \"",
            "did not print such output within",
        ],
    );

    peer.end_input()?;
    peer.gone().await;
    let for_closure = peer.wait_for_output(|text: &str| text.ends_with(':')).await;
    says(
        for_closure.unwrap_err(),
        &["waiting for output that the closure accepts"],
    );
    Ok(())
}

#[peer_test]
async fn a_wait_times_out_while_the_output_never_ends() -> peer::Result {
    let peer = peer::start_link(tool(&[&format!("forever {}", "x".repeat(99))])).await?;
    let result = peer.wait_for_line("never").timeout(SHORT).await;
    assert!(result.unwrap_err().is_timeout());
    Ok(())
}

#[peer_test]
async fn lines_have_their_exact_bytes() -> peer::Result {
    let cases: [(&[u8], &str); 5] = [
        (b"a", "a"),
        (b"a\n", "a"),
        (b"a\r\n", "a"),
        (b"a\r\r\n", "a\r"),
        (b"\xff\0\xc3\n", "\u{fffd}\0\u{fffd}"),
    ];
    for (bytes, text) in cases {
        let peer = run_to_end(fed_tool(&[&print(bytes)?])).await?;
        let line = peer.next_line().await?;
        assert_eq!(line.bytes(), bytes);
        assert_eq!(line.text(), text);
        assert_eq!(peer.output(), [line]);
    }

    // Much standard output interrupts a line of standard error.
    let options = fed_tool(&["mutter e", &print(many_lines())?, "complain r\r"]);
    let peer = run_to_end(options.separate_stderr(true)).await?;
    let lines = peer.output();
    let stderr = lines.iter().filter(|line| line.is_stderr());
    assert_eq!(concat_bytes(stderr), b"er\r\n");
    Ok(())
}

#[peer_test]
async fn a_very_long_line_loses_nothing() -> peer::Result {
    // Wherever the first piece ends, it is within the text, and within a character unless that is
    // avoided.
    let text = format!("<{}>", "€".repeat(20_000));
    let before = "x".repeat((4 << 20) - 1_000);
    let after = "y".repeat(5 << 20);
    let whole = format!("{before}{text}{after}\n");

    let peer = run_to_end(tool(&[&print(&whole)?])).await?;

    // Here and below, `assert_eq!` would print megabytes.
    let lines = peer.output();
    assert_eq!(lines.len(), 1);
    assert!(lines[0].bytes() == whole.as_bytes());
    assert!(peer.wait_for_line(&text).await.is_ok());

    let mut pieces = Vec::new();
    while let Ok(piece) = peer.next_line().await {
        pieces.push(piece);
    }
    assert_eq!(pieces.len(), 3);
    assert!(concat_bytes(&pieces) == whole.as_bytes());
    assert!(pieces.iter().map(Line::text).collect::<String>() == whole.trim_end());
    Ok(())
}

#[peer_test]
async fn the_output_from_before_a_restart_stays() -> peer::Result {
    let file = peer::priv_dir()?.join("text");
    std::fs::write(&file, format!("ERROR\n{}cut", many_lines()))?;
    let peer = run_to_end(fed_tool(&[&format!("cat {}", file.display())])).await?;
    let wait_in_first_process = peer.wait_for_line("again");
    std::fs::write(&file, "again\n")?;
    for _ in 0..2 {
        peer.restart().await?;
        peer.gone().await;
    }

    // Each of these reads the output of one process.
    assert_eq!(peer.output(), ["again"]);
    assert_eq!(peer.next_line().await?, "again");
    assert!(wait_in_first_process.await.unwrap_err().is_noproc());
    assert!(peer.wait_for_line("ERROR").await.unwrap_err().is_noproc());

    let all = peer.all_output();
    assert_eq!(all[0], "ERROR");
    assert_eq!(all[50_001..], ["cut", "again", "again"]);
    Ok(())
}

#[cfg(unix)] // Needs descriptors.
#[peer_test]
fn every_reader_reports_a_loss() {
    // `under_libtest!` would show the 5 MB of output.
    let subject = test_name(module_path!(), "reads_beyond_the_file_size_limit");
    run(command(Harness::Libtest.executable()).args(["--exact", &subject])).passed();
}
