//! The examples of OTP's manual that start `erl` behind a shell, `ssh` and `docker`.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};

use peer::erlang::{self, Atom, Erlang, Term};
use peer::prelude::*;
use support::installed::{installed, skip_unavailable};
use support::listening::listeners;
use support::sshd::Sshd;
use support::{DEADLINE, Folder, command, run, says, until};

#[peer_test]
async fn erl_runs_behind_a_shell() -> peer::Result {
    installed("erl", "erlang-base");
    let join = |args: Vec<OsString>| vec!["-c".into(), args[1..].join(OsStr::new(" "))];
    let options = StartOptions::new()
        .erlang(Erlang::new())
        .exec(("sh", ["-c", "erl"]))
        .post_process_args(join)
        .connection(Connection::Distribution);
    let node = ct_peer!(options).await?;

    let name: String = node.eval("node()").await?;
    assert_eq!(name, format!("{}@localhost", node.name()));
    Ok(())
}

/// Writes an ssh configuration that reaches this user on this machine, whatever the name of the
/// host. It needs no root, because the server runs on the pipes of its client.
fn write_ssh_config(control_socket: &Path) -> peer::Result<PathBuf> {
    let sshd = installed("sshd", "openssh-server");
    if rustix::process::geteuid().is_root() {
        fs::create_dir_all("/run/sshd")?;
    }
    let key = peer::priv_dir()?.join("key").display().to_string();
    run(command("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f", &key])).passed();

    let text = format!(
        "ProxyCommand {} -i -f /dev/null -h {key} -oStrictModes=no -oAuthorizedKeysFile={key}.pub\n\
         IdentityFile {key}\n\
         IdentitiesOnly yes\n\
         StrictHostKeyChecking no\n\
         UserKnownHostsFile /dev/null\n\
         BatchMode yes\n\
         ControlMaster auto\n\
         ControlPath {}\n",
        sshd.display(),
        control_socket.display()
    );
    let config = peer::priv_dir()?.join("ssh_config");
    fs::write(&config, text)?;
    Ok(config)
}

#[peer_test(leaks = "report")]
async fn erl_runs_behind_ssh() -> peer::Result {
    let erl = installed("erl", "erlang-base");
    // The path of a socket must be short.
    let sockets = Folder::new();
    let control_socket = sockets.path("control");
    let config = write_ssh_config(&control_socket)?;
    let config = config.to_str().unwrap();
    let cluster = erlang::node().start().await?;
    let cookie = cluster.cookie();
    let remote_command = format!(
        "ERL_EPMD_PORT={} {} -start_epmd false",
        cluster.epmd_port(),
        erl.display()
    );
    let behind_ssh = |settings: Erlang| {
        let ssh = ("ssh", ["-F", config, "another_host", &remote_command]);
        StartOptions::new().exec(ssh).erlang(settings)
    };

    let plain = ct_peer!(behind_ssh(Erlang::new()).args(["a b; {c,d}"])).await?;
    let arguments: Vec<String> = plain.eval("init:get_plain_arguments()").await?;
    assert_eq!(arguments, ["a b; {c,d}"]);
    assert!(!control_socket.exists(), "a node offers its connection");
    let is_behind_ssh = r#"is_list(os:getenv("SSH_CONNECTION"))"#;
    assert!(plain.eval::<bool>(is_behind_ssh).await?);
    assert!(!plain.eval::<bool>("is_alive()").await?);

    // An error shows the command line without the cookie.
    let with_cookie = || Erlang::new().flags(["-setcookie", cookie]);
    let broken = behind_ssh(with_cookie().app("no_such_app"));
    let error = ct_peer!(broken).await.unwrap_err().to_string();
    says(&error, &["-setcookie .."]);
    assert!(!error.contains(cookie), "{error}");

    let named = ct_peer!(behind_ssh(with_cookie().distributed()).host("localhost")).await?;
    assert!(cluster.ping(&format!("{}@localhost", named.name())).await);
    let pid: String = named.eval("os:getpid()").await?;
    assert!(listeners(pid.parse()?)[0].ip().is_loopback());

    let in_cluster = behind_ssh(Erlang::new().cluster(&cluster));
    let error = ct_peer!(in_cluster).await.unwrap_err();
    says(error, &["only on this machine"]);

    let over_tcp = behind_ssh(Erlang::new()).connection(Connection::Tcp(0));
    let error = ct_peer!(over_tcp).await.unwrap_err();
    says(error, &["only over standard I/O"]);
    Ok(())
}

#[peer_test]
async fn a_jump_host_offers_no_connection_that_ends_with_the_node() -> peer::Result {
    let erl = installed("erl", "erlang-base");
    let bastion = Sshd::start()?;
    let db = Sshd::start()?;
    let sockets = Folder::new();
    let text = format!(
        "ControlMaster auto\nControlPersist 10\nControlPath {}\n{}{}ProxyJump bastion\n",
        sockets.path("%n").display(),
        bastion.entry("bastion"),
        db.entry("db")
    );
    let config = peer::priv_dir()?.join("ssh_config");
    fs::write(&config, text)?;

    let args = ["-F", config.to_str().unwrap(), "db", erl.to_str().unwrap()];
    let node = ct_peer!({ erlang: Erlang::new(), exec: ("ssh", args) }).await?;

    assert_eq!(node.eval::<u8>("1 + 1").await?, 2);
    assert_eq!(fs::read_dir(sockets.path(""))?.count(), 0);
    Ok(node.stop().await?)
}

/// An empty image, and a network without a way out. Both have the same name, and are removed with
/// their containers when this is dropped.
struct DockerLab {
    name: String,
}

impl DockerLab {
    /// Ignores the test if there is no Docker daemon.
    fn create() -> Self {
        let docker = installed("docker", "docker.io");
        if run(command(docker).arg("info")).code != Some(0) {
            skip_unavailable("this needs a Docker daemon");
        }

        // The tests that look for leaked networks ignore this prefix.
        let name = peer::random_name("peer-net-erlang");
        let lab = Self { name };
        let create =
            "head -c 1024 /dev/zero | docker import - $0 && docker network create --internal $0";
        run(command("sh").args(["-c", create, &lab.name])).passed();
        lab
    }

    /// The arguments of `docker` that run a program of this machine in a new container.
    fn run_args(&self, host_name: &str, command_line: &str) -> Vec<String> {
        let name = &self.name;
        let mut args = format!("run --rm -i -h {host_name} --dns 127.0.0.1 --network {name}");
        for folder in ["/usr", "/bin", "/lib", "/lib64"] {
            if Path::new(folder).exists() {
                args += &format!(" -v {folder}:{folder}:ro");
            }
        }
        args += &format!(" {name} {command_line}");
        args.split(' ').map(str::to_owned).collect()
    }

    fn has_containers(&self) -> bool {
        let filter = format!("network={}", self.name);
        let listed = run(command("docker").args(["ps", "-aq", "--filter", &filter])).passed();
        !listed.text().trim().is_empty()
    }
}

impl Drop for DockerLab {
    fn drop(&mut self) {
        let remove = "docker ps -aq --filter network=$0 | xargs -r docker rm -f
            docker network rm $0
            docker rmi -f $0";
        run(command("sh").args(["-c", remove, &self.name]));
    }
}

#[peer_test(weight = 2, timetrap = "2m")]
async fn two_containers_join() -> peer::Result {
    let erl = installed("erl", "erlang-base").canonicalize()?;
    if !erl.starts_with("/usr") {
        skip_unavailable("this needs Erlang below /usr");
    }
    let lab = DockerLab::create();
    let command_line = format!(
        "{} -boot no_dot_erlang -kernel inet_dist_listen_min 4445 -erl_epmd_port 4445 \
         -setcookie {}",
        erl.display(),
        rand::random::<u128>()
    );
    let start = |host_name| {
        ct_peer!({
            erlang: Erlang::new().distributed(),
            exec: ("docker", lab.run_args(host_name, &command_line)),
            wait_boot: WaitBoot::For(DEADLINE),
        })
    };
    let one = start("one").await?;
    let two = start("two").await?;
    assert_eq!(two.node(), format!("{}@two", two.name()));

    let address_of_eth0 = r#"{ok, All} = inet:getifaddrs(),
        proplists:get_value(addr, proplists:get_value("eth0", All))"#;
    let ip: Term = two.eval(address_of_eth0).await?;
    let add_host = format!(r#"inet_db:set_lookup([file]), inet_db:add_host({ip}, ["two"])"#);
    let () = one.eval(add_host).await?;

    let connect = one.apply::<bool, _>("net_kernel", "connect_node", (Atom::new(two.node()),));
    assert!(connect.await?);
    let seen: Vec<String> = two.apply("erlang", "nodes", ()).await?;
    assert_eq!(seen, [one.node()]);

    one.stop().await?;
    two.stop().await?;
    until("the containers are removed", async || !lab.has_containers()).await;
    Ok(())
}
