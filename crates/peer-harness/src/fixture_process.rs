//! A *fixture process* is a process of a test executable that runs one shared function, or the
//! hooks of one group, and owns their peers.
//!
//! No test process lasts for the whole run, so the first one that needs the servers starts its
//! executable again as the fixture process. That happens under every runner, so that a suite
//! behaves the same under all of them. The fixture process watches the runner's process, and has
//! its own keeper.
//!
//! The two kinds of fixture processes differ in their end: an end hook needs a test that reports
//! its failure, while the servers of a function stop after the run, without a verdict.
//!
//! A fixture process serves one run, which lasts as long as the process that leads it: nextest,
//! `cargo test`, or one test executable. `RunIdentity::whole_invocation` is the run that covers all
//! executables of one command.

mod evidence;
mod function;
mod group;
mod group_clients;
mod live_output;

use std::ffi::{OsStr, OsString};
use std::io;

use peer_base::util::timeouts::UNLIMITED;
use peer_node::diag::failure;
use peer_node::diag::panic::{self, PanicOutput};
use peer_runtime::facade::os::local_connection::LocalListener;
use peer_runtime::facade::os::{self, ProcessHandle};
use peer_runtime::facade::scope;
use peer_runtime::facade::test_run::RunIdentity;

use super::declare::{Hook, SharedFunction};
use super::run::shared::{used_servers, wire};
use super::{exit_handler, report};
use crate::context::runner;
use crate::context::settings::RunSettings;

/// Never returns if the arguments make this process a fixture process. Runs before `main`.
pub(crate) fn serve_if_asked(start: &os::BeforeMain, args: &[OsString]) {
    let [_, flag, subject, run_pid, run_id, whole_pid, whole_id, ..] = args else {
        return;
    };
    if flag != wire::FIXTURE_PROCESS_FLAG {
        return;
    }
    let Some(run) = parse_run_identity(run_pid, run_id) else {
        return;
    };
    let Some(whole_invocation) = parse_run_identity(whole_pid, whole_id) else {
        return;
    };

    // This process never reaches `main`, so it does the rest of its start-up itself.
    os::close_inherited(start);
    start.run_later_constructors();
    os::ignore_sigpipe();

    runner::become_fixture_process();
    RunIdentity::inherit(run, whole_invocation);
    #[cfg(feature = "harness")]
    if let [.., runner_pid, directory_name] = args
        && let Some(run) = parse_run_identity(runner_pid, directory_name)
    {
        crate::bundle::run_directory::join_run(run.leader_pid, run.id);
    }
    if args.iter().any(|arg| arg == wire::LIVE_OUTPUT_FLAG) {
        live_output::enable();
    }
    panic::record_panics(PanicOutput::Capture(scope::capture_panic));
    // When code fails, first catch up with the output and the exits of its peers.
    failure::set_observer(used_servers::settle_test);
    exit_handler::install_for_tests();

    let subject = subject.to_string_lossy();
    let status = match serve(&subject) {
        Ok(()) => 0,
        Err(error) => {
            report::print_problems(&[format!("`{subject}`: {error}")]);
            1
        }
    };
    #[expect(clippy::disallowed_methods, reason = "`main` would run the tests")]
    std::process::exit(status);
}

fn parse_run_identity(leader_pid: &OsStr, id: &OsStr) -> Option<RunIdentity> {
    Some(RunIdentity {
        leader_pid: leader_pid.to_str()?.parse().ok()?,
        id: id.to_str()?.into(),
    })
}

/// Serves the hook with the path `subject`, or the function with that id.
fn serve(subject: &str) -> io::Result<()> {
    // The children of the user's code must not inherit the listener.
    let listener = LocalListener::take_from_starter()?;

    let run_leader = ProcessHandle::open(RunIdentity::current().leader_pid)?;
    let wait_for_run = move || wait_for_exit(&run_leader);
    // If a variable is invalid, use the defaults silently, because each test process reports it.
    let settings = RunSettings::default().or_environment().unwrap_or_default();
    let timetrap_factor = settings.timetrap_factor.unwrap_or(1.0);

    if let Some(init) = Hook::find(subject) {
        group::serve(init, timetrap_factor, listener, wait_for_run)
    } else if let Some(function) = SharedFunction::find(subject) {
        function::serve(function, timetrap_factor, listener, wait_for_run)
    } else {
        Err(io::Error::other(
            "this executable has no such hook or function",
        ))
    }
}

/// Blocks until `process` has exited, or cannot be watched any longer.
fn wait_for_exit(process: &ProcessHandle) {
    while let Ok(has_ended) = process.wait_for_exit(UNLIMITED) {
        if has_ended {
            return;
        }
    }
}
