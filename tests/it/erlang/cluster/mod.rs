//! Erlang nodes and nodes of this process in one cluster.
//!
//! The tests need `erl`, or a command for it in `PEER_TEST_ERL`.

mod calls;
mod connections;
mod processes;

use peer::erlang::{Atom, Charlist, Node, Pid, Term};
use peer::prelude::*;
use support::installed::installed;

const DEADLINE: Duration = Duration::from_secs(20);

/// An Erlang node that runs as a plain program, and ends with its test.
struct Beam<'a> {
    name: String,
    process: Peer,
    /// The node of this process that calls it.
    caller: &'a Node,
}

impl<'a> Beam<'a> {
    /// Starts an Erlang node in the cluster of `node`. No other test may use the same `name`.
    async fn start(node: &'a Node, name: &str) -> peer::Result<Self> {
        Self::start_with(node, name, &[]).await
    }

    async fn start_with(node: &'a Node, name: &str, flags: &[&str]) -> peer::Result<Self> {
        let erl = std::env::var("PEER_TEST_ERL")
            .unwrap_or_else(|_| installed("erl", "erlang-base").display().to_string());
        let name = format!("{name}-{}@localhost", std::process::id());

        let mut command: Vec<&str> = erl.split_whitespace().collect();
        command.extend(["-noinput", "-boot", "no_dot_erlang", "-start_epmd", "false"]);
        command.extend(["-sname", &name, "-setcookie", node.cookie()]);
        command.extend(flags);
        command.extend(["-eval", r#"io:format("ready~n")."#]);
        let options = StartOptions::new()
            .program(command[0])
            .args(&command[1..])
            .env([
                ("ERL_EPMD_PORT", node.epmd_port().to_string()),
                ("ERL_CRASH_DUMP", "/dev/null".to_owned()),
            ])
            .wait_boot(WaitBoot::For(DEADLINE))
            .ready(Ready::Line("ready"));

        Ok(Self {
            process: peer::start_link(options).await?,
            name,
            caller: node,
        })
    }

    /// Evaluates expressions with these variables.
    async fn eval(&self, code: &str, variables: &[(&str, Term)]) -> peer::Result<Term> {
        let Self { name, caller, .. } = self;
        let (_ok, tokens, _end): (Atom, Term, Term) = caller
            .call(name, "erl_scan", "string", &(Charlist::new(code),))
            .await?;
        let (_ok, expressions): (Atom, Term) = caller
            .call(name, "erl_parse", "parse_exprs", &(tokens,))
            .await?;

        let bindings: Vec<_> = variables
            .iter()
            .map(|(variable, value)| (atom(variable), value))
            .collect();
        let (_tag, value, _bindings): (Atom, Term, Term) = caller
            .call(name, "erl_eval", "exprs", &(expressions, bindings))
            .timeout(DEADLINE)
            .await?;
        Ok(value)
    }

    /// The pid of a registered process.
    async fn whereis(&self, process: &'static str) -> peer::Result<Pid> {
        let arguments = (Atom::new(process),);
        let call = self
            .caller
            .call(&self.name, "erlang", "whereis", &arguments);
        Ok(call.await?)
    }

    /// The sorted names of the hidden nodes that are connected to it.
    async fn hidden_nodes(&self) -> peer::Result<Vec<Atom>> {
        let arguments = (Atom::new("hidden"),);
        let call = self.caller.call(&self.name, "erlang", "nodes", &arguments);
        let mut nodes: Vec<Atom> = call.await?;
        nodes.sort();
        Ok(nodes)
    }

    /// Makes it connect to `node`, and returns whether that succeeded.
    async fn connect_to(&self, node: &Node) -> peer::Result<bool> {
        let arguments = (node.name(),);
        let call = self
            .caller
            .call(&self.name, "net_kernel", "connect_node", &arguments);
        Ok(call.await?)
    }
}

fn atom(name: &str) -> Term {
    Term::Atom(Atom::new(name.to_owned()))
}
