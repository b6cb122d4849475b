//! Shared hooks. Both targets have this module.

use peer::prelude::*;
use serde::{Deserialize, Serialize};

use crate::support::{ended, is_mode, kill, mark, run, shell, FAILED};

/// A fixture needs neither `Clone` nor `Debug`.
#[derive(Serialize, Deserialize)]
struct Server {
    pid: u32,
    file: std::path::PathBuf,
}

impl Server {
    async fn start() -> peer::Result<Self> {
        let file = priv_dir()?.join("data");
        std::fs::write(&file, "")?;
        Ok(Self { pid: ct_peer!(shell("")).await?.os_pid().unwrap(), file })
    }

    fn is_up(&self) -> bool {
        kill("0", self.pid) && self.file.exists()
    }
}

#[peer_group]
mod healthy {
    use super::*;

    #[init_per_group(shared)]
    async fn start() -> peer::Result<Server> {
        Server::start().await
    }

    #[peer_test]
    async fn a_test_has_the_server(server: &Server) {
        assert!(server.is_up());
    }

    #[peer_test]
    fn a_synchronous_test_has_it_too(server: &Server) {
        assert!(server.is_up());
    }
}

#[peer_group]
mod input {
    use super::*;

    #[init_per_group(shared, crate = "peer")]
    async fn start() -> peer::Result<u32> {
        mark("init");
        if is_mode("init fails") {
            return Err("on purpose".into());
        }
        Ok(ct_peer!(shell("")).await?.os_pid().unwrap())
    }

    #[end_per_group]
    fn end(pid: &u32) -> peer::Result {
        mark(&format!("end {pid}"));
        if is_mode("end fails") {
            return Err("on purpose".into());
        }
        Ok(())
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn one(pid: &u32) -> peer::Result {
        mark(&pid.to_string());
        if is_mode("server crashes") && kill("SEGV", *pid) {
            ended(*pid).await?;
        }
        Ok(())
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    fn other(pid: &u32) {
        mark(&pid.to_string());
    }
}

#[peer_test(timetrap = "5 min")]
async fn the_hooks_run_once_and_the_server_ends() -> peer::Result {
    let marks = run("shared::input::", &[], 0).marks();
    let pid = &marks[1];
    assert_eq!(marks, ["init", pid, pid, &format!("end {pid}")]);
    ended(pid.parse()?).await
}

#[peer_test(timetrap = "5 min")]
fn a_failure_of_the_fixture_fails_the_run() {
    assert_eq!(run("shared::input::one", &[("MODE", "init fails")], FAILED).marks(), ["init"]);
    assert_eq!(run("shared::input::one", &[("MODE", "end fails")], FAILED).marks().len(), 3);
    assert!(run("shared::input::one", &[("MODE", "server crashes")], FAILED).marks().len() >= 2);
}
