//! Exits, stops and faults of Erlang nodes.

use std::fs;

use peer::erlang::{Charlist, Erlang};
use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, processes, says};

use super::{CONNECTIONS, options, start_nodes};
use crate::erlang::output_lines;

#[peer_test(weight = 3)]
async fn a_call_that_ends_the_node_says_so() -> peer::Result {
    let check = |error: peer::Error| {
        assert!(error.is_noconnection(), "{error}");
        says(error, &[&Reason::Exited(7).to_string()]);
    };

    for node in start_nodes().await? {
        check(node.eval::<()>("erlang:halt(7)").await.unwrap_err());
    }
    for node in start_nodes().await? {
        let halt = node.apply::<(), _>("erlang", "halt", (7,));
        check(halt.await.unwrap_err());
    }
    Ok(())
}

#[peer_test(weight = 3, crashes = "ignore")]
async fn an_end_has_its_status_and_its_slogan() -> peer::Result {
    for node in start_nodes().await? {
        node.apply_cast("erlang", "halt", (7,));
        assert_eq!(node.gone().await, Reason::Exited(7));
    }
    for node in start_nodes().await? {
        let halt = node.apply::<(), _>("erlang", "halt", (Charlist::new("out of cheese"),));
        says(halt.await.unwrap_err(), &["out of cheese"]);
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn a_node_stops_by_each_policy() -> peer::Result {
    let limit = Duration::from_secs(20);
    for connection in CONNECTIONS {
        for shutdown in [Shutdown::Close, Shutdown::Halt, Shutdown::Graceful(limit)] {
            let case = format!("{connection:?}, {shutdown:?}");
            let node = peer::start_link(options(connection).shutdown(shutdown)).await?;
            // Only a graceful stop calls this function, which prints `shutdown`.
            let () = node
                .eval("application:set_env(kernel, shutdown_func, {erlang, display})")
                .await?;

            node.stop().await?;

            assert_eq!(node.gone().await, Reason::Stopped);
            let status = node.exit_status().unwrap();
            assert!(
                status.code().is_some(),
                "{case}: the origin had to kill it: {status}"
            );
            let output = output_lines(&node);
            let was_graceful = output.iter().any(|line| line.trim() == "shutdown");
            let should_be_graceful = matches!(shutdown, Shutdown::Graceful(_));
            assert_eq!(was_graceful, should_be_graceful, "{case}");
        }
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn faults_work_as_on_other_nodes() -> peer::Result {
    for node in start_nodes().await? {
        let call = || node.apply::<(), _>("erlang", "node", ());
        let os_pid = || node.apply::<Charlist, _>("os", "getpid", ());

        node.pause().await?;
        let paused = call().timeout(Duration::from_millis(50));
        assert!(paused.await.unwrap_err().is_timeout());
        node.resume().await?;

        let old_pid = os_pid().await?;
        node.restart().await?;
        assert_ne!(os_pid().await?, old_pid);

        node.stop().await?;
        assert!(call().await.unwrap_err().is_noproc());
    }
    Ok(())
}

/// The variable that marks a node and all its descendants.
const MARK: &str = "PEER_TEST_MARK";

#[remote]
async fn start_marked_node(connection_index: usize, mark: String) -> peer::Result {
    let options = StartOptions::new()
        .erlang(Erlang::new())
        .connection(CONNECTIONS[connection_index])
        .env([(MARK, mark)]);
    let node = peer::start_link(options).await?;

    // The lookup starts a helper of Erlang, and the port starts a process in a session of its own.
    let () = node
        .eval(r#"inet:gethostbyname("localhost"), open_port({spawn, "sleep 600"}, []), ok"#)
        .await?;
    Ok(())
}

/// The command lines of all processes with this mark.
fn marked_processes(mark: &str) -> Vec<String> {
    let variable = format!("{MARK}={mark}");
    let mut found = Vec::new();
    for pid in processes() {
        let read = |file: &str| {
            let bytes = fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
            String::from_utf8_lossy(&bytes).into_owned()
        };
        if read("environ").split('\0').any(|it| it == variable) {
            found.push(read("cmdline").replace('\0', " "));
        }
    }
    found
}

#[peer_test(weight = 3, crashes = "ignore", leaks = "report")]
async fn nothing_survives_a_killed_origin() -> peer::Result {
    installed("erl", "erlang-base");
    for connection_index in 0..CONNECTIONS.len() {
        let origin = peer::start_link(()).await?;
        let mark = peer::random_name(None);
        origin
            .call(start_marked_node, (connection_index, mark.clone()))
            .timeout(DEADLINE)
            .await?;
        let started = marked_processes(&mark);
        assert!(started.len() >= 3, "{started:?}");

        origin.kill().await?;

        // None of these processes ends by itself within the deadline, and the scope of this test is
        // still open.
        let are_gone = async || match &*marked_processes(&mark) {
            [] => Ok(()),
            left => Err(format!("still running: {left:?}")),
        };
        peer::eventually(DEADLINE, are_gone).await?;
    }
    Ok(())
}
