//! The starts of Erlang nodes, and why they fail.

use std::fs;

use peer::erlang::{Charlist, Erlang, Term};
use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, command, refused, run, says, under_main};

use super::{CONNECTIONS, options, options_with};

#[peer_test(weight = 3)]
async fn names_and_arguments_reach_the_node_or_fail() -> peer::Result {
    for connection in CONNECTIONS {
        let node = peer::start_link(options(connection).args(["--port", "0"])).await?;

        let too_long_for_an_atom = "f".repeat(256);
        let call = node.apply::<Term, _>("erlang", &too_long_for_an_atom, ());
        assert!(call.await.unwrap_err().is_badarg());

        let arguments: Vec<Charlist> = node.apply("init", "get_plain_arguments", ()).await?;
        assert_eq!(arguments, [Charlist::new("--port"), Charlist::new("0")]);
    }

    let named_by_flag = options_with(Erlang::new().flags(["-sname", "x"]));
    says(peer::start(named_by_flag).await.unwrap_err(), &["cluster"]);

    let not_ascii = options(Connection::Distribution).name("größe");
    says(peer::start(not_ascii).await.unwrap_err(), &["a-z"]);
    Ok(())
}

#[peer_test(weight = 3)]
async fn a_boot_that_fails_says_why_at_once() {
    for connection in CONNECTIONS {
        // The boot has no time-out, so only the exit of the node can end it.
        let without_boot_file = options(connection)
            .erlang(Erlang::new().flags(["-boot", "no_such_boot_file"]))
            .wait_boot(WaitBoot::For(peer::UNLIMITED));
        let error = refused(peer::start_link(without_boot_file)).await;
        assert!(error.is_boot_failed(), "{error}");
        assert!(!error.is_timeout(), "{error}");
        says(error, &["no_such_boot_file"]);

        let without_app = options(connection).erlang(Erlang::new().app("no_such_app"));
        let error = peer::start_link(without_app).await.unwrap_err();
        assert!(error.is_boot_failed(), "{error}");
        says(error, &["application `no_such_app`"]);
    }

    let not_installed = StartOptions::new().erlang(Erlang::new().install("/no/otp"));
    let error = peer::start_link(not_installed).await.unwrap_err();
    says(error, &["erlang-base"]);
}

#[peer_test]
async fn wait_boot_limits_the_start_of_applications() -> peer::Result {
    let folder = peer::priv_dir()?;
    fs::write(
        folder.join("slow.app"),
        "{application, slow, [{mod, {slow, []}}]}.",
    )?;
    fs::write(
        folder.join("slow.erl"),
        "-module(slow). -export([start/2]). start(_, _) -> timer:sleep(infinity).",
    )?;
    let mut erlc = command(installed("erlc", "erlang-base"));
    run(erlc.arg("slow.erl").current_dir(&folder)).passed();

    let slow = options_with(Erlang::new().pa(folder).app("slow"))
        .wait_boot(WaitBoot::For(Duration::from_secs(2)));
    let error = peer::start_link(slow).await.unwrap_err();
    assert!(error.is_boot_failed(), "{error}");
    assert!(error.is_timeout(), "{error}");
    says(error, &["2s"]);
    Ok(())
}

#[peer_test(weight = 20)]
async fn twenty_nodes_start_at_once() -> peer::Result {
    installed("erl", "erlang-base");
    for connection in CONNECTIONS {
        let unnamed = StartOptions::new()
            .erlang(Erlang::new())
            .connection(connection);
        let mut starts = Vec::new();
        for _ in 0..20 {
            starts.push(tokio::spawn(peer::start_link(unnamed.clone())));
        }

        for (number, start) in starts.into_iter().enumerate() {
            let node = start.await??;
            let answer: usize = node.apply("erlang", "abs", (number,)).await?;
            assert_eq!(answer, number);
            node.kill().await?;
        }
    }
    Ok(())
}

async fn plain_arguments(node: &Peer) -> peer::Result<Vec<String>> {
    let code = "[list_to_binary(A) || A <- init:get_plain_arguments()]";
    Ok(node.eval(code).timeout(DEADLINE).await?)
}

#[peer_test]
async fn a_node_starts_again_with_other_options() -> peer::Result {
    let first_options = options(Connection::Distribution)
        .own_dir(true)
        .arg("bootstrap");
    let old = peer::start_link(first_options).await?;
    let name = old.node();

    old.restart_with(old.options().clone().args(["join"]))
        .await?;
    assert_eq!(plain_arguments(&old).await?, ["join"]);
    old.stop().await?;

    let new = peer::start_link(old.options().clone().arg("again")).await?;
    assert_eq!(plain_arguments(&new).await?, ["join", "again"]);
    assert_eq!(old.node(), name);
    assert_eq!(new.node(), name);
    Ok(())
}

#[peer_test(weight = 3)]
fn placement_leaves_erlang_nodes_here() {
    installed("erl", "erlang-base");
    // With this proxy, `ssh` fails without any connection.
    let mut subject = under_main!("evaluates_over_each_connection");
    subject
        .env("PEER_PLACEMENT", "ssh:db")
        .env("PEER_PLACEMENT_ARGS", "-o ProxyCommand=false");
    run(&mut subject).passed().says(&["1 passed"]);
}
