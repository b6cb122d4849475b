//! reqwest, tonic and redis reach nodes from the body of a test.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::LazyLock;

use axum::routing::get;
use peer::Net;
use peer::prelude::*;
use redis::Commands;
use tokio::net::TcpListener;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Server};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

static CLIENT: LazyLock<reqwest::Client> =
    LazyLock::new(|| reqwest::Client::builder().no_proxy().build().unwrap());
/// It has a thread of its own, which the first test starts.
static BLOCKING: LazyLock<reqwest::blocking::Client> = LazyLock::new(|| {
    reqwest::blocking::Client::builder()
        .no_proxy()
        .build()
        .unwrap()
});

#[remote]
async fn refusal() -> Option<String> {
    Net::create().await.err().map(|error| error.to_string())
}

#[init_per_suite]
async fn needs_networks() -> peer::Result {
    let node = ct_peer!().await?;
    if let Some(why) = node.call(refusal, ()).await? {
        skip(why);
    }
    Ok(())
}

async fn hang() {
    let lock = tokio::sync::Mutex::new(());
    let _first = lock.lock().await;
    let _second = lock.lock().await; // waits here
}

#[remote]
async fn serve_http() -> SocketAddr {
    let listener = TcpListener::bind(peer::node::addr(0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    let routes = axum::Router::new()
        .route("/", get(async || peer::node::name()))
        .route("/hang", get(hang));
    tokio::spawn(axum::serve(listener, routes).into_future());
    address
}

async fn global_clients_reach(node: &Peer) -> peer::Result {
    let url = format!("http://{}", node.call(serve_http, ()).await?);
    assert_eq!(CLIENT.get(&url).send().await?.text().await?, node.node());

    let reply = tokio::task::spawn_blocking(|| BLOCKING.get(url).send()?.text()).await??;
    assert_eq!(reply, node.node());
    Ok(())
}

#[peer_test(nodes = 1, network, repeat = 3)]
async fn reqwest_in_one_network(nodes: Nodes) -> peer::Result {
    global_clients_reach(&nodes[0]).await
}

#[peer_test(nodes = 1, network, repeat = 3, flavor = "multi_thread")]
async fn reqwest_in_another_network(nodes: Nodes) -> peer::Result {
    global_clients_reach(&nodes[0]).await
}

#[peer_test(nodes = 1)]
async fn reqwest_without_a_network(nodes: Nodes) -> peer::Result {
    global_clients_reach(&nodes[0]).await
}

#[remote]
async fn serve_grpc() {
    let (_, health) = tonic_health::server::health_reporter();
    tokio::spawn(
        Server::builder()
            .serve_with_incoming(health, TcpIncoming::bind(peer::node::addr(50051)).unwrap()),
    );
}

#[peer_test(nodes = 1, network)]
async fn tonic_reconnects_after_a_reset(nodes: Nodes, net: Net) -> peer::Result {
    nodes[0].call(serve_grpc, ()).await?;
    let channel = Channel::from_shared(format!("http://{}", nodes[0].addr(50051)))?
        .connect()
        .await?;
    let check = || async {
        HealthClient::new(channel.clone())
            .check(HealthCheckRequest::default())
            .await
    };
    assert_eq!(check().await?.get_ref().status(), ServingStatus::Serving);
    assert_eq!(net.reset(net.client(), &nodes).await?, 1);
    eventually(Duration::from_secs(30), check).await?;
    Ok(())
}

#[peer_test(network)]
async fn redis_follows_the_address_that_sentinel_advertises() -> peer::Result {
    if Command::new("redis-server")
        .arg("--version")
        .output()
        .is_err()
    {
        skip("redis-server is not installed");
    }
    let redis = |port| {
        StartOptions::new()
            .program("redis-server")
            .own_dir(true)
            .ready(Ready::Tcp(port))
    };
    let master = ct_peer!(redis(6379).args(["--protected-mode", "no"])).await?;
    let config = priv_dir()?.join("sentinel.conf");
    std::fs::write(
        &config,
        format!("sentinel monitor db {} 6379 1\n", master.ip()),
    )?;
    let sentinel = ct_peer!(redis(26379).arg(config).arg("--sentinel")).await?;

    let mut sentinel =
        redis::sentinel::Sentinel::build(vec![format!("redis://{}", sentinel.addr(26379))])?;
    let visits: u32 = sentinel.master_for("db", None)?.incr("visits", 3)?;
    assert_eq!(visits, 3);
    Ok(())
}

#[peer_test(nodes = 1, network)]
#[ignore = "it fails"]
async fn request_hangs(nodes: Nodes) -> peer::Result {
    let url = format!("http://{}/hang", nodes[0].call(serve_http, ()).await?);
    CLIENT
        .get(url)
        .timeout(Duration::from_secs(5))
        .send()
        .await?;
    Ok(())
}

#[peer_test(timetrap = "3m", exclusive)]
async fn a_hanging_handler_is_reported_with_its_line() -> peer::Result {
    let mut run = Command::new(std::env::current_exe()?);
    run.args(["--ignored", "request_hangs"])
        .env_clear()
        .env("PEER_DUMP_DIR", "")
        .env("XDG_RUNTIME_DIR", priv_dir()?);
    let report = String::from_utf8(run.output()?.stdout)?;
    let line = include_str!("clients.rs")
        .lines()
        .position(|line| line.ends_with("waits here"))
        .unwrap()
        + 1;
    assert!(report.contains(&format!("clients.rs:{line}")), "{report}");
    Ok(())
}

peer::main!();
