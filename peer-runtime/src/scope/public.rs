//! A scope as users see it. The methods that the other crates need stay on the inner type.
//!
//! Even a hidden method would take precedence over a method of a user's extension trait.

use std::fmt;

use super::current::{self, Entered};
use super::handle;

/// Owns the resources of a test or of the whole process: linked peers, mailboxes, a console, a
/// directory and ports.
///
/// Each test has a scope, which is current on the test's thread and on the threads that the test
/// starts. That includes scoped threads, `spawn_blocking`, and the threads that those start. A
/// thread of a shared pool can work for a test by calling [`enter`](Self::enter). A program that is
/// not a test has one scope, which ends with the program.
///
/// In a process with several tests, the jobs of a shared pool that do not call `enter` belong to no
/// test. They share one scope and one `priv_dir()`, and a retry does not undo the crashes of their
/// peers. If one test has started a thread of a pool, `allow` on that thread applies to that test.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let scope = peer::scope().expect("a program has a scope");
/// let thread = std::thread::spawn(move || {
///     let _entered = scope.enter();
///     peer::mailbox::<u32>("inbox") // the same as everywhere else in the scope
/// });
/// # drop(thread.join());
/// # Ok(()) }
/// ```
///
/// # Threads that tests share
/// If a process runs only one test, as under nextest or with `--exact`, every thread works for that
/// test. Otherwise this library cannot see which test a shared pool is working for. Unless the job
/// calls `enter`, these rules then keep one test from ending the peer of another:
///
/// - A thread that the initializer of a static has started, or that has outlived its test, belongs
///   to the whole executable. Its peers end at the exit, and their crash fails the run. Their
///   output is not captured, and their hangs are not diagnosed. A strict test is also strict about
///   the peers that such a thread links while it runs.
/// - If a thread starts a peer while other tests run, and then outlives its own test, the peer
///   stays until those tests have ended. Its crash fails the run, too, whatever the option
///   `crashes` of the thread's test says.
///
/// On macOS, with musl and under a sanitizer, the first rule applies to every thread that a test
/// starts. It also applies to the tests of a runner with its own `main`, unless they use
/// `peer::scenario`.
///
/// With `strip = true`, this library cannot tell that the initializer of a static has started a
/// thread. The linked peers of that thread may then end with the running test, so use
/// [`start`](crate::start) there.
///
/// All threads without a test share one scope. So `finally` of a history heals the peers of all
/// these threads, and a nemesis watches all their histories. Run such tests one at a time.
#[derive(Clone)]
pub struct Scope(handle::Scope);

/// Returns the scope of the calling thread.
///
/// This is the scope of the test that runs on the thread, or that has started the thread. On any
/// other thread, it is the scope of the whole executable. The result is never `None`.
///
/// ```
/// let scope = peer::scope().expect("a program has a scope");
/// assert!(format!("{scope:?}").contains("this program"));
/// ```
pub fn scope() -> Option<Scope> {
    Some(Scope(current::scope()))
}

impl Scope {
    /// Makes the calling thread belong to this scope until the returned guard is dropped.
    ///
    /// See [`Scope`] for an example.
    pub fn enter(&self) -> Entered {
        self.0.enter()
    }
}

impl fmt::Debug for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
