//! A low soft limit on open files: the test process and its keeper make room, and peers keep the
//! limit.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::*;

const SOFT: u64 = 64;

#[remote]
fn soft_limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap()
}

/// A program that becomes ready only if both it and its probe have the soft limit `limit`.
fn expects(limit: u64) -> peer::Result<StartOptions> {
    let file = peer::priv_dir()?.join(peer::random_name("limit"));
    let script = |rest: &str| format!(r#"[ "$(ulimit -Sn)" = {limit} ] && {rest}"#);
    let path = file.to_str().unwrap();
    let probe = Ready::Probe(("sh", ["-c", &script(r#"rm "$0""#), path]));
    Ok(StartOptions::new()
        .program((
            "sh",
            ["-c", &script(r#": > "$0" && exec sleep 1000"#), path],
        ))
        .ready(probe))
}

async fn outgrows_the_limit() -> peer::Result {
    let first = ct_peer!().await?;
    for _ in 0..2 * SOFT {
        peer::free_port()?;
    }
    // The keeper holds a descriptor for the name of each peer.
    for _ in 0..SOFT {
        ct_peer!({ program: ("sleep", ["1000"]) }).await?;
    }
    assert!(soft_limit() > SOFT);
    first.restart().await?;
    assert_eq!(first.call(soft_limit, ()).await?, SOFT);
    ct_peer!(expects(SOFT)?).await?;
    Ok(())
}

#[peer_test]
#[ignore = "run by `a_low_soft_limit_fails_no_test_and_stays_the_limit_of_peers`"]
async fn driven_peer_test() -> peer::Result {
    outgrows_the_limit().await?;
    let own = Rlimit {
        current: Some(1000),
        ..getrlimit(Resource::Nofile)
    };
    setrlimit(Resource::Nofile, own)?;
    ct_peer!(expects(1000)?).await?;
    assert_eq!(getrlimit(Resource::Nofile), own);
    Ok(())
}

#[tokio::test]
#[ignore = "run by `a_low_soft_limit_fails_no_test_and_stays_the_limit_of_peers`"]
async fn driven_plain_test() -> peer::Result {
    outgrows_the_limit().await
}

#[peer_test(nodes = 1)]
#[ignore = "run by `a_test_that_fits_keeps_its_limit`"]
async fn driven_small_test(nodes: Nodes) -> peer::Result {
    peer::free_port()?;
    assert_eq!(
        [soft_limit(), nodes[0].call(soft_limit, ()).await?],
        [256, 256]
    );
    Ok(())
}

fn passes_with(soft: u64, test: &str) {
    let mut limited = command("sh");
    limited
        .args(["-c", r#"ulimit -Sn "$0" && exec "$@""#, &soft.to_string()])
        .arg(std::env::current_exe().unwrap());
    run(limited.args(["--ignored", "--exact", &test_name(module_path!(), test)])).passed();
}

#[test]
fn a_low_soft_limit_fails_no_test_and_stays_the_limit_of_peers() {
    passes_with(SOFT, "driven_peer_test");
    passes_with(SOFT, "driven_plain_test");
}

#[test]
fn a_test_that_fits_keeps_its_limit() {
    passes_with(256, "driven_small_test");
}
