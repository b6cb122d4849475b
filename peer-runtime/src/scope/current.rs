//! The scope of the calling thread, and the functions that use it.
//!
//! A thread belongs to the scope that it has entered. If it has entered none, the harness finds its
//! test through the [`TestThreadHooks`]. Any other thread belongs to the root scope.

use std::cell::RefCell;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use peer_node::api::barrier::BarrierGate;
use peer_node::api::mailbox::{DeliveryProblem, Mailboxes, UnopenedMailbox};
use peer_node::diag::error::Error;
use peer_node::node;
use peer_node::protocol::wire::change_report::ChangeReport;

use super::end::cleanups::CleanupMoment;
use super::handle::Scope;
use crate::control::boot::Start;
use crate::options::StartOptions;
use crate::state::handle::ScopeMembership;
use crate::state::pool_thread::PoolThread;
use crate::verdicts::incident::Incident;
use crate::verdicts::lost_error::{LostError, LostErrorKind};
use crate::verdicts::owner::{PeerEvent, PeerEventSink};
use crate::verdicts::pending_warning::{PendingWarning, WarningMessage};
use crate::verdicts::warning::{IncidentPolicy, Warning};

thread_local! {
    static ENTERED_SCOPE: RefCell<Option<Scope>> = const { RefCell::new(None) };
}

/// The functions with which the harness finds the test of a thread that has not entered a scope.
#[derive(Clone, Copy, Debug)]
pub struct TestThreadHooks {
    /// Returns the scope of the calling thread's test, if that scope exists.
    pub existing_scope: fn() -> Option<Scope>,
    /// Like `existing_scope`, but creates the scope of a plain test.
    pub get_or_create_scope: fn() -> Option<Scope>,
    /// Describes the calling thread if it may be working for another test than its own.
    pub current_pool_thread: fn() -> Option<PoolThread>,
    /// Waits until libtest has captured the output of the peers of the calling thread's plain test.
    pub flush_output: fn(),
}

/// The scopes of the threads that have entered none.
struct DefaultScopes {
    /// They find the scope of a thread that belongs to a test.
    thread_hooks: OnceLock<TestThreadHooks>,
    /// The scope of all other threads.
    root: OnceLock<Scope>,
}

static DEFAULT_SCOPES: DefaultScopes = DefaultScopes {
    thread_hooks: OnceLock::new(),
    root: OnceLock::new(),
};

/// Installs the hooks of the harness. Runs before `main`.
pub(crate) fn set_thread_hooks(hooks: TestThreadHooks) {
    DEFAULT_SCOPES.thread_hooks.get_or_init(|| hooks);
}

pub(super) fn thread_hooks() -> Option<&'static TestThreadHooks> {
    DEFAULT_SCOPES.thread_hooks.get()
}

/// Returns the root scope, which lasts as long as this process. It owns everything that no other
/// scope owns.
pub fn root() -> &'static Scope {
    DEFAULT_SCOPES.root.get_or_init(Scope::new_root)
}

/// Like [`root`], but does not create the scope.
pub(super) fn existing_root() -> Option<&'static Scope> {
    DEFAULT_SCOPES.root.get()
}

/// Returns the scope of the calling thread. See [`crate::current_scope`].
pub fn scope() -> Scope {
    if let Some(scope) = entered_scope() {
        return scope;
    }

    let of_test = thread_hooks().and_then(|hooks| (hooks.get_or_create_scope)());
    of_test.unwrap_or_else(|| root().clone())
}

/// Returns the scope that the calling thread has entered or inherited. Creates none.
pub fn existing_scope() -> Option<Scope> {
    entered_scope().or_else(|| (thread_hooks()?.existing_scope)())
}

/// Describes the calling thread if it may be working for another test than that of its scope.
fn current_pool_thread() -> Option<PoolThread> {
    let hooks = thread_hooks()?;
    if entered_scope().is_some() {
        // The thread has said which test it works for.
        return None;
    }
    (hooks.current_pool_thread)()
}

/// Returns the scope that the calling thread has entered, if any. Also returns `None` once the
/// thread-local storage has been destroyed.
pub fn entered_scope() -> Option<Scope> {
    ENTERED_SCOPE
        .try_with(|current| current.try_borrow().ok()?.clone())
        .ok()
        .flatten()
}

/// Returns the scope of the calling thread, or the error for `operation` if it has ended.
pub fn require_open(operation: &str) -> Result<Scope, Error> {
    let scope = scope();
    scope.ensure_open(operation)?;
    Ok(scope)
}

/// Like [`require_open`], for an operation that uses the directory or the ports of the scope. If
/// the thread may be working for another test, the scope keeps those alive for that test.
fn require_open_for_resources(operation: &str) -> Result<Scope, Error> {
    let scope = require_open(operation)?;
    scope.0.plain_test.add_pool_thread(current_pool_thread());
    Ok(scope)
}

/// A guard, returned by [`Scope::enter`](crate::Scope::enter), that keeps the thread in a scope
/// until the guard is dropped. Drop nested guards in reverse order of creation.
///
/// ```
/// let scope = peer::scope().expect("a program has a scope");
/// let entered: peer::Entered = scope.enter();
/// ```
#[derive(Debug)]
#[must_use = "the thread leaves the scope as soon as this guard is dropped"]
pub struct Entered {
    previous: Option<Scope>,
    /// Makes the guard `!Send`, because it must not move to another thread.
    _thread: std::marker::PhantomData<*const ()>,
}

impl Drop for Entered {
    fn drop(&mut self) {
        replace_entered_scope(self.previous.take());
    }
}

impl Scope {
    /// Makes the calling thread belong to this scope until the returned guard is dropped.
    pub fn enter(&self) -> Entered {
        Entered {
            previous: replace_entered_scope(Some(self.clone())),
            _thread: std::marker::PhantomData,
        }
    }

    /// Makes the calling thread belong to this scope permanently.
    pub fn enter_permanently(&self) {
        replace_entered_scope(Some(self.clone()));
    }
}

/// Returns the previous scope. Does nothing once the thread-local storage has been destroyed.
fn replace_entered_scope(scope: Option<Scope>) -> Option<Scope> {
    ENTERED_SCOPE
        .try_with(|current| current.replace(scope))
        .ok()
        .flatten()
}

/// Starts a peer that is not linked to the current scope. The peer can run until this process
/// exits. Mirrors OTP's `start/1`.
///
/// **Superseded by `#[peer::shared]` for a server that tests share.** A shared function also works
/// under nextest, and the crash of its server fails the run; this function is still right in an
/// application that is no test, on any executor.
///
/// `options` are [`StartOptions`], or `()` for the defaults. The peer starts when the future is
/// first polled.
///
/// # Errors
/// Fails with `ErrorKind::BadOption`, `ErrorKind::NameInUse` or `is_boot_failed`. A boot failure
/// includes the exit status or signal, the command line and the last output. Fails with
/// `is_timeout` if the peer has not started within `wait_boot`.
///
/// ```
/// # #[tokio::main] async fn main() -> peer::Result {
/// let worker = peer::start(()).await?;
/// assert_eq!(worker.call(|| 1 + 1, ()).await?, 2);
/// worker.stop().await?;
/// # Ok(()) }
/// ```
///
/// # A server in a static
/// A test can keep the peer in a static, such as a `LazyLock`, for other tests:
///
/// - The server keeps the directory and the ports of the test that started it. Any test can restart
///   it.
/// - It is stopped when the executable exits. Its directory is removed then, unless the run has
///   failed.
/// - Its crash is a [warning](crate::Warning::Crash) at the exit, which fails the run only in
///   strict mode.
/// - If it goes down, the report of each test that fails afterwards names it. For a test without
///   nodes of its own, that is the first cause. For other tests, it is the first cause only if the
///   failure mentions that peer, a lost connection or a time-out.
/// - While the test that started it runs, a report of another test can omit the server, or assign
///   its lines to the wrong test.
/// - Named mailboxes, barriers and a network end with the first test. Give a shared node an
///   [`Address`](crate::Address) instead.
/// - Under nextest, each test has a process of its own, and so starts its own server. A function
///   with `#[peer::shared]` starts only one.
pub fn start(options: impl Into<StartOptions>) -> Start {
    scope().start(options.into(), ScopeMembership::default())
}

/// Starts a peer that is linked to the current scope. The peer ends when the scope ends. With
/// [`PeerDown::Crash`](crate::PeerDown::Crash), the scope also ends when the peer goes down.
/// Mirrors OTP's `start_link/0,1`.
///
/// **Superseded by `ct_peer!` in tests.** That macro does the same and also names the peer after
/// the test; this function is still right in an application that is no test, where a linked peer
/// ends with the application.
///
/// The linked peer of a `#[peer_test]` always ends with that test. If a later test fails to connect
/// to it, the report names the earlier test. A linked peer outlives a plain `#[test]` that has left
/// a handle to it in a static, and a line says so. To share a server, use `#[peer::shared]` instead.
///
/// # Errors
/// The same errors as [`start`], and also `ErrorKind::NoScope` if the scope has ended.
///
/// ```
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer = peer::start_link(()).await?;
/// # Ok(()) } // the program's scope ends here, and the peer with it
/// ```
pub fn start_link(options: impl Into<StartOptions>) -> Start {
    start_labelled(options.into(), None)
}

/// Like [`start_link`]. `label` is the name that the test's source code uses for the peer.
pub(super) fn start_labelled(options: StartOptions, label: Option<Arc<str>>) -> Start {
    scope().start_linked(options, label, current_pool_thread())
}

/// Returns the private directory of the current scope, for files of the test. Only this user can
/// enter it. It corresponds to Common Test's `priv_dir`.
///
/// The first call creates the directory, and all threads of the scope share it. If the executable
/// is inside cargo's target directory, the directory is created in that directory's `tmp`;
/// otherwise, or if that fails, in the system's temporary directory (`TMPDIR`, or `/tmp`). Its name
/// is `<executable>-<test>-<ospid>-<n>`, with `::` replaced by `-`, so that no two tests, runs or
/// attempts share a directory. The directory of an `#[init_per_group]` hook belongs to its group.
/// Under Bazel, `TEST_TMPDIR` comes first, if its path leaves room for a Unix socket.
///
/// The directory is removed once the test has passed and its linked peers have ended. If the test
/// fails, the directory is kept and the report gives its path. Set `PEER_KEEP_DIRS=1` in the
/// environment to keep all directories. Outside a test, the directory is removed when `main`
/// returns or the process calls [`exit`](std::process::exit). It is kept if a signal kills the
/// process.
///
/// Prefer this directory to a temporary one that the test drops. A server may exit as soon as its
/// directory is gone, which can be before the test has ended, and then counts as crashed. With a
/// directory of your own, stop the server first.
///
/// A later run removes a kept directory once it is older than an hour and not from one of the last
/// ten runs that kept any. Rename it to save it. A run with `PEER_KEEP_DIRS=1` removes none, and
/// its own are never removed. Neither are those on a file system without extended attributes. The
/// directory of a run in another container or on another machine stays for at least a week, and
/// for good if that run was killed.
///
/// In a node, the directory is `<name of the node>` inside the directory of the scope that started
/// the node. It survives a [`restart`](crate::Peer::restart), and is removed or kept together with
/// the scope's directory. A node with the option [`user`](crate::StartOptions::user) has only a
/// link there. A node that cannot create that directory, as on another machine or below `sudo`,
/// creates its own, which the scope does not remove.
///
/// The path is short enough to hold a Unix socket with a 20-byte name. To ensure this, the test
/// name is truncated, a very long target directory is not used, and a node with a long name gets
/// the path of a symbolic link to its directory.
///
/// # Errors
/// Fails if the directory cannot be created. Fails with `ErrorKind::NoScope` after the scope has
/// ended, and in a node that has not called `peer::node::enter`.
///
/// ```
/// # fn main() -> peer::Result {
/// let directory = peer::priv_dir()?;
/// std::fs::write(directory.join("config"), "port = 0\n")?;
/// assert_eq!(peer::priv_dir()?, directory);
/// # Ok(()) }
/// ```
pub fn priv_dir() -> Result<PathBuf, Error> {
    require_open_for_resources("priv_dir")?
        .resources()
        .priv_dir
        .create()
        .map(crate::resources::shorten_for_sockets)
}

/// Leases a free port until the current scope ends. During the lease, no other call of this
/// function on this machine returns that port, in any process or node. The lease of an
/// `#[init_per_group]` hook lasts until its group ends.
///
/// Use it for a server that cannot listen on port 0, or that needs the same port again. The port is
/// left unbound, so that a node can listen on it, even after a [`restart`](crate::Peer::restart).
/// The port is free for TCP and UDP on every address of this machine. It lies below the kernel's
/// range for outgoing connections (`ip_local_port_range`), unless too few ports lie there. A lease
/// ends when the process that took it exits, so a node's lease ends with the node. If a port must
/// survive a restart, lease it in the origin.
///
/// A process that does not use this crate may take the port. A server that can listen on port 0 and
/// report its port needs no lease.
///
/// If another thread spawns a child process during this call, the port can stay bound until that
/// child calls `exec`. This affects only TCP servers without `SO_REUSEADDR`; the listeners of std
/// and tokio set that option.
///
/// # Errors
/// Fails if all ports are in use, or if the process has no free file descriptor. Fails with
/// `ErrorKind::NoScope` in the same cases as [`priv_dir`].
///
/// ```
/// # fn main() -> peer::Result {
/// let port = peer::free_port()?;
/// let listener = std::net::TcpListener::bind(("127.0.0.1", port))?;
/// drop(listener);
/// assert_ne!(peer::free_port()?, port); // the first one is still leased
/// # Ok(()) }
/// ```
pub fn free_port() -> Result<u16, Error> {
    require_open_for_resources("free_port")?
        .resources()
        .ports
        .lease()
}

/// Declares that the calling test expects this kind of warning. The test then does not print it,
/// and strict mode does not fail the test for it.
///
/// It applies to the whole test, including what happened before the call, and to the peers that the
/// test shares with other tests while it runs. In the init hook of a group, it also applies to the
/// tests of that group. Outside a test, it applies to the scope of the program. `#[peer_test]` and
/// `#[peer_group]` take the same kinds as `allow = ["panic"]`.
///
/// If another test shares the peer at that time and does not allow the warning, a line says which
/// test has excused it.
///
/// ```
/// peer::allow(peer::Warning::Panic); // the server catches the panics of its request handlers
/// ```
pub fn allow(kind: Warning) {
    scope()
        .incidents()
        .add_policy(IncidentPolicy::default().allowing(&[kind]));
}

/// Gives the calling test a warning of the kind [`Setup`](Warning::Setup).
///
/// Needs the feature `test`.
///
/// With it, a helper says that the test may prove less than it seems to, where an error would break
/// tests that are right. The text should say what to write instead. The test prints it under every
/// runner, also if it passes. In strict mode, the test fails, unless it [allows](allow) that kind.
///
/// ```
/// fn create_users(count: usize) {
///     if count == 0 {
///         peer::warn("`create_users(0)` creates no user, so every query is empty");
///     }
/// }
/// # create_users(1);
/// ```
pub fn warn(text: impl Into<String>) {
    let message = WarningMessage::Setup(text.into());
    scope().incidents().raise_warning(message);
}

/// Calls `cleanup` after the calling test and its linked peers have ended. The argument says
/// whether the test has passed.
///
/// Needs the feature `test`.
///
/// With it, a helper removes what it has made for one test on a shared server, and the test needs
/// no guard. In a hook or a shared function, the call follows the end of the group or of the run.
///
/// ```
/// fn new_queue() -> String {
///     let name = peer::random_name("queue");
///     let queue = name.clone();
///     peer::at_end(move |has_passed| {
///         if has_passed {
///             println!("deleting {queue}");
///         }
///     });
///     name
/// }
/// # assert!(new_queue().starts_with("queue"));
/// ```
///
/// The newest cleanup runs first. Each runs on a thread of its own, without a runtime and without a
/// time limit. A panic there is printed, but fails no test, so put checks into an end hook. Nothing
/// runs if the test's process is killed.
///
/// Libtest does not reveal the result of a plain `#[test]`. In a process with several tests, such a
/// test counts as passed unless it panics or returns the error of a `peer::Result`. If one of a
/// test's peers outlives it, the cleanups wait until the executable exits, and get the result of
/// that executable. For a cleanup that must not follow a hidden failure, see [`at_result`].
pub fn at_end(cleanup: impl FnOnce(bool) + Send + 'static) {
    add_cleanup(Box::new(cleanup), CleanupMoment::End);
}

fn add_cleanup(cleanup: Box<dyn FnOnce(bool) + Send>, moment: CleanupMoment) {
    let scope = scope();
    scope.0.plain_test.add_pool_thread(current_pool_thread());
    scope.0.end.cleanups.add(cleanup, moment);
}

/// Like [`at_end`], for a cleanup that destroys the evidence of a failure, such as a test's
/// database.
///
/// Needs the feature `test`.
///
/// The two differ only for a plain `#[test]` whose result libtest hides: one that shows no sign of
/// failure in a process with several tests. Then `cleanup` waits until the executable exits, and
/// gets `true` only if no test has failed. If one has, the test's
/// [dumps](crate::dump_on_failure) are saved first. Before that wait, `before_wait` runs, and should
/// release anything that other tests may need, such as connections.
///
/// The cleanup does not wait, and the test counts as passed, in these cases:
///
/// - 32 tests wait already, or the directories of the waiting tests would exceed 256 MiB.
/// - The test has used another host.
/// - The test has called `at_end` before, whose cleanup must follow this one.
/// - The platform does not reveal the exit status, as with macOS and musl.
///
/// A PostgreSQL database that waits in this way accepts no connections until its own cleanup. A
/// database on an existing Redis server is released before the wait, but its test counts as one of
/// the 32.
///
/// ```
/// let table = peer::random_name("orders");
/// let disconnect = || println!("closing the connections");
/// peer::at_result(disconnect, move |has_passed| {
///     if has_passed {
///         println!("dropping {table}");
///     }
/// });
/// ```
pub fn at_result(
    before_wait: impl FnOnce() + Send + 'static,
    cleanup: impl FnOnce(bool) + Send + 'static,
) {
    let moment = CleanupMoment::Result {
        before_wait: Some(Box::new(before_wait)),
    };
    add_cleanup(Box::new(cleanup), moment);
}

/// Returns the name of the calling test, as its runner prints it. Use it to name what a helper
/// makes for that test.
///
/// Needs the feature `test`.
///
/// Outside a test, the result names the group, the shared function or the program.
///
/// ```
/// assert_eq!(peer::test_name(), "this program");
/// ```
pub fn test_name() -> String {
    scope().name().to_owned()
}

/// Returns the scope of the test that the calling thread belongs to, if any. Also returns `None`
/// once the thread-local storage has been destroyed.
pub(crate) fn test_scope() -> Option<Scope> {
    existing_scope().filter(Scope::is_test)
}

/// Returns the mailboxes of the calling thread's scope.
pub(crate) fn mailboxes() -> Arc<Mailboxes> {
    Arc::clone(&scope().0.messaging.mailboxes)
}

/// Reports to the calling thread's scope that a message of this process has not reached an open
/// mailbox.
pub(crate) fn report_undelivered(problem: &DeliveryProblem, sent_at: Option<&str>) {
    let scope = scope();
    let text = problem.to_string();
    scope.on_event(&node::name(), PeerEvent::Note(&text));

    if problem.is_loss() && !scope.has_ended() {
        let lost = LostError::new(LostErrorKind::Error, &text).sent_at(sent_at);
        scope.incidents().add(Incident::Lost(Arc::new(lost)));
    }
}

/// Warns the calling thread's scope that it has not received a value as it was sent.
pub(crate) fn report_changed_value(report: ChangeReport) {
    let message = WarningMessage::ChangedValue(report);
    scope().incidents().raise_warning(message);
}

/// Gives the calling test a note, unless it goes on to open the mailbox `unopened`.
pub(crate) fn report_unopened_mailbox(awaited: &str, unopened: UnopenedMailbox) {
    let Some(test) = test_scope() else { return };

    let message = WarningMessage::UnopenedMailbox {
        awaited: awaited.to_owned(),
        unopened: unopened.to_string(),
    };
    let note = PendingWarning::unless(message, move || unopened.has_been_opened_since());
    test.incidents().add(Incident::PendingWarning(note));
}

/// Chooses which set of barriers handles the calling thread's wait at the barrier `name`. In a
/// node, the parameter `origin` forwards the wait to the node's origin.
pub(crate) fn barrier_gate(
    name: &str,
    origin: Option<Arc<dyn BarrierGate>>,
) -> Result<Arc<dyn BarrierGate>, Error> {
    // On a thread of a test, the barrier belongs to that test, even if this process is also a node.
    match (test_scope(), origin) {
        (Some(test), _) => Ok(Arc::new(test)),
        (None, Some(origin)) => Ok(origin),
        (None, None) => Ok(Arc::new(require_open(&format!("barrier `{name}`"))?)),
    }
}
