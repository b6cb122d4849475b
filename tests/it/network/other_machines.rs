//! Networks on machines with other name services, capabilities and kernel settings.

use std::io::{self, ErrorKind, Read};
use std::net::{Shutdown, SocketAddr, TcpStream};

use peer::Net;
use peer::prelude::*;
use support::installed::installed;
use support::traffic::{ECHO_PORT, request_echo, round_trip, start_servers};
use support::{DEADLINE, command, needs, run, says, until};

/// Starts a node that has private mounts and no route out. It runs the script `setup` first, and
/// then starts through the command `wrapper`.
pub(super) async fn start_isolated_origin(setup: &str, wrapper: &str) -> peer::Result<Peer> {
    needs::root("imitate another machine");
    let unshare = installed("unshare", "util-linux");
    let script = format!("{setup}\nexec {wrapper} \"$0\" \"$@\"");
    let executable = std::env::current_exe()?;
    let executable = executable.to_str().unwrap();

    let arguments = ["--mount", "--net", "sh", "-ec", &script, executable];
    Ok(ct_peer!({ exec: (unshare, arguments), own_dir: true }).await?)
}

/// Changes an IPv4 setting in the namespace of a node.
fn set_ipv4_setting(node: &Peer, name: &str, value: &str) {
    needs::root("imitate another machine");
    let pid = node.os_pid().unwrap().to_string();
    let run_inside = |script: String| {
        let mut nsenter = command(installed("nsenter", "util-linux"));
        run(nsenter.args(["--net", "--target", &pid, "sh", "-c", &script])).passed()
    };

    let path = format!("/proc/sys/net/ipv4/{name}");
    let probe = run_inside(format!("[ -e {path} ] || echo missing"));
    if probe.stdout.contains("missing") {
        skip(format!(
            "this kernel has no `{name}` for each network namespace"
        ));
    }
    run_inside(format!("echo {value} >{path}"));
}

#[remote]
async fn reach_a_node_by_name() -> peer::Result {
    Net::create().await?;
    let node = ct_peer!().await?;
    start_servers(node.clone(), 0).await?;
    Ok(node
        .call(request_echo, (format!("n1:{ECHO_PORT}"), 1))
        .await??)
}

#[remote]
async fn start_nscd() -> peer::Result {
    ct_peer!({ program: ("nscd", ["--foreground"]), ready: Ready::Unix("/run/nscd/socket") })
        .await?;
    Ok(())
}

#[peer_test]
async fn names_resolve_beside_nscd() -> peer::Result {
    needs::root("imitate another machine");
    installed("nscd", "nscd");
    let setup =
        "mount -t tmpfs none /run; mount -t tmpfs none /var/cache; mkdir /run/nscd /var/cache/nscd";
    let origin = start_isolated_origin(setup, "").await?;
    origin.call(start_nscd, ()).timeout(DEADLINE).await?;

    origin
        .call(reach_a_node_by_name, ())
        .timeout(DEADLINE)
        .await?;
    Ok(())
}

#[peer_test]
async fn names_resolve_where_another_service_precedes_the_hosts_file() -> peer::Result {
    installed("mount", "mount");
    let setup = "echo 'hosts: dns [!SUCCESS=return] files' >services; mount --bind services \
                 /etc/nsswitch.conf";
    let origin = start_isolated_origin(setup, "").await?;

    origin
        .call(reach_a_node_by_name, ())
        .timeout(DEADLINE)
        .await?;
    Ok(())
}

#[peer_test]
async fn root_without_setfcap_fails_with_the_fix() -> peer::Result {
    let origin = start_isolated_origin("", "setpriv --bounding-set=-setfcap").await?;

    let call = origin.call(reach_a_node_by_name, ()).timeout(DEADLINE);
    let error = call.await.unwrap_err().to_string();
    says(&error, &["CAP_SETFCAP"]);
    assert!(!error.contains("apparmor"), "{error}");
    Ok(())
}

#[peer_test(nodes = 1, network, each = start_servers)]
async fn a_reset_does_not_depend_on_challenge_acks(nodes: Nodes, net: Net) -> peer::Result {
    set_ipv4_setting(&nodes[0], "tcp_challenge_ack_limit", "2");
    let mut streams = Vec::new();
    for _ in 0..30 {
        streams.push(TcpStream::connect(nodes[0].addr(ECHO_PORT))?);
    }
    for stream in &streams {
        round_trip(stream, 1)?;
    }

    assert_eq!(net.reset(net.client(), &nodes).await?, streams.len());
    for mut stream in &streams {
        let error = stream.read(&mut [0]).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    }

    let resets = || {
        nodes[0]
            .output()
            .iter()
            .filter(|line| line.text().contains("ConnectionReset"))
            .count()
    };
    until("all resets in the node", async || resets() == streams.len()).await;
    Ok(())
}

/// Opens a connection and closes it first, which leaves its port in `TIME_WAIT`. Returns whether a
/// port was free.
#[remote]
fn connect_briefly(to: SocketAddr) -> bool {
    let connect_and_close = || -> io::Result<usize> {
        let mut stream = TcpStream::connect(to)?;
        stream.shutdown(Shutdown::Write)?;
        stream.read(&mut [0])
    };
    connect_and_close().is_ok()
}

#[peer_test(nodes = 2, network, each = start_servers)]
async fn the_port_of_a_closed_connection_is_reused(nodes: Nodes) {
    // There are two ports for three connections.
    set_ipv4_setting(&nodes[0], "ip_local_port_range", "40000 40001");
    let server = nodes[1].addr(ECHO_PORT);
    let connects = async || nodes[0].call(connect_briefly, (server,)).await.unwrap();
    for _ in 0..3 {
        until("a free port", connects).await;
    }
}
