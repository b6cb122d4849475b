//! Restarts with other options on another host, and nodes with the same name on several.

use std::fs;

use peer::prelude::*;
use support::*;

use crate::docker::Image;
use crate::prefix::here;

#[remote]
fn read(file: String) -> Option<String> {
    fs::read_to_string(file).ok()
}

#[remote]
fn use_data() {
    fs::write("data", "rows").unwrap();
    fs::remove_file("marker").unwrap();
}

#[remote]
fn arguments() -> Vec<std::ffi::OsString> {
    peer::node::args()
}

/// Returns the node, which has changed its file `data`.
async fn keeps_host_and_data(host: Host, seeds: &Folder) -> peer::Result<Peer> {
    // More than the window of the connection: a file that is not written must still be read.
    let seed = "seed".repeat(1 << 20);
    let files = ["data", "marker", "same", "added"].map(|name| seeds.path(name));
    files.iter().try_for_each(|file| fs::write(file, &seed))?;
    let peer =
        ct_peer!({ on: host, own_dir: true, files: &files[..3], args: ["--bootstrap"] }).await?;
    let (node, ip) = (peer.node(), peer.ip());
    peer.call(use_data, ()).await?;
    peer.restart_with(StartOptions::new().arg("--join").files(&files))
        .await?;
    says(last_words(&peer).await, &["`files`", "`data`", "`marker`"]);
    peer.restart().await?;
    assert_eq!((peer.node(), peer.ip()), (node, ip));
    assert_eq!(peer.call(arguments, ()).await?, ["--join"]);
    for (file, content) in [
        ("data", Some("rows")),
        ("marker", None),
        ("added", Some(&seed)),
    ] {
        assert!(
            peer.call(read, (file.to_owned(),))
                .timeout(DEADLINE)
                .await?
                .as_deref()
                == content,
            "{file}"
        );
    }
    says(
        peer.restart_with(StartOptions::new().on(Host::here()))
            .await
            .unwrap_err(),
        &["option `on:"],
    );
    Ok(peer)
}

#[peer_test(timetrap = "5m")]
async fn a_restart_and_a_new_start_keep_the_data_on_a_host() -> peer::Result {
    let seeds = Folder::new();
    let old = keeps_host_and_data(here()?, &seeds).await?;
    old.stop().await?;
    let new = peer::start_link(old.options().clone()).await?;
    assert_eq!(
        new.call(read, ("data".to_owned(),)).await?.as_deref(),
        Some("rows")
    );
    says(last_words(&new).await, &["`files`", "`data`"]);
    // This host is the same machine, so the name is taken here, too.
    assert!(
        refused(ct_peer!({ name: new.name(), on: Host::here() }))
            .await
            .is_name_in_use()
    );
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn a_restart_with_other_options_keeps_the_container() -> peer::Result {
    let image = Image::empty()?;
    keeps_host_and_data(image.host(), &Folder::new())
        .await
        .map(drop)
}

#[peer_test(timetrap = "5m")]
async fn containers_with_different_host_names_have_nodes_of_the_same_name() -> peer::Result {
    let image = Image::empty()?;
    let start = |host| ct_peer!({ name: "lambda", on: image.host().args(["--hostname", host]) });
    let (one, two) = tokio::try_join!(start("first"), start("second"))?;
    assert_eq!([one.node(), two.node()], ["lambda@first", "lambda@second"]);
    assert!(refused(start("second")).await.is_name_in_use());
    Ok(())
}
