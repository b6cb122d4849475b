//! Lists the processes and the System V objects of this machine, with the system's own tools.

use std::collections::BTreeSet;
use std::process::Command;

/// A part of the command line of each process that the target `servers` starts.
const PROGRAMS: [&str; 6] = ["postgres", "initdb", "psql", "redis", "shop", "servers-"];

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Entry {
    Process { pid: String, program: &'static str },
    Segment { id: String },
    Semaphores { id: String },
}

pub fn take() -> BTreeSet<Entry> {
    let mut all = BTreeSet::new();
    for line in output("ps", &["-A", "-ww", "-o", "pid,state,args"]).lines() {
        let words = Vec::from_iter(line.split_whitespace());
        if let [pid, state, ..] = words[..]
            && !state.starts_with('Z')
            && let Some(program) = PROGRAMS.into_iter().find(|name| line.contains(name))
        {
            let pid = pid.to_owned();
            all.insert(Entry::Process { pid, program });
        }
    }
    all.extend(ids("-m").into_iter().map(|id| Entry::Segment { id }));
    all.extend(ids("-s").into_iter().map(|id| Entry::Semaphores { id }));
    all
}

/// On Linux and on macOS, a row has a hexadecimal key, and its second column is the id.
fn ids(kind: &str) -> Vec<String> {
    output("ipcs", &[kind])
        .lines()
        .filter(|line| line.contains("0x"))
        .map(|line| line.split_whitespace().nth(1).unwrap().to_owned())
        .collect()
}

fn output(program: &str, args: &[&str]) -> String {
    let output = Command::new(program).args(args).output().expect(program);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}
