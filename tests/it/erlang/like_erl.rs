//! A Rust peer reads flags, cookies and names as `erl` does. Each case runs with both.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use peer::erlang::{self, Erlang, Node, Term};
use peer::prelude::*;
use support::installed::{installed, skip_unavailable};
use support::{DEADLINE, command, example, run};

use crate::sockets::listeners;

fn executables() -> [PathBuf; 2] {
    [installed("erl", "erlang-base"), example("peer_node")]
}

/// An Erlang node that starts peers. They inherit its EPMD and its cookie file.
struct Origin {
    node: Peer,
    cluster: Node,
}

impl Origin {
    async fn start() -> peer::Result<Self> {
        installed("erl", "erlang-base");
        let cluster = erlang::node().start().await?;
        let node =
            peer::start_link(StartOptions::new().erlang(Erlang::new().cluster(&cluster))).await?;
        Ok(Self { node, cluster })
    }

    /// Starts a peer. `options` changes its map `O`, and may use its executable `E`. Returns its
    /// process id.
    async fn peer(&self, executable: &Path, args: &str, options: &str) -> peer::Result<u32> {
        let args =
            format!("-hidden -start_epmd false {args} -kernel inet_dist_use_interface loopback");
        let start = format!(
            r#"E = {executable:?},
            O = #{{exec => E, name => peer:random_name(), host => "localhost", connection => standard_io,
                args => string:lexemes({args:?}, " ")}},
            {{ok, P, N}} = peer:start({options}), persistent_term:put(peer, {{P, N}}),
            list_to_integer(peer:call(P, os, getpid, []))"#
        );
        Ok(self.node.eval(start).timeout(DEADLINE).await?)
    }

    /// Evaluates code with the last peer `P` and its name `N`, and stops that peer.
    async fn finish(&self, code: &str) -> peer::Result<String> {
        let code =
            format!("{{P, N}} = persistent_term:get(peer), try {code} after peer:stop(P) end");
        Ok(self
            .node
            .eval::<Term>(code)
            .timeout(DEADLINE)
            .await?
            .to_string())
    }

    async fn check(&self, args: &str, options: &str, code: &str, expected: &str) -> peer::Result {
        for executable in executables() {
            self.peer(&executable, args, options).await?;
            assert_eq!(
                self.finish(code).await?,
                expected,
                "{executable:?} {args} {options}"
            );
        }
        Ok(())
    }
}

#[peer_test(weight = 2, leaks = "report")]
async fn flags_come_from_arguments_variables_and_files() -> peer::Result {
    let (origin, file) = (Origin::start().await?, peer::priv_dir()?.join("args"));
    fs::write(&file, "# A comment\n+A 2 -kernel 'net_ticktime' 200 # 4\n")?;
    let ticktime = "peer:call(P, net_kernel, get_net_ticktime, [])";
    origin
        .check("-kernel other 1 net_ticktime 598", "O", ticktime, "598")
        .await?;
    origin
        .check(
            &format!("-args_file {}", file.display()),
            "O",
            ticktime,
            "200",
        )
        .await?;
    for (variable, expected) in [
        ("ERL_AFLAGS", "80"),
        ("ERL_FLAGS", "120"),
        ("ERL_ZFLAGS", "120"),
    ] {
        let options = format!(r#"O#{{env => [{{"{variable}", "-kernel net_ticktime 120"}}]}}"#);
        origin
            .check("-kernel net_ticktime 80", &options, ticktime, expected)
            .await?;
    }
    Ok(())
}

#[peer_test(weight = 2, leaks = "report")]
async fn flags_say_where_a_node_listens() -> peer::Result {
    let origin = Origin::start().await?;
    for executable in executables() {
        let [first, second, no_epmd] = [peer::free_port()?, peer::free_port()?, peer::free_port()?];
        let args =
            format!("-kernel inet_dist_listen_min {first} inet_dist_use_interface {{127,0,0,2}}");
        assert_eq!(
            listeners(origin.peer(&executable, &args, "O").await?),
            [([127, 0, 0, 2], first).into()]
        );
        origin.finish("ok").await?;

        assert_eq!(
            listeners(origin.peer(&executable, "-dist_listen false", "O").await?),
            []
        );
        assert_eq!(
            origin
                .finish("peer:call(P, net_adm, ping, [node()])")
                .await?,
            "pong"
        );

        // As in two containers: no EPMD, and the same port on each host.
        for host in [4, 5] {
            let args = format!(
                "-erl_epmd_port {second} -kernel inet_dist_use_interface {{127,0,0,{host}}}"
            );
            let env = format!(r#"[{{"ERL_EPMD_PORT", "{no_epmd}"}}]"#);
            let options = format!(
                r#"O#{{name => lambda, host => "127.0.0.{host}", longnames => true, env => {env}}}"#
            );
            assert_eq!(
                listeners(origin.peer(&executable, &args, &options).await?),
                [([127, 0, 0, host], second).into()]
            );
        }
        assert_eq!(
            origin
                .finish("peer:call(P, net_adm, ping, ['lambda@127.0.0.4'])")
                .await?,
            "pong"
        );
    }
    Ok(())
}

#[peer_test(weight = 2, leaks = "report")]
async fn cookies_come_from_flags_and_files() -> peer::Result {
    let (origin, home) = (Origin::start().await?, peer::priv_dir()?);
    let (ping, other) = (
        "net_adm:ping(N)",
        format!("-setcookie {}", rand::random::<u128>()),
    );
    origin
        .check(
            "",
            &format!(r#"O#{{env => [{{"ERL_FLAGS", "{other}"}}]}}"#),
            ping,
            "pang",
        )
        .await?;
    origin
        .check(
            &format!(
                "{other} -setcookie {} {}",
                origin.node.node(),
                origin.cluster.cookie()
            ),
            "O",
            ping,
            "pong",
        )
        .await?;

    let options = format!(r#"O#{{env => [{{"HOME", {home:?}}}, {{"XDG_CONFIG_HOME", false}}]}}"#);
    let created = format!(
        "F = {:?}, {{ok, C}} = file:read_file(F), ok = file:delete(F), binary_to_atom(C) == \
         peer:call(P, erlang, get_cookie, [])",
        home.join(".erlang.cookie")
    );
    origin.check("", &options, &created, "true").await?;
    let file = home.join(".config/erlang/.erlang.cookie");
    fs::create_dir_all(file.parent().unwrap())?;
    fs::write(&file, origin.cluster.cookie())?;
    fs::set_permissions(file, fs::Permissions::from_mode(0o400))?;
    origin.check("", &options, ping, "pong").await
}

#[peer_test(weight = 2, leaks = "report")]
async fn a_node_knows_itself_and_others() -> peer::Result {
    let origin = Origin::start().await?;
    let nodes = "pong = net_adm:ping(N), Names = #{N => peer, node() => origin},
        [try lists:sort([map_get(Node, Names) || Node <- peer:call(P, erlang, nodes, [Kind])]) catch error:Why -> Why end
            || Kind <- [this, visible, hidden, [this, connected], wrong]]";
    origin
        .check("", "O", nodes, "[[peer],[],[origin],[origin,peer],badarg]")
        .await?;
    let own = "{N, peer:call(P, erlang, nodes, [this])}";
    origin
        .check(
            "-kernel start_distribution false",
            "O",
            own,
            "{nonode@nohost,[nonode@nohost]}",
        )
        .await
}

#[peer_test(weight = 2, leaks = "report")]
async fn a_long_name_has_the_domain_of_the_machine() -> peer::Result {
    if !rustix::process::geteuid().is_root() {
        skip_unavailable("only root may give a process its own host name");
    }
    let (origin, hosts) = (Origin::start().await?, peer::priv_dir()?.join("hosts"));
    fs::write(
        &hosts,
        "127.0.0.1 localhost\n127.0.0.1 box.example.test box\n",
    )?;
    for host in ["box", "box.example.test"] {
        let script = format!(
            r#"hostname {host}; mount --bind "$0" /etc/hosts; mount --bind /dev/null /etc/resolv.conf; exec "$@""#
        );
        let exec = format!(
            r#"{{os:find_executable("unshare"), ["--uts", "--mount", "sh", "-ec", {script:?}, {hosts:?}, E]}}"#
        );
        let options = format!("maps:remove(host, O#{{longnames => true, exec => {exec}}})");
        origin
            .check(
                "",
                &options,
                r#"string:find(atom_to_list(N), "@")"#,
                r#""@box.example.test""#,
            )
            .await?;
    }
    Ok(())
}

#[peer_test]
async fn what_a_rust_node_cannot_do_is_refused_by_name() -> peer::Result {
    let no_epmd = peer::free_port()?;
    for (args, text) in [
        (
            "",
            &*format!("help: start EPMD with `epmd -daemon -port {no_epmd}`"),
        ),
        (
            "-proto_dist inet_tls",
            "does not support `-proto_dist inet_tls`",
        ),
        (
            "-kernel net_ticktime soon",
            "`net_ticktime soon` has an invalid value",
        ),
        ("-args_file /none", "cannot read `-args_file /none`"),
    ] {
        let mut node = command(example("peer_node"));
        node.args(["-sname", "a@localhost", "-user", "peer"])
            .args(args.split_whitespace());
        node.env("PEER_OTP", "1")
            .env("ERL_EPMD_PORT", no_epmd.to_string())
            .env("HOME", peer::priv_dir()?);
        let ran = run(&mut node);
        ran.says(&[text]);
        assert!(!ran.text().contains("\\n"), "{}", ran.text());
    }
    Ok(())
}
