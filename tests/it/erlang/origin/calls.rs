//! Calls and messages to an Erlang node.

use peer::erlang::{Atom, Charlist, Class, Erlang, Pid};
use peer::prelude::*;
use serde::Deserialize;
use support::installed::installed;
use support::says;

use super::{CONNECTIONS, options, start_nodes};

#[peer_test(weight = 3)]
async fn functions_are_called_by_module_and_name() -> peer::Result {
    #[derive(Debug, Deserialize, PartialEq)]
    struct Counts {
        specs: u32,
        workers: u32,
    }

    for node in start_nodes().await? {
        assert_eq!(node.apply::<u64, _>("lists", "sum", ([1, 2, 3],)).await?, 6);

        let reverse = node.apply::<String, _>("string", "reverse", (Charlist::new("abc"),));
        assert_eq!(reverse.await?, "cba");

        let name: Atom = node.apply("erlang", "node", ()).await?;
        says(name.as_str(), &["@"]);

        let read: Result<String, Atom> = node.apply("file", "read_file", ("/none",)).await?;
        assert!(read.is_err(), "{read:?}");

        let counts: Counts = node
            .apply("supervisor", "count_children", (Atom::new("kernel_sup"),))
            .await?;
        assert!(counts.workers > 0, "{counts:?}");
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn a_text_is_evaluated() -> peer::Result {
    for node in start_nodes().await? {
        assert_eq!(node.eval::<u64>("X = 20, X + 22").await?, 42);

        let error = node.eval::<()>("1 +").await.unwrap_err();
        assert!(error.is_badarg(), "{error}");
        says(error, &["syntax error before"]);
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn an_exception_has_class_reason_and_stack() -> peer::Result {
    for node in start_nodes().await? {
        let call = node.apply::<(), _>("erlang", "binary_to_atom", (5,));
        let error = call.await.unwrap_err();
        assert!(error.is_badarg(), "{error}");
        let text = "exception error: bad argument\n    in function  binary_to_atom/1\n       \
                    called as binary_to_atom(5)";
        says(error, &[text]);

        for class in [Class::Throw, Class::Exit, Class::Error] {
            let raise = format!("{class}({{not_found, 5}})");
            let error = node.eval::<()>(raise).await.unwrap_err();
            let exception = error.exception().unwrap();
            assert_eq!(exception.class(), class);
            let reason: (Atom, u8) = exception.reason()?;
            assert_eq!(reason, (Atom::new("not_found"), 5));
            says(error, &["{not_found,5}"]);
        }

        let undefined = node.apply::<(), _>("no_module", "f", (1,));
        assert!(undefined.await.unwrap_err().is_undef());

        // OTP's own control process does not survive such a call.
        let error = node.eval::<()>("exit(self(), kill)").await.unwrap_err();
        says(error, &["killed"]);
        assert_eq!(node.state(), PeerState::Running);
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn a_call_that_takes_too_long_fails_alone() -> peer::Result {
    for node in start_nodes().await? {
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
    const START_ECHO: &str = "
        Loop = fun Loop() ->
            receive {To, N} -> group_leader() ! {message, To, {answer, N}}, Loop() end
        end,
        Pid = spawn(Loop), register(echo, Pid), Pid";

    for node in start_nodes().await? {
        let inbox = mailbox::<(Atom, u32)>("inbox");
        // No process has this name, and the node lives on.
        node.send("nobody", 1);
        let echo: Pid = node.eval(START_ECHO).await?;

        node.send("echo", (inbox.address().pid(), 1));
        assert_eq!(inbox.recv().await?, (Atom::new("answer"), 1));

        node.send(echo, (Atom::new("inbox"), 2));
        assert_eq!(inbox.recv().await?, (Atom::new("answer"), 2));
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn elixir_boots_and_answers() -> peer::Result {
    installed("elixir", "elixir");
    for connection in CONNECTIONS {
        let node = peer::start_link(options(connection).erlang(Erlang::new().elixir())).await?;
        assert_eq!(node.apply::<u32, _>("Enum", "sum", ([1, 2, 3],)).await?, 6);
        assert_eq!(node.eval::<String>(r#"String.upcase("é")"#).await?, "É");

        let () = node.eval(r#"IO.puts("hello")"#).await?;
        node.wait_for_line("hello").await?;

        let raise = node.eval::<()>(r#"raise ArgumentError, "no""#);
        says(raise.await.unwrap_err(), &["(ArgumentError) no"]);
    }
    Ok(())
}
