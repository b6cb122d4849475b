//! Each crash leaves its crash dump, and with `PEER_DUMP_CORES=1` a core file that opens anywhere.

use std::collections::HashSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use peer::peer_test;
use serde_json::Value;
use support::dumps::{below, bundles, dumping, text};
use support::installed::installed;
use support::{Folder, Harness, Ran, command, fixtures, needs, root, run, says, under_main};

use crate::harness::assertions::assert_lacks;

const BUGS: [&str; 4] = ["abort", "segfault", "double_free", "overflow"];
const NO_FILES: [PathBuf; 0] = [];

/// A run of one subject, which has a working directory of its own.
struct Run {
    folder: Folder,
    command: Command,
}

/// The bundle of a failed run.
struct Bundle {
    path: PathBuf,
    summary: Value,
    ran: Ran,
    folder: Folder,
}

impl Run {
    fn new(subject: &str, bug: &str) -> Self {
        let folder = Folder::new();
        fs::create_dir(folder.path("work")).unwrap();
        let mut command = dumping(under_main!(subject), &folder);
        command
            .current_dir(folder.path("work"))
            .env("PEER_DUMP_CORES", "1")
            .env("BUG", bug)
            .env("SERVER", fixtures::executable("buggy"));
        Self { folder, command }
    }

    fn with(mut self, name: &str, value: &str) -> Self {
        self.command.env(name, value);
        self
    }

    fn failed(mut self) -> Bundle {
        let ran = run(&mut self.command).failed();
        let [(path, summary)] = bundles(&self.folder);
        Bundle {
            path,
            summary,
            ran,
            folder: self.folder,
        }
    }
}

impl Bundle {
    fn list(&self, field: &str) -> &[Value] {
        self.summary[field].as_array().unwrap()
    }

    fn dump(&self, index: usize) -> String {
        let name = self.list("crashes")[index]["dump"].as_str().unwrap();
        text(self.path.join(name))
    }

    /// Copies the bundle as an archive without links and modes would, and removes the run.
    fn move_away(&mut self) {
        let copy = self.folder.path("downloaded bundle");
        for file in below(&self.path) {
            let to = copy.join(file.strip_prefix(&self.path).unwrap());
            fs::create_dir_all(to.parent().unwrap()).unwrap();
            fs::write(to, fs::read(file).unwrap()).unwrap();
        }
        fs::remove_dir_all(self.folder.path("dumps")).unwrap();
        self.path = copy;
    }

    /// Runs the command that the report gives for the first core file, and then `commands`.
    fn debug(&self, commands: &str) -> String {
        let Some(open) = self.list("cores")[0]["command"].as_str() else {
            panic!("{:#}", self.summary["cores"]);
        };
        self.ran.says(&[open]);

        let script = format!("{open} -nx -batch {commands}");
        let mut gdb = command("sh");
        gdb.args(["-c", &script]).current_dir(&self.path);
        run(gdb.env("DEBUGINFOD_URLS", "")).text()
    }

    /// Asserts that the first crash has its stack, that gdb selects the frame of `function`, and that
    /// it knows the other threads. Returns all that gdb has printed.
    #[track_caller]
    fn assert_shows(&self, function: &str) -> String {
        says(self.dump(0), &[&format!("bugs::{function}\n"), "bugs.rs:"]);

        let shown = self.debug(
            "-ex 'echo selected:' -ex frame -ex 'info args' -ex 'thread apply all bt 20' \
             -ex 'info sharedlibrary'",
        );
        let (_, after_mark) = shown.split_once("selected:").unwrap();
        let selected = after_mark.lines().next().unwrap();
        assert!(selected.contains(&format!("{function} (")), "{shown}");
        says(&shown, &["stand_by (", "cores/1/lib/libc.so.6"]);
        shown
    }

    fn leftovers(&self) -> Vec<PathBuf> {
        below(&self.folder.path("work"))
    }
}

/// Compiles the program `buggy` with the debug information for its variables.
fn compile_server(folder: &Folder) -> PathBuf {
    let server = folder.path("server");
    let mut rustc = command("rustc");
    rustc.args([
        "-g",
        "--edition=2024",
        "tests/fixtures/programs/buggy.rs",
        "-o",
    ]);
    run(rustc.arg(&server).current_dir(root())).passed();
    server
}

/// Crashes a server behind `prefix` with each bug, and opens the core files after the server and the
/// runs are gone.
fn assert_cores_open_elsewhere(prefix: &str) {
    installed("gdb", "gdb");
    let folder = Folder::new();
    let server = compile_server(&folder);
    let command_line = format!("{prefix}{}", server.display());
    let crash = |bug| {
        Run::new("in_a_server", bug)
            .with("SERVER", &command_line)
            .failed()
    };
    let bundles = BUGS.map(crash);
    fs::remove_file(server).unwrap();

    for (bug, mut bundle) in BUGS.into_iter().zip(bundles) {
        bundle.move_away();
        says(bundle.assert_shows(bug), &["order = 4711"]);
        assert_eq!(bundle.leftovers(), NO_FILES);
    }
}

#[peer_test]
fn the_core_of_a_traced_server_opens_elsewhere() {
    assert_cores_open_elsewhere("");
}

#[peer_test]
fn the_core_of_a_server_behind_a_prefix_opens_elsewhere() {
    needs::kernel_core_files();
    assert_cores_open_elsewhere("prlimit --nofile=77 ");
}

#[peer_test]
fn a_server_behind_a_prefix_that_forks_has_a_core() {
    installed("gdb", "gdb");
    needs::kernel_core_files();
    let command_line = format!("timeout 60 {}", fixtures::executable("buggy").display());
    let run = Run::new("in_a_server", "segfault").with("SERVER", &command_line);
    run.failed().assert_shows("segfault");
}

#[peer_test]
fn the_core_of_a_node_begins_at_the_bug() {
    installed("gdb", "gdb");
    for bug in BUGS {
        let bundle = Run::new("in_a_node", bug).failed();
        bundle.assert_shows(bug);
        assert_eq!(bundle.leftovers(), NO_FILES);
    }
}

#[peer_test]
fn a_node_needs_no_ptrace_for_its_core() {
    installed("gdb", "gdb");
    let bundle = Run::new("in_a_node_that_cannot_be_traced", "segfault").failed();
    says(bundle.debug("-ex frame"), &["segfault (", "bugs.rs:"]);
}

#[peer_test]
fn a_crash_handler_of_the_server_does_not_hide_the_fault() {
    installed("gdb", "gdb");
    let exiting = Run::new("in_a_server", "exiting_handler").failed();
    exiting.assert_shows("segfault");

    let stuck = Run::new("in_a_handler_that_does_not_end", "stuck_handler").failed();
    stuck.assert_shows("segfault");
}

#[peer_test]
fn a_crash_has_its_evidence_whenever_it_happens() {
    for subject in [
        "in_a_boot",
        "in_a_stop",
        "in_the_final_stop",
        "under_the_nemesis",
        "group::in_its_node",
        "in_a_shared_server",
        "in_the_boot_of_a_shared_server",
    ] {
        let bundle = Run::new(subject, "abort").failed();
        let [crash] = bundle.list("crashes") else {
            panic!("{subject}: {}", bundle.ran.text());
        };
        says(bundle.dump(0), &["SIGABRT", "bugs::abort\n"]);
        assert_eq!(crash["core"], "cores/1/core", "{subject}");
        assert!(bundle.path.join("../../.cores").is_dir(), "{subject}");
        let page = text(bundle.path.join("index.html"));
        says(page, &[r#"href="cores/1/core""#, r#"href="crash_dump.1."#]);
        for file in ["core", "executable", "lib/libc.so.6", "open.gdb"] {
            assert!(
                bundle.path.join("cores/1").join(file).is_file(),
                "{subject}"
            );
        }
    }
}

#[peer_test]
fn a_server_that_keeps_crashing_has_its_first_and_its_last_crashes() {
    let bundle = Run::new("before_restarts", "segfault").failed();
    let crashes = bundle.list("crashes");
    let numbers: Vec<_> = crashes.iter().map(|crash| &crash["number"]).collect();
    assert_eq!(numbers, [1, 2, 6, 7]);

    let mut executables = HashSet::new();
    for (index, crash) in crashes.iter().enumerate() {
        let dump = bundle.dump(index);
        let request = format!("got request {}", crash["number"]);
        says(&dump, &[&request, "bugs::segfault\n"]);
        assert_eq!(dump.matches("got request").count(), 1, "{dump}");

        let core = bundle.path.join(crash["core"].as_str().unwrap());
        assert_core_is_of(&core, &dump);
        executables.insert(core.with_file_name("executable").metadata().unwrap().ino());
    }
    assert_eq!(executables.len(), 1, "equal files are stored once");
}

#[track_caller]
fn assert_core_is_of(core: &Path, dump: &str) {
    let contents = peer_inspect::CoreContents::from_bytes(&fs::read(core).unwrap()).unwrap();
    says(dump, &[&format!("(os pid {})", contents.pid)]);
}

#[peer_test]
fn without_the_variable_a_crash_has_its_dump_and_no_core() {
    let run = Run::new("before_restarts", "segfault").with("PEER_DUMP_CORES", "0");
    let bundle = run.failed();
    says(bundle.dump(0), &["got request 1", "bugs::segfault\n"]);
    assert!(!bundle.path.join("cores").exists());
    assert!(!bundle.path.join("../../.cores").exists());
}

/// Runs tests at once in one working directory, and returns how many have a core file. Each such
/// file must be that of its own test.
fn count_cores_of_simultaneous_crashes(command_line: &str) -> usize {
    let shared = Folder::new();
    fs::create_dir(shared.path("work")).unwrap();
    let crash = || {
        let mut run = Run::new("in_a_server", "abort").with("SERVER", command_line);
        run.command.current_dir(shared.path("work"));
        run.failed()
    };
    let bundles = std::thread::scope(|scope| {
        let runs = [(); 8].map(|()| scope.spawn(crash));
        runs.map(|run| run.join().unwrap())
    });

    let mut count = 0;
    for bundle in bundles {
        let core = &bundle.list("cores")[0];
        if let Some(path) = core["path"].as_str() {
            assert_core_is_of(&bundle.path.join(path), &bundle.dump(0));
            count += 1;
        } else {
            bundle.ran.says(&[core["note"].as_str().unwrap()]);
        }
    }
    count
}

#[peer_test]
fn simultaneous_crashes_of_traced_servers_all_have_their_own_cores() {
    let server = fixtures::executable("buggy").display().to_string();
    assert_eq!(count_cores_of_simultaneous_crashes(&server), 8);
}

#[peer_test]
fn no_test_gets_the_core_that_the_kernel_has_written_for_another() {
    needs::kernel_core_files();
    let command_line = format!("env {}", fixtures::executable("buggy").display());
    assert!(count_cores_of_simultaneous_crashes(&command_line) > 0);
}

#[peer_test]
fn a_core_beyond_the_limit_is_left_out_with_a_line() {
    // The first limit is below the size of the core, and the second below that of the executable.
    for limit in ["8KiB", "1MiB"] {
        let run = Run::new("in_a_server", "abort").with("PEER_DUMP_CORES_LIMIT", limit);
        let bundle = run.failed();

        let note = bundle.list("cores")[0]["note"].as_str().unwrap();
        says(note, &["PEER_DUMP_CORES_LIMIT"]);
        bundle.ran.says(&[note]);
        assert!(!bundle.path.join("cores").exists());
        says(bundle.dump(0), &["bugs::abort\n"]);
    }
}

#[peer_test]
fn an_invalid_limit_is_refused() {
    let mut run_of_test = Run::new("in_a_node", "abort").with("PEER_DUMP_CORES_LIMIT", "16");
    let ran = run(&mut run_of_test.command);
    ran.says(&["PEER_DUMP_CORES_LIMIT is `16`"]);
    assert_lacks(&ran.text(), "SIGABRT");
}

#[peer_test]
fn a_passing_test_leaves_no_core() {
    needs::kernel_core_files();
    let command_line = format!("env {}", fixtures::executable("buggy").display());
    let mut passing = Run::new("that_the_test_expects", "abort").with("SERVER", &command_line);
    run(&mut passing.command).passed();

    assert!(!passing.folder.path("dumps").exists());
    assert_eq!(below(&passing.folder.path("work")), NO_FILES);
}

#[peer_test]
fn results_of_tools_and_requested_stops_are_no_crashes() {
    let bundle = Run::new("among_ends_that_are_no_crashes", "abort").failed();
    assert_eq!(
        bundle.list("crashes").len(),
        1,
        "{:#}",
        bundle.summary["crashes"]
    );
    says(bundle.dump(0), &["bugs::abort\n"]);
    assert_eq!(bundle.leftovers(), NO_FILES);
}

#[peer_test]
fn a_limit_on_the_length_of_files_leaves_the_core_out() {
    let mut limited = Run::new("in_a_server", "abort");
    let mut prlimit = dumping(command("prlimit"), &limited.folder);
    let subject = support::test_name(module_path!(), "in_a_server");
    prlimit
        .arg("--fsize=150000")
        .arg(Harness::Main.executable())
        .args(Harness::Main.arguments(&subject))
        .current_dir(limited.folder.path("work"))
        .env("PEER_DUMP_CORES", "1")
        .env("BUG", "abort")
        .env("SERVER", fixtures::executable("buggy"));
    limited.command = prlimit;

    let bundle = limited.failed();
    says(&bundle.list("cores")[0]["note"], &["ulimit -f"]);
}
