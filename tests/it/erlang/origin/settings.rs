//! Names, addresses, flags and installations of Erlang nodes.

use std::fs;
use std::path::PathBuf;

use peer::erlang::{self, Atom, Erlang};
use peer::prelude::*;
use support::installed::installed;
use support::{command, run, says, write_program};

use super::{CONNECTIONS, erlang};
use crate::sockets::listeners;

fn with(settings: Erlang) -> StartOptions {
    erlang(Connection::StandardIo).erlang(settings)
}

#[peer_test(weight = 3)]
async fn nothing_listens_beyond_loopback() -> peer::Result {
    let cluster = erlang::node().start().await?;
    let ways = [
        Erlang::new().distributed(),
        Erlang::new().cluster(&cluster),
        Erlang::new().cookie(cluster.cookie()),
    ];
    let rust = StartOptions::new().connection(Connection::Distribution);
    let mut counts = Vec::new();
    for options in CONNECTIONS
        .map(erlang)
        .into_iter()
        .chain(ways.map(with))
        .chain([rust])
    {
        let node = peer::start_link(options).await?;
        let (its, ours) = (
            listeners(node.os_pid().unwrap()),
            listeners(std::process::id()),
        );
        assert!(
            its.iter().chain(&ours).all(|at| at.ip().is_loopback()),
            "{}: {its:?} {ours:?}",
            node.options()
        );
        counts.push(its.len());
        node.stop().await?;
    }
    assert_eq!(counts, [0, 0, 1, 1, 1, 1, 1]);
    Ok(())
}

#[peer_test(weight = 3)]
async fn name_host_and_longnames_make_the_node_name() -> peer::Result {
    let named = || with(Erlang::new().distributed());
    let short = peer::start_link(named()).await?;
    let long = peer::start_link(named().longnames(true)).await?;
    let other = peer::start_link(erlang(Connection::Distribution).host("127.0.0.2")).await?;
    for (node, host) in [
        (&short, "localhost"),
        (&long, "127.0.0.1"),
        (&other, "127.0.0.2"),
    ] {
        assert_eq!(node.node(), format!("{}@{host}", node.name()));
        assert_eq!(
            node.apply::<String, _>("erlang", "node", ()).await?,
            node.node()
        );
    }
    assert_eq!(
        long.apply::<Atom, _>("net_adm", "ping", (Atom::new(other.node()),))
            .await?,
        "pong"
    );
    let cluster = erlang::node().start().await?;
    says(
        peer::start_link(with(Erlang::new().cluster(&cluster)).longnames(true))
            .await
            .unwrap_err(),
        &["long and short"],
    );
    let broken = erlang(Connection::Distribution).erlang(Erlang::new().app("no_such_app"));
    says(
        peer::start_link(broken).await.unwrap_err(),
        &["command line:", " -sname ", " -origin "],
    );
    Ok(())
}

#[peer_test]
async fn the_settings_of_the_user_apply_or_are_refused() -> peer::Result {
    let config = peer::priv_dir()?.join("own.config");
    fs::write(
        &config,
        "[{kernel, [{inet_dist_use_interface, {127,0,0,3}}]}].",
    )?;
    let options = with(
        Erlang::new()
            .distributed()
            .flags(["-config".as_ref(), config.as_os_str()]),
    );
    let node = peer::start_link(options.env([("ERL_AFLAGS", "+S3:3"), ("HOME", "/own")])).await?;
    assert_eq!(
        node.eval::<(u8, String)>(r#"{erlang:system_info(schedulers), os:getenv("HOME")}"#)
            .await?,
        (3, "/own".into())
    );
    assert_eq!(
        listeners(node.os_pid().unwrap())[0].ip().to_string(),
        "127.0.0.3"
    );
    for (name, value) in [
        ("ERL_EPMD_PORT", &*peer::free_port()?.to_string()),
        ("ERL_FLAGS", "-setcookie other"),
    ] {
        says(
            peer::start_link(erlang(Connection::Distribution).env([(name, value)]))
                .await
                .unwrap_err(),
            &[name],
        );
    }
    Ok(())
}

#[peer_test]
async fn a_relative_path_works_in_another_directory() -> peer::Result {
    let folder = peer::priv_dir()?;
    fs::write(folder.join("empty.app"), "{application, empty, []}.")?;
    // It begins with a folder that only the directory of this test has.
    let up: PathBuf = std::env::current_dir()?.iter().map(|_| "..").collect();
    let relative = PathBuf::from("tests")
        .join(up)
        .join(folder.strip_prefix("/")?);
    let node =
        peer::start_link(with(Erlang::new().pa(relative).app("empty")).own_dir(true)).await?;
    assert!(
        node.eval::<bool>("lists:keymember(empty, 1, application:which_applications())")
            .await?
    );
    Ok(())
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
    run(command(installed("erlc", "erlang-base"))
        .arg("slow.erl")
        .current_dir(&folder))
    .passed();
    let options =
        with(Erlang::new().pa(folder).app("slow")).wait_boot(WaitBoot::For(Duration::from_secs(2)));
    let error = peer::start_link(options).await.unwrap_err();
    assert!(error.is_boot_failed() && error.is_timeout(), "{error}");
    says(error, &["2s"]);
    Ok(())
}

#[peer_test]
#[ignore = "run by `shims_of_a_version_manager_work`"]
async fn behind_shims() -> peer::Result {
    let node =
        ct_peer!({ erlang: Erlang::new().elixir(), connection: Connection::Distribution }).await?;
    let release: String = node.eval("System.otp_release()").await?;
    let selected = ct_peer!({ erlang: Erlang::new(), release: release }).await?;
    says(
        selected.command_line()[0].display(),
        &["installs/erlang/1.0"],
    );
    assert!(!selected.options().to_string().contains("install"));
    Ok(())
}

/// Like those of asdf and mise, these shims find their installation below `HOME`.
#[peer_test(weight = 2)]
async fn shims_of_a_version_manager_work() -> peer::Result {
    let home = peer::priv_dir()?;
    fs::create_dir(home.join("shims"))?;
    for (program, tool) in [("erl", "erlang"), ("elixir", "elixir")] {
        let (real, installs) = (
            installed(program, tool).canonicalize()?,
            home.join("installs").join(tool),
        );
        fs::create_dir_all(&installs)?;
        std::os::unix::fs::symlink(real.ancestors().nth(2).unwrap(), installs.join("1.0"))?;
        let shim = home.join("shims").join(program);
        write_program(
            &shim,
            &format!("#!/bin/sh\nexec \"$HOME/installs/{tool}/1.0/bin/{program}\" \"$@\"\n"),
        );
    }
    let path = format!("{}/shims:{}", home.display(), std::env::var("PATH")?);
    let mut test = command(std::env::current_exe()?);
    run(test
        .args(["--ignored", "behind_shims"])
        .env("HOME", home)
        .env("PATH", path))
    .passed()
    .says(&["1 passed"]);
    Ok(())
}

#[peer_test]
async fn a_node_starts_again_with_other_options() -> peer::Result {
    const ARGUMENTS: &str = "[list_to_binary(A) || A <- init:get_plain_arguments()]";
    let old = peer::start_link(
        erlang(Connection::Distribution)
            .own_dir(true)
            .arg("bootstrap"),
    )
    .await?;
    let node = old.node();
    old.restart_with(old.options().clone().args(["join"]))
        .await?;
    assert_eq!(
        old.eval::<Vec<String>>(ARGUMENTS)
            .timeout(support::DEADLINE)
            .await?,
        ["join"]
    );
    old.stop().await?;
    let new = peer::start_link(old.options().clone().arg("again")).await?;
    assert_eq!(
        new.eval::<Vec<String>>(ARGUMENTS)
            .timeout(support::DEADLINE)
            .await?,
        ["join", "again"]
    );
    assert_eq!((old.node(), new.node()), (node.clone(), node));
    Ok(())
}
