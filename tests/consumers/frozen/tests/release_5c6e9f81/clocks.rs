//! Skips of time. They count in hours, so no check depends on how long a call takes.

use std::fmt::Debug;
use std::future::Future;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::LazyLock;
use std::time::{Instant, SystemTime};

use peer::prelude::*;
use peer::{Clock, Clocks, Error};

use crate::support::{require_kernel, IDLE, LONG};

const HOUR: Duration = Duration::from_secs(3600);

static TICKS: AtomicU32 = AtomicU32::new(0);

#[remote]
fn now() -> SystemTime {
    SystemTime::now()
}

#[remote]
pub fn hours_since_first_call() -> u64 {
    static FIRST: LazyLock<Instant> = LazyLock::new(Instant::now);
    in_hours(FIRST.elapsed())
}

#[remote]
#[expect(clippy::disallowed_methods, reason = "the tests skip this sleep")]
fn tick_every_two_hours() {
    std::thread::spawn(|| loop {
        std::thread::sleep(2 * HOUR);
        TICKS.fetch_add(1, Ordering::SeqCst);
    });
}

#[remote]
fn ticks() -> u32 {
    TICKS.load(Ordering::SeqCst)
}

fn in_hours(duration: Duration) -> u64 {
    duration.div_duration_f64(HOUR).round() as u64
}

async fn hours_ahead(node: &Peer) -> peer::Result<u64> {
    let date = node.call(now, ()).timeout(LONG).await?;
    let lead = date.duration_since(SystemTime::now()).unwrap_or_default();
    Ok(in_hours(lead))
}

async fn wait_for_ticks(node: &Peer, expected: u32) -> peer::Result {
    eventually(LONG, async || node.call(ticks, ()).await.map(|count| count == expected)).await?;
    Ok(())
}

#[peer_group]
mod kernel {
    use super::*;

    #[init_per_group]
    async fn require() -> peer::Result {
        require_kernel().await
    }

    #[peer_test(nodes = 1, clocks, strict)]
    async fn a_skip_wakes_a_timer_once_and_lasts(nodes: Nodes) -> peer::Result {
        nodes[0].call(tick_every_two_hours, ()).timeout(LONG).await?;

        let () = nodes[0].clock().skip(7 * HOUR).await?;
        wait_for_ticks(&nodes[0], 1).await?;

        nodes[0].clock().heal().await?;
        nodes[0].restart().await?;
        assert_eq!(hours_ahead(&nodes[0]).await?, 7);
        Ok(())
    }

    #[peer_test(nodes = 1, clocks, strict)]
    async fn a_run_wakes_a_timer_each_time(nodes: Nodes) -> peer::Result {
        nodes[0].call(tick_every_two_hours, ()).timeout(LONG).await?;

        let () = nodes[0].clock().run_for(7 * HOUR).await?;
        wait_for_ticks(&nodes[0], 3).await
    }

    #[peer_test(nodes = 2, clocks)]
    async fn time_passes_on_the_selected_peers(nodes: Nodes) -> peer::Result {
        nodes.call_all_within(LONG, hours_since_first_call, ()).await?;

        let () = Clocks::of(&nodes).skip(HOUR).await?;
        let () = Clocks::of([&nodes[1], &nodes[1]]).run_for(2 * HOUR).await?;

        assert_eq!(nodes.call_all_within(LONG, hours_since_first_call, ()).await?, [1, 3]);
        Ok(())
    }

    #[peer_test]
    async fn a_peer_starts_at_another_date() -> peer::Result {
        let node = ct_peer!({ clock_at: SystemTime::now() + 48 * HOUR }).await?;
        assert_eq!(hours_ahead(&node).await?, 48);

        node.clock().heal().await?;
        assert_eq!(hours_ahead(&node).await?, 0);
        Ok(())
    }

    #[peer_test(clocks, disks)]
    async fn a_helper_follows_the_options_of_its_test() -> peer::Result {
        let node = ct_peer!(peer::test_options()).await?;
        node.disk().sync().await?;
        node.clock().skip(HOUR).await?;

        assert_eq!(hours_ahead(&node).await?, 1);
        Ok(())
    }

    #[cfg(feature = "servers")]
    #[peer_test(clocks)]
    async fn a_key_of_redis_expires() -> peer::Result {
        let server = peer::servers::redis().start().await?;
        server.command(["SET", "session", "1", "EX", "3600"]).await?;

        server.clock().skip(2 * HOUR).await?;
        assert_eq!(server.command(["GET", "session"]).await?, "");
        Ok(())
    }
}

#[peer_test(nodes = 1, program = IDLE)]
async fn a_skip_needs_a_clock(nodes: Nodes) {
    assert!(nodes[0].clock().skip(HOUR).await.unwrap_err().is_bad_option());
    assert!(Clocks::of(&nodes).run_for(HOUR).await.unwrap_err().is_bad_option());
    assert!(Clocks::of([]).skip(HOUR).await.unwrap_err().is_bad_option());
}

fn _traits(nodes: &Nodes) -> impl Send + Sync + Unpin + Clone + Debug + 'static {
    Clocks::of(nodes)
}

fn _can_be_spawned(clock: Clock, clocks: Clocks) -> impl Future<Output = Result<(), Error>> + Send + 'static {
    Box::pin(async move {
        clock.skip(HOUR).await?;
        clock.run_for(HOUR).await?;
        clocks.skip(HOUR).await?;
        clocks.run_for(HOUR).await
    })
}
