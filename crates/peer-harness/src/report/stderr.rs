//! Prints lines on standard error when no reporter runs. Libtest does not capture them.

use std::io::Write;

use peer_base::text::sanitize;

/// Prints `line` in a form that neither a terminal nor GitHub Actions can take for a command.
pub(super) fn print(line: &str) {
    let line = sanitize::escape_workflow_commands(&sanitize::text(line)).into_owned() + "\n";
    // Ignore write errors, because there is nowhere else to report them.
    let _ = std::io::stderr().write_all(line.as_bytes());
}

/// Prints error messages about the arguments, the environment or the plan.
pub(crate) fn print_problems(problems: &[String]) {
    for problem in problems {
        print(&format!("[peer] {problem}"));
    }
}
