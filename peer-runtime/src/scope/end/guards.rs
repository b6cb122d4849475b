//! Records the state of the peers before a guard ends one of them in its `Drop`.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use peer_base::util::{io_thread, threads};

use crate::scope::handle::Scope;
use crate::state::exit_detection;
use crate::state::incarnation::Incarnation;
use crate::verdicts::teardown::{DropSeries, ServerDrop};

pub use crate::verdicts::teardown::PreDropView;

/// A guard is about to end a peer.
pub struct GuardDropContext<'a> {
    pub scope: &'a Scope,
    /// Whether the test has just panicked, or converted an error to a `Failure`.
    pub is_failing: bool,
    /// Whether no guard of this series has ended a server yet, and this one does.
    pub is_first_server: bool,
    /// The view before an earlier drop of this series.
    pub earlier_snapshot: Option<PreDropView>,
}

static BEFORE_DROP_HOOK: OnceLock<fn(GuardDropContext<'_>) -> Option<PreDropView>> =
    OnceLock::new();

/// Sets the function that records the peers before a drop. Only the first call has an effect.
pub fn set_before_drop_hook(look: fn(GuardDropContext<'_>) -> Option<PreDropView>) {
    BEFORE_DROP_HOOK.get_or_init(|| look);
}

impl Scope {
    /// Runs on the thread that drops the guard of `peer`.
    pub(crate) fn on_guard_drop(&self, peer: &Arc<Incarnation>) {
        let teardown = &self.0.teardown;
        let (mut series, is_running) = (
            teardown.current_series(Instant::now()),
            !peer.lifecycle.is_down(),
        );
        if series.server.is_none() && is_running {
            let is_failing = std::thread::panicking() || teardown.is_failing(Instant::now());
            let (scope, peer, earlier) = (self.clone(), Arc::clone(peer), series.clone());
            // The caller may be a thread-local destructor, in which waiting with tokio panics.
            let look = || {
                threads::run_on_new_thread("peer-drop", move || {
                    scope.record_before_drop(&peer, earlier, is_failing)
                })
            };
            series = self.excluded_time().exclude(look).unwrap_or(series);
        }
        teardown.record_drop(
            series,
            is_running.then_some(&peer.identity.name),
            Instant::now(),
        );
        // The peer may have gone down before the series knew of it.
        if is_running && peer.lifecycle.is_down() {
            teardown.record_peer_down(&peer.identity.name, Instant::now());
        }
    }

    fn record_before_drop(
        &self,
        dropped: &Arc<Incarnation>,
        earlier: DropSeries,
        is_failing: bool,
    ) -> DropSeries {
        let is_first_server = !dropped.identity.is_tool();
        let view = BEFORE_DROP_HOOK.get().and_then(|look| {
            look(GuardDropContext {
                scope: self,
                is_failing,
                is_first_server,
                earlier_snapshot: earlier.view,
            })
        });
        if !is_first_server {
            return DropSeries { server: None, view };
        }
        // A crash that has begun must not pass for a consequence of the drop. But the dropped
        // server is not awaited in a healthy test, which may drop it in order to interrupt its
        // work.
        let linked = self.0.peers.running_linked();
        let awaited: Vec<_> = linked
            .iter()
            .filter(|it| is_failing || !Arc::ptr_eq(it, dropped))
            .map(Arc::as_ref)
            .collect();
        io_thread::handle().block_on(exit_detection::wait_until_idle(&awaited));
        let exiting = linked
            .iter()
            .filter(|peer| exit_detection::check_for_exit(peer) || Arc::ptr_eq(peer, dropped));
        let exempt = exiting
            .map(|peer| Arc::clone(&peer.identity.name))
            .collect();
        let server = ServerDrop {
            node: Arc::clone(&dropped.identity.name),
            at: Instant::now(),
            exempt,
        };
        self.incidents().record_server_drop(&server);
        DropSeries {
            server: Some(server),
            view,
        }
    }

    /// Records that the code of the test has returned, so that the drops just before were its
    /// teardown.
    pub fn end_teardown(&self) {
        self.incidents()
            .record_test_return(self.0.teardown.finish(Instant::now()));
    }

    /// Records that the init hook of a group has passed. Its last drops were no teardown, because
    /// the other peers are still to be used.
    pub fn skip_teardown(&self) {
        self.incidents().open_to_tests();
        self.0.teardown.take_series(Instant::now());
    }

    /// Takes the view of the peers before the teardown.
    pub fn take_snapshot_before_teardown(&self) -> Option<PreDropView> {
        self.0.teardown.take_view(Instant::now())
    }
}
