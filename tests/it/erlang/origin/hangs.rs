//! The report of a call that hangs in an Erlang node.

use peer::erlang::{Atom, Erlang, Term};
use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, command, run, variable};

use super::{CONNECTIONS, erlang};

const SERVERS: &str = "defmodule Desk do
  use GenServer
  def init(other), do: {:ok, other}
  def handle_call(:ask, _, other), do: {:reply, GenServer.call(other, :ask, :infinity), other}
  def order, do: {:ok, GenServer.call(Shop, :ask, :infinity)}
end
GenServer.start(Desk, Bank, name: Shop)
GenServer.start(Desk, Shop, name: Bank)";

#[peer_test]
#[ignore = "run by `a_report_shows_the_erlang_stacks`"]
async fn two_servers_call_each_other() -> peer::Result {
    let connection = CONNECTIONS[variable("CONNECTION").parse::<usize>()?];
    let node = peer::start_link(erlang(connection).erlang(Erlang::new().elixir())).await?;
    let _: Term = node
        .apply("Code", "compile_string", (SERVERS, "lib/desk.ex"))
        .timeout(DEADLINE)
        .await?;
    let subscribe = format!(
        ":sys.replace_state(Shop, fn state -> for _ <- 1..{}//1, do: spawn_monitor(:timer, :sleep, \
         [:infinity]); state end)",
        variable("SUBSCRIBERS")
    );
    let _: Term = node.eval(subscribe).timeout(DEADLINE).await?;
    // This process is no call.
    node.apply_cast("timer", "sleep", (Atom::new("infinity"),));
    Ok(node
        .apply("Desk", "order", ())
        .timeout(Duration::from_millis(500))
        .await?)
}

#[peer_test]
async fn a_report_shows_the_erlang_stacks() -> peer::Result {
    installed("elixir", "elixir");
    let report = |connection: usize, subscribers| {
        let mut test = command(std::env::current_exe().unwrap());
        test.args(["--ignored", "two_servers_call_each_other"])
            .env("CONNECTION", connection.to_string());
        run(test.env("SUBSCRIBERS", subscribers)).failed()
    };
    report(0, "50").says(&[
        "`Shop` monitors `Bank`, at lib/desk.ex:4",
        "`Shop` has 45 more monitors",
    ]);
    for connection in 0..CONNECTIONS.len() {
        report(connection, "0").says(&[
            "`Desk::order`, at lib/desk.ex:5 in Desk.order/0",
            "the call waits for `Shop`, at lib/desk.ex:4 in Desk.handle_call/3",
            "`Shop` waits for `Bank`, at lib/desk.ex:4",
            "`Bank` waits for `Shop`: a deadlock",
        ]);
    }
    Ok(())
}
