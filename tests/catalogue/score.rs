//! Runs each way, and judges how its report begins.

use std::sync::Mutex;

use crate::blame::{Blame, Culprit, beginning};
use crate::innocent::INNOCENT;
use support::{Folder, command, run};

/// Whom the report must blame, and what it must say in the same block.
struct Way {
    name: &'static str,
    /// The number of the node that failed first, or 0 for the test itself.
    node: u8,
    cause: &'static str,
    /// Whether a line of the source is marked with the name of the way.
    has_line: bool,
}

const fn way(name: &'static str, node: u8, cause: &'static str) -> Way {
    Way { name, node, cause, has_line: true }
}

impl Way {
    /// A way without a line to blame.
    const fn without_line(self) -> Self {
        Self { has_line: false, ..self }
    }
}

const WAYS: &[Way] = &[
    way("panics::assertion_in_origin", 0, "a node is missing"),
    way("panics::error_by_question_mark", 0, "invalid digit"),
    way("panics::error_from_remote", 2, "No such file"),
    way("panics::panic_in_sync_fn", 2, "the log has a gap"),
    way("panics::panic_in_async_fn", 2, "the log has a gap"),
    way("panics::panic_in_cast", 2, "the disk is full"),
    way("panics::panic_in_detached_task", 2, "the disk is full"),
    way("panics::panic_in_thread", 2, "the disk is full"),
    way("panics::panic_in_drop", 2, "the snapshot is still in use"),
    way("panics::panic_while_panicking", 2, "the log has a gap"),
    way("crashes::abort", 2, "SIGABRT"),
    way("crashes::sigsegv", 2, "SIGSEGV"),
    way("crashes::sigsegv_in_thread", 2, "SIGSEGV"),
    way("crashes::sigill", 2, "SIGILL"),
    way("crashes::stack_overflow_in_fn", 2, "overflowed its stack"),
    way("crashes::stack_overflow_in_thread", 2, "overflowed its stack"),
    way("crashes::allocation_failure", 2, "memory allocation of"),
    way("crashes::exit_3", 2, "exit status 3: the license has expired"),
    way("crashes::exit_unseen", 2, "exit status 3: the license has expired"),
    way("crashes::main_returns", 1, "exit status 0").without_line(),
    way("outside::killed_from_outside", 2, "SIGKILL").without_line(),
    way("outside::sigterm_from_outside", 2, "SIGTERM").without_line(),
    way("outside::stopped_from_outside", 2, "SIGSTOP").without_line(),
    way("outside::ulimit_v", 2, "memory allocation of"),
    way("outside::program_dies", 1, "exit status 1: Bad file format").without_line(),
    way("outside::name_clash", 0, "another node has this name"),
    way("boots::boot_exit_in_main", 1, "exit status 78: cannot read mydb.toml").without_line(),
    way("boots::boot_panic_before_enter", 1, "panicked at <anon>:1:13: cannot read mydb.toml").without_line(),
    way("boots::boot_abort", 1, "SIGABRT").without_line(),
    way("boots::boot_missing_library", 1, "libgone.so").without_line(),
    way("boots::boot_missing_executable", 1, "/nowhere/mydb").without_line(),
    way("boots::boot_never_enters", 1, "did not start within 500ms").without_line(),
    way("boots::boot_wrong_protocol", 1, "welcome to mydb").without_line(),
    way("hangs::deadlock", 2, "deadlock"),
    way("hangs::deadlock_elsewhere", 2, "deadlock"),
    way("hangs::deadlock_async", 2, "transfer_later"),
    way("hangs::blocked_runtime", 2, "block_the_runtime"),
    way("hangs::lost_wakeup", 2, "await_a_row"),
    way("hangs::spinning", 2, "compact"),
    way("hangs::full_pipe", 2, "export"),
    way("hangs::barrier_never_reached", 2, "load_and_meet"),
    way("hangs::test_awaits_for_ever", 0, "timed out after 1s"),
    way("hangs::test_blocks_its_thread", 0, "timed out after 1s"),
    way("hangs::timetrap_in_call", 2, "write_a_snapshot"),
    way("refused::deadlock", 2, "deadlock"),
    way("refused::sigsegv", 2, "SIGSEGV"),
    way("refused::exit_3", 2, "exit status 3: the license has expired"),
    way("everyday::poisoned_lock", 2, "there is nothing to repair"),
    way("everyday::closed_channel", 2, "the log has a writer"),
    way("everyday::lost_permit", 2, "take_a_turn"),
    way("everyday::child_that_hangs", 2, "take_a_backup"),
    way("everyday::full_disk", 2, "No space left on device"),
    way("everyday::no_descriptors", 2, "Too many open files"),
    way("everyday::server_that_accepts_nobody", 2, "ask_the_leader"),
    way("everyday::exit_in_a_destructor", 2, "exit status 7: the session is still open"),
    way("everyday::nodes_that_wait_for_each_other", 2, "vote"),
    way("everyday::lock_taken_twice", 2, "reload"),
    way("everyday::panic_in_a_branch", 2, "term 4 is in the log"),
    way("everyday::slow_function", 2, "sum_up"),
    way("several::cascade_of_panic", 2, "term 3 is older"),
    way("several::cascade_of_abort", 2, "SIGABRT"),
    way("several::panic_in_rank", 2, "no quorum"),
];

/// The place that is marked with the name of a way.
fn marked(way: &str) -> String {
    let (_, name) = way.split_once("::").unwrap();
    let is_mark = |line: &str| {
        line.split_once("// <- ").is_some_and(|(_, names)| names.split_whitespace().any(|marked| marked == name))
    };
    let place = std::fs::read_dir("tests/catalogue").unwrap().find_map(|file| {
        let path = file.unwrap().path();
        let line = std::fs::read_to_string(&path).unwrap().lines().position(is_mark)?;
        Some(format!("{}:{}:", path.display(), line + 1))
    });
    place.unwrap_or_else(|| panic!("no line is marked with {name}"))
}

/// Runs a test that fails, and returns what it printed.
fn fail(name: &str) -> String {
    // With a budget of its own, it does not wait for the slots of other runs.
    let (folder, mut command) = (Folder::new(), command(std::env::current_exe().unwrap()));
    command.args(["--ignored", "--exact", name]).env_remove("RUST_BACKTRACE").env("XDG_RUNTIME_DIR", folder.path(""));
    run(&mut command).failed().text()
}

/// Lists what is wrong with the report of a way.
fn judge(way: &Way, output: &str) -> Vec<String> {
    let culprit = if way.node == 0 { Culprit::Test } else { Culprit::Node(way.node) };
    let line = way.has_line.then(|| marked(way.name));
    let parts: Vec<&str> = std::iter::once(way.cause).chain(line.as_deref()).collect();
    Blame::of(output).misses(culprit, &parts)
}

/// Judges all ways, four at a time. `judge` returns what is wrong, if anything.
fn judge_all<T: Sync>(ways: &[T], judge: impl Fn(&T) -> Option<String> + Sync) {
    let (next, wrong) = (Mutex::new(ways.iter()), Mutex::new(String::new()));
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while let Some(way) = { next.lock().unwrap().next() } {
                    let judged = judge(way);
                    wrong.lock().unwrap().extend(judged);
                }
            });
        }
    });
    let wrong = wrong.into_inner().unwrap();
    assert!(wrong.is_empty(), "judged otherwise than expected:\n{wrong}");
}

#[test]
fn reports_begin_with_the_cause() {
    judge_all(WAYS, |way| {
        let text = fail(way.name);
        let misses = judge(way, &text);
        (!misses.is_empty()).then(|| format!("{}: {misses:?} in:\n{}\n", way.name, beginning(&text)))
    });
}

#[test]
fn a_failed_start_heads_the_report_if_the_failure_quotes_it() {
    let ways = [
        ("boots::start_behind_expect", "exit status 78", false),
        ("boots::spawn_behind_unwrap", "/nowhere/mydb", false),
        ("boots::restart_behind_text", "exit status 78", false),
        ("boots::expected_failure_of_a_start", "a row is missing", true),
    ];
    judge_all(&ways, |(name, cause, is_unknown)| {
        let text = fail(name);
        let is_right = Blame::of(&text).block.contains(cause) && text.contains("the cause is unknown") == *is_unknown;
        (!is_right).then(|| format!("{name}:\n{text}\n"))
    });
}

#[test]
fn no_report_accuses_an_innocent_node() {
    const NODE: &str = "catalogue-innocent-";
    let names = INNOCENT.iter().flat_map(|way| ["assertion", "time_out"].map(|end| format!("innocent::{way}::{end}")));
    judge_all(&names.collect::<Vec<_>>(), |name| {
        let text = fail(name);
        let mut misses = Blame::of(&text).misses(Culprit::Test, &["a row is missing"]);
        // The errors that a node has logged are facts, and so are its state and what the test has done to it.
        let facts = beginning(&text).split_once("the cause is unknown; facts about the nodes:\n").map(|it| it.1);
        let facts: Vec<_> = facts.unwrap_or_default().lines().take_while(|line| line.starts_with("  ")).collect();
        let mut said = beginning(&text).lines().filter(|line| !facts.contains(line));
        let has = |start: &str| facts.iter().any(|line| line.starts_with(start));
        let is = |ways: &[&str]| ways.iter().any(|way| name.contains(way));
        let expected = [
            ("  `nodes[1]` logged ", is(&["logs_errors"])),
            ("  `nodes[1]` is down: ", is(&["halts", "is_killed", "is_stopped", "is_signalled"])),
            ("  the test's last faults: `nodes[1]` ", is(&["::is_"])),
        ];
        let is_known = |line: &&str| expected.iter().any(|(start, _)| line.starts_with(start));
        if expected.iter().any(|(start, holds)| has(start) != *holds) || !facts.iter().all(is_known) {
            misses.push("has other facts than expected".to_owned());
        }
        if said.any(|line| line.contains(&format!("`{NODE}")) || line.contains("`nodes[")) {
            misses.push("names a node, at least as a candidate".to_owned());
        }
        if !text.lines().any(|line| line.trim_start_matches("nodes[0] ").starts_with(NODE)) {
            misses.push(format!("lists no node whose name begins with `{NODE}`"));
        }
        (!misses.is_empty()).then(|| format!("{name}: {misses:?} in:\n{text}\n"))
    });
}
