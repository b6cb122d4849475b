//! A test sees all output, exactly as it was printed, or learns that a part is lost.

use std::panic::{AssertUnwindSafe, catch_unwind};

use peer::prelude::*;
use peer::{Line, UNLIMITED};
use support::*;

/// Prints 5 MB, more than the memory keeps.
const FLOOD: &str = "seq -f %099.0f 50000";

fn program(script: &str) -> StartOptions {
    StartOptions::new()
        .program(("sh", ["-c", script]))
        .input(Input::Fed)
}

async fn finished(options: StartOptions) -> peer::Result<Peer> {
    let peer = peer::start_link(options).await?;
    assert_eq!(peer.gone().await, Reason::Exited(0));
    Ok(peer)
}

fn bytes<'a>(lines: impl IntoIterator<Item = &'a Line>) -> Vec<u8> {
    lines
        .into_iter()
        .map(Line::bytes)
        .collect::<Vec<_>>()
        .concat()
}

#[peer_test]
async fn every_reader_sees_a_line_that_much_output_follows() -> peer::Result {
    let peer =
        finished(program(&format!("echo ERROR; {FLOOD}; printf last")).own_dir(true)).await?;
    assert_eq!(std::fs::read_dir(peer.priv_dir()?)?.count(), 0);
    std::fs::remove_dir_all(peer::priv_dir()?)?;
    let lines = peer.output();
    assert!(lines[0] == "ERROR" && lines[50_001] == "last" && lines.len() == 50_002);
    assert!(
        lines[1..=50_000]
            .iter()
            .zip(1..)
            .all(|(line, number)| line.text().parse() == Ok(number))
    );
    assert!(lines.is_sorted_by_key(Line::time));
    assert_eq!(peer.wait_for_line("ERROR").await?, "ERROR");
    // The time limit is for the peer, and not for the search.
    assert_eq!(
        peer.wait_for_line("last").timeout(Duration::ZERO).await?,
        "last"
    );
    for line in lines {
        assert_eq!(peer.next_line().await?, line);
    }
    assert!(peer.next_line().await.unwrap_err().is_noproc());
    Ok(())
}

#[peer_test]
async fn a_wait_from_now_may_be_awaited_late() -> peer::Result {
    let script = format!("echo done 1; {FLOOD}; printf 'up\\ndo'; read go; echo ne 2; {FLOOD}");
    let peer = peer::start_link(
        program(&script)
            .ready(Ready::Line("up"))
            .wait_boot(WaitBoot::For(UNLIMITED)),
    )
    .await?;
    let done = peer.wait_for_line("done").from_now();
    peer.input("\n")?;
    peer.gone().await;
    assert_eq!(done.await?, "done 2");
    Ok(())
}

#[peer_test]
async fn a_wait_times_out_while_the_output_never_ends() -> peer::Result {
    let peer = peer::start_link(program(&format!("while :; do {FLOOD}; done"))).await?;
    assert!(
        peer.wait_for_line("never")
            .timeout(SHORT)
            .await
            .unwrap_err()
            .is_timeout()
    );
    Ok(())
}

#[peer_test]
async fn lines_have_their_exact_bytes() -> peer::Result {
    let cases: [(&str, &[u8], &str); 5] = [
        ("a", b"a", "a"),
        (r"a\n", b"a\n", "a"),
        (r"a\r\n", b"a\r\n", "a"),
        (r"a\r\r\n", b"a\r\r\n", "a\r"),
        (r"\377\0\303\n", b"\xff\0\xc3\n", "\u{fffd}\0\u{fffd}"),
    ];
    for (format, exact, text) in cases {
        let peer = finished(program(&format!("printf '{format}'"))).await?;
        let line = peer.next_line().await?;
        assert_eq!((line.bytes(), line.text()), (exact, text));
        assert_eq!(peer.output(), [line]);
    }
    let peer = finished(
        program(&format!("printf e >&2; {FLOOD}; printf 'r\\r\\n' >&2")).separate_stderr(true),
    )
    .await?;
    assert_eq!(
        bytes(peer.output().iter().filter(|line| line.is_stderr())),
        b"er\r\n"
    );
    Ok(())
}

#[peer_test]
async fn a_very_long_line_loses_nothing() -> peer::Result {
    // Wherever the first piece ends, it is within the text, and within a character unless that is
    // avoided.
    let text = format!("<{}>", "€".repeat(20_000));
    let whole = format!(
        "{}{text}{}\n",
        "x".repeat((4 << 20) - 1_000),
        "y".repeat(5 << 20)
    );
    let file = peer::priv_dir()?.join("line");
    std::fs::write(&file, &whole)?;
    let peer = finished(StartOptions::new().program("cat").arg(file)).await?;
    assert!(matches!(&peer.output()[..], [line] if line.bytes() == whole.as_bytes()));
    assert!(peer.wait_for_line(&text).await.is_ok());
    let mut pieces = Vec::new();
    while let Ok(piece) = peer.next_line().await {
        pieces.push(piece);
    }
    assert!(pieces.len() == 3 && bytes(&pieces) == whole.as_bytes());
    assert!(pieces.iter().map(Line::text).collect::<String>() == whole.trim_end());
    Ok(())
}

#[peer_test]
async fn the_output_from_before_a_restart_stays() -> peer::Result {
    let script =
        format!("if [ -e ran ]; then echo again; else : >ran; echo ERROR; {FLOOD}; printf cut; fi");
    let peer = finished(program(&script).own_dir(true)).await?;
    let of_the_first = peer.wait_for_line("again");
    for _ in 0..2 {
        peer.restart().await?;
        peer.gone().await;
    }
    assert_eq!(peer.output(), ["again"]);
    assert_eq!(peer.next_line().await?, "again");
    assert!(of_the_first.await.unwrap_err().is_noproc());
    assert!(peer.wait_for_line("ERROR").await.unwrap_err().is_noproc());
    let all = peer.all_output();
    assert_eq!(all[0], "ERROR");
    assert_eq!(all[50_001..], ["cut", "again", "again"]);
    Ok(())
}

#[peer_test]
#[ignore = "run by `every_reader_reports_a_loss`"]
async fn driven_loss() -> peer::Result {
    use rustix::process::{Resource, Rlimit, setrlimit};
    const LOST: [&str; 2] = ["a part of its output is lost", "ulimit -f"];
    setrlimit(
        Resource::Fsize,
        Rlimit {
            current: Some(3 << 19),
            maximum: Some(3 << 19),
        },
    )?;
    let script = format!("echo first; {FLOOD}; echo up; read go; echo last");
    let peer = peer::start_link(
        program(&script)
            .ready(Ready::Line("up"))
            .wait_boot(WaitBoot::For(UNLIMITED)),
    )
    .await?;
    let last = peer.wait_for_line("last").from_now();
    peer.input("\n")?;
    assert_eq!(last.timeout(DEADLINE).await?, "last");
    assert_eq!(peer.wait_for_line("first").await?, "first");
    says(peer.wait_for_line("never").await.unwrap_err(), &LOST);
    for read in [Peer::output, Peer::all_output] {
        says(
            catch_unwind(AssertUnwindSafe(|| read(&peer)))
                .unwrap_err()
                .downcast::<String>()
                .unwrap(),
            &LOST,
        );
    }
    let loss = loop {
        if let Err(error) = peer.next_line().await {
            break error;
        }
    };
    says(loss, &LOST);
    assert_eq!(peer.next_line().await?.text().len(), 99);
    Ok(())
}

#[test]
fn every_reader_reports_a_loss() {
    let test = support::test_name(module_path!(), "driven_loss");
    run(command(std::env::current_exe().unwrap()).args(["--ignored", "--exact", &test])).passed();
}
