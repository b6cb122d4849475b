//! The own servers of a test are ordinary peers, to which all faults apply.

use std::net::TcpStream;

use peer::prelude::*;
use support::databases::{needs_redis, postgres, redis};
use support::{needs, root};

#[peer_test(strict, timetrap = "5m")]
async fn servers_are_cut_off_paused_and_killed_in_a_network() -> peer::Result {
    needs_redis();
    needs::networks().await;
    let net = peer::Net::create().await?;
    let server = postgres().setting("fsync", "off").start().await?;
    let cache = redis().start().await?;
    server
        .sql("CREATE TABLE t AS SELECT host(inet_server_addr())")
        .await?;

    net.cut(net.client(), &server).await?;
    let address = server.addr(server.port("db"));
    TcpStream::connect_timeout(&address, Duration::from_millis(200)).unwrap_err();
    tokio::time::timeout(Duration::from_millis(300), server.sql("SELECT 1"))
        .await
        .unwrap_err();
    assert_eq!(cache.command(["PING"]).await?, "PONG");

    // The shared server is outside of the network.
    let shared = postgres().database().await?;
    let shared_ip = shared.sql("SELECT host(inet_server_addr())").await?;
    assert_eq!(shared_ip, "127.0.0.1");

    net.heal().await?;
    server.pause().await?;
    server.kill().await?;
    server.restart().await?;
    assert_eq!(server.sql("TABLE t").await?, server.ip().to_string());
    Ok(())
}

#[peer::peer_group]
mod power_loss {
    use super::*;

    #[peer::init_per_group]
    async fn needs_disks() {
        needs::disks().await;
    }

    #[peer_test(disks, strict, timetrap = "5m")]
    async fn a_power_loss_takes_only_what_was_not_synced() -> peer::Result {
        for (fsync, expected) in [("on", "1"), ("off", "0")] {
            let builder = postgres()
                .migrations(root().join("examples/tests/migrations"))
                .setting("fsync", fsync);
            let server = tokio::spawn(builder.start()).await??;
            server
                .sql("INSERT INTO orders (item) VALUES ('tea')")
                .await?;

            server.power_off().await?;
            server.restart().await?;
            assert_eq!(server.sql("SELECT count(*) FROM orders").await?, expected);
        }
        Ok(())
    }

    #[peer_test(disks, strict)]
    async fn a_key_survives_a_power_loss() -> peer::Result {
        let server = redis().start().await?;
        server.command(["SET", "a", "1"]).await?;

        server.power_off().await?;
        server.restart().await?;
        assert_eq!(server.command(["GET", "a"]).await?, "1");
        Ok(())
    }
}

#[cfg(target_arch = "x86_64")]
#[peer::peer_group]
mod skipped_time {
    use support::{says, until};

    use super::*;

    #[peer::init_per_group]
    async fn needs_clocks() {
        needs::clocks().await;
    }

    #[peer_test(clocks, strict, timetrap = "5m")]
    async fn a_statement_times_out_in_skipped_time() -> peer::Result {
        let server = postgres().start().await?;
        let sleep = "SET statement_timeout = '30min'; SELECT pg_sleep(3600)";
        let sleepers = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        let is_sleeping = async || server.sql(sleepers).await.unwrap() == "1";

        let skip_time = async {
            until("the statement", is_sleeping).await;
            server.clock().skip(Duration::from_secs(20 * 60)).await?;
            assert!(is_sleeping().await);
            server.clock().skip(Duration::from_secs(20 * 60)).await
        };
        let (statement, skipped) = tokio::join!(server.sql(sleep), skip_time);
        skipped?;
        says(statement.unwrap_err(), &["statement timeout"]);
        Ok(())
    }
}
