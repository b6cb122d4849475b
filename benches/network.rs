//! Test networks: their start, their throughput beside a plain veth, how their costs grow, and the
//! accuracy of faults.
//!
//! `cargo bench --bench network`. The floor needs `unshare` and `ip`. Each measurement has a node
//! as its origin, since a program has one network.
#![allow(missing_docs, clippy::unwrap_used, reason = "a benchmark")]

use std::io::{Read, Write};
use std::net::{IpAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::Instant;

use peer::prelude::*;
use peer::{Net, UNLIMITED};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use support::bench::table::Table;
use support::{command, descendants, run};

const SINK: u16 = 7000;
const ECHO: u16 = 7001;
const MIB: usize = 1 << 20;
const DELAY: Duration = Duration::from_millis(20);
const LOSS: f64 = 0.2;
const RATE: usize = 4 * MIB;

static DATAGRAMS: AtomicUsize = AtomicUsize::new(0);

#[tokio::main]
async fn main() -> peer::Result {
    let _node = peer::node::enter();
    if peer::node::is_node() {
        return std::future::pending().await;
    }
    let mut table = Table::new();
    for count in [5, 50] {
        let mut floor = None;
        for (name, has_network) in [("no network", false), ("network", true)] {
            let mut times = Vec::new();
            for _ in 0..9 {
                let origin = ct_peer!().await?;
                times.push(
                    origin
                        .call(start_time, (count, has_network))
                        .timeout(UNLIMITED)
                        .await?,
                );
                origin.stop().await?;
            }
            floor = Some(table.median(
                format!("start {count} nodes, {name}"),
                &times,
                1e3,
                "ms",
                floor,
            ));
        }
    }

    let owner = ct_peer!({ exec: ("unshare", ["-Urn".into(), std::env::current_exe()?]) }).await?;
    let (veth_speeds, veth_trips) = owner.call(over_a_veth, ()).timeout(UNLIMITED).await?;
    let net = Net::create().await?;
    let (client, server) = (ct_peer!().await?, ct_peer!().await?);
    server.call(serve, ()).await?;
    let speeds = |bytes| client.call(speeds, (server.ip(), bytes)).timeout(UNLIMITED);
    let trips = |count| {
        client
            .call(round_trips, (server.ip(), count))
            .timeout(UNLIMITED)
    };
    let floor = table.median("throughput, veth", &veth_speeds, 1.0, "MiB/s", None);
    table.median(
        "throughput, switch",
        &speeds(1024 * MIB).await?,
        1.0,
        "MiB/s",
        Some(floor),
    );
    let floor = table.median("round trip, veth", &veth_trips, 1e6, "us", None);
    table.median(
        "round trip, switch",
        &trips(2000).await?,
        1e6,
        "us",
        Some(floor),
    );

    let link = || net.link(&client, &server).one_way();
    link().delay(DELAY).await?;
    table.median(
        "delay of 20 ms",
        &trips(50).await?,
        1e3,
        "ms",
        Some(DELAY.as_secs_f64() * 1e3),
    );
    net.heal().await?;
    link().rate(RATE as u64).await?;
    table.median(
        "TCP at a rate of 4 MiB/s",
        &speeds(2 * RATE).await?,
        1.0,
        "MiB/s",
        Some((RATE / MIB) as f64),
    );
    net.heal().await?;
    link().port(SINK).loss(LOSS).await?;
    for _ in 0..1000 {
        client.call(send, (server.ip(), 50)).await?;
        trips(1).await?;
    }
    let lost = 1.0 - server.call(datagrams, ()).await? as f64 / 50_000.0;
    table.figure("loss of 20 %", lost * 100.0, "%", Some(LOSS * 100.0));
    link().delay(Duration::from_secs(3600)).await?;
    client
        .call(send, (server.ip(), 1_000_000))
        .timeout(UNLIMITED)
        .await?;
    table.figure(
        "peak of the switch in a flood",
        peak_of_switch(),
        "MiB",
        None,
    );
    net.heal().await?;

    let limit = getrlimit(Resource::Nofile);
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: limit.maximum,
            ..limit
        },
    )?;
    growth_with_descriptors(&mut table, server.ip())?;
    growth_in_a_child(&mut table, server.ip());
    growth_with_hosts(&mut table, &net, server.ip()).await
}

/// Measures the first use of a socket, which moves it into the network.
fn growth_with_descriptors(table: &mut Table, to: IpAddr) -> peer::Result {
    let connect = || {
        let begun = Instant::now();
        TcpStream::connect((to, SINK)).unwrap();
        begun.elapsed().as_secs_f64()
    };
    let mut measure = |beside: &str, floors: [Option<f64>; 2]| {
        let (udp, tcp): (Vec<_>, Vec<_>) =
            (0..100).map(|_| (round_trips(to, 1)[0], connect())).unzip();
        let udp = table.median(
            format!("first datagram{beside}"),
            &udp,
            1e6,
            "us",
            floors[0],
        );
        [
            udp,
            table.median(format!("connect{beside}"), &tcp, 1e6, "us", floors[1]),
        ]
        .map(Some)
    };
    let floors = measure("", [None; 2]);
    for count in [900, 10_000] {
        let _files = (0..count)
            .map(|_| std::fs::File::open("/dev/null"))
            .collect::<std::io::Result<Vec<_>>>()?;
        measure(&format!(", {count} files"), floors);
    }
    let _sockets = (0..10_000)
        .map(|_| UdpSocket::bind("127.0.0.1:0"))
        .collect::<std::io::Result<Vec<_>>>()?;
    measure(", 10000 UDP sockets", floors);
    Ok(())
}

/// Measures the first datagrams of a shell that has many files open.
fn growth_in_a_child(table: &mut Table, to: IpAddr) {
    let mut floor = None;
    for count in [0, 900, 10_000] {
        let script = format!(
            "for _ in $(seq {count}); do exec {{file}}</dev/null; done
             for _ in $(seq 100); do echo $EPOCHREALTIME; echo >/dev/udp/{to}/{SINK}; done"
        );
        let output = run(command("bash").env("LC_ALL", "C").args(["-ec", &script]))
            .passed()
            .stdout;
        let moments: Vec<f64> = output.lines().map(|line| line.parse().unwrap()).collect();
        let times: Vec<_> = moments.windows(2).map(|pair| pair[1] - pair[0]).collect();
        let median = table.median(
            format!("first datagram of a child, {count} files"),
            &times,
            1e6,
            "us",
            floor,
        );
        floor.get_or_insert(median);
    }
}

async fn growth_with_hosts(table: &mut Table, net: &Net, to: IpAddr) -> peer::Result {
    let floor = table.median(
        "round trip from the test, 2 hosts",
        &round_trips(to, 2000),
        1e6,
        "us",
        None,
    );
    // The start of a peer creates the hosts of all reserved addresses.
    (3..250).try_for_each(|_| net.reserve().map(drop))?;
    ct_peer!().await?;
    table.median(
        "round trip from the test, 250 hosts",
        &round_trips(to, 2000),
        1e6,
        "us",
        Some(floor),
    );
    Ok(())
}

#[remote]
async fn start_time(count: usize, has_network: bool) -> f64 {
    // Starts the keeper.
    ct_peer!().await.unwrap().stop().await.unwrap();
    let begun = Instant::now();
    if has_network {
        Net::create().await.unwrap();
    }
    for start in (0..count)
        .map(|_| tokio::spawn(ct_peer!()))
        .collect::<Vec<_>>()
    {
        start.await.unwrap().unwrap();
    }
    begun.elapsed().as_secs_f64()
}

#[remote]
fn shell(script: String) {
    run(command("sh").args(["-ec", &script])).passed();
}

#[remote]
async fn over_a_veth() -> (Vec<f64>, Vec<f64>) {
    let server = ct_peer!({ exec: ("unshare", ["-n".into(), std::env::current_exe().unwrap()]) })
        .await
        .unwrap();
    let up = |host| format!("ip address add 192.0.2.{host}/24 dev v{host}; ip link set v{host} up");
    shell(format!(
        "ip link add v1 type veth peer name v2 netns {}; {}",
        server.os_pid().unwrap(),
        up(1)
    ));
    server.call(shell, (up(2),)).await.unwrap();
    server.call(serve, ()).await.unwrap();
    let ip = [192, 0, 2, 2].into();
    (speeds(ip, 1024 * MIB), round_trips(ip, 2000))
}

#[remote]
fn serve() {
    let listener = TcpListener::bind(("0.0.0.0", SINK)).unwrap();
    let [sink, echo] = [SINK, ECHO].map(|port| UdpSocket::bind(("0.0.0.0", port)).unwrap());
    thread::spawn(move || {
        let mut buffer = vec![0; MIB];
        listener
            .incoming()
            .flatten()
            .for_each(|mut stream| while stream.read(&mut buffer).unwrap() > 0 {});
    });
    thread::spawn(move || {
        while sink.recv(&mut [0]).is_ok() {
            DATAGRAMS.fetch_add(1, Relaxed);
        }
    });
    thread::spawn(move || {
        while echo
            .send_to(&[0], echo.recv_from(&mut [0]).unwrap().1)
            .is_ok()
        {}
    });
}

/// Of three transfers, in MiB/s.
#[remote]
fn speeds(to: IpAddr, bytes: usize) -> Vec<f64> {
    let transfer = |_| {
        let (mut stream, chunk, begun) = (
            TcpStream::connect((to, SINK)).unwrap(),
            vec![1; MIB],
            Instant::now(),
        );
        (0..bytes / MIB).for_each(|_| stream.write_all(&chunk).unwrap());
        stream.shutdown(std::net::Shutdown::Write).unwrap();
        assert_eq!(stream.read(&mut [0]).unwrap(), 0);
        (bytes / MIB) as f64 / begun.elapsed().as_secs_f64()
    };
    (0..3).map(transfer).collect()
}

#[remote]
fn round_trips(to: IpAddr, count: usize) -> Vec<f64> {
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    let trip = |_| {
        let begun = Instant::now();
        socket
            .send_to(&[0], (to, ECHO))
            .and_then(|_| socket.recv(&mut [0]))
            .unwrap();
        begun.elapsed().as_secs_f64()
    };
    (0..count).map(trip).collect()
}

#[remote]
fn send(to: IpAddr, count: usize) {
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    (0..count).for_each(|_| assert!(socket.send_to(&[0; 100], (to, SINK)).is_ok()));
}

#[remote]
fn datagrams() -> usize {
    DATAGRAMS.load(Relaxed)
}

fn peak_of_switch() -> f64 {
    let read =
        |pid, file| std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
    let switch = descendants(std::process::id())
        .into_iter()
        .find(|pid| read(*pid, "cmdline").contains("--peer-switch"));
    let status = read(switch.unwrap(), "status");
    status
        .split_whitespace()
        .skip_while(|word| *word != "VmHWM:")
        .nth(1)
        .unwrap()
        .parse::<f64>()
        .unwrap()
        / 1024.0
}
