//! No process of a shared fixture survives its run, whichever process is killed, and when.

use peer::block_on;
use peer::prelude::*;

use crate::run::{LONG, RUNNERS, Run, send};

pub fn has_ended(pid: u32) -> bool {
    // Nothing reaps an orphan in some containers.
    std::fs::read_to_string(format!("/proc/{pid}/stat")).map_or(true, |stat| stat.contains(") Z "))
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Victim {
    Runner,
    Host,
    Both,
}

#[test]
fn nothing_survives() {
    for runner in RUNNERS {
        for (mode, last) in [("init_hangs", "init"), ("test_hangs", "test")] {
            let cells = [
                (Victim::Runner, "KILL"),
                (Victim::Runner, "TERM"),
                (Victim::Host, "KILL"),
                (Victim::Both, "KILL"),
            ];
            let runs =
                cells.map(|cell| (cell, Run::start(runner, "hooks", &["shared::a"], 1, mode)));
            for ((victim, signal), run) in runs {
                println!("{runner:?}, {mode}, {signal} of {victim:?}");
                run.recorded(last);
                let [server, host] = run.recorded("init")[..] else {
                    panic!("{:?}", run.record())
                };
                if victim != Victim::Host {
                    send(signal, run.pid());
                }
                // After the kill of the runner, the host may have ended already.
                let _ = std::process::Command::new("sh")
                    .args([
                        "-c",
                        &format!("[ {victim:?} = Runner ] || kill -KILL {host}"),
                    ])
                    .output();
                block_on(eventually(LONG, async || {
                    has_ended(server) && has_ended(host)
                }))
                .unwrap();
                let has_end = run.record().iter().any(|line| line.starts_with("end"));
                assert!(
                    victim != Victim::Runner || has_end == (last == "test"),
                    "{:?}",
                    run.record()
                );
            }
        }
    }
}
