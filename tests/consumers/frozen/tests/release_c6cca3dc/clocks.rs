//! The faults of a wall clock. No check depends on how long a call takes.

use std::fmt::Debug;
use std::future::Future;
use std::sync::LazyLock;
use std::time::{Instant, SystemTime};

use peer::prelude::*;
use peer::{Clock, Error};

use crate::support::{require_kernel, IDLE, LONG};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

#[remote]
fn now() -> SystemTime {
    SystemTime::now()
}

#[remote]
fn since_first_call() -> Duration {
    static FIRST: LazyLock<Instant> = LazyLock::new(Instant::now);
    FIRST.elapsed()
}

fn seconds_ahead(time: SystemTime) -> f64 {
    time.duration_since(SystemTime::now()).map_or_else(|behind| -behind.duration().as_secs_f64(), |it| it.as_secs_f64())
}

fn in_days(time: SystemTime) -> i32 {
    (seconds_ahead(time) / DAY.as_secs_f64()).round() as i32
}

pub async fn days_ahead(node: &Peer) -> i32 {
    in_days(node.call(now, ()).timeout(LONG).await.unwrap())
}

pub async fn gains_time(node: &Peer) -> peer::Result {
    eventually(LONG, async || seconds_ahead(node.call(now, ()).timeout(LONG).await.unwrap()) > 5.0).await?;
    Ok(())
}

#[peer_group]
mod kernel {
    use super::*;

    #[init_per_group]
    async fn require() -> peer::Result {
        require_kernel().await
    }

    #[peer_test(nodes = 2, clocks)]
    async fn jumps_add_up_and_last_until_they_are_healed(nodes: Nodes) -> peer::Result {
        let clock: Clock = nodes[0].clock();
        nodes[0].call(since_first_call, ()).timeout(LONG).await?;
        let () = clock.advance(3 * DAY).await?;
        assert_eq!([days_ahead(&nodes[0]).await, in_days(clock.now()), days_ahead(&nodes[1]).await], [3, 3, 0]);
        assert!(nodes[0].call(since_first_call, ()).timeout(LONG).await? < DAY);
        let () = clock.set_back(5 * DAY).await?;
        nodes[0].restart().await?;
        assert_eq!(days_ahead(&nodes[0]).await, -2);
        assert!(clock.set_back(100_000 * DAY).await.unwrap_err().is_bad_option());
        let () = clock.heal().await?;
        assert_eq!(days_ahead(&nodes[0]).await, 0);
        Ok(())
    }

    #[peer_test]
    async fn a_clock_strobes_and_drifts() -> peer::Result {
        let node = ct_peer!({ clock: true }).await?;
        let () = node.clock().strobe(2 * DAY, DAY).await?;
        assert_eq!(days_ahead(&node).await, 2);
        node.clock().heal().await?;
        assert_eq!(days_ahead(&node).await, 0);
        let () = node.clock().drift(500.0_f64).await?;
        gains_time(&node).await
    }
}

#[peer_test(nodes = 1, program = IDLE)]
async fn a_fault_needs_the_option(nodes: Nodes) {
    assert!(nodes[0].clock().advance(DAY).await.unwrap_err().is_bad_option());
    assert_eq!(in_days(nodes[0].clock().now()), 0);
}

fn _traits(node: &Peer) -> impl Send + Sync + Unpin + Clone + Debug + 'static {
    node.clock()
}

fn _can_be_spawned(clock: Clock) -> impl Future<Output = Result<(), Error>> + Send + 'static {
    Box::pin(async move {
        clock.advance(DAY).await?;
        clock.set_back(DAY).await?;
        clock.drift(1.05).await?;
        clock.strobe(DAY, DAY).await?;
        clock.heal().await
    })
}
