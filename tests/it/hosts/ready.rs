//! The conditions of `ready` for a program on another host.

use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use peer::prelude::*;
use support::sshd::Sshd;
use support::wording::{ALREADY_LISTENS, EARLIER_SERVER};
use support::{refused, says};

#[peer_test]
async fn readiness_is_checked_at_the_host() -> peer::Result {
    let sshd = Sshd::start()?;
    let program = ("sh", ["-c", ": > started; exec sleep 1000"]);
    let start =
        |ready| ct_peer!({ on: sshd.host("hu"), program: program, own_dir: true, ready: ready });

    // A probe runs in the directory of the program, also before the first spawn.
    let peer = start(Ready::Probe(("test", ["-e", "started"]))).await?;
    says(peer.restart().await.unwrap_err(), &[EARLIER_SERVER]);
    let error = refused(start(Ready::Probe("true"))).await;
    says(error, &[EARLIER_SERVER]);

    // A check receives the address of the host.
    let checked_ip = Arc::new(Mutex::new(None));
    let shared_ip = Arc::clone(&checked_ip);
    let record_ip = async move |ip| shared_ip.lock().unwrap().replace(ip);
    let peer = start(Ready::CheckIp(record_ip)).await?;
    assert_eq!(*checked_ip.lock().unwrap(), Some(peer.ip()));

    // `localhost` means the host.
    let port = peer::free_port()?;
    let earlier = TcpListener::bind((peer.ip(), port))?;
    let error = refused(start(Ready::Http(format!("localhost:{port}")))).await;
    let expected = format!("{ALREADY_LISTENS} {}", earlier.local_addr()?);
    says(error, &[&expected]);
    Ok(())
}
