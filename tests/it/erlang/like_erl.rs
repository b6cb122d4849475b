//! A Rust peer reads flags, cookies and names as `erl` does. Each case runs with both.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use peer::erlang::{self, Erlang, Node, Term};
use peer::prelude::*;
use support::installed::installed;
use support::listening::listeners;
use support::needs;
use support::{DEADLINE, command, run};

use super::rust_peers::peer_node;

fn executables() -> [PathBuf; 2] {
    [installed("erl", "erlang-base"), peer_node()]
}

/// How the origin starts a peer.
#[derive(Debug)]
struct PeerSettings {
    args: String,
    /// An Erlang expression for the options of `peer:start`. It may use the default options `O`,
    /// and the executable `E`.
    options: String,
}

impl PeerSettings {
    fn new() -> Self {
        Self::with_args("")
    }

    fn with_args(args: impl Into<String>) -> Self {
        Self {
            args: args.into(),
            options: "O".to_owned(),
        }
    }

    fn options(mut self, options: impl Into<String>) -> Self {
        self.options = options.into();
        self
    }

    /// Replaces the options by the default ones with this variable.
    fn only_env(self, name: &str, value: &str) -> Self {
        self.options(format!("O#{{env => [{{{name:?}, {value:?}}}]}}"))
    }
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
        let options = StartOptions::new().erlang(Erlang::new().cluster(&cluster));
        let node = peer::start_link(options).await?;
        Ok(Self { node, cluster })
    }

    /// Starts a peer, and returns its process id.
    async fn start_peer(&self, executable: &Path, settings: &PeerSettings) -> peer::Result<u32> {
        let PeerSettings { args, options } = settings;
        let args =
            format!("-hidden -start_epmd false {args} -kernel inet_dist_use_interface loopback");
        let start = format!(
            r#"E = {executable:?},
            O = #{{exec => E, name => peer:random_name(), host => "localhost",
                connection => standard_io, args => string:lexemes({args:?}, " ")}},
            {{ok, P, N}} = peer:start({options}), persistent_term:put(peer, {{P, N}}),
            list_to_integer(peer:call(P, os, getpid, []))"#
        );
        Ok(self.node.eval(start).timeout(DEADLINE).await?)
    }

    /// Evaluates code with the last peer `P` and its name `N`, and then stops that peer.
    async fn eval_and_stop(&self, code: &str) -> peer::Result<String> {
        let code =
            format!("{{P, N}} = persistent_term:get(peer), try {code} after peer:stop(P) end");
        let result: Term = self.node.eval(code).timeout(DEADLINE).await?;
        Ok(result.to_string())
    }

    /// Checks the result of `code` for a peer of each executable.
    async fn check(&self, settings: &PeerSettings, code: &str, expected: &str) -> peer::Result {
        for executable in executables() {
            self.start_peer(&executable, settings).await?;
            let result = self.eval_and_stop(code).await?;
            assert_eq!(result, expected, "{executable:?} {settings:?}");
        }
        Ok(())
    }
}

#[peer_test(weight = 2, leaks = "report")]
async fn flags_come_from_arguments_variables_and_files() -> peer::Result {
    const TICKTIME: &str = "peer:call(P, net_kernel, get_net_ticktime, [])";
    let origin = Origin::start().await?;

    let settings = PeerSettings::with_args("-kernel other 1 net_ticktime 598");
    origin.check(&settings, TICKTIME, "598").await?;

    let file = peer::priv_dir()?.join("args");
    fs::write(&file, "# A comment\n+A 2 -kernel 'net_ticktime' 200 # 4\n")?;
    let settings = PeerSettings::with_args(format!("-args_file {}", file.display()));
    origin.check(&settings, TICKTIME, "200").await?;

    for (variable, expected) in [
        ("ERL_AFLAGS", "80"),
        ("ERL_FLAGS", "120"),
        ("ERL_ZFLAGS", "120"),
    ] {
        let settings = PeerSettings::with_args("-kernel net_ticktime 80")
            .only_env(variable, "-kernel net_ticktime 120");
        origin.check(&settings, TICKTIME, expected).await?;
    }
    Ok(())
}

#[peer_test(weight = 2, leaks = "report")]
async fn flags_say_where_a_node_listens() -> peer::Result {
    let origin = Origin::start().await?;
    for executable in executables() {
        let port = peer::free_port()?;
        let settings = PeerSettings::with_args(format!(
            "-kernel inet_dist_listen_min {port} inet_dist_use_interface {{127,0,0,2}}"
        ));
        let pid = origin.start_peer(&executable, &settings).await?;
        assert_eq!(listeners(pid), [SocketAddr::from(([127, 0, 0, 2], port))]);
        origin.eval_and_stop("ok").await?;

        let settings = PeerSettings::with_args("-dist_listen false");
        let pid = origin.start_peer(&executable, &settings).await?;
        assert_eq!(listeners(pid), []);
        let ping_origin = "peer:call(P, net_adm, ping, [node()])";
        assert_eq!(origin.eval_and_stop(ping_origin).await?, "pong");

        // As in two containers, there is no EPMD, and each host has the same port.
        let port = peer::free_port()?;
        let no_epmd = peer::free_port()?;
        for host in [4, 5] {
            let args =
                format!("-erl_epmd_port {port} -kernel inet_dist_use_interface {{127,0,0,{host}}}");
            let options = format!(
                r#"O#{{name => lambda, host => "127.0.0.{host}", longnames => true,
                    env => [{{"ERL_EPMD_PORT", "{no_epmd}"}}]}}"#
            );
            let settings = PeerSettings::with_args(args).options(options);
            let pid = origin.start_peer(&executable, &settings).await?;
            assert_eq!(
                listeners(pid),
                [SocketAddr::from(([127, 0, 0, host], port))]
            );
        }
        let ping_first = "peer:call(P, net_adm, ping, ['lambda@127.0.0.4'])";
        assert_eq!(origin.eval_and_stop(ping_first).await?, "pong");
    }
    Ok(())
}

#[peer_test(weight = 2, leaks = "report")]
async fn cookies_come_from_flags_and_files() -> peer::Result {
    const PING: &str = "net_adm:ping(N)";
    let origin = Origin::start().await?;
    let cookie = origin.cluster.cookie();

    let other_cookie = format!("-setcookie {}", rand::random::<u128>());
    let settings = PeerSettings::new().only_env("ERL_FLAGS", &other_cookie);
    origin.check(&settings, PING, "pang").await?;

    let cookie_for_origin = format!("-setcookie {} {cookie}", origin.node.node());
    let settings = PeerSettings::with_args(format!("{other_cookie} {cookie_for_origin}"));
    origin.check(&settings, PING, "pong").await?;

    // A peer without a cookie creates the file.
    let home = peer::priv_dir()?;
    let in_own_home = PeerSettings::new().options(format!(
        r#"O#{{env => [{{"HOME", {home:?}}}, {{"XDG_CONFIG_HOME", false}}]}}"#
    ));
    let file_has_its_cookie = format!(
        "F = {:?}, {{ok, C}} = file:read_file(F), ok = file:delete(F),
        binary_to_atom(C) == peer:call(P, erlang, get_cookie, [])",
        home.join(".erlang.cookie")
    );
    origin
        .check(&in_own_home, &file_has_its_cookie, "true")
        .await?;

    let file = home.join(".config/erlang/.erlang.cookie");
    fs::create_dir_all(file.parent().unwrap())?;
    fs::write(&file, cookie)?;
    fs::set_permissions(file, fs::Permissions::from_mode(0o400))?;
    origin.check(&in_own_home, PING, "pong").await
}

#[peer_test(weight = 2, leaks = "report")]
async fn a_node_knows_itself_and_others() -> peer::Result {
    let origin = Origin::start().await?;

    let nodes_by_kind = "pong = net_adm:ping(N), Names = #{N => peer, node() => origin},
        [try lists:sort([map_get(Node, Names) || Node <- peer:call(P, erlang, nodes, [Kind])])
         catch error:Why -> Why
         end || Kind <- [this, visible, hidden, [this, connected], wrong]]";
    let expected = "[[peer],[],[origin],[origin,peer],badarg]";
    origin
        .check(&PeerSettings::new(), nodes_by_kind, expected)
        .await?;

    let undistributed = PeerSettings::with_args("-kernel start_distribution false");
    let own_names = "{N, peer:call(P, erlang, nodes, [this])}";
    let expected = "{nonode@nohost,[nonode@nohost]}";
    origin.check(&undistributed, own_names, expected).await
}

#[peer_test(weight = 2, leaks = "report")]
async fn a_long_name_has_the_domain_of_the_machine() -> peer::Result {
    needs::root("give a process its own host name");
    let origin = Origin::start().await?;
    let hosts = peer::priv_dir()?.join("hosts");
    fs::write(
        &hosts,
        "127.0.0.1 localhost\n127.0.0.1 box.example.test box\n",
    )?;

    for host in ["box", "box.example.test"] {
        let script = format!(
            "hostname {host}; mount --bind \"$0\" /etc/hosts; \
             mount --bind /dev/null /etc/resolv.conf; exec \"$@\""
        );
        let exec = format!(
            r#"{{os:find_executable("unshare"),
                ["--uts", "--mount", "sh", "-ec", {script:?}, {hosts:?}, E]}}"#
        );
        let settings = PeerSettings::new().options(format!(
            "maps:remove(host, O#{{longnames => true, exec => {exec}}})"
        ));
        let host_of_name = r#"string:find(atom_to_list(N), "@")"#;
        origin
            .check(&settings, host_of_name, r#""@box.example.test""#)
            .await?;
    }
    Ok(())
}

#[peer_test]
fn what_a_rust_node_cannot_do_is_refused_by_name() -> peer::Result {
    let no_epmd = peer::free_port()?;
    let epmd_hint = format!("help: start EPMD with `epmd -daemon -port {no_epmd}`");

    for (args, message) in [
        ("", epmd_hint.as_str()),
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
        let mut node = command(peer_node());
        node.args(["-sname", "a@localhost", "-user", "peer"])
            .args(args.split_whitespace())
            .env("PEER_OTP", "1")
            .env("ERL_EPMD_PORT", no_epmd.to_string())
            .env("HOME", peer::priv_dir()?);
        let ran = run(&mut node);

        ran.says(&[message]);
        let text = ran.text();
        assert!(!text.contains("\\n"), "a line break is escaped: {text}");
    }
    Ok(())
}
