//! The items of the feature `erlang` at 977579c. They only have to compile: other tests run them against Erlang.
#![cfg(feature = "optional")]

use peer::erlang::*;
use peer::{Connection, Peer, StartOptions, UNLIMITED};

#[peer::remote(erlang = "frozen")]
fn fails() {
    raise(Class::Throw, &own_node().is_some())
}

async fn _peers(cluster: &Node) -> peer::Result {
    let erlang =
        Erlang::new().elixir().pa("a").app("a").flags(["-a"]).install("a").release("a").cluster(cluster).cookie("a");
    let peer: Peer = peer::start(StartOptions::new().erlang(erlang).connection(Connection::Distribution)).await?;
    peer.apply_cast("m", "f", ());
    let eval: Eval<u8> = peer.eval("1");
    let error = eval.timeout(UNLIMITED).await.unwrap_err();
    let exception: &Exception = error.exception().unwrap();
    let (Class::Error | Class::Exit | Class::Throw) = exception.class();
    let _: (Result<Atom, InvalidTerm>, &Term) = (exception.reason(), exception.stacktrace());
    peer.send(peer::mailbox::<u8>("a").address().pid(), Charlist::new("a").as_str());
    Ok(())
}

async fn _cluster(pid: &Pid) -> peer::Result {
    let options: NodeOptions = node().name("a").cookie("a").epmd_port(1).ticktime(UNLIMITED);
    let node: Node = options.start().await?;
    let _: (&str, &str, u16, Vec<Atom>) = (node.name().as_str(), node.cookie(), node.epmd_port(), node.nodes());
    let _: (Vec<String>, bool, bool, &Atom) =
        (node.names().await?, node.ping("a").await, node.disconnect("a"), pid.node());
    node.connect("a").await?;
    let [mut monitor, _]: [NodeMonitor; 2] = [node.monitor_node("a"), node.monitor_nodes()];
    let _ = matches!(monitor.next(UNLIMITED).await?, NodeEvent::Up(_) | NodeEvent::Down { node: _, reason: _ });
    let call: RemoteCall<u8> = node.call("a", "m", "f", &());
    call.timeout(UNLIMITED).await?;
    node.cast("a", "m", "f", &()).await?;
    node.send(pid, &1).await?;
    node.send_to_name("a", "b", &1).await?;
    let mut process: Process = node.process();
    process.register("a")?;
    process.receive::<u8>(UNLIMITED).await?;
    let signal = process.signal(UNLIMITED).await?;
    let _ = matches!(signal, Signal::Exit { from: _, reason: _ } | Signal::Down { reference: _, reason: _ });
    process.link(pid).await?;
    process.unlink(process.pid());
    let references: [Reference; 2] = [process.monitor(pid).await?, process.monitor_name("a", "b").await?];
    process.demonitor(&references[0]);
    process.exit(pid, &1).await?;
    process.end(&1)?;
    node.stop().await;
    Ok(())
}

fn _terms(pid: Pid, reference: Reference) -> Result<Vec<Term>, InvalidTerm> {
    Ok(vec![
        Term::Atom(Atom::new("a")),
        Term::Integer(Term::new(&1)?.get()?),
        Term::BigInteger { is_negative: true, digits: vec![1] },
        Term::Float(1.0),
        Term::Binary(vec![1]),
        Term::Bits(vec![1], 1),
        Term::Tuple(vec![]),
        Term::ImproperList(vec![], Box::new(Term::List(vec![]))),
        Term::Map(Pairs(vec![])),
        Term::Pid(pid),
        Term::Port(Atom::new("a"), 1, 1),
        Term::Reference(reference),
        Term::Function(vec![]),
    ])
}
