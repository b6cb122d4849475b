//! Erlang nodes as peers of a Rust origin, over each connection.

use std::time::Duration;

use peer::erlang::{Atom, Charlist, Class, Erlang, Pid, Term};
use peer::prelude::*;
use serde::Deserialize;
use support::installed::installed;
use support::{DEADLINE, command, refused, run};

mod data;
mod hangs;
mod settings;
mod signals;

pub(crate) const CONNECTIONS: [Connection; 3] = [
    Connection::StandardIo,
    Connection::Tcp(0),
    Connection::Distribution,
];

fn erlang(connection: Connection) -> StartOptions {
    installed("erl", "erlang-base");
    StartOptions::new()
        .name(ct_peer_name!())
        .erlang(Erlang::new())
        .connection(connection)
}

async fn nodes() -> peer::Result<Vec<Peer>> {
    let mut nodes = Vec::new();
    for connection in CONNECTIONS {
        nodes.push(peer::start_link(erlang(connection)).await?);
    }
    Ok(nodes)
}

#[peer_test(weight = 3)]
async fn functions_are_called_by_module_and_name() -> peer::Result {
    #[derive(Debug, Deserialize, PartialEq)]
    struct Counts {
        specs: u32,
        workers: u32,
    }
    for node in nodes().await? {
        assert_eq!(node.apply::<u64, _>("lists", "sum", ([1, 2, 3],)).await?, 6);
        assert_eq!(
            node.apply::<String, _>("string", "reverse", (Charlist::new("abc"),))
                .await?,
            "cba"
        );
        assert!(
            node.apply::<Atom, _>("erlang", "node", ())
                .await?
                .as_str()
                .contains('@')
        );
        assert!(
            node.apply::<Result<String, Atom>, _>("file", "read_file", ("/none",))
                .await?
                .is_err()
        );
        let counts: Counts = node
            .apply("supervisor", "count_children", (Atom::new("kernel_sup"),))
            .await?;
        assert!(counts.workers > 0, "{counts:?}");
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn a_text_is_evaluated() -> peer::Result {
    for node in nodes().await? {
        assert_eq!(node.eval::<u64>("X = 20, X + 22").await?, 42);
        let error = node.eval::<()>("1 +").await.unwrap_err();
        assert!(
            error.is_badarg() && error.to_string().contains("syntax error before"),
            "{error}"
        );
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn an_exception_has_class_reason_and_stack() -> peer::Result {
    for node in nodes().await? {
        let error = node
            .apply::<(), _>("erlang", "binary_to_atom", (5,))
            .await
            .unwrap_err();
        let text = "exception error: bad argument\n    in function  binary_to_atom/1\n       \
                    called as binary_to_atom(5)";
        assert!(
            error.is_badarg() && error.to_string().contains(text),
            "{error}"
        );
        for class in [Class::Throw, Class::Exit, Class::Error] {
            let error = node
                .eval::<()>(format!("{class}({{not_found, 5}})"))
                .await
                .unwrap_err();
            let exception = error.exception().unwrap();
            assert_eq!(exception.class(), class);
            assert_eq!(
                exception.reason::<(Atom, u8)>()?,
                (Atom::new("not_found"), 5)
            );
            assert!(error.to_string().contains("{not_found,5}"), "{error}");
        }
        assert!(
            node.apply::<(), _>("no_module", "f", (1,))
                .await
                .unwrap_err()
                .is_undef()
        );
        // OTP's own control process does not survive such a call.
        let killed = node.eval::<()>("exit(self(), kill)").await.unwrap_err();
        assert!(killed.to_string().contains("killed"), "{killed}");
        assert_eq!(node.state(), PeerState::Running);
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn a_call_that_takes_too_long_fails_alone() -> peer::Result {
    for node in nodes().await? {
        let slow = node
            .apply::<(), _>("timer", "sleep", (60_000,))
            .timeout(Duration::from_millis(50));
        assert!(slow.await.unwrap_err().is_timeout());
        assert_eq!(node.apply::<u8, _>("erlang", "abs", (-1,)).await?, 1);
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn messages_go_both_ways() -> peer::Result {
    for node in nodes().await? {
        let inbox = mailbox::<(Atom, u32)>("inbox");
        // No process has this name, and the node lives on.
        node.send("nobody", 1);
        let echo =
            "Loop = fun Loop() -> receive {To, N} -> group_leader() ! {message, To, {answer, N}}, Loop() end end,
            Pid = spawn(Loop), register(echo, Pid), Pid";
        let pid: Pid = node.eval(echo).await?;
        node.send("echo", (inbox.address().pid(), 1));
        assert_eq!(inbox.recv().await?, (Atom::new("answer"), 1));
        node.send(pid, (Atom::new("inbox"), 2));
        assert_eq!(inbox.recv().await?, (Atom::new("answer"), 2));
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn what_a_node_prints_is_its_output() -> peer::Result {
    for node in nodes().await? {
        let () = node
            .eval(
                "io:format(\"~p and ~ts~n\", [{a, 1}, \"é\"]), io:put_chars(user, <<\"raw\\n\">>)",
            )
            .await?;
        let () = node
            .eval("io:format(standard_error, \"an error~n\", [])")
            .await?;
        // Characters nested deeper than any other term may be.
        let deep = "lists:foldl(fun(_, All) -> [All, $x] end, [], lists:seq(1, 600))";
        let () = node.eval(format!("io:format(\"~s~n\", [{deep}])")).await?;
        node.wait_for_line(&*"x".repeat(600)).await?;
        node.wait_for_line("an error").await?;
        let output: Vec<String> = node
            .output()
            .iter()
            .map(|line| line.text().to_owned())
            .collect();
        assert!(
            output.contains(&"{a,1} and é".to_owned()) && output.contains(&"raw".to_owned()),
            "{output:?}"
        );
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn a_call_that_ends_the_node_says_so() -> peer::Result {
    for node in nodes().await? {
        let error = node.eval::<()>("erlang:halt(7)").await.unwrap_err();
        assert!(
            error.is_noconnection() && error.to_string().contains(&Reason::Exited(7).to_string()),
            "{error}"
        );
    }
    for node in nodes().await? {
        let error = node
            .apply::<(), _>("erlang", "halt", (7,))
            .await
            .unwrap_err();
        assert!(
            error.is_noconnection() && error.to_string().contains(&Reason::Exited(7).to_string()),
            "{error}"
        );
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn names_and_arguments_reach_the_node_or_fail() -> peer::Result {
    for connection in CONNECTIONS {
        let node = peer::start_link(erlang(connection).args(["--port", "0"])).await?;
        assert!(
            node.apply::<Term, _>("erlang", &"f".repeat(256), ())
                .await
                .unwrap_err()
                .is_badarg()
        );
        let arguments: Vec<Charlist> = node.apply("init", "get_plain_arguments", ()).await?;
        assert_eq!(arguments, [Charlist::new("--port"), Charlist::new("0")]);
    }
    let named = erlang(Connection::StandardIo).erlang(Erlang::new().flags(["-sname", "x"]));
    assert!(
        peer::start(named)
            .await
            .unwrap_err()
            .to_string()
            .contains("cluster")
    );
    let named = erlang(Connection::Distribution).name("größe");
    assert!(
        peer::start(named)
            .await
            .unwrap_err()
            .to_string()
            .contains("a-z")
    );
    Ok(())
}

#[peer_test(weight = 3)]
async fn any_bytes_may_be_printed_between_messages() -> peer::Result {
    let node = peer::start_link(erlang(Connection::StandardIo)).await?;
    // `display` writes to the descriptor itself. The first character begins with a byte that
    // messages use, too.
    let print = "spawn(fun() -> [os:cmd(\"printf '\\\\303\\\\251\\\\337\\\\n' >/proc/\" ++ \
                 os:getpid() ++ \"/fd/1\") || _ <- lists:seq(1, 50)] end)";
    let _: Term = node.eval(print).await?;
    // These look like the length of a long message.
    let _: Term = node
        .eval(
            "os:cmd(\"printf '\\\\303\\\\303\\\\303\\\\307\\\\303\\\\303\\\\303\\\\303 text\\\\n' \
             >/proc/\" ++ os:getpid() ++ \"/fd/1\")",
        )
        .await?;
    for n in 0..300_u32 {
        assert_eq!(node.apply::<u32, _>("erlang", "abs", (n,)).await?, n);
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn a_node_reads_what_the_test_feeds() -> peer::Result {
    for connection in CONNECTIONS {
        let node = peer::start_link(erlang(connection).input(Input::Fed)).await?;
        node.input("first\n{foo,1}.\n")?;
        assert_eq!(node.eval::<String>("io:get_line(\"> \")").await?, "first\n");
        let read = node.eval::<(Atom, (Atom, u8))>("io:read(\"\")").await?;
        assert_eq!(read.1, (Atom::new("foo"), 1));
        node.input("second\n")?;
        let line = "io:setopts([binary]), io:setopts([list]), io:get_line(user, \"\")";
        assert_eq!(node.eval::<Term>(line).await?.to_string(), r#""second\n""#);
        node.end_input()?;
        assert_eq!(node.eval::<Atom>("io:get_line(\"\")").await?, "eof");
    }
    let unfed = peer::start_link(erlang(Connection::StandardIo)).await?;
    assert_eq!(unfed.eval::<Atom>("io:get_line(\"\")").await?, "eof");
    Ok(())
}

#[peer_test(weight = 3, crashes = "ignore")]
async fn an_end_has_its_status_and_its_slogan() -> peer::Result {
    for node in nodes().await? {
        node.apply_cast("erlang", "halt", (7,));
        assert_eq!(node.gone().await, Reason::Exited(7));
    }
    for node in nodes().await? {
        let error = node
            .apply::<(), _>("erlang", "halt", (Charlist::new("out of cheese"),))
            .await
            .unwrap_err();
        assert!(error.to_string().contains("out of cheese"), "{error}");
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn a_boot_that_fails_says_why_at_once() -> peer::Result {
    for connection in CONNECTIONS {
        let options =
            erlang(connection).erlang(Erlang::new().flags(["-boot", "no_such_boot_file"]));
        // The boot has no time-out, so only the exit of the node can end it.
        let error = refused(peer::start_link(
            options.wait_boot(WaitBoot::For(peer::UNLIMITED)),
        ))
        .await;
        assert!(error.is_boot_failed() && !error.is_timeout(), "{error}");
        assert!(error.to_string().contains("no_such_boot_file"), "{error}");
        let error = peer::start_link(erlang(connection).erlang(Erlang::new().app("no_such_app")))
            .await
            .unwrap_err();
        assert!(
            error.is_boot_failed() && error.to_string().contains("application `no_such_app`"),
            "{error}"
        );
    }
    let missing = StartOptions::new().erlang(Erlang::new().install("/no/otp"));
    let error = peer::start_link(missing).await.unwrap_err();
    assert!(error.to_string().contains("erlang-base"), "{error}");
    Ok(())
}

#[peer_test(weight = 3)]
async fn a_node_stops_by_each_policy() -> peer::Result {
    let limit = Duration::from_secs(20);
    for connection in CONNECTIONS {
        for shutdown in [Shutdown::Close, Shutdown::Halt, Shutdown::Graceful(limit)] {
            let node = peer::start_link(erlang(connection).shutdown(shutdown)).await?;
            // Only a graceful stop calls this function.
            let () = node
                .eval("application:set_env(kernel, shutdown_func, {erlang, display})")
                .await?;
            node.stop().await?;
            assert_eq!(node.gone().await, Reason::Stopped);
            let status = node.exit_status().unwrap();
            assert!(
                status.code().is_some(),
                "{connection:?}, {shutdown:?}: the origin had to kill it: {status}"
            );
            let was_graceful = node
                .output()
                .iter()
                .any(|line| line.text().trim() == "shutdown");
            assert_eq!(
                was_graceful,
                matches!(shutdown, Shutdown::Graceful(_)),
                "{connection:?}, {shutdown:?}"
            );
        }
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn elixir_boots_and_answers() -> peer::Result {
    installed("elixir", "elixir");
    for connection in CONNECTIONS {
        let node = peer::start_link(erlang(connection).erlang(Erlang::new().elixir())).await?;
        assert_eq!(node.apply::<u32, _>("Enum", "sum", ([1, 2, 3],)).await?, 6);
        assert_eq!(node.eval::<String>("String.upcase(\"é\")").await?, "É");
        let () = node.eval("IO.puts(\"hello\")").await?;
        node.wait_for_line("hello").await?;
        let error = node
            .eval::<()>("raise ArgumentError, \"no\"")
            .await
            .unwrap_err();
        assert!(error.to_string().contains("(ArgumentError) no"), "{error}");
    }
    Ok(())
}

#[peer_test(weight = 20)]
async fn twenty_nodes_start_at_once() -> peer::Result {
    installed("erl", "erlang-base");
    for connection in CONNECTIONS {
        let start = |_| {
            peer::start_link(
                StartOptions::new()
                    .erlang(Erlang::new())
                    .connection(connection),
            )
        };
        let starts: Vec<_> = (0..20).map(start).map(tokio::spawn).collect();
        for (number, start) in starts.into_iter().enumerate() {
            let node = start.await??;
            assert_eq!(
                node.apply::<usize, _>("erlang", "abs", (number,)).await?,
                number
            );
            node.kill().await?;
        }
    }
    Ok(())
}

/// The variable that marks a node and everything below it.
const MARK: &str = "PEER_TEST_MARK";

#[remote]
async fn start_marked(connection: u8, mark: String) -> peer::Result {
    let options = StartOptions::new()
        .erlang(Erlang::new())
        .connection(CONNECTIONS[usize::from(connection)]);
    let node = peer::start_link(options.env([(MARK, mark)])).await?;
    // A lookup starts a helper of Erlang, and the port a process in a session of its own.
    let () = node
        .eval("inet:gethostbyname(\"localhost\"), open_port({spawn, \"sleep 600\"}, []), ok")
        .await?;
    Ok(())
}

/// The commands of all processes with this mark.
fn marked(mark: &str) -> Vec<String> {
    let mark = format!("{MARK}={mark}");
    let mut found = Vec::new();
    for process in std::fs::read_dir("/proc").unwrap().flatten() {
        let read = |name| {
            String::from_utf8_lossy(&std::fs::read(process.path().join(name)).unwrap_or_default())
                .into_owned()
        };
        if read("environ").split('\0').any(|variable| variable == mark) {
            found.push(read("cmdline").replace('\0', " "));
        }
    }
    found
}

#[peer_test(weight = 3, crashes = "ignore", leaks = "report")]
async fn nothing_survives_a_killed_origin() -> peer::Result {
    installed("erl", "erlang-base");
    for connection in 0..CONNECTIONS.len() {
        let origin = peer::start_link(()).await?;
        let mark = peer::random_name(None);
        origin
            .call(start_marked, (u8::try_from(connection)?, mark.clone()))
            .timeout(Duration::from_secs(30))
            .await?;
        assert!(marked(&mark).len() >= 3, "{:?}", marked(&mark));
        origin.kill().await?;
        // None of these processes ends by itself within the deadline, and the scope of this test is
        // still open.
        peer::eventually(DEADLINE, async || match marked(&mark) {
            left if left.is_empty() => Ok(()),
            left => Err(format!("still running: {left:?}")),
        })
        .await?;
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn faults_work_as_on_other_nodes() -> peer::Result {
    for node in nodes().await? {
        node.pause().await?;
        let paused = node
            .apply::<(), _>("erlang", "node", ())
            .timeout(Duration::from_millis(50));
        assert!(paused.await.unwrap_err().is_timeout());
        node.resume().await?;
        let before: Charlist = node.apply("os", "getpid", ()).await?;
        node.restart().await?;
        assert_ne!(node.apply::<Charlist, _>("os", "getpid", ()).await?, before);
        node.stop().await?;
        assert!(
            node.apply::<(), _>("erlang", "node", ())
                .await
                .unwrap_err()
                .is_noproc()
        );
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn only_nodes_with_the_same_cookie_connect() -> peer::Result {
    let start = |cookie| {
        peer::start_link(erlang(Connection::StandardIo).erlang(Erlang::new().cookie(cookie)))
    };
    let node = start("oatmeal").await?;
    assert_eq!(
        node.apply::<Atom, _>("erlang", "get_cookie", ()).await?,
        "oatmeal"
    );
    let command_line =
        std::fs::read_to_string(format!("/proc/{}/cmdline", node.os_pid().unwrap()))?;
    assert!(!format!("{command_line} {}", node.options()).contains("oatmeal"));
    for (cookie, answer) in [("oatmeal", "pong"), ("ginger", "pang")] {
        let other: Atom = start(cookie).await?.apply("erlang", "node", ()).await?;
        assert_eq!(
            node.apply::<Atom, _>("net_adm", "ping", (other,)).await?,
            answer
        );
    }
    Ok(())
}

#[peer_test(weight = 2)]
async fn a_release_of_otp_is_found_in_the_path() -> peer::Result {
    const RELEASE: &str = "erlang:system_info(otp_release)";
    let release: String = ct_peer!(erlang(Connection::StandardIo))
        .await?
        .eval(RELEASE)
        .await?;
    let node = ct_peer!({ erlang: Erlang::new(), release: &release }).await?;
    assert_eq!(node.eval::<String>(RELEASE).await?, release);
    assert!(
        ct_peer!({ erlang: Erlang::new(), release: "7" })
            .await
            .unwrap_err()
            .is_not_available()
    );
    assert!(
        ct_peer!(erlang(Connection::StandardIo), "v27")
            .await
            .unwrap_err()
            .is_bad_option()
    );
    Ok(())
}

#[peer_test]
#[ignore = "run by `a_missing_release_skips_the_test`"]
async fn needs_otp_7() -> peer::Result {
    ct_peer!({ erlang: Erlang::new() }, "7").await?;
    Ok(())
}

#[peer_test]
async fn a_missing_release_skips_the_test() -> peer::Result {
    let ran = run(command(std::env::current_exe()?).args(["--ignored", "needs_otp_7"]));
    ran.passed().says(&["OTP 7 is not available"]);
    Ok(())
}

#[peer_test(weight = 3)]
async fn placement_leaves_erlang_nodes_here() -> peer::Result {
    installed("erl", "erlang-base");
    let mut command = command(std::env::current_exe()?);
    run(command
        .arg("a_text_is_evaluated")
        .env("PEER_PLACEMENT", "ssh:localhost"))
    .passed()
    .says(&["1 passed"]);
    Ok(())
}
