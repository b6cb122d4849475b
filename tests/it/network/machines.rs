//! Networks on machines with other name services, capabilities and kernel settings.

use std::io::{ErrorKind, Read};
use std::net::{Shutdown, SocketAddr, TcpStream};

use peer::Net;
use peer::prelude::*;
use support::installed::installed;
use support::*;

use support::traffic::*;

fn require_root() {
    if !rustix::process::geteuid().is_root() {
        skip("only root can imitate another machine");
    }
}

/// Starts a node that has private mounts and no route out. It runs the script `setup` first, and
/// then starts through the command `wrapper`.
pub(crate) async fn origin_after(setup: &str, wrapper: &str) -> peer::Result<Peer> {
    require_root();
    let (script, tests) = (
        format!("{setup}\nexec {wrapper} \"$0\" \"$@\""),
        std::env::current_exe()?,
    );
    let arguments = [
        "--mount",
        "--net",
        "sh",
        "-ec",
        &script,
        tests.to_str().unwrap(),
    ];
    Ok(ct_peer!({ exec: (installed("unshare", "util-linux"), arguments), own_dir: true }).await?)
}

/// Changes an IPv4 setting in the namespace of a node.
fn set(node: &Peer, name: &str, value: &str) {
    require_root();
    let (pid, path) = (
        node.os_pid().unwrap().to_string(),
        format!("/proc/sys/net/ipv4/{name}"),
    );
    let inside = |script: String| {
        run(command(installed("nsenter", "util-linux"))
            .args(["--net", "--target", &pid, "sh", "-c", &script]))
    };
    if inside(format!("[ -e {path} ] || echo missing"))
        .passed()
        .stdout
        .contains("missing")
    {
        skip(format!(
            "this kernel has no `{name}` for each network namespace"
        ));
    }
    inside(format!("echo {value} >{path}")).passed();
}

#[remote]
async fn reach_a_node_by_name() -> peer::Result {
    Net::create().await?;
    let node = ct_peer!().await?;
    serving(node.clone(), 0).await?;
    Ok(node.call(echo, (format!("n1:{ECHO}"), 1)).await??)
}

#[remote]
async fn start_nscd() -> peer::Result {
    ct_peer!({ program: ("nscd", ["--foreground"]), ready: Ready::Unix("/run/nscd/socket") })
        .await?;
    Ok(())
}

#[peer_test]
async fn names_resolve_beside_nscd() -> peer::Result {
    require_root();
    installed("nscd", "nscd");
    let setup =
        "mount -t tmpfs none /run; mount -t tmpfs none /var/cache; mkdir /run/nscd /var/cache/nscd";
    let origin = origin_after(setup, "").await?;
    origin.call(start_nscd, ()).timeout(DEADLINE).await?;
    Ok(origin
        .call(reach_a_node_by_name, ())
        .timeout(DEADLINE)
        .await?)
}

#[peer_test]
async fn names_resolve_where_another_service_precedes_the_hosts_file() -> peer::Result {
    installed("mount", "mount");
    let setup = "echo 'hosts: dns [!SUCCESS=return] files' >services; mount --bind services \
                 /etc/nsswitch.conf";
    Ok(origin_after(setup, "")
        .await?
        .call(reach_a_node_by_name, ())
        .timeout(DEADLINE)
        .await?)
}

#[peer_test]
async fn root_without_setfcap_fails_with_the_fix() -> peer::Result {
    let origin = origin_after("", "setpriv --bounding-set=-setfcap").await?;
    let error = origin
        .call(reach_a_node_by_name, ())
        .timeout(DEADLINE)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("CAP_SETFCAP") && !error.contains("apparmor"),
        "{error}"
    );
    Ok(())
}

#[peer_test(nodes = 1, network, each = serving)]
async fn a_reset_does_not_depend_on_challenge_acks(nodes: Nodes, net: Net) -> peer::Result {
    set(&nodes[0], "tcp_challenge_ack_limit", "2");
    let streams = [(); 30].map(|()| TcpStream::connect(nodes[0].addr(ECHO)).unwrap());
    streams
        .iter()
        .try_for_each(|stream| round_trip(stream, 1))?;
    assert_eq!(net.reset(net.client(), &nodes).await?, streams.len());
    for mut stream in &streams {
        assert_eq!(
            stream.read(&mut [0]).unwrap_err().kind(),
            ErrorKind::ConnectionReset
        );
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
    TcpStream::connect(to)
        .and_then(|mut it| {
            it.shutdown(Shutdown::Write)
                .and_then(|()| it.read(&mut [0]))
        })
        .is_ok()
}

#[peer_test(nodes = 2, network, each = serving)]
async fn the_port_of_a_closed_connection_is_reused(nodes: Nodes) {
    set(&nodes[0], "ip_local_port_range", "40000 40001");
    for _ in 0..3 {
        until("a free port", async || {
            nodes[0]
                .call(connect_briefly, (nodes[1].addr(ECHO),))
                .await
                .unwrap()
        })
        .await;
    }
}
