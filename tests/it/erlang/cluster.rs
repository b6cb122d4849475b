//! Erlang nodes and nodes of this process in one cluster. It needs `erl`, or a command for it in
//! `PEER_TEST_ERL`.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Instant;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use peer::erlang::{self, Atom, Charlist, Node, NodeEvent, Pairs, Pid, Signal, Term};
use peer::prelude::*;

const DEADLINE: Duration = Duration::from_secs(20);

/// An Erlang node, which ends with its test.
struct Beam {
    name: String,
    process: Peer,
}

/// Starts an Erlang node in the cluster of `node`.
async fn beam(node: &Node, name: &str, flags: &[&str]) -> peer::Result<Beam> {
    let command = std::env::var("PEER_TEST_ERL").unwrap_or_else(|_| {
        support::installed::installed("erl", "erlang-base")
            .display()
            .to_string()
    });
    let full = format!("{name}-{}@localhost", std::process::id());
    let common = [
        "-noinput",
        "-boot",
        "no_dot_erlang",
        "-start_epmd",
        "false",
        "-sname",
        &full,
    ];
    let cookie = ["-setcookie", node.cookie()];
    let ready = ["-eval", "io:format(\"ready~n\")."];
    let mut command = command
        .split_whitespace()
        .chain(common)
        .chain(cookie)
        .chain(flags.iter().copied())
        .chain(ready);
    let options = StartOptions::new()
        .program(command.next().unwrap())
        .args(command)
        .env([
            ("ERL_EPMD_PORT", node.epmd_port().to_string()),
            ("ERL_CRASH_DUMP", "/dev/null".to_owned()),
        ])
        .wait_boot(WaitBoot::For(DEADLINE))
        .ready(Ready::Line("ready"));
    Ok(Beam {
        name: full,
        process: peer::start_link(options).await?,
    })
}

/// Evaluates expressions on an Erlang node, with these variables.
async fn eval(node: &Node, on: &str, code: &str, variables: &[(&str, Term)]) -> peer::Result<Term> {
    let scanned: (Atom, Term, Term) = node
        .call(on, "erl_scan", "string", &(Charlist::new(code),))
        .await?;
    let parsed: (Atom, Term) = node
        .call(on, "erl_parse", "parse_exprs", &(scanned.1,))
        .await?;
    let variables = variables.iter().map(|(name, value)| {
        Term::Tuple(vec![
            Term::Atom(Atom::new((*name).to_owned())),
            value.clone(),
        ])
    });
    let variables = Term::List(variables.collect());
    let call = node.call::<(Atom, Term, Term)>(on, "erl_eval", "exprs", &(parsed.1, variables));
    Ok(call.timeout(DEADLINE).await?.1)
}

fn atom(name: &str) -> Term {
    Term::Atom(Atom::new(name.to_owned()))
}

#[peer_test]
async fn each_node_calls_each() -> peer::Result {
    let first = erlang::node().start().await?;
    let second = erlang::node().cookie(first.cookie()).start().await?;
    let rust = [first, second];
    let beams = [
        beam(&rust[0], "first", &[]).await?,
        beam(&rust[0], "second", &[]).await?,
    ];
    let mut names: Vec<_> = rust
        .iter()
        .map(|node| node.name().as_str().to_owned())
        .collect();
    names.extend(beams.iter().map(|beam| beam.name.clone()));
    for name in &names {
        for node in &rust {
            assert!(node.ping(name).await, "{} pings {name}", node.name());
            assert_eq!(
                node.call::<Atom>(name, "erlang", "node", &()).await?,
                name.as_str()
            );
        }
        for beam in &beams {
            let code = "{net_adm:ping(N), rpc:call(N, erlang, node, []), rpc:block_call(N, erlang, node, []),
                erpc:call(N, erlang, node, []), erpc:multicall([N], erlang, node, [])}.";
            let answers = eval(&rust[0], &beam.name, code, &[("N", atom(name))]).await?;
            assert_eq!(
                answers.to_string(),
                format!("{{pong,'{name}','{name}','{name}',[{{ok,'{name}'}}]}}")
            );
        }
    }
    // Only the Erlang nodes see each other.
    for (beam, other) in [(&beams[0], &beams[1]), (&beams[1], &beams[0])] {
        let visible: Vec<Atom> = rust[0].call(&beam.name, "erlang", "nodes", &()).await?;
        assert_eq!(visible, [Atom::new(other.name.clone())]);
        let mut hidden: Vec<Atom> = rust[0]
            .call(&beam.name, "erlang", "nodes", &(Atom::new("hidden"),))
            .await?;
        hidden.sort();
        let mut expected = rust.each_ref().map(|node| node.name().clone());
        expected.sort();
        assert_eq!(hidden, expected);
        assert_eq!(
            eval(&rust[0], &beam.name, "global:sync().", &[]).await?,
            atom("ok")
        );
    }
    Ok(())
}

#[peer_test]
async fn exceptions_are_errors() -> peer::Result {
    let node = erlang::node().start().await?;
    let beam = beam(&node, "raises", &[]).await?;
    let call =
        |function| node.call::<Term>(&beam.name, "erlang", function, &(Atom::new("reason"),));
    for (function, class) in [("throw", "throw"), ("exit", "exit"), ("error", "error")] {
        let error = call(function).await.unwrap_err();
        assert_eq!(error.exception().unwrap().class().to_string(), class);
        assert!(
            error
                .to_string()
                .contains(&format!("exception {class}: reason")),
            "{error}"
        );
    }
    assert!(call("nothing").await.unwrap_err().is_undef());
    assert!(call("atom_to_list_").await.unwrap_err().is_undef());
    assert!(
        node.call::<Term>(&beam.name, "erlang", "hd", &(Vec::<u8>::new(),))
            .await
            .unwrap_err()
            .is_badarg()
    );
    // And the other way round.
    let code = "{catch erpc:call(N, nobody, home, [1]), rpc:call(N, nobody, home, [1])}.";
    let raised = eval(
        &node,
        &beam.name,
        code,
        &[("N", atom(node.name().as_str()))],
    )
    .await?
    .to_string();
    assert!(
        raised.contains("undef")
            && raised.contains("{badrpc,{'EXIT',{undef,[{nobody,home,[1],[]}]}}}"),
        "{raised}"
    );
    let code = "process_flag(trap_exit, true), P = spawn_link(N, nobody, home, []),
        Linked = receive {'EXIT', P, {undef, _}} -> undef end,
        {Linked, catch gen_server:call({nobody, N}, hello), erpc:cast(N, erlang, node, [])}.";
    let ended = eval(
        &node,
        &beam.name,
        code,
        &[("N", atom(node.name().as_str()))],
    )
    .await?
    .to_string();
    assert!(
        ended.starts_with("{undef,{'EXIT',{noproc,") && ended.ends_with(",ok}"),
        "{ended}"
    );
    let error = node
        .call::<Term>("nobody@localhost", "erlang", "node", &())
        .await
        .unwrap_err();
    assert!(
        error.is_noconnection() && error.to_string().contains("does not know it"),
        "{error}"
    );
    Ok(())
}

#[peer_test]
async fn links_and_monitors_report_a_killed_node() -> peer::Result {
    // Silence never ends a connection of this node, so only the closed socket can report the kill.
    let node = erlang::node().ticktime(peer::UNLIMITED).start().await?;
    let beam = beam(&node, "killed", &[]).await?;
    let mut process = node.process();
    let rex: Pid = node
        .call(&beam.name, "erlang", "whereis", &(Atom::new("rex"),))
        .await?;
    let user: Pid = node
        .call(&beam.name, "erlang", "whereis", &(Atom::new("user"),))
        .await?;
    let nobody = process.monitor_name(&beam.name, "nobody").await?;
    assert_eq!(
        process.signal(DEADLINE).await?,
        Signal::Down {
            reference: nobody,
            reason: atom("noproc")
        }
        .clone()
    );
    let monitor = process.monitor(&rex).await?;
    process.link(&user).await?;
    let mut nodes = node.monitor_node(&beam.name);

    // An Erlang process watches one of ours.
    let watched = node.process();
    watched.register("watched")?;
    let code =
        "spawn(fun() -> link(P), process_flag(trap_exit, true), R = monitor(process, {watched, N}),
        To ! watching, receive {'DOWN', R, _, _, Why} -> To ! {down, Why} end,
        receive {'EXIT', P, Reason} -> To ! {exit, Reason} end end).";
    let pid = |pid: &Pid| Term::Pid(pid.clone());
    let variables = [
        ("P", pid(watched.pid())),
        ("To", pid(process.pid())),
        ("N", atom(node.name().as_str())),
    ];
    eval(&node, &beam.name, code, &variables).await?;
    assert_eq!(process.receive::<Atom>(DEADLINE).await?, "watching");
    watched.end(&Atom::new("bye"))?;
    assert_eq!(
        process.receive::<Term>(DEADLINE).await?.to_string(),
        "{down,bye}"
    );
    assert_eq!(
        process.receive::<Term>(DEADLINE).await?.to_string(),
        "{exit,bye}"
    );

    beam.process.kill().await?;
    let down = nodes.next(DEADLINE).await?;
    assert!(
        matches!(&down, NodeEvent::Down { node, .. } if *node == *beam.name),
        "{down:?}"
    );
    let reason = atom("noconnection");
    let mut signals = [
        process.signal(DEADLINE).await?,
        process.signal(DEADLINE).await?,
    ];
    signals.sort_by_key(|signal| matches!(signal, Signal::Down { .. }));
    assert!(
        matches!(&signals[0], Signal::Exit { from, reason: why, .. } if *from == user && *why == reason),
        "{signals:?}"
    );
    assert!(
        matches!(&signals[1], Signal::Down { reference, reason: why, .. } if *reference == monitor && *why == reason)
    );

    // Another one takes its name.
    let again = self::beam(&node, "killed", &[]).await?;
    assert!(node.ping(&again.name).await);
    Ok(())
}

#[peer_test]
async fn a_restarted_node_is_connected_again() -> peer::Result {
    let node = erlang::node().start().await?;
    let beam = beam(&node, "stays", &[]).await?;
    let name = peer::random_name("restarts");
    for _ in 0..20 {
        // EPMD may notice the end of the old one later.
        while node.names().await?.contains(&name) {}
        let restarted = erlang::node()
            .name(&*name)
            .cookie(node.cookie())
            .start()
            .await?;
        assert!(restarted.ping(&beam.name).await && restarted.ping(node.name().as_str()).await);
        let connected: bool = node
            .call(
                &beam.name,
                "net_kernel",
                "connect_node",
                &(restarted.name(),),
            )
            .await?;
        assert!(connected);
    }
    Ok(())
}

#[peer_test]
async fn simultaneous_attempts_become_one_connection() -> peer::Result {
    // The first one asks the Erlang node to connect to the second one, which connects at the same
    // time.
    let asks = erlang::node().start().await?;
    let beam = beam(&asks, "middle", &[]).await?;
    for name in ["a", "z"] {
        let node = erlang::node()
            .name(peer::random_name(name))
            .cookie(asks.cookie())
            .start()
            .await?;
        for round in 0..100 {
            let theirs =
                asks.call::<bool>(&beam.name, "net_kernel", "connect_node", &(node.name(),));
            let (ours, theirs) = tokio::join!(node.connect(&beam.name), theirs.into_future());
            ours.unwrap_or_else(|error| panic!("{name}, round {round}: {error}"));
            assert!(theirs?, "{name}, round {round}");
            assert_eq!(
                node.call::<u8>(&beam.name, "lists", "max", &(vec![1, 3, 2],))
                    .await?,
                3
            );
            node.disconnect(&beam.name);

            let (ours, theirs) = tokio::join!(
                node.connect(asks.name().as_str()),
                asks.connect(node.name().as_str())
            );
            ours?;
            theirs?;
            assert!(node.ping(asks.name().as_str()).await);
            node.disconnect(asks.name().as_str());
        }
    }
    Ok(())
}

#[peer_test]
async fn many_nodes_connect_at_once() -> peer::Result {
    let middle = erlang::node().start().await?;
    let beam = beam(&middle, "many", &[]).await?;
    let mut nodes = Vec::new();
    for _ in 0..100 {
        nodes.push(erlang::node().cookie(middle.cookie()).start().await?);
    }
    let mut connecting = tokio::task::JoinSet::new();
    for node in nodes {
        let names = [beam.name.clone(), middle.name().as_str().to_owned()];
        connecting.spawn(async move {
            for name in &names {
                node.connect(name).await?;
            }
            Ok::<_, peer::Error>(node)
        });
    }
    let nodes: Vec<_> = connecting
        .join_all()
        .await
        .into_iter()
        .collect::<Result<_, _>>()?;
    assert_eq!(middle.nodes().len(), nodes.len());
    let seen: Vec<Atom> = middle
        .call(&beam.name, "erlang", "nodes", &(Atom::new("hidden"),))
        .await?;
    assert_eq!(seen.len(), nodes.len() + 1);
    Ok(())
}

#[peer_test]
async fn another_cookie_is_an_error_on_both_sides() -> peer::Result {
    let node = erlang::node().start().await?;
    let beam = beam(&node, "right", &[]).await?;
    let stranger = erlang::node().cookie("wrong").start().await?;
    for name in [&*beam.name, node.name().as_str()] {
        let error = stranger.connect(name).await.unwrap_err();
        assert!(
            error.is_noconnection() && error.to_string().contains("same cookie"),
            "{error}"
        );
    }
    let ping = eval(
        &node,
        &beam.name,
        "net_adm:ping(N).",
        &[("N", atom(stranger.name().as_str()))],
    )
    .await?;
    assert_eq!(ping, atom("pang"));
    assert!(!node.ping(stranger.name().as_str()).await);
    Ok(())
}

#[peer_test]
async fn large_messages_and_silence_keep_the_connection() -> peer::Result {
    let ticktime = Duration::from_secs(4);
    let node = erlang::node().ticktime(ticktime).start().await?;
    let beam = beam(&node, "large", &["-kernel", "net_ticktime", "4"]).await?;
    let mut process = node.process();
    node.connect(&beam.name).await?;
    let mut nodes = node.monitor_node(&beam.name);
    // This one sends ticks every 15 s only, and answers those of the other node.
    let slower = erlang::node().cookie(node.cookie()).start().await?;
    slower.connect(&beam.name).await?;
    let code = "spawn(fun() -> receive Data -> To ! byte_size(Data), To ! Data end end).";
    let echo: Pid = eval(
        &node,
        &beam.name,
        code,
        &[("To", Term::Pid(process.pid().clone()))],
    )
    .await?
    .get()?;
    let data = Term::Binary(
        (0..64 << 20)
            .map(|byte: u32| byte.to_le_bytes()[1])
            .collect(),
    );
    let begun = Instant::now();
    node.send(&echo, &data).await?;
    assert_eq!(process.receive::<usize>(DEADLINE).await?, 64 << 20);
    assert!(process.receive::<Term>(DEADLINE).await? == data);
    eprintln!("64 MiB there and back: {:?}", begun.elapsed());
    let error = nodes.next(ticktime * 2).await.unwrap_err();
    assert!(error.is_timeout(), "{error}");

    assert_eq!(slower.nodes(), [Atom::new(beam.name.clone())]);

    // A node that stops is lost after its ticktime.
    let paused = Instant::now();
    beam.process.pause().await?;
    let down = nodes.next(DEADLINE).await?;
    assert!(
        matches!(&down, NodeEvent::Down { reason, .. } if reason.contains("silent for 4s")),
        "{down:?}"
    );
    assert!(
        paused.elapsed() < ticktime * 3 / 2,
        "{:?}",
        paused.elapsed()
    );
    Ok(())
}

#[peer_test]
async fn a_node_that_does_not_read_slows_down_senders() -> peer::Result {
    let node = erlang::node().start().await?;
    let beam = beam(&node, "slow", &[]).await?;
    let rex: Pid = node
        .call(&beam.name, "erlang", "whereis", &(Atom::new("rex"),))
        .await?;
    beam.process.pause().await?;
    let message = Term::Binary(vec![0; 64 << 10]);
    let mut sent = 0;
    let waiting = loop {
        let mut sending = Box::pin(node.send(&rex, &message));
        if tokio::time::timeout(Duration::from_secs(1), &mut sending)
            .await
            .is_err()
        {
            break sending;
        }
        sent += 64 << 10;
        assert!(sent < 64 << 20, "{sent} bytes wait");
    };
    beam.process.resume().await?;
    waiting.await?;
    assert!(node.ping(&beam.name).await);
    Ok(())
}

/// What `erl` does as a peer of OTP's `peer` module: it calls its origin, a process of ours.
#[peer_test]
async fn a_process_is_the_origin_of_an_erlang_peer() -> peer::Result {
    let node = erlang::node().start().await?;
    let mut origin = node.process();
    let flags = [
        "-user",
        "peer",
        "-origin",
        &BASE64_STANDARD.encode(Term::Pid(origin.pid().clone()).to_binary()),
    ];
    // Output goes to the group leader, so no line reports that it is ready.
    let starting = beam(&node, "peer", &flags);
    let served = async {
        loop {
            // Calls, `{started, Node}` and I/O requests.
            let message: Term = origin.receive(DEADLINE).await?;
            if let Ok((_, (caller, tag), request)) = message.get::<(Atom, (Pid, Term), Term)>() {
                // Newer releases first report `{starting, Node}`.
                let leader = Term::Pid(origin.pid().clone());
                let answer = if request == atom("group_leader") {
                    leader
                } else {
                    atom("ok")
                };
                node.send(&caller, &(tag, answer)).await?;
            } else if let Ok((started, name)) = message.get::<(Atom, Atom)>() {
                assert_eq!(started, "started");
                return Ok::<_, peer::Error>(name);
            }
        }
    };
    let name =
        tokio::select! { name = served => name?, started = starting => return started.map(drop) };
    let mut nodes = node.monitor_node(name.as_str());
    drop(origin);
    assert!(matches!(
        nodes.next(DEADLINE).await?,
        NodeEvent::Down { .. }
    ));
    Ok(())
}

/// The names at the EPMD of the machine, if it runs.
fn machine() -> Option<String> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, 4369)).ok()?;
    stream.write_all(&[0, 1, 110]).ok()?;
    let mut names = Vec::new();
    stream.read_to_end(&mut names).ok()?;
    Some(String::from_utf8_lossy(&names[4..]).into_owned())
}

#[peer_test]
async fn the_machine_has_no_trace() -> peer::Result {
    let was_running = machine().is_some();
    let node = erlang::node().start().await?;
    let beam = beam(&node, "unseen", &[]).await?;
    assert_eq!(
        node.names()
            .await?
            .iter()
            .filter(|name| name.starts_with("unseen"))
            .count(),
        1
    );
    let names = machine();
    assert_eq!(names.is_some(), was_running);
    assert!(!names.unwrap_or_default().contains("unseen"));
    assert!(node.ping(&beam.name).await);
    let map: Term = eval(&node, &beam.name, "#{a => 1}.", &[]).await?;
    assert_eq!(map, Term::Map(Pairs(vec![(atom("a"), Term::Integer(1))])));
    Ok(())
}

#[peer_test]
async fn a_node_never_reports_itself_as_down() -> peer::Result {
    let node = erlang::node().start().await?;
    let mut monitor = node.monitor_node(node.name().as_str());

    // An event that is queued would come before the error.
    drop(node);
    support::says(
        monitor.next(DEADLINE).await.unwrap_err(),
        &["the local node has stopped"],
    );
    Ok(())
}
