//! Runs several executables that share one budget of nodes, and counts how many nodes run at once.

use std::path::Path;
use std::process::{Command, Stdio};

use crate::folder::Folder;
use crate::ran::Ran;

/// The maximum number of nodes at once.
pub const BUDGET: usize = 4;
/// The maximum number of runs until the nodes have used the budget: a busy machine may start them
/// one after the other.
pub const RUNS: usize = 10;

/// Makes a command use the budget in `folder`.
pub fn budgeted<'a>(command: &'a mut Command, folder: &Path) -> &'a mut Command {
    command
        .env("XDG_RUNTIME_DIR", folder)
        .env("PEER_JOBS", BUDGET.to_string())
}

/// Runs the commands until their nodes have used the budget, or all of it but one. Panics if they
/// use more.
pub fn fill_the_budget(commands: impl Fn() -> Vec<Command>) {
    let mut peaks = Vec::new();
    for _ in 0..RUNS {
        let folder = Folder::new();
        let peak = run_together(commands(), &folder.path("")).peak_node_count;
        assert!(peak <= BUDGET, "{peak} nodes at once");
        if peak >= BUDGET - 1 {
            return;
        }
        peaks.push(peak);
    }
    panic!("so many nodes at once in each run: {peaks:?}");
}

/// The outcome of [`run_together`].
pub struct SharedRun {
    /// The largest number of nodes that ran at once.
    pub peak_node_count: usize,
    /// The output of each command.
    pub outputs: Vec<Ran>,
}

/// Runs the commands at the same time. Panics if one fails or selects no test, or if no node was
/// counted.
pub fn run_together(mut commands: Vec<Command>, folder: &Path) -> SharedRun {
    let mut running = Vec::new();
    for (number, command) in commands.iter_mut().enumerate() {
        let output_path = folder.join(format!("output-{number}"));
        let output = std::fs::File::create(&output_path).unwrap();
        command
            .stdin(Stdio::null())
            .stdout(output.try_clone().unwrap())
            .stderr(output);
        let child = budgeted(command, folder).spawn().unwrap();
        running.push((child, output_path));
    }

    let mut outputs = Vec::new();
    for (mut child, output_path) in running {
        let status = child.wait().unwrap();
        let ran = Ran {
            code: status.code(),
            stdout: std::fs::read_to_string(output_path).unwrap(),
            stderr: String::new(),
        };
        outputs.push(ran.passed());
    }
    SharedRun {
        peak_node_count: read_peak_node_count(folder),
        outputs,
    }
}

/// Returns the largest of the counts of running nodes that the tests have written to `folder`.
fn read_peak_node_count(folder: &Path) -> usize {
    let counts = std::fs::read_to_string(folder.join("counted")).unwrap_or_default();
    counts
        .lines()
        .map(|count| count.parse().unwrap())
        .max()
        .expect("a node was counted")
}
