//! The conditions of `ready` for a program on another host.

use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use peer::prelude::*;
use support::sshd::Sshd;
use support::*;

#[peer_test]
async fn readiness_is_checked_at_the_host() -> peer::Result {
    let sshd = Sshd::start()?;
    let program = ("sh", ["-c", ": > started; exec sleep 1000"]);
    let there =
        |ready| ct_peer!({ on: sshd.host("hu"), program: program, own_dir: true, ready: ready });

    // The probe runs in the directory of the program, also before the first spawn.
    let peer = there(Ready::Probe(("test", ["-e", "started"]))).await?;
    says(
        peer.restart().await.unwrap_err(),
        &[wording::EARLIER_SERVER],
    );
    says(
        refused(there(Ready::Probe("true"))).await,
        &[wording::EARLIER_SERVER],
    );

    let received = Arc::new(Mutex::new(None));
    let shared = Arc::clone(&received);
    let peer = there(Ready::CheckIp(async move |ip| {
        shared.lock().unwrap().replace(ip)
    }))
    .await?;
    assert_eq!(*received.lock().unwrap(), Some(peer.ip()));

    let port = peer::free_port()?;
    let earlier = TcpListener::bind((peer.ip(), port))?;
    let error = refused(there(Ready::Http(format!("localhost:{port}")))).await;
    says(
        error,
        &[&format!(
            "{} {}",
            wording::ALREADY_LISTENS,
            earlier.local_addr()?
        )],
    );
    Ok(())
}
