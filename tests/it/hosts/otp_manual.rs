//! The Docker example of OTP's manual page: two nodes named `lambda` form a cluster.

use peer::erlang::{Atom, Erlang, Term};
use peer::prelude::*;
use support::installed::installed;
use support::*;

use crate::docker::{Image, docker};

/// Copies the Erlang of this machine with its libraries, in place of the manual's release and base
/// image.
const ERLANG: &str = r#"
root=$(erl -noshell -eval 'io:format("~s", [code:root_dir()]), halt().')
mkdir -p ".$root/lib" bin
cp -rL "$root"/erts-* "$root/releases" ".$root"
cp -rL "$root"/lib/kernel-* "$root"/lib/stdlib-* ".$root/lib"
mkdir ".$root/bin"
cp -L "$root"/bin/*.boot ".$root/bin"
for library in $(ldd "$root"/erts-*/bin/* 2>/dev/null | grep -o '/[^ ]* (' | tr -d ' (' | sort -u); do
    cp -L --parents "$library" .
done
ln -s /busybox bin/sh
cat >lambda <<END
#!/bin/sh
export ROOTDIR=$root BINDIR=$(echo "$root"/erts-*/bin) EMU=beam PROGNAME=erl
exec \$BINDIR/erlexec -kernel inet_dist_listen_min 4445 -erl_epmd_port 4445 -setcookie secret "\$@"
END
chmod +x lambda
"#;

/// The containers of an image are removed with it: the example does not pass `--rm`.
struct Containers<'a>(&'a str);

impl Drop for Containers<'_> {
    fn drop(&mut self) {
        for id in docker(&[
            "ps",
            "--all",
            "--quiet",
            &format!("--filter=ancestor={}", self.0),
        ])
        .lines()
        {
            docker(&["rm", "--force", id]);
        }
    }
}

#[peer_test(weight = 2, timetrap = "10m")]
async fn docker_example() -> peer::Result {
    installed("erl", "erlang-base");
    let image = Image::busybox(ERLANG, &[r#"ENTRYPOINT ["/lambda"]"#])?;
    let name = image.name();
    let lambda = name.trim_start_matches("docker:");
    let _containers = Containers(lambda);
    let start = |host| {
        ct_peer!({
            name: "lambda",
            erlang: Erlang::new().distributed(),
            exec: ("docker", ["run", "-h", host, "-i", lambda]),
            wait_boot: WaitBoot::For(peer::UNLIMITED),
        })
    };
    let (peer, peer2) = (start("one").await?, start("two").await?);
    assert_eq!([peer.node(), peer2.node()], ["lambda@one", "lambda@two"]);
    assert!(refused(start("two")).await.is_name_in_use());

    // Find the IP address of the second node, and make it known to the first one.
    let eth0 = r#"{ok, Ips} = inet:getifaddrs(), proplists:get_value(addr, proplists:get_value("eth0", Ips))"#;
    let ip: Term = peer2.eval(eth0).timeout(DEADLINE).await?;
    let _: Atom = peer
        .apply("inet_db", "set_lookup", (vec![Atom::new("file")],))
        .timeout(DEADLINE)
        .await?;
    let _: Atom = peer
        .apply(
            "inet_db",
            "add_host",
            (ip, vec![b"two".map(u32::from).to_vec()]),
        )
        .timeout(DEADLINE)
        .await?;

    // Join a cluster.
    let node2 = Atom::new(peer2.node());
    assert!(
        peer.apply::<bool, _>("net_kernel", "connect_node", (node2,))
            .timeout(DEADLINE)
            .await?
    );
    let sees_the_first = async || {
        let nodes: Vec<Atom> = peer2
            .apply("erlang", "nodes", ())
            .timeout(DEADLINE)
            .await
            .unwrap();
        nodes == [Atom::new("lambda@one")]
    };
    until("the cluster", sees_the_first).await;

    peer2.stop().await?;
    Ok(peer.stop().await?)
}
