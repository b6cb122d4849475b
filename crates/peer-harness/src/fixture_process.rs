//! The *host* of shared servers: a process of a test executable that runs one shared function, or
//! the hooks of one group, and owns their peers.
//!
//! No test process lasts for the whole run, so the first one that needs the servers starts its
//! executable again as the host. That happens under every runner, so that a suite behaves the same
//! under all of them. The host watches the runner's process, and has its own keeper. The two kinds
//! of hosts differ in their end: an end hook needs a test that reports its failure, while the
//! servers of a function stop after the run, without a verdict.

mod evidence;
mod function;
mod group;

use std::ffi::OsString;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::net::UnixListener;

use peer_base::util::timeouts::UNLIMITED;
use peer_node::diag::failure;
use peer_node::diag::panic::{self, PanicOutput};
use peer_runtime::os::{self, ProcessHandle};
use peer_runtime::process::run_identity::RunIdentity;
use peer_runtime::scope;

use super::declare::{Hook, SharedFunction};
use super::run::shared::{used_fixtures, wire};
use super::{exit_handler, report};
use crate::context::settings::RunSettings;

/// Never returns if the arguments make this process a host. Runs before `main`.
pub(crate) fn serve_if_asked(start: &os::BeforeMain, args: &[OsString]) {
    let [_, flag, subject, own_pid, own_id, pid, id] = args else {
        return;
    };
    let run = |pid: &OsString, id: &OsString| {
        Some(RunIdentity {
            leader_pid: pid.to_str()?.parse().ok()?,
            id: id.to_str()?.into(),
        })
    };
    let (true, Some(own), Some(whole)) = (
        flag == wire::FIXTURE_PROCESS_FLAG,
        run(own_pid, own_id),
        run(pid, id),
    ) else {
        return;
    };
    os::close_inherited(start);
    start.run_later_constructors();
    os::ignore_sigpipe();
    RunIdentity::inherit(own, whole);
    panic::record_panics(PanicOutput::Capture(scope::capture_panic::<false>));
    failure::set_observer(used_fixtures::settle_test);
    exit_handler::install_for_tests();
    let subject = subject.to_string_lossy();
    let served = serve(&subject)
        .inspect_err(|error| report::print_problems(&[format!("`{subject}`: {error}")]));
    #[expect(clippy::disallowed_methods, reason = "`main` would run the tests")]
    std::process::exit(served.is_err().into());
}

fn serve(subject: &str) -> io::Result<()> {
    let listener = UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?);
    // The children of the user's code must not inherit the socket.
    rustix::stdio::dup2_stdin(std::fs::File::open("/dev/null")?)?;
    let run = ProcessHandle::open(RunIdentity::current().leader_pid)?;
    let wait_for_run = move || {
        while ProcessHandle::poll(&[&run], Vec::new(), UNLIMITED).is_ok_and(|ended| !ended[0]) {}
    };
    let factor = RunSettings::default()
        .or_environment()
        .ok()
        .and_then(|settings| settings.timetrap_factor)
        .unwrap_or(1.0);
    match (Hook::find(subject), SharedFunction::find(subject)) {
        (Some(init), _) => group::serve(init, factor, listener, wait_for_run),
        (_, Some(function)) => function::serve(function, factor, listener, wait_for_run),
        (None, None) => Err(io::Error::other(
            "this executable has no such hook or function",
        )),
    }
}
