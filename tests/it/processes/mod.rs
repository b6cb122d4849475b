//! What `peer` does to a process: tracing, debuggers and other tools.

mod gdb;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod tracing;
mod valgrind_and_strace;

/// The number of the line that ends with `marker`, in a file below `tests/fixtures`.
fn marked_line(file: &str, marker: &str) -> usize {
    let source = support::dumps::text(support::root().join("tests/fixtures").join(file));
    let index = source.lines().position(|line| line.ends_with(marker));
    index.unwrap_or_else(|| panic!("{file} lacks `{marker}`")) + 1
}
