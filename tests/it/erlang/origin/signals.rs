//! Ticks, aliases, links and exits between `erlang::node()` and an Erlang node.

use peer::erlang::{self, Atom, Caller, Charlist, Erlang, Node, Pid, Reference, Signal, Term};
use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, command, gone, printed, run};

use super::erlang;

const TICKTIME: Duration = Duration::from_secs(4);

async fn cluster() -> peer::Result<(Node, Peer)> {
    let node = erlang::node().start().await?;
    let beam =
        peer::start_link(erlang(Connection::StandardIo).erlang(Erlang::new().cluster(&node)))
            .await?;
    assert_eq!(node.nodes(), [Atom::new(beam.node())]);
    Ok((node, beam))
}

#[peer_test(weight = 2)]
async fn ticktimes_may_differ_and_silence_is_reported() -> peer::Result {
    let node = erlang::node().ticktime(TICKTIME).start().await?;
    let start = |settings: Erlang, seconds| {
        peer::start_link(erlang(Connection::Distribution).erlang(settings.flags([
            "-kernel",
            "net_ticktime",
            seconds,
        ])))
    };
    let (slow, quick) = (
        start(Erlang::new().cluster(&node), "600").await?,
        start(Erlang::new(), "4").await?,
    );
    assert!(
        node.monitor_node(&slow.node())
            .next(TICKTIME * 3 / 2)
            .await
            .unwrap_err()
            .is_timeout()
    );
    slow.pause().await?;
    quick.pause().await?;
    assert_eq!(gone(&slow).await, Reason::Silent);
    printed(&slow, "lost the control connection: it was silent for 4s").await;
    quick.resume().await?;
    assert_eq!(quick.eval::<u8>("1").await?, 1);
    Ok(())
}

#[peer_test]
async fn a_late_reply_does_not_reach_the_caller() -> peer::Result {
    let (node, beam) = cluster().await?;
    let mut server = node.process();
    server.register("server")?;
    let client = "spawn(fun() -> Server = {server, hd(nodes(hidden))},
        {'EXIT', {timeout, _}} = (catch gen_server:call(Server, 1, 1)),
        Answer = gen_server:call(Server, 2, 30000),
        Server ! {Answer, process_info(self(), messages), alias()},
        receive Last -> Server ! Last end end)";
    let client: Pid = beam.eval(client).await?;
    let calls: [(Caller, u32); 2] = [
        server.receive_call(DEADLINE).await?,
        server.receive_call(DEADLINE).await?,
    ];
    for (caller, number) in calls {
        assert_eq!(*caller.pid(), client);
        server.reply(&caller, &(10 * number)).await?;
    }
    let (answer, mailbox, alias): (u32, Term, Reference) = server.receive(DEADLINE).await?;
    assert_eq!((answer, &*mailbox.to_string()), (20, "{messages,[]}"));
    node.send_to_alias(&alias, &7).await?;
    assert_eq!(server.receive::<u8>(DEADLINE).await?, 7);
    Ok(())
}

#[peer_test]
async fn both_sides_agree_when_a_link_crosses_an_unlink() -> peer::Result {
    let (node, beam) = cluster().await?;
    let linker = "spawn(fun Loop() -> receive {link, P} -> link(P), P ! done, Loop() end end)";
    let other: Pid = beam.eval(linker).await?;
    let mut processes = Vec::new();
    for _ in 0..2000 {
        let mut process = node.process();
        node.send(&other, &(Atom::new("link"), process.pid()))
            .await?;
        process.link(&other).await?;
        process.unlink(&other);
        process.receive::<Atom>(DEADLINE).await?;
        processes.push(process);
    }
    let (_, links): (Atom, Vec<Pid>) = node
        .call(
            &beam.node(),
            "erlang",
            "process_info",
            &(&other, Atom::new("links")),
        )
        .await?;
    for process in &processes {
        process.monitor(&other).await?;
    }
    node.disconnect(&beam.node());
    for mut process in processes {
        // An exit precedes the `Down`.
        let was_linked = matches!(process.signal(DEADLINE).await?, Signal::Exit { .. });
        assert_eq!(was_linked, links.contains(process.pid()));
    }
    Ok(())
}

#[remote(erlang = "signals")]
async fn wait() {
    std::future::pending().await
}

#[peer_test]
async fn an_exit_signal_ends_a_spawned_function() -> peer::Result {
    let (_node, beam) = cluster().await?;
    for function in [
        "node(), timer, sleep, [infinity]",
        "hd(nodes(hidden)), signals, wait, []",
    ] {
        let code = format!(
            "[begin {{P, R}} = spawn_monitor({function}), End(P), receive {{'DOWN', R, _, _, Why}} -> Why end end || End <- [
                fun(P) -> exit(P, normal), exit(P, shutdown) end,
                fun(P) -> exit(P, kill) end,
                fun(P) -> spawn(fun() -> link(P), exit(linked) end) end]]"
        );
        assert_eq!(
            beam.eval::<Vec<String>>(code).await?,
            ["shutdown", "killed", "linked"],
            "{function}"
        );
    }
    Ok(())
}

#[peer_test]
async fn a_cluster_call_has_an_io_server() -> peer::Result {
    let (node, beam) = cluster().await?;
    let options: Term = node.call(&beam.node(), "io", "getopts", &()).await?;
    assert_eq!(options.to_string(), "[{binary,false},{encoding,unicode}]");
    assert_eq!(
        node.call::<Term>(&beam.node(), "io", "columns", &())
            .await?
            .to_string(),
        "{error,enotsup}"
    );
    let print = (
        Atom::new("put_chars"),
        Atom::new("unicode"),
        Charlist::new(""),
    );
    assert_eq!(
        node.call::<Atom>(&beam.node(), "io", "requests", &([print],))
            .await?,
        "ok"
    );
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
    erl.args([
        "-noshell",
        "-sname",
        "undefined@localhost",
        "-start_epmd",
        "false",
        "-setcookie",
        node.cookie(),
        "-eval",
        &code,
    ]);
    erl.env("ERL_EPMD_PORT", node.epmd_port().to_string())
        .current_dir(peer::priv_dir()?);
    run(&mut erl).passed().says(&["dynamic-", "@localhost"]);
    Ok(())
}
