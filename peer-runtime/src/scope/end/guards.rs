//! Records the state of the peers before a guard ends one of them in its `Drop`.
//!
//! A test may keep a peer in a guard, which stops the peer when it is dropped. A series of such
//! drops just before the test returns is its teardown. Once a series has ended a server, other
//! peers may fail as a consequence. So the harness takes a snapshot of the peers before that drop,
//! from which it can make its report.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use peer_base::util::{io_thread, threads};

use crate::os;
use crate::scope::handle::Scope;
use crate::state::exit_detection;
use crate::state::incarnation::Incarnation;
use crate::verdicts::teardown::{DropSeries, ServerDrop};

pub use crate::verdicts::teardown::PreDropSnapshot;

/// A guard is about to end a peer.
pub struct GuardDropContext<'a> {
    pub scope: &'a Scope,
    /// Whether the test has just panicked, or converted an error to a `Failure`.
    pub is_failing: bool,
    /// Whether no guard of this series has ended a server yet, and this one does.
    pub is_first_server: bool,
    /// The snapshot before an earlier drop of this series.
    pub earlier_snapshot: Option<PreDropSnapshot>,
}

static BEFORE_DROP_HOOK: OnceLock<fn(GuardDropContext<'_>) -> Option<PreDropSnapshot>> =
    OnceLock::new();

/// Sets the function that records the peers before a drop. Only the first call has an effect.
pub fn set_before_drop_hook(hook: fn(GuardDropContext<'_>) -> Option<PreDropSnapshot>) {
    BEFORE_DROP_HOOK.get_or_init(|| hook);
}

impl Scope {
    /// Records that a guard is about to end `peer`. Runs on the thread that drops the guard.
    pub(crate) fn on_guard_drop(&self, peer: &Arc<Incarnation>) {
        let teardown = &self.0.plain_test.teardown;
        let mut series = teardown.current_series(Instant::now());
        let is_running = !peer.lifecycle.is_down();

        // Once the series has ended a server, a new snapshot could show the consequences of that.
        let has_ended_server = series.server.is_some();
        if !has_ended_server && is_running {
            let is_failing = std::thread::panicking() || teardown.is_failing(Instant::now());
            let scope = self.clone();
            let dropped = Arc::clone(peer);
            let earlier = series.clone();
            let record = move || scope.record_before_drop(&dropped, earlier, is_failing);

            // The caller may be a thread-local destructor, in which waiting with tokio panics.
            let updated = self
                .excluded_time()
                .exclude(|| threads::run_on_new_thread("peer-drop", record));
            if let Some(updated) = updated {
                series = updated;
            } else if !os::can_join_threads() && !peer.identity.is_tool() {
                // The verdict needs no snapshot, so the I/O thread can record the drop.
                let scope = self.clone();
                let dropped = Arc::clone(peer);
                let record = async move { scope.record_server_drop(&dropped, is_failing).await };
                series.server = threads::block_on(io_thread::run(record));
            }
        }

        let name = &peer.identity.name;
        teardown.record_drop(series, is_running.then_some(name), Instant::now());
        // The peer may have gone down before the series knew of it.
        if is_running && peer.lifecycle.is_down() {
            teardown.record_peer_down(name, Instant::now());
        }
    }

    /// Records the peers before `dropped` ends, in a series that has not ended a server so far.
    /// Returns the updated series.
    fn record_before_drop(
        &self,
        dropped: &Arc<Incarnation>,
        earlier: DropSeries,
        is_failing: bool,
    ) -> DropSeries {
        // Every peer but a tool counts as a server.
        let is_first_server = !dropped.identity.is_tool();
        let snapshot = BEFORE_DROP_HOOK.get().and_then(|hook| {
            hook(GuardDropContext {
                scope: self,
                is_failing,
                is_first_server,
                earlier_snapshot: earlier.snapshot,
            })
        });
        let server = is_first_server
            .then(|| io_thread::handle().block_on(self.record_server_drop(dropped, is_failing)));
        DropSeries { server, snapshot }
    }

    /// Records that `dropped` is the first server that the current series ends.
    async fn record_server_drop(&self, dropped: &Arc<Incarnation>, is_failing: bool) -> ServerDrop {
        // A crash that has begun must not pass for a consequence of the drop. But the dropped
        // server is not awaited in a healthy test, which may drop it in order to interrupt its
        // work.
        let linked = self.peers().running_linked();
        let awaited: Vec<_> = linked
            .iter()
            .filter(|peer| is_failing || !Arc::ptr_eq(peer, dropped))
            .map(Arc::as_ref)
            .collect();
        exit_detection::wait_until_idle(&awaited).await;
        // Nor must a panic that has been printed, but not yet read.
        self.catch_up_with_output().await;

        // The drop explains neither the exits that have already begun, nor a crash of the dropped
        // server itself.
        let unaffected = linked
            .iter()
            .filter(|peer| exit_detection::check_for_exit(peer) || Arc::ptr_eq(peer, dropped));
        let exempt = unaffected
            .map(|peer| Arc::clone(&peer.identity.name))
            .collect();

        let server = ServerDrop {
            node: Arc::clone(&dropped.identity.name),
            at: Instant::now(),
            exempt,
        };
        self.incidents().record_server_drop(&server);
        server
    }

    /// Records that the code of the test has returned, so that the drops just before were its
    /// teardown.
    pub fn end_teardown(&self) {
        let server_drop = self.0.plain_test.teardown.finish(Instant::now());
        self.incidents().record_test_return(server_drop);
        self.0.body.delayed_drops.keep_for_report();
    }

    /// Records that the init hook of a group has passed, so that tests may use its peers. The
    /// hook's last drops were therefore no teardown, and their series is discarded.
    pub fn skip_teardown(&self) {
        self.incidents().open_to_tests();
        self.0.plain_test.teardown.take_series(Instant::now());
    }

    /// Takes the snapshot of the peers before the teardown.
    pub fn take_snapshot_before_teardown(&self) -> Option<PreDropSnapshot> {
        self.0.plain_test.teardown.take_snapshot(Instant::now())
    }
}
