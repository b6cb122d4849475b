//! Starts the server of this crate, or the build of it with an older `peer` that `SERVER` names.

use peer::prelude::*;

fn server() -> String {
    std::env::var("SERVER").unwrap_or_else(|_| env!("CARGO_BIN_EXE_frozen").to_owned())
}

async fn exercise(node: &Peer) -> peer::Result {
    assert_eq!(node.next_line().await?, "serving");
    assert_eq!(node.apply::<u32, _>("frozen", "divide", (6, 2)).await?, 3);
    let error = node.apply::<u32, _>("frozen", "divide", (6, 0)).timeout(Duration::from_secs(30)).await.unwrap_err();
    let panic = error.panic().unwrap_or_else(|| panic!("{error}"));
    assert!(panic.message().contains("by zero") && panic.backtrace().contains("divide"), "{error}");
    assert!(node.apply::<(), _>("frozen", "missing", ()).await.unwrap_err().is_undef());
    let directory: std::path::PathBuf = node.apply("frozen", "directory", ()).await?;
    assert!(directory.starts_with(priv_dir()?), "{directory:?}");
    node.send("in", "hello".to_owned());
    node.apply::<(), _>("frozen", "relay", ()).await?;
    barrier("ready").await?;
    assert_eq!(mailbox::<String>("out").recv().await?, "hello!");
    Ok(())
}

#[peer_test(nodes = 1, exec = server(), shutdown = Shutdown::Graceful(Duration::from_secs(30)))]
async fn over_standard_io(nodes: Nodes) -> peer::Result {
    exercise(&nodes[0]).await?;
    nodes[0].stop().await?;
    nodes[0].wait_for_line("flushed").await?;
    Ok(())
}

#[peer_test(nodes = 1, exec = ("env", [server()]), connection = "tcp")]
async fn over_tcp_behind_a_prefix(nodes: Nodes) -> peer::Result {
    exercise(&nodes[0]).await?;
    assert!(nodes[0].apply::<bool, _>("frozen", "survive_a_panic", ()).timeout(Duration::from_secs(30)).await?);
    Ok(())
}
