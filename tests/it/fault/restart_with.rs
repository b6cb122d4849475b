//! A restart with other options, and a new start with the options of an earlier peer.

use std::ffi::OsString;
use std::fs;

use super::*;

#[remote]
fn settings() -> (Vec<OsString>, Option<String>) {
    (peer::node::args(), std::env::var("MODE").ok())
}

/// A server that runs `script` in its own directory.
fn server(script: &str) -> StartOptions {
    let script = format!("{script}; echo up; exec sleep 1000");
    StartOptions::new()
        .program(("sh", ["-c", &script]))
        .ready(Ready::Line("up"))
}

#[peer_test]
async fn the_new_options_last_over_later_restarts() -> peer::Result {
    let peer = ct_peer!({
        args: ["--bootstrap", "-v"],
        env: [("MODE", "new")],
        ports: [("client", 7000)],
    })
    .await?;
    let (clone, node, first) = (peer.clone(), peer.node(), peer.options());
    let options = first
        .clone()
        .edit_args(|args| args.retain(|arg| arg != "--bootstrap"))
        .env_var("MODE", "member");
    peer.restart_with(
        options
            .connection(Connection::Tcp(0))
            .ports([("admin", 7001)]),
    )
    .await?;
    for _ in 0..2 {
        assert_eq!(
            clone.call(settings, ()).await?,
            (vec!["-v".into()], Some("member".to_owned()))
        );
        assert_eq!(
            (clone.node(), clone.port("client"), clone.port("admin")),
            (node.clone(), 7000, 7001)
        );
        assert!(!format!("{} {:?}", clone.options(), clone.command_line()).contains("--bootstrap"));
        peer.kill().await?;
        peer.restart().await?;
    }
    says(first, &["--bootstrap"]);
    // What is left out is not inherited, unless it cannot change.
    peer.restart_with(["-q"]).await?;
    assert_eq!(peer.call(settings, ()).await?, (vec!["-q".into()], None));
    assert_eq!((peer.node(), peer.port("client")), (node, 7000));
    Ok(())
}

#[peer_test]
async fn another_program_finds_the_data_and_the_old_one_stops_by_its_own_policy() -> peer::Result {
    let script = "trap 'echo saved >data; exit' INT; echo v1; while :; do sleep 0.1; done";
    let old = StartOptions::new()
        .program(("sh", ["-c", script]))
        .ready(Ready::Line("v1"))
        .own_dir(true);
    let peer = peer::start_link(old.shutdown(Shutdown::Signal(Signal::Int, DEADLINE))).await?;
    peer.restart_with(server("cat data")).await?;
    assert_eq!(peer.all_output(), ["v1", "saved", "up"]);
    // Options without a program keep the program and its condition.
    peer.restart_with(()).await?;
    assert_eq!(peer.output(), ["saved", "up"]);
    Ok(())
}

#[peer_test]
async fn a_refused_option_leaves_the_peer_as_it_is() -> peer::Result {
    let peer = ct_peer!({ own_dir: true, ports: [("client", 7000)] }).await?;
    let (pid, before, same) = (peer.os_pid(), peer.options().to_string(), || {
        peer.options().clone()
    });
    for (options, option) in [
        (same().name("other"), "name"),
        (same().host("other"), "host"),
        (same().longnames(true), "longnames"),
        (same().on(Host::ssh("localhost")), "on"),
        (same().exec(("ssh", ["localhost", "mydb"])), "exec"),
        (same().current_dir("/"), "current_dir"),
        (same().own_dir(false), "own_dir"),
        (same().disk(true), "disk"),
        (same().fillable(true), "fillable"),
        (same().incremental_syncs(true), "incremental_syncs"),
        (same().ports([("client", 7001)]), "ports"),
        (same().env_var("PEER_IP", "127.0.0.2"), "env"),
        (same().arg("a\0b"), "args"),
        (same().ready(Ready::Line("up")), "ready"),
        (same().files(["/nowhere"]), "files"),
    ] {
        let error = peer.restart_with(options).await.unwrap_err();
        assert!(error.is_bad_option(), "{error}");
        says(error, &[&format!("option `{option}:"), peer.name()]);
        assert_eq!(
            (peer.os_pid(), peer.options().to_string()),
            (pid, before.clone())
        );
        goes_on(&peer).await;
    }
    peer.restart_with(
        same()
            .on(Host::here())
            .network(None)
            .disk(false)
            .longnames(false),
    )
    .await?;
    Ok(())
}

#[peer_test]
async fn a_failed_upgrade_can_be_rolled_back() -> peer::Result {
    let peer = peer::start_link(server("echo v1")).await?;
    let old = peer.options().clone();
    for broken in [server("exit 3"), server("").program("/nowhere")] {
        assert!(
            peer.restart_with(broken)
                .await
                .unwrap_err()
                .is_boot_failed()
        );
        assert!(matches!(peer.state(), PeerState::Down(_)));
        assert!(peer.restart().await.unwrap_err().is_boot_failed());
        peer.gone().await;
        peer.restart_with(old.clone()).await?;
        assert_eq!(peer.output(), ["v1", "up"]);
    }
    Ok(())
}

#[peer_test]
async fn files_overwrite_nothing() -> peer::Result {
    let seeds = Folder::new();
    let [data, marker, same, added] =
        ["data", "marker", "same", "added"].map(|name| seeds.path(name));
    [&data, &marker, &same, &added]
        .iter()
        .try_for_each(|file| fs::write(file, "seed\n"))?;
    let first = server("echo more >>data; rm marker")
        .own_dir(true)
        .files([&data, &marker, &same]);
    let old = peer::start_link(first).await?;
    let read = |name: &str| fs::read_to_string(old.priv_dir().unwrap().join(name)).ok();

    let refusal = refused(peer::start_link(old.options().clone())).await;
    assert!(
        refusal.is_name_in_use() && read("marker").is_none(),
        "{refusal}"
    );

    old.restart_with(server("true").files([&data, &marker, &same, &added]))
        .await?;
    assert_eq!(
        ["data", "added", "marker"].map(read),
        [Some("seed\nmore\n".into()), Some("seed\n".into()), None]
    );
    let kept = "`files` did not copy `data`: the peer's directory already has a different file";
    says(
        last_words(&old).await,
        &[
            kept,
            "`files` did not copy `marker`: the file was copied before",
        ],
    );

    old.stop().await?;
    let new = peer::start_link(old.options().clone().arg("again")).await?;
    assert_eq!(
        (new.priv_dir()?, read("data")),
        (old.priv_dir()?, Some("seed\nmore\n".into()))
    );
    says(last_words(&new).await, &[kept]);
    // A plain restart does not even read them.
    drop(seeds);
    Ok(new.restart().await?)
}

#[peer_test]
#[ignore = "run by `a_report_lists_only_what_the_user_has_set`"]
async fn driven_report() -> peer::Result {
    let peer = ct_peer!({ own_dir: true, args: ["old"] }).await?;
    peer.restart_with(peer.options().clone().args(["new"]))
        .await?;
    panic!("no quorum")
}

#[test]
fn a_report_lists_only_what_the_user_has_set() {
    let ran = run(driven!("driven_report").env("PEER_DUMP_DIR", "off")).failed();
    ran.says(&[r#"options:      { args: ["new"], own_dir: true }"#]);
}
