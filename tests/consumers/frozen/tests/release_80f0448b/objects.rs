//! Objects that stay in nodes.

use std::cell::Cell;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::rc::Rc;

use peer::prelude::*;
use peer::{Address, Call, CallAll, ErrorKind, Member, Remote};

use crate::support::LONG;

/// An object needs neither serde nor `Send`.
struct Counter(Rc<Cell<u32>>);

async fn counter(start: u32) -> peer::Result<Counter> {
    Ok(Counter(Rc::new(Cell::new(start))))
}

async fn add(counter: &mut Counter, amount: u32) -> u32 {
    counter.0.set(counter.0.get() + amount);
    counter.0.get()
}

struct ReportsDrop(Address<String>);

impl Drop for ReportsDrop {
    fn drop(&mut self) {
        self.0.send("dropped".to_owned());
    }
}

#[peer_test(nodes = 1)]
async fn an_object_keeps_its_state_until_its_release(nodes: Nodes) -> peer::Result {
    let object: Remote<Counter> = nodes[0].hold(1, counter).timeout(LONG).await?;
    assert_eq!(object.peer().node(), nodes[0].node());
    assert_eq!(object.with(2, add).timeout(LONG).await?, 3);

    let check = object.with((), async |counter, ()| assert_eq!(counter.0.get(), 0));
    assert_eq!(check.timeout(LONG).await.unwrap_err().kind(), ErrorKind::Panic);

    let clone = object.clone();
    assert_eq!(clone.release_with((), async |counter, ()| counter.0.get()).timeout(LONG).await?, 3);
    assert_eq!(object.with(1, add).timeout(LONG).await.unwrap_err().kind(), ErrorKind::Released);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn a_release_and_the_last_drop_run_the_destructor(nodes: Nodes) -> peer::Result {
    let events = mailbox::<String>("events");
    let hold = || nodes[0].hold(events.address(), async |address| Ok(ReportsDrop(address))).timeout(LONG);

    let released = hold().await?;
    let () = released.release().timeout(LONG).await?;
    assert_eq!(events.recv_within(LONG).await?, "dropped");

    drop(hold().await?);
    assert_eq!(events.recv_within(LONG).await?, "dropped");
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_restart_ends_an_object(nodes: Nodes) -> peer::Result {
    let old = nodes[0].hold(1, counter).timeout(LONG).await?;
    old.with(5, add).timeout(LONG).await?;

    nodes[0].restart().await?;
    assert!(old.with(1, add).timeout(LONG).await.unwrap_err().is_noconnection());

    let new = old.hold_again().timeout(LONG).await?;
    assert_eq!(new.with(1, add).timeout(LONG).await?, 2);
    Ok(())
}

struct Addresses {
    own: SocketAddr,
    others: Vec<SocketAddr>,
}

async fn addresses(me: Member, port: String) -> peer::Result<Addresses> {
    Ok(Addresses { own: me.addr_of(&port), others: me.other_addrs_of(&port) })
}

#[peer_test(nodes = 2, ports = ["gossip"], strict)]
async fn each_member_knows_the_others(nodes: Nodes) -> peer::Result {
    let members: Vec<Remote<Addresses>> = nodes.hold_all("gossip".to_owned(), addresses).timeout(LONG).await?;

    let own = members.with_all((), async |member, ()| member.own).timeout(LONG).await?;
    assert_eq!(own[1].port(), nodes[1].port("gossip"));

    let others = [&members[0]].with_all((), async |member, ()| member.others.clone()).timeout(LONG).await?;
    assert_eq!(others, [[own[1]]]);

    assert!(members.agree(LONG, 1, async |member, count| member.others.len() == count).await?);
    Ok(())
}

fn _traits() {
    fn handle<T: Clone + Debug + Send + Sync + Unpin + 'static>() {}
    fn future<T: std::future::Future + Debug + Send + Unpin + 'static>() {}

    handle::<Remote<Counter>>();
    future::<Call<Remote<Counter>>>();
    future::<CallAll<Remote<Counter>>>();
}
