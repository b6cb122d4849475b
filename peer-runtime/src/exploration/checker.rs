//! Runs the user's check on one crash state, and decides whether the recovery has failed.

use std::any::Any;
use std::cell::Cell;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::PathBuf;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::{Duration, Instant};

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread;
use peer_base::util::name::random_name;
use peer_base::util::timeouts::Deadline;
use peer_node::diag::error::{Error, ErrorKind};
use peer_node::diag::failure::Result;
use peer_node::diag::panic;

use super::finding::{Finding, error, io_error};
use super::original::Original;
use super::state::Site;
use crate::api::options::Crashes;
use crate::api::owner::{PeerEvent, PeerEvents};
use crate::api::unexpected_exit::UnexpectedExit;
use crate::api::verdict::{Observation, Verdict};
use crate::diag::caveat::Doubt;
use crate::disk::crash::DiskState;
use crate::origin::Adopter;
use crate::scope::{Nested, Scope};

pub(super) type Running<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;
/// The user's check, which takes a log of acknowledgements. It fails at once if it cannot decode that log.
pub(super) type Check<'a> = Box<dyn Fn(Arc<Site>, &[u8]) -> Result<Running<'a, Result>, String> + 'a>;

pub(super) struct Checker<'a> {
    pub(super) test: Scope,
    pub(super) original: Arc<Original>,
    pub(super) check: Check<'a>,
    pub(super) timeout: Duration,
    pub(super) passed_on: PassedOn,
    pub(super) has_used_a_state: Cell<bool>,
}

/// What the test has already received from a check. Thousands of checks would repeat the same lines.
#[derive(Default)]
pub(super) struct PassedOn {
    caveats: Cell<bool>,
    leaks: Cell<bool>,
}

/// The result of one check.
pub(super) enum Checked {
    Passed,
    /// The check has passed without looking at the state.
    Unused,
    Failed(Finding),
}

impl Checker<'_> {
    /// Checks a state in a nested scope, whose peers and output stay out of the test's report.
    pub(super) async fn apart(&self, disk: DiskState, log: &[u8]) -> Result<Checked, Error> {
        let since = Instant::now();
        let nested = Nested::new(&self.test)?;
        let (scope, checked) = (nested.scope().clone(), self.run(nested.scope(), disk, log).await);
        nested.end().await;
        self.pass_on(&scope);
        // A crash that was still in progress when the check returned is known only now.
        checked.map(|checked| match checked {
            Checked::Failed(_) => checked,
            _ => crash(&scope, since).map_or(checked, Checked::Failed),
        })
    }

    /// Gives the test the caveats of the first check that has any, and likewise the leaked processes.
    fn pass_on(&self, check: &Scope) {
        let (caveats, leaks) = (check.caveats().take_lines(), check.leaks());
        if !caveats.is_empty() && !self.passed_on.caveats.replace(true) {
            caveats.into_iter().for_each(|line| drop(self.test.caveats().raise(Doubt::InCheck(line))));
        }
        if !leaks.is_empty() && !self.passed_on.leaks.replace(true) {
            leaks.into_iter().for_each(|leak| self.test.event("", PeerEvent::Leaked(leak)));
        }
    }

    /// Checks a state in the test's own scope. The test's report then has the output, the stacks and the files of the
    /// recovering node.
    pub(super) async fn in_test(&self, disk: DiskState, log: &[u8]) -> Result<Checked, Error> {
        self.run(&self.test, disk, log).await
    }

    async fn run(&self, scope: &Scope, disk: DiskState, log: &[u8]) -> Result<Checked, Error> {
        let name = random_name("recovery");
        let directory = scope.make_short_dir(&name)?;
        write(scope, disk, directory.clone()).await?;
        let (original, is_used) = (Arc::clone(&self.original), AtomicBool::new(false));
        let site = Arc::new(Site { scope: scope.clone(), name, directory, original, is_used });
        let check = (self.check)(Arc::clone(&site), log).map_err(|why| error(ErrorKind::Codec, why))?;
        let since = Instant::now();
        let ended = io_thread::within(Deadline::of_user(self.timeout), caught(scope, check)).await;
        scope.finish_crashes().await;
        io_thread::run(io_thread::arrived()).await;
        let panic = || scope.printed_panics().into_iter().find(|panic| panic.at >= since).map(Finding::NodePanicked);
        let finding = match (crash(scope, since), ended) {
            (Some(crash), _) => Some(crash),
            (None, Some(Err(finding))) => Some(finding),
            (None, Some(Ok(()))) => panic(),
            (None, None) => panic().or(Some(Finding::Hung(self.timeout))),
        };
        let is_used = site.is_used.load(Ordering::Relaxed);
        self.has_used_a_state.set(self.has_used_a_state.get() || is_used);
        Ok(finding.map_or(if is_used { Checked::Passed } else { Checked::Unused }, Checked::Failed))
    }
}

/// Writes a state into an empty directory of `scope`, without blocking the other checks.
pub(super) async fn write(scope: &Scope, disk: DiskState, directory: PathBuf) -> Result<(), Error> {
    // An ending scope waits for this guard before it removes its directory.
    let starting = scope.starting();
    let written = io_thread::handle().spawn_blocking(move || (disk.write(&directory), drop(starting)).0).await;
    written.map_err(std::io::Error::other).and_then(|written| written).map_err(io_error("write a crash state"))
}

/// Polls a check inside `scope`, and turns its error or panic into a finding.
async fn caught(scope: &Scope, check: impl Future<Output = Result>) -> Result<(), Finding> {
    let mut check = pin!(check);
    poll_fn(|cx| {
        let _entered = scope.enter();
        match catch_unwind(AssertUnwindSafe(|| check.as_mut().poll(cx))) {
            Ok(polled) => polled.map_err(Finding::Returned),
            Err(payload) => Poll::Ready(Err(panicked(payload))),
        }
    })
    .await
}

fn panicked(payload: Box<dyn Any + Send>) -> Finding {
    if payload.is::<panic::Skip>() {
        resume_unwind(payload);
    }
    let message = panic::message(&*payload);
    Finding::CheckPanicked { location: panic::when_and_where(&message).map(|(_, location)| location), message }
}

/// Returns the first crash of a check's peers. The test receives that crash as the error of the exploration.
fn crash(scope: &Scope, since: Instant) -> Option<Finding> {
    let verdicts = [Verdict::Fails, Verdict::Excused, Verdict::Reported, Verdict::Ignored, Verdict::Expected];
    let exits = verdicts.into_iter().flat_map(|verdict| {
        scope.incidents().judged(verdict, Crashes::Fail).into_iter().filter(move |exit| is_finding(exit, verdict))
    });
    let first = exits.filter(|exit| exit.at >= since).min_by_key(|exit| exit.at)?;
    first.observations.add(Observation::Error);
    Some(Finding::Crashed(first))
}

/// A check may read an exit status and judge it itself, as for a repair tool. Nothing excuses death by a signal.
fn is_finding(exit: &UnexpectedExit, verdict: Verdict) -> bool {
    !(verdict == Verdict::Expected && matches!(exit.ending.exit, Reason::Exited(_)))
}
