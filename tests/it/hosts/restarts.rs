//! Restarts with other options on another host, and nodes with the same name on several.

use std::ffi::OsString;
use std::fs;

use peer::prelude::*;
use support::hosts::local_host;
use support::{DEADLINE, Folder, last_words, refused, says};

use super::images::Image;

#[remote]
fn read_file(name: String) -> Option<String> {
    fs::read_to_string(name).ok()
}

async fn content(peer: &Peer, file: &str) -> peer::Result<Option<String>> {
    let call = peer.call(read_file, (file.to_owned(),));
    Ok(call.timeout(DEADLINE).await?)
}

#[remote]
fn change_data_and_remove_marker() {
    fs::write("data", "rows").unwrap();
    fs::remove_file("marker").unwrap();
}

#[remote]
fn arguments() -> Vec<OsString> {
    peer::node::args()
}

/// Checks that restarts keep the host and the files of a node. Returns the node, which has changed
/// its file `data`.
async fn check_restarts(host: Host, seeds: &Folder) -> peer::Result<Peer> {
    // A file that the host does not write must still be read from the connection, so each is larger
    // than the connection's window.
    let seed = "seed".repeat(1 << 20);
    let files = ["data", "marker", "same", "added"].map(|name| seeds.path(name));
    for file in &files {
        fs::write(file, &seed)?;
    }
    let peer =
        ct_peer!({ on: host, own_dir: true, files: &files[..3], args: ["--bootstrap"] }).await?;
    let first_name = peer.node();
    let first_ip = peer.ip();
    peer.call(change_data_and_remove_marker, ()).await?;

    let other_options = StartOptions::new().arg("--join").files(&files);
    peer.restart_with(other_options).await?;
    says(last_words(&peer).await, &["`files`", "`data`", "`marker`"]);
    peer.restart().await?;

    assert_eq!(peer.node(), first_name);
    assert_eq!(peer.ip(), first_ip);
    assert_eq!(peer.call(arguments, ()).await?, ["--join"]);
    assert_eq!(content(&peer, "data").await?.as_deref(), Some("rows"));
    assert!(content(&peer, "marker").await?.is_none());
    assert!(content(&peer, "added").await? == Some(seed));

    let move_here = peer.restart_with(StartOptions::new().on(Host::here()));
    says(move_here.await.unwrap_err(), &["option `on:"]);
    Ok(peer)
}

#[peer_test(timetrap = "5m")]
async fn a_restart_and_a_new_start_keep_the_data_on_a_host() -> peer::Result {
    let seeds = Folder::new();
    let old = check_restarts(local_host()?, &seeds).await?;
    old.stop().await?;

    let new = peer::start_link(old.options().clone()).await?;
    assert_eq!(content(&new, "data").await?.as_deref(), Some("rows"));
    says(last_words(&new).await, &["`files`", "`data`"]);

    // This host is the same machine, so the name is taken here, too.
    let error = refused(ct_peer!({ name: new.name(), on: Host::here() })).await;
    assert!(error.is_name_in_use(), "{error}");
    Ok(())
}

#[peer_group]
mod in_docker {
    use super::*;

    /// A hook creates the image, because it must outlive the containers.
    #[init_per_group]
    async fn init_per_group() -> peer::Result<Image> {
        Image::empty()
    }

    #[peer_test(timetrap = "5m")]
    async fn a_restart_with_other_options_keeps_the_container(image: &Image) -> peer::Result {
        check_restarts(image.offline_host(), &Folder::new()).await?;
        Ok(())
    }

    #[peer_test(timetrap = "5m")]
    async fn containers_with_different_host_names_have_nodes_of_the_same_name(
        image: &Image,
    ) -> peer::Result {
        let start = |host_name| {
            let host = image.offline_host().args(["--hostname", host_name]);
            ct_peer!({ name: "lambda", on: host })
        };

        let (first, second) = tokio::try_join!(start("first"), start("second"))?;
        assert_eq!(first.node(), "lambda@first");
        assert_eq!(second.node(), "lambda@second");
        assert!(refused(start("second")).await.is_name_in_use());
        Ok(())
    }
}
