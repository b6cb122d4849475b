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

use peer_base::diag::libraries::language::INITIALIZES_STATIC;
use peer_base::util::mutex::Mutex;
use peer_base::util::threads::{self, Prologue};
use peer_runtime::os;
use peer_runtime::os::functions::{callers, name_contains};
use peer_runtime::scope::{self, Scope};
use peer_runtime::state::loan::Lifetime;
use tokio::sync::watch;

use super::running::PlainTest;
use crate::context::concurrent::Presence;
use crate::context::runner;
use crate::context::selection::TestFilter;

thread_local! {
    static LINEAGE: RefCell<Option<Lineage>> = const { RefCell::new(None) };
}

static HAS_SEEN_SPAWN: AtomicBool = AtomicBool::new(false);

enum Lineage {
    Main,
    Founder(Founding),
    Descendant(Descendant),
}

#[derive(Default)]
pub(super) struct Founder {
    /// The name of the thread. It is set before another thread can read it.
    pub(super) name: OnceLock<Option<String>>,
    /// `Some(None)` if the thread runs no plain test, or has exited before it needed a scope.
    pub(super) test: OnceLock<Option<PlainTest>>,
    /// Whether the thread is running a `#[peer_test]`, which has a scope of its own.
    pub(super) is_annotated: AtomicBool,
    pub(super) since: Option<Instant>,
    pub(super) presence: Mutex<Option<Presence>>,
}

/// Ends the test of a founder when its thread exits. The thread began at the given time.
struct Founding(Arc<Founder>, Instant);

impl Drop for Founding {
    fn drop(&mut self) {
        match self.0.test.get_or_init(|| None) {
            Some(test) => test.end(),
            None if self.0.presence.lock().is_some()
                && scope::has_survivors()
                && runner::has_libtest() =>
            {
                scope::share_without_scope(self.1);
            }
            None => {}
        }
        self.0.presence.lock().take();
    }
}

#[derive(Clone)]
pub(super) enum Owner {
    /// The scope that the starting thread had entered.
    Scope(Scope),
    Founder(Arc<Founder>),
}

struct Descendant {
    owner: Owner,
    /// Dropped when the thread exits.
    _thread: watch::Sender<()>,
    /// The ancestors between the owner and this thread, and then this thread.
    threads: Vec<Lifetime>,
    /// The functions that were running when this thread and its ancestors were started.
    sites: BTreeSet<usize>,
    is_of_static: OnceCell<bool>,
}

/// How the calling thread is related to a test.
pub(super) enum Relation {
    Founder(Arc<Founder>),
    Descendant(Owner, Vec<Lifetime>),
    /// The initializer of a static has started the thread, so it serves all tests.
    OfStatic,
    Unknown,
}

/// Follows the threads of this process from now on. Runs before `main`.
pub(crate) fn follow_threads() {
    LINEAGE.set(Some(Lineage::Main));
    os::on_spawn(prologue);
}

/// Whether threads can be followed in this executable. The answer is valid once a thread has been
/// started.
pub(super) fn is_following() -> bool {
    HAS_SEEN_SPAWN.load(Ordering::Relaxed)
}

/// Runs on a thread that is starting another one.
fn prologue() -> Option<Prologue> {
    HAS_SEEN_SPAWN.store(true, Ordering::Relaxed);
    if threads::is_spawning_own() {
        return None;
    }
    let first = |owner| (owner, Vec::new(), BTreeSet::new());
    let inherited = LINEAGE.try_with(|own| match (scope::entered(), &*own.borrow()) {
        (Some(scope), _) => Ok(first(Owner::Scope(scope))),
        (None, Some(Lineage::Descendant(own))) => {
            Ok((own.owner.clone(), own.threads.clone(), own.sites.clone()))
        }
        (None, Some(Lineage::Founder(Founding(own, _))))
            if !own.is_annotated.load(Ordering::SeqCst) =>
        {
            own.record_name();
            Ok(first(Owner::Founder(Arc::clone(own))))
        }
        (None, own) => Err(matches!(own, Some(Lineage::Main))),
    });
    let lineage = match inherited.ok()? {
        Ok((owner, mut threads, mut sites)) => {
            let (_thread, lifetime) = watch::channel(());
            threads.retain(|ancestor| ancestor.has_changed().is_ok());
            threads.push(lifetime);
            sites.extend(callers());
            Lineage::Descendant(Descendant {
                owner,
                _thread,
                threads,
                sites,
                is_of_static: OnceCell::new(),
            })
        }
        Err(true) => Lineage::Founder(Founding::new()),
        Err(false) => return None,
    };
    // This is the first thread-local with a destructor, so those of the test are destroyed before
    // its scope ends.
    Some(Box::new(move || LINEAGE.set(Some(lineage))))
}

impl Founding {
    fn new() -> Self {
        Self(
            Arc::new(Founder {
                since: Some(Instant::now()),
                presence: Mutex::new(Some(Presence::of_thread())),
                ..Founder::default()
            }),
            Instant::now(),
        )
    }
}

impl Founder {
    /// Must run on the founder's own thread.
    pub(super) fn record_name(&self) {
        self.name
            .get_or_init(|| std::thread::current().name().map(str::to_owned));
    }
}

pub(super) fn relation() -> Relation {
    let relation = LINEAGE.try_with(|own| match &*own.borrow() {
        Some(Lineage::Founder(Founding(own, _))) => Relation::Founder(Arc::clone(own)),
        Some(Lineage::Descendant(Descendant {
            owner,
            threads,
            sites,
            is_of_static,
            ..
        })) => {
            let find = || name_contains(&Vec::from_iter(sites.iter().copied()), INITIALIZES_STATIC);
            match !TestFilter::own().is_one_test() && *is_of_static.get_or_init(find) {
                true => Relation::OfStatic,
                false => Relation::Descendant(owner.clone(), threads.clone()),
            }
        }
        Some(Lineage::Main) | None => Relation::Unknown,
    });
    relation.unwrap_or(Relation::Unknown)
}

/// Makes the calling thread a founder, where threads cannot be followed. Returns `None` if the
/// thread is exiting.
pub(super) fn found() -> Option<Arc<Founder>> {
    let founding = Founding::new();
    let founder = Arc::clone(&founding.0);
    LINEAGE
        .try_with(|own| own.replace(Some(Lineage::Founder(founding))))
        .ok()
        .map(|_| founder)
}
