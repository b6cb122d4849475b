//! Starts suites whose tests hang, under any runner, interrupts them, and reads their output to the
//! end.
//!
//! An interrupt goes to all processes of a run at once, as Ctrl-C on a terminal does.

use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};

use crate::dumps::location_in;
use crate::process::{DEADLINE, Folder, Ran, ended, signal, within};
use crate::suite::{cargo, executable};

/// The longest wait for cargo, which itself waits while another build locks the target directory.
const BUILD_LIMIT: Duration = Duration::from_secs(60 * 60);

/// A run of a suite whose tests hang. All its processes have `mark` in their environment.
pub struct Run {
    child: Child,
    /// A line for each test that has started and hangs.
    begun: Receiver<String>,
    /// The printed lines; `true` stands for standard error.
    printed: Receiver<(bool, String)>,
    ran: Ran,
    mark: String,
    _folder: Folder,
}

/// Starts a runner with these tests. Runs with the same folder as `slots` share a budget of one
/// node.
///
/// If cargo starts the runner, this returns after the build, so that no deadline includes it.
pub fn start(mut run: Command, tests: &[&str], slots: Option<&Path>) -> Run {
    let folder = Folder::new();
    let trace = folder.fifo("trace");
    let lines = std::fs::File::options()
        .read(true)
        .write(true)
        .open(&trace)
        .unwrap();
    let mark = peer::random_name("runner");
    run.args(tests)
        .env("RUST_BACKTRACE", "0")
        .env("MARK", &mark)
        .env("TRACE", &trace);
    run.process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    if let Some(folder) = slots {
        run.env("XDG_RUNTIME_DIR", folder).env("PEER_JOBS", "1");
    }
    let builds = run.get_args().any(|argument| argument == "--locked");
    let mut child = run.env("CARGO_TERM_QUIET", "false").spawn().unwrap();
    let (say, begun) = channel();
    read(lines, move |line| say.send(line).is_ok());
    let (say, printed) = channel();
    let say_error = say.clone();
    read(child.stdout.take().unwrap(), move |line| {
        say.send((false, line)).is_ok()
    });
    read(child.stderr.take().unwrap(), move |line| {
        say_error.send((true, line)).is_ok()
    });
    let ran = Ran {
        code: None,
        stdout: String::new(),
        stderr: String::new(),
    };
    let mut run = Run {
        child,
        begun,
        printed,
        ran,
        mark,
        _folder: folder,
    };
    while builds && !run.ran.stderr.contains("Finished") && run.hear_within(BUILD_LIMIT) {}
    run
}

/// Reads lines on a thread of its own and passes them to `say`, until the input ends or `say`
/// returns `false`.
pub fn read(from: impl Read + Send + 'static, say: impl FnMut(String) -> bool + Send + 'static) {
    thread::spawn(move || BufReader::new(from).lines().map_while(Result::ok).all(say));
}

pub fn stock(tests: &[&str]) -> Run {
    stock_with(None, tests)
}

pub fn own(tests: &[&str]) -> Run {
    own_with(None, tests)
}

pub fn stock_with(slots: Option<&Path>, tests: &[&str]) -> Run {
    below_cargo("suite_hanging_stock", tests, slots)
}

pub fn own_with(slots: Option<&Path>, tests: &[&str]) -> Run {
    below_cargo("suite_hanging", tests, slots)
}

fn below_cargo(suite: &str, tests: &[&str], slots: Option<&Path>) -> Run {
    // Builds all suites at once.
    executable(suite);
    start(
        cargo(&["test"], &[suite]),
        &[&["--"], tests].concat(),
        slots,
    )
}

impl Run {
    /// Waits until this many tests hang.
    pub fn hangs(&self, tests: usize) {
        for at in 0..tests {
            assert!(
                self.begun.recv_timeout(DEADLINE).is_ok(),
                "{at} of {tests} tests have begun"
            );
        }
    }

    /// Sends an interrupt, as Ctrl-C on a terminal does.
    pub fn interrupt(&self) {
        kill_process_group(Pid::from_child(&self.child), Signal::INT).unwrap();
    }

    /// Sends SIGTERM to the whole run, as `timeout` does.
    pub fn terminate(&self) {
        kill_process_group(Pid::from_child(&self.child), Signal::TERM).unwrap();
    }

    /// Asks the test executable below cargo where its nodes are.
    pub fn quit(&self) {
        let cargo = self.child.id();
        let below =
            std::fs::read_to_string(format!("/proc/{cargo}/task/{cargo}/children")).unwrap();
        below
            .split_whitespace()
            .for_each(|pid| signal("QUIT", pid.parse().unwrap()));
    }

    /// Waits until the run has printed `text`.
    pub fn says(&mut self, text: &str) {
        while !self.ran.text().contains(text) {
            assert!(
                self.hear(),
                "`{text}` was not printed:\n{}",
                self.ran.text()
            );
        }
    }

    /// Waits for the next line. Returns `false` if all processes that could print one have ended.
    pub fn hear(&mut self) -> bool {
        self.hear_within(DEADLINE)
    }

    fn hear_within(&mut self, limit: Duration) -> bool {
        let (is_error, line) = match self.printed.recv_timeout(limit) {
            Ok(printed) => printed,
            Err(RecvTimeoutError::Disconnected) => return false,
            Err(RecvTimeoutError::Timeout) => {
                panic!("the run has not finished:\n{}", self.ran.text())
            }
        };
        let of = if is_error {
            &mut self.ran.stderr
        } else {
            &mut self.ran.stdout
        };
        of.push_str(&line);
        of.push('\n');
        true
    }

    /// Waits until all processes of the run have ended. Returns everything that they printed.
    pub fn ended(mut self) -> Ran {
        while self.hear() {}
        let Self {
            mut child,
            mark,
            mut ran,
            ..
        } = self;
        ran.code = within("the end of the runner", move || child.wait())
            .unwrap()
            .code();
        within("the end of all processes of the run", move || {
            nothing_is_left(&mark)
        });
        ran
    }
}

/// Waits until no process has the mark in its environment.
pub fn nothing_is_left(mark: &str) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let entry = format!("MARK={mark}\0").into_bytes();
    let is_marked = |pid: &u32| {
        // The environment is unreadable if the process has ended or belongs to another user: it
        // does not count.
        let environment = std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        environment
            .windows(entry.len())
            .any(|window| window == entry)
    };
    loop {
        let all = std::fs::read_dir("/proc").unwrap().flatten();
        let left: Vec<u32> = all
            .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
            .filter(is_marked)
            .collect();
        if left.is_empty() {
            return;
        }
        for pid in left {
            runtime.block_on(ended(pid));
        }
    }
}

/// Whether `text` contains `part`, other than within a longer word or number: `0.3s` does not
/// mention `3s`.
pub fn mentions(text: &str, part: &str) -> bool {
    let is_of_word = |c: char| c.is_alphanumeric() || c == '_';
    text.match_indices(part).any(|(at, _)| {
        let begins_earlier =
            part.starts_with(is_of_word) && text[..at].ends_with(|c| is_of_word(c) || c == '.');
        let ends_later =
            part.ends_with(is_of_word) && text[at + part.len()..].starts_with(is_of_word);
        !begins_earlier && !ends_later
    })
}

/// The lines of `text` that mention all of `parts`, in any order.
pub fn lines_with<'a>(text: &'a str, parts: &[&str]) -> Vec<&'a str> {
    text.lines()
        .filter(|line| parts.iter().all(|part| mentions(line, part)))
        .collect()
}

/// Asserts that one line mentions all of `parts`. This finds a sentence by its data, whatever its
/// wording is.
#[track_caller]
pub fn has_line(text: &str, parts: &[&str]) {
    assert!(
        !lines_with(text, parts).is_empty(),
        "no line has {parts:?} in:\n{text}"
    );
}

/// How a report says that the harness has abandoned the blocked thread of a test. No field tells
/// that.
pub const ABANDONED_AFTER: &str = "1s and was abandoned";

/// Checks that the report says where each hanging test was, and that it has abandoned a thread.
pub fn says_where_they_were(ran: &Ran, suite: &str) {
    let text = ran.text();
    for test in ["awaits", "blocks"] {
        let line = location_in(
            "hanging/hanging.rs",
            &["mod with_a_limit", &format!("async fn {test}(")],
        );
        has_line(
            &text,
            &[
                &format!("hanging::with_a_limit::{test}"),
                &format!("{line}14"),
                "3s",
            ],
        );
    }
    has_line(&text, &[&format!("{suite}::hanging::never_answers")]);
    has_line(&text, &[ABANDONED_AFTER]);
}

/// Waits until this many tests hang, interrupts them, and waits for the end of the run.
pub fn interrupted(run: Run, tests: usize) -> Ran {
    run.hangs(tests);
    run.interrupt();
    run.ended()
}

/// Interrupts a run like `interrupted`, and again as soon as it has printed `effect`.
pub fn interrupted_twice(mut run: Run, tests: usize, effect: &str) -> Ran {
    run.hangs(tests);
    run.interrupt();
    run.says(effect);
    run.interrupt();
    run.ended()
}
