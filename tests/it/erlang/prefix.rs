//! The examples of OTP's manual that start `erl` behind a shell, `ssh` and `docker`.

use std::ffi::{OsStr, OsString};
use std::fs;

use peer::erlang::{self, Atom, Erlang, Term};
use peer::prelude::*;
use support::installed::{installed, skip_unavailable};
use support::sshd::Sshd;
use support::{DEADLINE, Folder, command, run, says, until};

use crate::sockets::listeners;

#[peer_test]
async fn erl_runs_behind_a_shell() -> peer::Result {
    installed("erl", "erlang-base");
    let join = |args: Vec<OsString>| vec!["-c".into(), args[1..].join(OsStr::new(" "))];
    let options = StartOptions::new()
        .erlang(Erlang::new())
        .exec(("sh", ["-c", "erl"]))
        .post_process_args(join);
    let node = ct_peer!(options.connection(Connection::Distribution)).await?;
    assert_eq!(
        node.eval::<String>("node()").await?,
        format!("{}@localhost", node.name())
    );
    Ok(())
}

#[peer_test(leaks = "report")]
async fn erl_runs_behind_ssh() -> peer::Result {
    let (erl, sshd) = (
        installed("erl", "erlang-base"),
        installed("sshd", "openssh-server"),
    );
    if rustix::process::geteuid().is_root() {
        fs::create_dir_all("/run/sshd")?;
    }
    let (key, config) = (
        peer::priv_dir()?.join("key").display().to_string(),
        peer::priv_dir()?.join("ssh_config"),
    );
    run(command("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f", &key])).passed();
    // The server runs on the pipes of its client, and has no port.
    let server = format!(
        "{} -i -f /dev/null -h {key} -oStrictModes=no -oAuthorizedKeysFile={key}.pub",
        sshd.display()
    );
    let trust =
        "IdentitiesOnly yes\nStrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nBatchMode yes";
    let socket = peer::priv_dir()?.join("m");
    let trust = format!(
        "{trust}\nControlMaster auto\nControlPath {}",
        socket.display()
    );
    fs::write(
        &config,
        format!("ProxyCommand {server}\nIdentityFile {key}\n{trust}\n"),
    )?;
    let cluster = erlang::node().start().await?;
    let erl = format!(
        "ERL_EPMD_PORT={} {} -start_epmd false",
        cluster.epmd_port(),
        erl.display()
    );
    let options = || {
        StartOptions::new().exec((
            "ssh",
            ["-F", config.to_str().unwrap(), "another_host", &erl],
        ))
    };

    let plain = ct_peer!(options().erlang(Erlang::new()).args(["a b; {c,d}"])).await?;
    assert_eq!(
        plain
            .eval::<Vec<String>>("init:get_plain_arguments()")
            .await?,
        ["a b; {c,d}"]
    );
    assert!(!socket.exists());
    let broken = Erlang::new()
        .flags(["-setcookie", cluster.cookie()])
        .app("no_such_app");
    let error = ct_peer!(options().erlang(broken))
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("-setcookie ..") && !error.contains(cluster.cookie()),
        "{error}"
    );
    assert!(
        plain
            .eval::<bool>(r#"is_list(os:getenv("SSH_CONNECTION")) andalso not is_alive()"#)
            .await?
    );
    let named = options().host("localhost").erlang(
        Erlang::new()
            .distributed()
            .flags(["-setcookie", cluster.cookie()]),
    );
    let named = ct_peer!(named).await?;
    assert!(cluster.ping(&format!("{}@localhost", named.name())).await);
    assert!(
        listeners(named.eval::<String>("os:getpid()").await?.parse()?)[0]
            .ip()
            .is_loopback()
    );

    says(
        ct_peer!(options().erlang(Erlang::new().cluster(&cluster)))
            .await
            .unwrap_err(),
        &["only on this machine"],
    );
    says(
        ct_peer!(
            options()
                .erlang(Erlang::new())
                .connection(Connection::Tcp(0))
        )
        .await
        .unwrap_err(),
        &["only over standard I/O"],
    );
    Ok(())
}

#[peer_test]
async fn a_jump_host_offers_no_connection_that_ends_with_the_node() -> peer::Result {
    let (erl, bastion, db) = (
        installed("erl", "erlang-base"),
        Sshd::start()?,
        Sshd::start()?,
    );
    let (sockets, config) = (Folder::new(), peer::priv_dir()?.join("ssh_config"));
    let shared = format!(
        "ControlMaster auto\nControlPersist 10\nControlPath {}\n",
        sockets.path("%n").display()
    );
    fs::write(
        &config,
        format!(
            "{shared}{}{}ProxyJump bastion\n",
            bastion.entry("bastion"),
            db.entry("db")
        ),
    )?;
    let ssh = (
        "ssh",
        ["-F", config.to_str().unwrap(), "db", erl.to_str().unwrap()],
    );
    let node = ct_peer!({ erlang: Erlang::new(), exec: ssh }).await?;
    assert_eq!(node.eval::<u8>("1 + 1").await?, 2);
    assert_eq!(fs::read_dir(sockets.path(""))?.count(), 0);
    Ok(node.stop().await?)
}

/// The name of an empty image, and of a network without a way out.
struct Docker(String);

impl Drop for Docker {
    fn drop(&mut self) {
        let remove = "docker ps -aq --filter network=$0 | xargs -r docker rm -f; docker network rm \
                      $0; docker rmi -f $0";
        run(command("sh").args(["-c", remove, &self.0]));
    }
}

#[peer_test(weight = 2, timetrap = "2m")]
async fn two_containers_join() -> peer::Result {
    let erl = installed("erl", "erlang-base")
        .canonicalize()?
        .display()
        .to_string();
    if !command(installed("docker", "docker.io"))
        .arg("info")
        .output()?
        .status
        .success()
        || !erl.starts_with("/usr/")
    {
        skip_unavailable("this needs a Docker daemon, and Erlang below /usr");
    }
    let docker = Docker(peer::random_name("peer-erlang"));
    let create =
        "head -c 1024 /dev/zero | docker import - $0 && docker network create --internal $0";
    run(command("sh").args(["-c", create, &docker.0])).passed();
    let folders = ["/usr", "/bin", "/lib", "/lib64"]
        .into_iter()
        .filter(|folder| fs::exists(folder).unwrap());
    let mounts: String = folders
        .map(|folder| format!("-v {folder}:{folder}:ro "))
        .collect();
    let (name, cookie) = (&docker.0, rand::random::<u128>());
    let start = |host| {
        let entry = format!(
            "{erl} -boot no_dot_erlang -kernel inet_dist_listen_min 4445 -erl_epmd_port 4445 \
             -setcookie {cookie}"
        );
        let args = format!(
            "run --rm -i -h {host} --dns 127.0.0.1 --network {name} {mounts}{name} {entry}"
        );
        let exec = ("docker", args.split(' ').collect::<Vec<_>>());
        ct_peer!({
            erlang: Erlang::new().distributed(),
            exec: exec,
            wait_boot: WaitBoot::For(DEADLINE),
        })
    };
    let (one, two) = (start("one").await?, start("two").await?);
    assert_eq!(two.node(), format!("{}@two", two.name()));
    let ip: Term = two
        .eval(
            r#"{ok, All} = inet:getifaddrs(),
            proplists:get_value(addr, proplists:get_value("eth0", All))"#,
        )
        .await?;
    let () = one
        .eval(format!(
            r#"inet_db:set_lookup([file]), inet_db:add_host({ip}, ["two"])"#
        ))
        .await?;
    assert!(
        one.apply::<bool, _>("net_kernel", "connect_node", (Atom::new(two.node()),))
            .await?
    );
    assert_eq!(
        two.apply::<Vec<String>, _>("erlang", "nodes", ()).await?,
        [one.node()]
    );
    one.stop().await?;
    two.stop().await?;
    let list = || {
        run(command("docker").args(["ps", "-aq", "--filter", &format!("network={name}")]))
            .passed()
            .text()
    };
    until("the containers are removed", async || {
        list().trim().is_empty()
    })
    .await;
    Ok(())
}
