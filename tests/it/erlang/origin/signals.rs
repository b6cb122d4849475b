//! Ticks, aliases, links and exits between `erlang::node()` and an Erlang node.

use peer::erlang::{self, Atom, Caller, Charlist, Erlang, Node, Pid, Reference, Signal, Term};
use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, command, gone, printed, run};

use super::{options, options_with};

/// Starts a node in this process, and an Erlang node that is connected to it.
async fn start_cluster() -> peer::Result<(Node, Peer)> {
    let node = erlang::node().start().await?;
    let beam = peer::start_link(options_with(Erlang::new().cluster(&node))).await?;
    assert_eq!(node.nodes(), [Atom::new(beam.node())]);
    Ok((node, beam))
}

#[peer_test(weight = 2)]
async fn ticktimes_may_differ_and_silence_is_reported() -> peer::Result {
    const TICKTIME: Duration = Duration::from_secs(4);

    let start = |settings: Erlang, ticktime| {
        let settings = settings.flags(["-kernel", "net_ticktime", ticktime]);
        peer::start_link(options(Connection::Distribution).erlang(settings))
    };
    let node = erlang::node().ticktime(TICKTIME).start().await?;
    let slow = start(Erlang::new().cluster(&node), "600").await?;
    let quick = start(Erlang::new(), "4").await?;

    let mut monitor = node.monitor_node(&slow.node());
    let event = monitor.next(TICKTIME * 3 / 2).await;
    assert!(event.unwrap_err().is_timeout());

    slow.pause().await?;
    quick.pause().await?;
    assert_eq!(gone(&slow).await, Reason::Silent);
    printed(&slow, "lost the control connection: it was silent for 4s").await;

    // This node is not in the cluster with the short ticktime.
    quick.resume().await?;
    assert_eq!(quick.eval::<u8>("1").await?, 1);
    Ok(())
}

#[peer_test]
async fn a_late_reply_does_not_reach_the_caller() -> peer::Result {
    let (node, beam) = start_cluster().await?;
    let mut server = node.process();
    server.register("server")?;
    let client = "spawn(fun() -> Server = {server, hd(nodes(hidden))},
        {'EXIT', {timeout, _}} = (catch gen_server:call(Server, 1, 1)),
        Answer = gen_server:call(Server, 2, 30000),
        Server ! {Answer, process_info(self(), messages), alias()},
        receive Last -> Server ! Last end end)";
    let client: Pid = beam.eval(client).await?;

    // The second call arrives only after the first one has timed out.
    let expired: (Caller, u32) = server.receive_call(DEADLINE).await?;
    let waiting: (Caller, u32) = server.receive_call(DEADLINE).await?;
    for (caller, number) in [expired, waiting] {
        assert_eq!(*caller.pid(), client);
        server.reply(&caller, &(10 * number)).await?;
    }

    let (answer, mailbox, alias): (u32, Term, Reference) = server.receive(DEADLINE).await?;
    assert_eq!(answer, 20);
    assert_eq!(mailbox.to_string(), "{messages,[]}");

    node.send_to_alias(&alias, &7).await?;
    assert_eq!(server.receive::<u8>(DEADLINE).await?, 7);
    Ok(())
}

#[peer_test]
async fn both_sides_agree_when_a_link_crosses_an_unlink() -> peer::Result {
    let (node, beam) = start_cluster().await?;
    let linker = "spawn(fun Loop() -> receive {link, P} -> link(P), P ! done, Loop() end end)";
    let linker: Pid = beam.eval(linker).await?;

    let mut processes = Vec::new();
    for _ in 0..2000 {
        let mut process = node.process();
        node.send(&linker, &(Atom::new("link"), process.pid()))
            .await?;
        process.link(&linker).await?;
        process.unlink(&linker);
        process.receive::<Atom>(DEADLINE).await?;
        processes.push(process);
    }

    let query = (&linker, Atom::new("links"));
    let (_, links_in_erlang): (Atom, Vec<Pid>) = node
        .call(&beam.node(), "erlang", "process_info", &query)
        .await?;

    // After the disconnection, each process gets a `Down`. If it is linked, an exit precedes that.
    for process in &processes {
        process.monitor(&linker).await?;
    }
    node.disconnect(&beam.node());
    for mut process in processes {
        let was_linked = matches!(process.signal(DEADLINE).await?, Signal::Exit { .. });
        assert_eq!(was_linked, links_in_erlang.contains(process.pid()));
    }
    Ok(())
}

#[remote(erlang = "signals")]
async fn wait() {
    std::future::pending().await
}

#[peer_test]
async fn an_exit_signal_ends_a_spawned_function() -> peer::Result {
    let (_node, beam) = start_cluster().await?;
    let in_erlang = "node(), timer, sleep, [infinity]";
    let in_rust = "hd(nodes(hidden)), signals, wait, []";

    for function in [in_erlang, in_rust] {
        let code = format!(
            "[begin
                {{P, R}} = spawn_monitor({function}),
                End(P),
                receive {{'DOWN', R, _, _, Why}} -> Why end
            end || End <- [
                fun(P) -> exit(P, normal), exit(P, shutdown) end,
                fun(P) -> exit(P, kill) end,
                fun(P) -> spawn(fun() -> link(P), exit(linked) end) end]]"
        );
        let reasons: Vec<String> = beam.eval(code).await?;
        assert_eq!(reasons, ["shutdown", "killed", "linked"], "{function}");
    }
    Ok(())
}

#[peer_test]
async fn a_cluster_call_has_an_io_server() -> peer::Result {
    let (node, beam) = start_cluster().await?;
    let name = beam.node();

    let io_options: Term = node.call(&name, "io", "getopts", &()).await?;
    assert_eq!(
        io_options.to_string(),
        "[{binary,false},{encoding,unicode}]"
    );

    let columns: Term = node.call(&name, "io", "columns", &()).await?;
    assert_eq!(columns.to_string(), "{error,enotsup}");

    let print = (
        Atom::new("put_chars"),
        Atom::new("unicode"),
        Charlist::new(""),
    );
    let answer: Atom = node.call(&name, "io", "requests", &([print],)).await?;
    assert_eq!(answer, "ok");
    Ok(())
}

#[peer_test]
async fn a_node_with_a_dynamic_name_gets_one() -> peer::Result {
    let node = erlang::node().start().await?;
    let code = format!(
        "N = {}, true = net_kernel:connect_node(N),
        [Own] = erpc:call(N, erlang, nodes, [hidden]), Own = node(), io:write(Own), halt().",
        node.name()
    );

    let mut erl = command(installed("erl", "erlang-base"));
    erl.args(["-noshell", "-sname", "undefined@localhost"])
        .args(["-start_epmd", "false"])
        .args(["-setcookie", node.cookie()])
        .args(["-eval", &code])
        .env("ERL_EPMD_PORT", node.epmd_port().to_string())
        .current_dir(peer::priv_dir()?);
    run(&mut erl).passed().says(&["dynamic-", "@localhost"]);
    Ok(())
}
