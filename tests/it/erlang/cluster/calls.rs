//! Calls between the nodes of a cluster.

use peer::erlang::{self, Atom, Term};
use peer::prelude::*;
use support::says;

use super::{Beam, atom};

#[peer_test]
async fn each_node_calls_each() -> peer::Result {
    const CALL_IN_EACH_WAY: &str = "{net_adm:ping(N),
        rpc:call(N, erlang, node, []), rpc:block_call(N, erlang, node, []),
        erpc:call(N, erlang, node, []), erpc:multicall([N], erlang, node, [])}.";

    let first = erlang::node().start().await?;
    let second = erlang::node().cookie(first.cookie()).start().await?;
    let first_beam = Beam::start(&first, "first").await?;
    let second_beam = Beam::start(&first, "second").await?;

    for name in [
        first.name().as_str(),
        second.name().as_str(),
        &first_beam.name,
        &second_beam.name,
    ] {
        for node in [&first, &second] {
            assert!(node.ping(name).await, "{} pings {name}", node.name());
            assert_eq!(node.call::<Atom>(name, "erlang", "node", &()).await?, name);
        }
        for beam in [&first_beam, &second_beam] {
            let answers = beam.eval(CALL_IN_EACH_WAY, &[("N", atom(name))]).await?;
            let expected = format!("{{pong,'{name}','{name}','{name}',[{{ok,'{name}'}}]}}");
            assert_eq!(answers.to_string(), expected);
        }
    }

    // The Rust nodes are hidden, so only the Erlang nodes see each other.
    let mut rust_names = [first.name().clone(), second.name().clone()];
    rust_names.sort();
    for (beam, other) in [(&first_beam, &second_beam), (&second_beam, &first_beam)] {
        let visible: Vec<Atom> = first.call(&beam.name, "erlang", "nodes", &()).await?;
        assert_eq!(visible, [Atom::new(other.name.clone())]);
        assert_eq!(beam.hidden_nodes().await?, rust_names);
        assert_eq!(beam.eval("global:sync().", &[]).await?, atom("ok"));
    }
    Ok(())
}

#[peer_test]
async fn exceptions_are_errors() -> peer::Result {
    let node = erlang::node().start().await?;
    let beam = Beam::start(&node, "raises").await?;
    let call =
        |function| node.call::<Term>(&beam.name, "erlang", function, &(Atom::new("reason"),));

    // Each class is raised by the function of its name.
    for class in ["throw", "exit", "error"] {
        let error = call(class).await.unwrap_err();
        assert_eq!(error.exception().unwrap().class().to_string(), class);
        says(error, &[&format!("exception {class}: reason")]);
    }
    assert!(call("nothing").await.unwrap_err().is_undef());
    assert!(call("atom_to_list_").await.unwrap_err().is_undef());

    let head_of_nothing = node.call::<Term>(&beam.name, "erlang", "hd", &(Vec::<u8>::new(),));
    assert!(head_of_nothing.await.unwrap_err().is_badarg());

    let to_unknown_node = node.call::<Term>("nobody@localhost", "erlang", "node", &());
    let error = to_unknown_node.await.unwrap_err();
    assert!(error.is_noconnection(), "{error}");
    says(error, &["does not know it"]);
    Ok(())
}

#[peer_test]
async fn erlang_gets_exceptions_for_what_a_rust_node_lacks() -> peer::Result {
    let node = erlang::node().start().await?;
    let beam = Beam::start(&node, "catches").await?;
    let variables = [("N", atom(node.name().as_str()))];
    let eval = async |code| beam.eval(code, &variables).await;

    let raised = eval("catch erpc:call(N, nobody, home, [1]).").await?;
    says(raised, &["undef"]);

    let returned = eval("rpc:call(N, nobody, home, [1]).").await?;
    let expected = "{badrpc,{'EXIT',{undef,[{nobody,home,[1],[]}]}}}";
    assert_eq!(returned.to_string(), expected);

    let spawn_link = "process_flag(trap_exit, true), P = spawn_link(N, nobody, home, []),
        receive {'EXIT', P, {undef, _}} -> undef end.";
    assert_eq!(eval(spawn_link).await?, atom("undef"));

    let exit = eval("catch gen_server:call({nobody, N}, hello).").await?;
    assert!(exit.to_string().starts_with("{'EXIT',{noproc,"), "{exit}");

    assert_eq!(eval("erpc:cast(N, erlang, node, []).").await?, atom("ok"));
    Ok(())
}
