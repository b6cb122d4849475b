//! Records which test has started a thread.
//!
//! Libtest starts each test's thread from the main thread. Such a thread is a *founder*, and may
//! never call this library itself: a time-out attribute runs the whole body on another thread. So
//! the threads that descend from a founder share one record, in which any of them can begin the
//! test.
//!
//! The owner reaches a new thread through the wrapper of `pthread_create`. A pool that one test
//! starts may later work for another test, and nothing shows for which. So a thread that was
//! started inside the initializer of a static, or that outlives its test, uses the root scope. What
//! any other thread takes while other tests run is a *loan* (`scope/end/loans.rs` in
//! `peer-runtime`). A process that runs only one test needs neither rule.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use peer_base::diag::libraries::language::STATIC_INIT_SYMBOLS;
use peer_base::util::mutex::Mutex;
use peer_base::util::threads::{self, ThreadPrologue};
use peer_runtime::os;
use peer_runtime::os::functions::{callers, name_contains};
use peer_runtime::scope::{self, Scope};
use peer_runtime::state::thread_loan::LifetimeWatch;
use tokio::sync::watch;

use super::running_test::PlainTest;
use crate::context::concurrent::RunningTestGuard;
use crate::context::runner;
use crate::context::selection::TestFilter;

thread_local! {
    static LINEAGE: RefCell<Option<ThreadLineage>> = const { RefCell::new(None) };
}

static HAS_SEEN_SPAWN: AtomicBool = AtomicBool::new(false);

enum ThreadLineage {
    Main,
    TopLevel(TopLevelThreadGuard),
    Descendant(DescendantThread),
}

#[derive(Default)]
pub(super) struct TopLevelThread {
    /// The name of the thread. It is set before another thread can read it.
    pub(super) name: OnceLock<Option<String>>,
    /// `Some(None)` if the thread runs no plain test, or has exited before it needed a scope.
    pub(super) test: OnceLock<Option<PlainTest>>,
    /// Whether the thread is running a `#[peer_test]`, which has a scope of its own.
    pub(super) is_annotated: AtomicBool,
    pub(super) started_at: Option<Instant>,
    pub(super) presence: Mutex<Option<RunningTestGuard>>,
}

/// Ends the test of a founder when its thread exits. The thread began at the given time.
struct TopLevelThreadGuard(Arc<TopLevelThread>, Instant);

impl Drop for TopLevelThreadGuard {
    fn drop(&mut self) {
        match self.0.test.get_or_init(|| None) {
            Some(test) => test.end(),
            None if self.0.presence.lock().is_some()
                && scope::has_survivors()
                && runner::has_libtest() =>
            {
                scope::record_user_without_scope(self.1);
            }
            None => {}
        }
        self.0.presence.lock().take();
    }
}

#[derive(Clone)]
pub(super) enum ThreadOwner {
    /// The scope that the starting thread had entered.
    Scope(Scope),
    TopLevel(Arc<TopLevelThread>),
}

struct DescendantThread {
    owner: ThreadOwner,
    /// Dropped when the thread exits.
    _exit_signal: watch::Sender<()>,
    /// The ancestors between the owner and this thread, and then this thread.
    thread_lifetimes: Vec<LifetimeWatch>,
    /// The functions that were running when this thread and its ancestors were started.
    spawn_sites: BTreeSet<usize>,
    is_started_by_static: OnceCell<bool>,
}

/// How the calling thread is related to a test.
pub(super) enum ThreadRelation {
    TopLevel(Arc<TopLevelThread>),
    Descendant(ThreadOwner, Vec<LifetimeWatch>),
    /// The initializer of a static has started the thread, so it serves all tests.
    StartedByStatic,
    Unknown,
}

/// Follows the threads of this process from now on. Runs before `main`.
pub(crate) fn track_threads() {
    LINEAGE.set(Some(ThreadLineage::Main));
    os::on_thread_spawn(prologue_for_new_thread);
}

/// Whether threads can be followed in this executable. The answer is valid once a thread has been
/// started.
pub(super) fn is_tracking_threads() -> bool {
    HAS_SEEN_SPAWN.load(Ordering::Relaxed)
}

/// Runs on a thread that is starting another one.
fn prologue_for_new_thread() -> Option<ThreadPrologue> {
    HAS_SEEN_SPAWN.store(true, Ordering::Relaxed);
    if threads::is_spawning_own() {
        return None;
    }
    let first = |owner| (owner, Vec::new(), BTreeSet::new());
    let inherited = LINEAGE.try_with(|own| match (scope::entered_scope(), &*own.borrow()) {
        (Some(scope), _) => Ok(first(ThreadOwner::Scope(scope))),
        (None, Some(ThreadLineage::Descendant(own))) => Ok((
            own.owner.clone(),
            own.thread_lifetimes.clone(),
            own.spawn_sites.clone(),
        )),
        (None, Some(ThreadLineage::TopLevel(TopLevelThreadGuard(own, _))))
            if !own.is_annotated.load(Ordering::SeqCst) =>
        {
            own.record_name();
            Ok(first(ThreadOwner::TopLevel(Arc::clone(own))))
        }
        (None, own) => Err(matches!(own, Some(ThreadLineage::Main))),
    });
    let lineage = match inherited.ok()? {
        Ok((owner, mut threads, mut sites)) => {
            let (_thread, lifetime) = watch::channel(());
            threads.retain(|ancestor| ancestor.has_changed().is_ok());
            threads.push(lifetime);
            sites.extend(callers());
            ThreadLineage::Descendant(DescendantThread {
                owner,
                _exit_signal: _thread,
                thread_lifetimes: threads,
                spawn_sites: sites,
                is_started_by_static: OnceCell::new(),
            })
        }
        Err(true) => ThreadLineage::TopLevel(TopLevelThreadGuard::new()),
        Err(false) => return None,
    };
    // This is the first thread-local with a destructor, so those of the test are destroyed before
    // its scope ends.
    Some(Box::new(move || LINEAGE.set(Some(lineage))))
}

impl TopLevelThreadGuard {
    fn new() -> Self {
        Self(
            Arc::new(TopLevelThread {
                started_at: Some(Instant::now()),
                presence: Mutex::new(Some(RunningTestGuard::for_libtest_thread())),
                ..TopLevelThread::default()
            }),
            Instant::now(),
        )
    }
}

impl TopLevelThread {
    /// Must run on the founder's own thread.
    pub(super) fn record_name(&self) {
        self.name
            .get_or_init(|| std::thread::current().name().map(str::to_owned));
    }
}

pub(super) fn current_relation() -> ThreadRelation {
    let relation = LINEAGE.try_with(|own| match &*own.borrow() {
        Some(ThreadLineage::TopLevel(TopLevelThreadGuard(own, _))) => {
            ThreadRelation::TopLevel(Arc::clone(own))
        }
        Some(ThreadLineage::Descendant(DescendantThread {
            owner,
            thread_lifetimes: threads,
            spawn_sites: sites,
            is_started_by_static: is_of_static,
            ..
        })) => {
            let find =
                || name_contains(&Vec::from_iter(sites.iter().copied()), STATIC_INIT_SYMBOLS);
            match !TestFilter::of_this_process().is_one_test() && *is_of_static.get_or_init(find) {
                true => ThreadRelation::StartedByStatic,
                false => ThreadRelation::Descendant(owner.clone(), threads.clone()),
            }
        }
        Some(ThreadLineage::Main) | None => ThreadRelation::Unknown,
    });
    relation.unwrap_or(ThreadRelation::Unknown)
}

/// Makes the calling thread a founder, where threads cannot be followed. Returns `None` if the
/// thread is exiting.
pub(super) fn register_as_top_level() -> Option<Arc<TopLevelThread>> {
    let founding = TopLevelThreadGuard::new();
    let founder = Arc::clone(&founding.0);
    LINEAGE
        .try_with(|own| own.replace(Some(ThreadLineage::TopLevel(founding))))
        .ok()
        .map(|_| founder)
}
