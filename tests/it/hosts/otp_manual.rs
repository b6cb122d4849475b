//! The Docker example of OTP's manual page: two nodes named `lambda` form a cluster.

use peer::erlang::{Atom, Charlist, Erlang, Term};
use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, refused, until};

use super::images::{Image, containers, docker};

/// Copies the Erlang of this machine with its libraries, in place of the manual's release and base
/// image.
const COPY_ERLANG: &str = r#"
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

/// Removes the containers of an image when it is dropped, because the example does not pass `--rm`.
struct ContainerCleanup<'a>(&'a Image);

impl Drop for ContainerCleanup<'_> {
    fn drop(&mut self) {
        for name in containers(&format!("ancestor={}", self.0.tag)).lines() {
            docker(&["rm", "--force", name]);
        }
    }
}

#[peer_test(weight = 2, timetrap = "10m")]
async fn docker_example() -> peer::Result {
    installed("erl", "erlang-base");
    let image = Image::busybox(COPY_ERLANG, &[r#"ENTRYPOINT ["/lambda"]"#])?;
    let _cleanup = ContainerCleanup(&image);

    let start = |host| {
        ct_peer!({
            name: "lambda",
            erlang: Erlang::new().distributed(),
            exec: ("docker", ["run", "-h", host, "-i", image.tag.as_str()]),
            wait_boot: WaitBoot::For(peer::UNLIMITED),
        })
    };
    let one = start("one").await?;
    let two = start("two").await?;
    assert_eq!(one.node(), "lambda@one");
    assert_eq!(two.node(), "lambda@two");
    assert!(refused(start("two")).await.is_name_in_use());

    // Find the IP address of the second node, and make it known to the first one.
    let address_of_eth0 = r#"{ok, Ips} = inet:getifaddrs(),
        proplists:get_value(addr, proplists:get_value("eth0", Ips))"#;
    let ip: Term = two.eval(address_of_eth0).timeout(DEADLINE).await?;
    let set_lookup = one.apply("inet_db", "set_lookup", (vec![Atom::new("file")],));
    let _: Atom = set_lookup.timeout(DEADLINE).await?;
    let add_host = one.apply("inet_db", "add_host", (ip, [Charlist::new("two")]));
    let _: Atom = add_host.timeout(DEADLINE).await?;

    // Join a cluster.
    let connect = one.apply("net_kernel", "connect_node", (Atom::new(two.node()),));
    let is_connected: bool = connect.timeout(DEADLINE).await?;
    assert!(is_connected);
    let sees_the_first = async || {
        let nodes = two.apply::<Vec<Atom>, _>("erlang", "nodes", ());
        nodes.timeout(DEADLINE).await.unwrap() == [Atom::new("lambda@one")]
    };
    until("the cluster", sees_the_first).await;

    two.stop().await?;
    Ok(one.stop().await?)
}
