//! Shared functions. Both targets have this module.

use peer::prelude::*;
use serde::{Deserialize, Serialize};

use crate::support::{ended, is_mode, kill, mark, run, shell, FAILED, LONG};

/// A result needs neither `Clone` nor `Debug`.
#[derive(Serialize, Deserialize)]
pub struct Server {
    pub pid: u32,
    name: String,
}

impl Server {
    pub fn is_up(&self) -> bool {
        kill("0", self.pid)
    }
}

#[peer::shared]
pub async fn server(name: &str) -> peer::Result<Server> {
    mark("start");
    if is_mode("start fails") {
        return Err("on purpose".into());
    }
    if is_mode("clean up") {
        peer::at_end(|_| mark("end"));
    }

    let server = ct_peer!(shell("")).await?;
    Ok(Server { pid: server.os_pid().unwrap(), name: name.to_owned() })
}

#[peer::shared(timetrap = "5m")]
pub fn pid_of_main_server() -> Result<u32, peer::Error> {
    let server = peer::block_on(server("main")).unwrap();
    Ok(server.pid)
}

#[peer::shared]
fn sum(numbers: Vec<u32>, extra: Option<u32>) -> u32 {
    numbers.into_iter().chain(extra).sum()
}

#[peer_test(timetrap = "5 min")]
async fn each_set_of_arguments_has_one_server() -> peer::Result {
    let main = server("main").await?;
    let spare = server("spare").await?;
    peer::claim_output("a text of this test");
    peer::claim_output(peer::test_name());

    assert!(main.is_up());
    assert_eq!(spare.name, "spare");
    assert_ne!(spare.pid, main.pid);
    assert_eq!(server("main").await?.pid, main.pid);
    assert_eq!(pid_of_main_server()?, main.pid);
    Ok(())
}

#[peer_test(timetrap = "5 min")]
fn a_function_needs_no_result_type() {
    assert_eq!(sum(vec![1, 2], Some(4)), 7);
}

mod input {
    use super::*;

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn one() -> peer::Result {
        let pid = server("main").await?.pid;
        mark(&pid.to_string());

        if is_mode("server crashes") {
            assert!(kill("SEGV", pid));
            ended(pid).await?;
        }
        Ok(())
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    fn other() -> peer::Result {
        let server = peer::block_on(server("main"))?;
        mark(&server.pid.to_string());
        Ok(())
    }
}

#[peer_test(timetrap = "5 min")]
async fn the_function_runs_once_and_its_server_ends_with_the_run() -> peer::Result {
    let run = run("shared::input::", &[("MODE", "clean up")], 0);
    eventually(LONG, async || run.marks().len() >= 4).await?;

    let marks = run.marks();
    let pid = &marks[1];
    assert_eq!(marks, ["start", pid, pid, "end"]);
    ended(pid.parse()?).await
}

#[peer_test(timetrap = "5 min")]
fn a_failed_function_does_not_run_again() {
    let run = run("shared::input::", &[("MODE", "start fails")], FAILED);
    assert_eq!(run.marks(), ["start"]);
}

#[peer_test(timetrap = "5 min")]
fn a_crash_of_the_server_fails_the_run() {
    let run = run("shared::input::one", &[("MODE", "server crashes")], FAILED);
    assert_eq!(run.marks().len(), 2);
}
