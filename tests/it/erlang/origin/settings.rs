//! Names, addresses, cookies and flags of Erlang nodes.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use peer::erlang::{self, Atom, Erlang};
use peer::prelude::*;
use support::installed::installed;
use support::listening::listeners;
use support::{run, says, under_main};

use super::{options, options_with};

#[peer_test(weight = 3)]
fn nothing_listens_beyond_loopback() {
    installed("erl", "erlang-base");
    let ran = run(&mut under_main!("checks_its_listeners")).passed();
    ran.says(&["1 passed"]);
}

async fn ping(from: &Peer, to: Atom) -> peer::Result<Atom> {
    Ok(from.apply("net_adm", "ping", (to,)).await?)
}

#[peer_test(weight = 3)]
async fn name_host_and_longnames_make_the_node_name() -> peer::Result {
    let distributed = || options_with(Erlang::new().distributed());
    let short = peer::start_link(distributed()).await?;
    let long = peer::start_link(distributed().longnames(true)).await?;
    let other = peer::start_link(options(Connection::Distribution).host("127.0.0.2")).await?;
    for (node, host) in [
        (&short, "localhost"),
        (&long, "127.0.0.1"),
        (&other, "127.0.0.2"),
    ] {
        assert_eq!(node.node(), format!("{}@{host}", node.name()));
        let own_name: String = node.apply("erlang", "node", ()).await?;
        assert_eq!(own_name, node.node());
    }
    assert_eq!(ping(&long, Atom::new(other.node())).await?, "pong");

    let cluster = erlang::node().start().await?;
    let mixed = options_with(Erlang::new().cluster(&cluster)).longnames(true);
    let error = peer::start_link(mixed).await.unwrap_err();
    says(error, &["long and short"]);

    let broken = options(Connection::Distribution).erlang(Erlang::new().app("no_such_app"));
    let error = peer::start_link(broken).await.unwrap_err();
    says(error, &["command line:", " -sname ", " -origin "]);
    Ok(())
}

#[peer_test(weight = 3)]
async fn only_nodes_with_the_same_cookie_connect() -> peer::Result {
    let start = |cookie| peer::start_link(options_with(Erlang::new().cookie(cookie)));
    let node = start("oatmeal").await?;
    let cookie: Atom = node.apply("erlang", "get_cookie", ()).await?;
    assert_eq!(cookie, "oatmeal");

    // The cookie is a secret.
    let command_line = fs::read_to_string(format!("/proc/{}/cmdline", node.os_pid().unwrap()))?;
    assert!(!command_line.contains("oatmeal"), "{command_line}");
    assert!(!node.options().to_string().contains("oatmeal"));

    for (cookie, answer) in [("oatmeal", "pong"), ("ginger", "pang")] {
        let other = start(cookie).await?;
        let name: Atom = other.apply("erlang", "node", ()).await?;
        assert_eq!(ping(&node, name).await?, answer);
    }
    Ok(())
}

#[peer_test]
async fn the_settings_of_the_user_apply_or_are_refused() -> peer::Result {
    let config = peer::priv_dir()?.join("own.config");
    fs::write(
        &config,
        "[{kernel, [{inet_dist_use_interface, {127,0,0,3}}]}].",
    )?;
    let settings = Erlang::new()
        .distributed()
        .flags(["-config".as_ref(), config.as_os_str()]);
    let variables = [("ERL_AFLAGS", "+S3:3"), ("HOME", "/own")];
    let node = peer::start_link(options_with(settings).env(variables)).await?;

    assert_eq!(node.eval::<u8>("erlang:system_info(schedulers)").await?, 3);
    assert_eq!(node.eval::<String>(r#"os:getenv("HOME")"#).await?, "/own");
    let address = listeners(node.os_pid().unwrap())[0];
    assert_eq!(address.ip(), Ipv4Addr::new(127, 0, 0, 3));

    let other_epmd = peer::free_port()?.to_string();
    for (name, value) in [
        ("ERL_EPMD_PORT", other_epmd.as_str()),
        ("ERL_FLAGS", "-setcookie other"),
    ] {
        let conflicting = options(Connection::Distribution).env([(name, value)]);
        says(peer::start_link(conflicting).await.unwrap_err(), &[name]);
    }
    Ok(())
}

#[peer_test]
async fn a_relative_path_works_in_another_directory() -> peer::Result {
    let folder = peer::priv_dir()?;
    fs::write(folder.join("empty.app"), "{application, empty, []}.")?;
    // The path begins with `tests`, which the working directory of the node does not have.
    let up_to_root: PathBuf = std::env::current_dir()?.iter().map(|_| "..").collect();
    let relative = Path::new("tests")
        .join(up_to_root)
        .join(folder.strip_prefix("/")?);

    let settings = Erlang::new().pa(relative).app("empty");
    let node = peer::start_link(options_with(settings).own_dir(true)).await?;

    let is_running = "lists:keymember(empty, 1, application:which_applications())";
    assert!(node.eval::<bool>(is_running).await?);
    Ok(())
}
