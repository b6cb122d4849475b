//! Tests of a command line tool, as people write them with `Command`: arguments, output, exit
//! status, input, signals, environment and directory.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
#[cfg(unix)]
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use peer::Line;
use peer::prelude::*;
use support::programs::{patient, sh};
use support::*;

/// The result of a tool that has ended.
struct Finished {
    status: ExitStatus,
    stdout: Vec<Line>,
    stderr: Vec<Line>,
}

async fn run_to_end(options: StartOptions) -> peer::Result<Finished> {
    let tool = peer::start_link(options.separate_stderr(true)).await?;
    gone(&tool).await;

    let status = tool.exit_status().ok_or("it has no exit status")?;
    let (stderr, stdout) = tool.output().into_iter().partition(Line::is_stderr);
    Ok(Finished {
        status,
        stdout,
        stderr,
    })
}

#[peer_test]
async fn arguments() -> peer::Result {
    let arguments = ["a b", "", "$HOME", "%PATH%", "*", r#"a\"b""#, r"c d\", "é"];
    let tool = run_to_end(tool(&["args"]).args(arguments)).await?;
    assert!(tool.status.success());
    let expected = arguments.map(|argument| format!("<{argument}>"));
    assert_eq!(tool.stdout, expected.each_ref().map(String::as_str));
    assert!(tool.stderr.is_empty());
    Ok(())
}

#[peer_test]
async fn a_wrong_argument_is_an_error_on_standard_error_alone() -> peer::Result {
    let tool = run_to_end(StartOptions::new().program(server()).args(["--prot", "1"])).await?;
    assert_eq!(tool.status.code(), Some(2));
    assert!(tool.stdout.is_empty(), "{:?}", tool.stdout);
    assert_eq!(
        tool.stderr,
        [
            "server: unknown argument --prot",
            "usage: server [--port PORT] [--load FILE]"
        ]
    );
    Ok(())
}

#[peer_test]
async fn exit_status() -> peer::Result {
    for code in [0, 1, 77, 255] {
        let status = run_to_end(tool(&[&format!("exit {code}")])).await?.status;
        assert_eq!(status.code(), Some(code));
        assert_eq!(status.success(), code == 0);
    }
    Ok(())
}

#[cfg(unix)] // Needs signals.
#[peer_test]
async fn exit_by_a_signal() -> peer::Result {
    let status = run_to_end(sh("kill -ABRT $$", [])).await?.status;
    assert_eq!(status.code(), None);
    assert_eq!(status.signal(), Some(libc::SIGABRT));
    Ok(())
}

#[peer_test]
async fn all_of_standard_input_at_once() -> peer::Result {
    let cat = ct_peer!(tool(&["cat"]).input(Input::Fed)).await?;
    cat.input("pear\napple\n\norange")?;
    cat.end_input()?;

    assert_eq!(gone(&cat).await, Reason::Exited(0));
    assert_eq!(cat.output(), ["pear", "apple", "", "orange"]);
    Ok(())
}

#[peer_test]
async fn a_dialogue() -> peer::Result {
    let tool = peer::start_link(tool(&["cat", "complain no more"]).input(Input::Fed)).await?;
    for (question, answer) in [("one\n", "one"), ("two\n", "two")] {
        tool.input(question)?;
        assert_eq!(tool.next_line().timeout(DEADLINE).await?, answer);
    }
    assert!(tool.exit_status().is_none(), "it waits for more");

    tool.end_input()?;
    assert_eq!(tool.next_line().timeout(DEADLINE).await?, "no more");
    let error = tool.next_line().timeout(DEADLINE).await.unwrap_err();
    assert_eq!(error.down_reason(), Some(&Reason::Exited(0)), "{error}");
    Ok(())
}

#[peer_test]
async fn a_prompt_without_a_line_break() -> peer::Result {
    let tool = peer::start_link(tool(&["print Name: ", "cat"]).input(Input::Fed)).await?;
    let shows_prompt = async || tool.output().last().is_some_and(|line| line == "Name: ");
    eventually(DEADLINE, shows_prompt).await?;

    for wait in [tool.wait_for_line("Name"), tool.next_line()] {
        let error = wait.timeout(SHORT).await.unwrap_err();
        assert!(error.is_timeout());
        says(
            error,
            &["but no line break yet", "`wait_for_output`", "| Name: "],
        );
    }

    tool.input("Joe\n")?;
    let line = tool.next_line().timeout(DEADLINE).await?;
    assert_eq!(line, "Name: Joe");
    Ok(())
}

#[peer_test]
async fn environment() -> peer::Result {
    let variables = [("MODE", Some("test")), ("PATH", None)];
    let tool = run_to_end(tool(&["var MODE", "var PATH"]).env(variables)).await?;
    assert_eq!(tool.stdout, ["test"]);
    assert_eq!(tool.status.code(), Some(1));
    Ok(())
}

#[peer_test]
async fn working_directory() -> peer::Result {
    let folder = Folder::new();
    std::fs::write(folder.path("notes"), "one\r\ntwo")?;

    let cat = tool(&["cat notes"]);
    let tool = run_to_end(cat.current_dir(folder.path(""))).await?;
    assert!(tool.status.success());
    assert_eq!(tool.stdout, ["one", "two"]);
    Ok(())
}

#[cfg(unix)] // Needs signals.
#[peer_test]
async fn signals() -> peer::Result {
    let script =
        "trap 'echo read again' HUP; trap 'echo bye; exit 7' TERM; echo up; while :; do :; done";
    let daemon = peer::start_link(patient(sh(script, []).ready(Ready::Line("up")))).await?;
    for _ in 0..2 {
        let reload = daemon
            .wait_for_line("read again")
            .timeout(DEADLINE)
            .from_now();
        daemon.signal(Signal::Hup)?;
        reload.await?;
    }

    daemon.signal(Signal::Term)?;
    assert_eq!(gone(&daemon).await, Reason::Exited(7));
    assert_eq!(daemon.output(), ["up", "read again", "read again", "bye"]);
    Ok(())
}

#[peer_test]
async fn a_server_says_where_it_listens() -> peer::Result {
    let server = ct_peer!({ program: server(), args: ["--port", "0"] }).await?;
    let line = server
        .wait_for_line(|line: &str| line.starts_with("listening on "))
        .timeout(DEADLINE)
        .await?;
    let address = line.text().split(' ').nth(2).ok_or("no address")?;

    let mut client = TcpStream::connect(address)?;
    writeln!(client, "set a b")?;
    let mut answer = String::new();
    BufReader::new(&client).read_line(&mut answer)?;
    assert_eq!(answer, "ok\n");

    writeln!(client, "quit 4")?;
    gone(&server).await;
    assert_eq!(server.exit_status().unwrap().code(), Some(4));
    Ok(())
}

#[peer_test]
async fn much_output() -> peer::Result {
    let seq = ct_peer!(tool(&["seq 100000"])).await?;
    assert_eq!(gone(&seq).await, Reason::Exited(0));

    let output = seq.output();
    assert_eq!(output.len(), 100_000);
    for (line, number) in output.iter().zip(1..) {
        assert_eq!(line.text(), number.to_string());
    }
    assert!(output.is_sorted_by_key(Line::time));
    Ok(())
}

#[peer_test]
async fn a_line_that_is_never_printed() -> peer::Result {
    let actions = ["say one", "read", "say two", "exit 5"];
    let tool = peer::start_link(tool(&actions).input(Input::Fed)).await?;
    let error = tool
        .wait_for_line("three")
        .timeout(SHORT)
        .await
        .unwrap_err();
    assert!(error.is_timeout());
    says(
        error,
        &[
            "waiting for a line that contains \"three\" on node `program-",
            "did not print such a line within 300ms",
            "| one",
        ],
    );

    // The wait fails when the tool ends, not when its time is over.
    let long_line = tool.wait_for_line(|line: &str| line.len() > 3);
    let wait = tokio::spawn(long_line.timeout(peer::UNLIMITED));
    tool.input("\n")?;
    let error = soon("the end of the wait", wait).await?.unwrap_err();
    assert!(error.is_noproc(), "{error}");
    assert_eq!(error.down_reason(), Some(&Reason::Exited(5)), "{error}");
    let reason = format!("went down first: {}", Reason::Exited(5));
    says(
        error,
        &["a line that the closure accepts", &reason, "| two"],
    );
    Ok(())
}
