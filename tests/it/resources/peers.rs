//! Directories of peers: their working directories, and `priv_dir` in a node.

use super::*;

#[remote]
fn write(name: String, text: String) {
    std::fs::write(name, text).unwrap();
}

#[remote]
fn read(name: String) -> Option<String> {
    std::fs::read_to_string(name).ok()
}

#[peer_test]
async fn each_peer_works_in_its_own_directory_over_restarts() -> peer::Result {
    for connection in CONNECTIONS {
        let (one, other) = tokio::try_join!(
            ct_peer!({ own_dir: true, connection: connection }),
            ct_peer!({ own_dir: true, connection: connection }),
        )?;
        for peer in [&one, &other] {
            let own = peer::priv_dir()?.join(peer.name());
            assert_eq!(peer.call(folder, ()).await?, own);
            assert_eq!(peer.call(priv_dir, ()).await?.canonicalize()?, own);
            assert_eq!(mode(&own), 0o700);
            let options = peer.options().to_string();
            assert!(
                options.contains("own_dir: true") && !options.contains("current_dir"),
                "{options}"
            );
            peer.call(write, ("data".to_owned(), peer.name().to_owned()))
                .await?;
        }
        for peer in [&one, &other] {
            peer.kill().await?;
            peer.restart().await?;
            assert_eq!(
                peer.call(read, ("data".to_owned(),)).await?.as_deref(),
                Some(peer.name())
            );
        }
    }
    Ok(())
}

#[peer_test]
async fn a_program_has_one_too() -> peer::Result {
    let options = StartOptions::new()
        .program("sh")
        .args(["-c", "pwd > part; mv part data; exec sleep 1000"]);
    let program = peer::start_link(
        options
            .name(peer::random_name("a/b"))
            .own_dir(true)
            .ready(Ready::File("data")),
    )
    .await?;
    let own = std::fs::read_link(format!("/proc/{}/cwd", program.os_pid().unwrap()))?;
    assert_eq!(own.parent(), Some(&*peer::priv_dir()?));
    // Characters that a file name cannot contain are escaped.
    assert_eq!(
        own.file_name().unwrap(),
        &*program.name().replace('/', "%2F")
    );
    assert_eq!(
        std::fs::read_to_string(own.join("data"))?.trim(),
        own.to_str().unwrap()
    );
    Ok(())
}

#[peer_test]
async fn it_is_one_or_the_other_directory() -> peer::Result {
    let error = ct_peer!({ own_dir: true, current_dir: "/" })
        .await
        .unwrap_err();
    assert!(error.is_bad_option());
    says(
        error,
        &[
            "`current_dir: \"/\"`",
            "remove either `own_dir` or `current_dir`",
        ],
    );
    let peer = ct_peer!({ own_dir: false, current_dir: "/" }).await?;
    assert_eq!(peer.call(folder, ()).await?, PathBuf::from("/"));
    Ok(())
}

#[remote]
async fn of_its_peer() -> (PathBuf, String) {
    let peer = peer::start_link(()).await.unwrap();
    (
        peer.call(priv_dir, ()).await.unwrap(),
        peer.name().to_owned(),
    )
}

#[peer_test(nodes = 2)]
async fn a_node_has_a_part_of_the_directory_of_its_test(nodes: Nodes) -> peer::Result {
    for node in &nodes {
        // The first node asks for its directory before the test asks for its own.
        let own = node.call(priv_dir, ()).await?.canonicalize()?;
        assert_eq!(own, peer::priv_dir()?.join(node.name()));
        assert_eq!(mode(&own), 0o700);
        assert_eq!(node.call(folder, ()).await?, std::env::current_dir()?);
        node.restart().await?;
        // A peer of the node gets a part of that directory, even if the restarted node has not
        // asked for its own.
        let (below, name) = node.call(of_its_peer, ()).await?;
        assert_eq!(below.canonicalize()?, own.join(name));
        assert_eq!(node.call(priv_dir, ()).await?.canonicalize()?, own);
    }
    Ok(())
}
