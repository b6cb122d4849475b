//! Answers clients, with linearizable reads and writes.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::net::{TcpListener, TcpStream};

use crate::bug::Bug;
use crate::member::{Error, Member};
use crate::network::{Service, read_line, write_line};

/// How long a leader with [`Bug::EndlessLease`] waits before each attempt to renew its lease.
const LEASE_RENEWAL_DELAY: Duration = Duration::from_millis(200);

/// Runs a member with the arguments `ID CLIENT_ADDRESS MEMBER_ADDRESS..`, and its log in the
/// working directory.
pub fn serve(arguments: &[String]) -> Result<(), Error> {
    let [id, client_address, member_addresses @ ..] = arguments else {
        return Err("usage: raft-store ID CLIENT_ADDRESS MEMBER_ADDRESS..".into());
    };
    let member_addresses = member_addresses
        .iter()
        .map(|address| address.parse())
        .collect::<Result<Vec<SocketAddr>, _>>()?;
    let bug = Bug::from_env()?;
    let id = id.parse()?;

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let member = Member::join_cluster(id, &member_addresses, Path::new("."), bug).await?;
        serve_clients(client_address, member).await
    })
}

#[expect(clippy::print_stdout, reason = "a server says when it is ready")]
async fn serve_clients(address: &str, member: Member) -> Result<(), Error> {
    let listener = TcpListener::bind(address).await?;
    println!("listening on {address}");
    tokio::spawn(announce_terms(member.clone()));

    loop {
        let (stream, _) = listener.accept().await?;
        // The task's error is ignored, because the client sends a failed request again.
        tokio::spawn(handle_client(stream, member.clone()));
    }
}

/// Prints a line for each term in which this member leads, as soon as it can answer reads.
#[expect(clippy::print_stdout, reason = "a server logs its elections")]
async fn announce_terms(member: Member) -> Result<(), Error> {
    let mut metrics = member.raft.metrics();
    let mut term = 0;
    loop {
        term = metrics
            .wait_until(|now| now.state.is_leader() && now.current_term > term)
            .await?
            .current_term;
        let confirmation = member.confirm_leadership().await;
        if confirmation.is_err() {
            continue;
        }

        let takes_lease = member.bug == Some(Bug::EndlessLease);
        member.has_lease.store(takes_lease, Ordering::Relaxed);
        println!("leading in term {term}");
        if takes_lease {
            wait_for_end_of_lease(&member).await;
            member.has_lease.store(false, Ordering::Relaxed);
        }
    }
}

/// Waits until a majority confirms this leader, or until the member learns that it no longer leads.
///
/// This is [`Bug::EndlessLease`]: a leader that is cut off sees neither, and so keeps its lease.
async fn wait_for_end_of_lease(member: &Member) {
    loop {
        tokio::time::sleep_until(tokio::time::Instant::now() + LEASE_RENEWAL_DELAY).await;
        let confirmation = member.confirm_leadership().await;
        if confirmation.is_ok() || !member.believes_it_leads().await {
            return;
        }
    }
}

async fn handle_client(mut stream: TcpStream, member: Member) -> std::io::Result<()> {
    let request = read_line(&mut stream).await?;
    let reply = member.reply_to(request).await;
    write_line(&mut stream, &reply).await
}
