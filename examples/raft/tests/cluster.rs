//! A raft cluster under test: the leader is killed, a follower is paused and catches up.
//!
//! `cargo test --test cluster`

use peer::Remote;
use peer::prelude::*;
use raft_example::Member;

const TIME_LIMIT: Duration = Duration::from_secs(30);

// The next four functions run in the nodes.

async fn start(me: peer::Member, _: ()) -> peer::Result<Member> {
    let addresses: Vec<_> = me.all().map(|node| node.addr_of("raft")).collect();
    Ok(Member::start(me.rank() as u64, &addresses).await?)
}

/// Returns the leader that `member` follows, unless that is the `killed` one.
async fn live_leader(member: &mut Member, killed: Option<usize>) -> Option<usize> {
    let leader = member.leader().await? as usize;
    (Some(leader) != killed).then_some(leader)
}

async fn write(member: &Member, (key, value): (String, String)) -> peer::Result {
    Ok(member.write(&key, &value).await?)
}

async fn back_up(member: &mut Member, target: u64) -> peer::Result {
    Ok(member.back_up(target).await?)
}

/// Starts a member in each node, and makes a cluster of them.
async fn form_cluster(nodes: &Nodes) -> peer::Result<Vec<Remote<Member>>> {
    let members = nodes.hold_all((), start).await?;
    let initialize = members[0].with(nodes.len() as u64, async |member, size| {
        peer::ok(member.initialize(size).await?)
    });
    initialize.await?;
    Ok(members)
}

/// Waits until all members but the `killed` one follow the same leader, and returns its index.
async fn wait_for_leader(members: &[Remote<Member>], killed: Option<usize>) -> peer::Result<usize> {
    let survivors: Vec<_> = (0..members.len())
        .filter(|index| Some(*index) != killed)
        .map(|index| &members[index])
        .collect();
    let leader = survivors.agree(TIME_LIMIT, killed, live_leader).await?;
    Ok(leader.expect("`agree` waits as long as a member answers `None`"))
}

#[peer_test(nodes = 3, ports = ["raft"])]
async fn a_killed_leader_is_replaced_and_no_write_is_lost(nodes: Nodes) -> peer::Result {
    let members = form_cluster(&nodes).await?;
    let first = wait_for_leader(&members, None).await?;
    let colour = ("colour".to_owned(), "blue".to_owned());
    members[first].with_ref(colour, write).await?;

    nodes[first].kill().await?;
    let second = wait_for_leader(&members, Some(first)).await?;

    // When this write returns, the new leader has applied all earlier ones.
    let shape = ("shape".to_owned(), "round".to_owned());
    members[second].with_ref(shape, write).await?;
    let read = members[second].with_ref((), async |member, ()| member.read("colour").await);
    assert_eq!(read.await?.as_deref(), Some("blue"));
    Ok(())
}

#[peer_test(nodes = 3, ports = ["raft"])]
async fn a_paused_follower_catches_up(nodes: Nodes) -> peer::Result {
    let members = form_cluster(&nodes).await?;
    let leader = wait_for_leader(&members, None).await?;
    let follower = &nodes[(leader + 1) % nodes.len()];

    follower.pause().await?;
    for n in 1..=100 {
        let count = ("count".to_owned(), n.to_string());
        members[leader].with_ref(count, write).await?;
    }
    follower.resume().await?;

    let caught_up = members.agree(TIME_LIMIT, (), async |member, ()| {
        member.read("count").await
    });
    assert_eq!(caught_up.await?.as_deref(), Some("100"));
    Ok(())
}

#[peer_test(nodes = 3, ports = ["raft"])]
async fn members_back_each_other_up(nodes: Nodes) -> peer::Result {
    let members = form_cluster(&nodes).await?;
    wait_for_leader(&members, None).await?;

    // Unlike `with_ref`, `with` runs on after a time-out, so a deadlock stays for the report.
    tokio::try_join!(members[0].with(1, back_up), members[1].with(0, back_up))?;
    Ok(())
}
