//! Links and monitors between the processes of a cluster.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use peer::erlang::{self, Atom, Node, NodeEvent, Pid, Process, Signal, Term};
use peer::prelude::*;
use support::says;

use super::{Beam, DEADLINE, atom};

/// An Erlang process links to one of ours and monitors it. It tells `observer` of both signals.
async fn check_erlang_sees_an_end(
    node: &Node,
    beam: &Beam<'_>,
    observer: &mut Process,
) -> peer::Result {
    let watched = node.process();
    watched.register("watched")?;
    let watch = "spawn(fun() ->
        link(P), process_flag(trap_exit, true), R = monitor(process, {watched, N}),
        To ! watching,
        receive {'DOWN', R, _, _, Why} -> To ! {down, Why} end,
        receive {'EXIT', P, Reason} -> To ! {exit, Reason} end
    end).";
    let variables = [
        ("P", Term::Pid(watched.pid().clone())),
        ("To", Term::Pid(observer.pid().clone())),
        ("N", atom(node.name().as_str())),
    ];
    beam.eval(watch, &variables).await?;
    assert_eq!(observer.receive::<Atom>(DEADLINE).await?, "watching");

    watched.end(&Atom::new("bye"))?;
    for expected in ["{down,bye}", "{exit,bye}"] {
        let message: Term = observer.receive(DEADLINE).await?;
        assert_eq!(message.to_string(), expected);
    }
    Ok(())
}

#[peer_test]
async fn links_and_monitors_report_a_killed_node() -> peer::Result {
    // Silence never ends a connection of this node, so only the closed socket can report the kill.
    let node = erlang::node().ticktime(peer::UNLIMITED).start().await?;
    let beam = Beam::start(&node, "killed").await?;
    let mut process = node.process();

    let no_process = Signal::Down {
        reference: process.monitor_name(&beam.name, "nobody").await?,
        reason: atom("noproc"),
    };
    assert_eq!(process.signal(DEADLINE).await?, no_process);

    let monitor = process.monitor(&beam.whereis("rex").await?).await?;
    let linked = beam.whereis("user").await?;
    process.link(&linked).await?;
    let mut node_events = node.monitor_node(&beam.name);
    check_erlang_sees_an_end(&node, &beam, &mut process).await?;

    beam.process.kill().await?;

    let event = node_events.next(DEADLINE).await?;
    assert!(
        matches!(&event, NodeEvent::Down { node, .. } if *node == *beam.name),
        "{event:?}"
    );
    let signals = [
        process.signal(DEADLINE).await?,
        process.signal(DEADLINE).await?,
    ];
    let exit = Signal::Exit {
        from: linked,
        reason: atom("noconnection"),
    };
    assert!(signals.contains(&exit), "{signals:?}");
    let down = Signal::Down {
        reference: monitor,
        reason: atom("noconnection"),
    };
    assert!(signals.contains(&down), "{signals:?}");

    let namesake = Beam::start(&node, "killed").await?;
    assert!(node.ping(&namesake.name).await);
    Ok(())
}

/// Answers the calls of a booting peer, as the control process of OTP's `peer` module does. Returns
/// the name of the peer when it reports that it has started.
async fn serve_boot(node: &Node, origin: &mut Process) -> peer::Result<Atom> {
    loop {
        // Any other message is an I/O request.
        let message: Term = origin.receive(DEADLINE).await?;
        if let Ok((_, (caller, tag), request)) = message.get::<(Atom, (Pid, Term), Term)>() {
            let answer = if request == atom("group_leader") {
                Term::Pid(origin.pid().clone())
            } else {
                // Newer releases first report `{starting, Node}` in a call.
                atom("ok")
            };
            node.send(&caller, &(tag, answer)).await?;
        } else if let Ok((event, name)) = message.get::<(Atom, Atom)>() {
            assert_eq!(event, "started");
            return Ok(name);
        }
    }
}

#[peer_test]
async fn a_process_is_the_origin_of_an_erlang_peer() -> peer::Result {
    let node = erlang::node().start().await?;
    let mut origin = node.process();
    let encoded_origin = BASE64_STANDARD.encode(Term::Pid(origin.pid().clone()).to_binary());
    let flags = ["-user", "peer", "-origin", &encoded_origin];

    // The output goes to the group leader, so the start never sees the line `ready`.
    let name = tokio::select! {
        name = serve_boot(&node, &mut origin) => name?,
        started = Beam::start_with(&node, "peer", &flags) => return started.map(drop),
    };

    let mut node_events = node.monitor_node(name.as_str());
    drop(origin);
    let event = node_events.next(DEADLINE).await?;
    assert!(matches!(event, NodeEvent::Down { .. }), "{event:?}");
    Ok(())
}

#[peer_test]
async fn a_node_never_reports_itself_as_down() -> peer::Result {
    let node = erlang::node().start().await?;
    let mut monitor = node.monitor_node(node.name().as_str());

    // An event that is queued would come before the error.
    drop(node);
    let error = monitor.next(DEADLINE).await.unwrap_err();
    says(error, &["the local node has stopped"]);
    Ok(())
}
