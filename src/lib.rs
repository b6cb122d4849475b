//! OTP's [`peer`](https://www.erlang.org/doc/apps/stdlib/peer.html) module and Common Test's `?CT_PEER` for Rust.
//!
//! `peer` starts real processes as *nodes* of a Rust test and calls Rust functions inside them. When the test ends, its
//! nodes end, and so does everything that they started. When the test fails, the report says which node failed first,
//! where and why.
//!
//! ```no_run
//! use peer::prelude::*;
//!
//! #[remote] // callable on any node that runs this code
//! fn sum(values: Vec<u64>) -> u64 {
//!     values.iter().sum()
//! }
//!
//! #[peer_test(nodes = 4)] // four booted, linked, named nodes
//! async fn every_node_adds_up(nodes: Nodes) -> peer::Result {
//!     for node in &nodes {
//!         assert_eq!(node.call(sum, (vec![1, 2, 3],)).await?, 6);
//!     }
//!     Ok(())
//! }
//! # fn main() {}
//! ```
//!
//! # Terms
//! - *origin*: a process that starts peers: a test executable, or any program that uses this crate. A node can be an
//!   origin, too.
//! - *peer*: a process that an origin started: a node, or [another program](#other-programs).
//! - *node*: a process that runs the node runtime. Its full name is `name@host`.
//! - *control process*: the task in the origin that manages one peer. [`Peer`] is a handle to it. Dropping the handle
//!   does not stop the peer.
//! - *control connection*: the connection between a node and its origin: standard I/O or TCP ([`Connection`]). The node
//!   ends when it closes.
//! - *boot*: the phase from the spawn of a process until it reports that it has started.
//! - *scope*: what a test or a program owns: its linked peers, mailboxes, console, directory and ports ([`Scope`]).
//! - *linked*: a linked peer ends with its scope. With [`PeerDown::Crash`], a crash of the peer
//!   also ends the test or the program.
//! - *mailbox*: a named receiver of typed messages ([`Mailbox`]). A call or a message can carry its [`Address`].
//! - *barrier*: a named point at which the nodes of a scope and their origin wait for each other ([`Barrier`]).
//! - *console*: the output of a peer and its children, which the origin reads.
//! - *keeper*: the parent process of all peers. When the origin is gone, the keeper ends every process
//!   below itself.
//!
//! # Calls
//! A node is the executable of its origin, started again. It needs no setup, since it serves calls before any `main`
//! runs. [`Peer::call`] checks the types of a call, and needs a node of the same build.
//!
//! The option [`exec`](StartOptions::exec) starts another executable as a node. Its `main` begins with [`node::enter`].
//! [`Peer::apply`] calls its functions by name.
//!
//! # Other programs
//! The option [`program`](StartOptions::program) starts any other program as a peer. It takes no calls. Like a node, it
//! is linked to its scope and has a name, a console, a state and an exit status. [`Ready`] sets when it counts as
//! started.
//!
//! # Output, input and signals
//! These work for nodes and for other programs:
//!
//! | to | call |
//! |---|---|
//! | read its output | [`Peer::output`], [`Peer::next_line`], [`Peer::wait_for_line`] |
//! | find out how it ended | [`Peer::gone`], then [`Peer::exit_status`] |
//! | write to its standard input | [`Input::Fed`], [`Peer::input`], [`Peer::end_input`] |
//! | send it a signal | [`Peer::signal`], [`Shutdown::Signal`] |
//! | copy files into its own directory | [`StartOptions::files`] |
//! | start it on another host | [`StartOptions::on`] |
//! | start an older release of it | [`StartOptions::release`] |
//! | separate standard error from standard output, for programs only | [`StartOptions::separate_stderr`] |
//!
//! # Runtime
//! Every operation is a future that any executor can run. I/O and timers run on a thread of this crate, so a test that
//! blocks its runtime does not block its peers.
//!
//! A node runs sync functions on its own threads, and async functions on its own tokio runtime. That runtime starts
//! with the first async call.
//!
//! # Directories and ports
//! [`priv_dir`] returns a directory for the test. It is removed when the test passes, and kept when the test fails.
//! With [`own_dir`](StartOptions::own_dir), each peer runs in a directory of its own below it. [`free_port`] leases a
//! port that no other test, node or run on this machine gets.
//!
//! # Barriers
//! At a [`barrier`](fn@barrier), the nodes of a test and the test itself wait until all of them have arrived. It fails
//! at once when a participant goes down. After a time-out, the error names the missing participants and shows what they
//! are doing.
//!
//! # Tests that run in all nodes
//! The body of a [`#[peer_test(nodes = 3, everywhere)]`](peer_test) runs in each node at the same time. It takes the
//! [`Rank`] of its node.
//!
//! # Features
//! - `harness` (default): everything except `junit`, `stacks`, `hosts` and `erlang`, with [`main!`]. It includes `test`.
//! - `test`: tests under stock libtest and nextest. Use it with `default-features = false`.
//! - `node`: an executable that can be a node, without any test harness. It contains [`node`], [`remote`], mailboxes
//!   and barriers: `peer = { path = "../peer", default-features = false, features = ["node"] }`.
//! - `junit`: the flag `--junit PATH` of [`main!`].
//! - `stacks` (default): reports name the line at which a node hangs or crashes.
//! - `hosts`: nodes on other hosts, with the option [`on`](StartOptions::on).
//! - `erlang`: nodes of Erlang and Elixir, and nodes that Erlang starts.
//!
//! # Limits
//! `peer` runs on Linux only. Containers, remote processes and processes of other users that a peer starts can survive
//! it. The README links to the details.

#![cfg_attr(not(feature = "harness"), allow(rustdoc::broken_intra_doc_links, reason = "some links need `harness`"))]

#[cfg(doctest)]
mod book;

#[cfg(feature = "erlang")]
pub use peer_runtime::erlang;
pub use peer_runtime::node;
pub use peer_runtime::{
    Address, Barrier, BootNotice, BootNotices, BootNotify, Call, Connection, Crashes, Entered, EnvValue, Error, Exec,
    Failure, Host, Input, InvalidHost, Line, LinePattern, LineWait, Look, Mailbox, Nodes, Peer, PeerDown, PeerState,
    Ready, Reason, Recipient, RemoteFn, RemotePanic, Result, Scope, Shutdown, Signal, Start, StartOptions, Stop,
    UNLIMITED, WaitBoot, barrier, eventually, free_port, mailbox, priv_dir, random_name, scope, start, start_link,
};
#[cfg(feature = "faults")]
pub use peer_runtime::{Disk, FileLoss, PowerLoss};
#[cfg(feature = "test")]
pub use peer_runtime::{Member, Rank, TestStatus, comment, skip};

#[cfg(feature = "test")]
#[doc(hidden)]
pub use peer_macros::__suite;
pub use peer_macros::remote;
#[doc(hidden)]
pub use peer_macros::{__ct_peer, __ct_peer_name};
#[cfg(feature = "test")]
pub use peer_macros::{
    end_per_group, end_per_suite, end_per_testcase, init_per_group, init_per_suite, init_per_testcase, peer_group,
    peer_test, peer_test as test,
};

/// The items that generated code uses. Not public API: they change without notice.
#[doc(hidden)]
pub use peer_runtime::private as __private;

/// The items that most tests need: `use peer::prelude::*;`.
///
/// ```
/// use peer::prelude::*;
/// let options = StartOptions::new().connection(Connection::Tcp(0)).peer_down(PeerDown::Crash);
/// # drop(options);
/// ```
pub mod prelude {
    pub use crate::{
        Connection, Host, Input, Nodes, Peer, PeerDown, PeerState, Ready, Reason, Shutdown, Signal, StartOptions,
        WaitBoot, barrier, ct_peer, ct_peer_name, eventually, free_port, mailbox, priv_dir, remote,
    };
    #[cfg(feature = "test")]
    pub use crate::{
        Rank, end_per_group, end_per_suite, end_per_testcase, init_per_group, init_per_suite, init_per_testcase,
        peer_group, peer_test, skip,
    };
    #[doc(no_inline)]
    pub use std::time::Duration;
}

/// Starts a peer that is linked to the test and named after the surrounding function; OTP's `?CT_PEER`.
///
/// ```
/// use peer::prelude::*;
///
/// # async fn start() -> peer::Result {
/// let plain = ct_peer!().await?;
/// let tuned = ct_peer!(["--shard", "3"]).await?;
/// let custom = ct_peer!({ name: "other", connection: Connection::Tcp(0), peer_down: PeerDown::Crash }).await?;
/// # Ok(())
/// # }
/// ```
///
/// `ct_peer!([..])` passes command line arguments. `ct_peer!({ key: value })` calls the method `key` of
/// [`StartOptions`] for each pair. Any other expression is converted into `StartOptions`.
///
/// In a test, `ct_peer!(options, release)` also sets the [`release`](StartOptions::release). If that is a release of OTP
/// that is not installed, the test is skipped: `ct_peer!({ erlang: Erlang::new() }, "27")`.
#[macro_export]
macro_rules! ct_peer {
    ($($options:tt)*) => { $crate::__ct_peer!($crate $($options)*) };
}

/// Returns a name that no other peer has; OTP's `?CT_PEER_NAME`.
///
/// ```
/// use peer::prelude::*;
///
/// # fn name() {
/// let mine = ct_peer_name!(); // from this module and function
/// let other = ct_peer_name!("other_case"); // from this module and another test
/// # let _ = (mine, other);
/// # }
/// ```
#[macro_export]
macro_rules! ct_peer_name {
    ($($case:tt)*) => { $crate::__ct_peer_name!($crate $($case)*) };
}

/// Defines the `main` of a test target with `harness = false`. It runs all `#[peer_test]`s and [groups](peer_group) of
/// the target in parallel.
///
/// # Flags
/// It takes the arguments of libtest: filters, `--list`, `--exact`, `--skip`, `--ignored`, `--nocapture`, `--color`.
/// `--help` lists all flags. It also takes:
///
/// | flag | meaning |
/// |---|---|
/// | `--jobs N`, or `PEER_JOBS=N` | run at most N nodes at once, of all runs of this user together; N is at most 256 |
/// | `--test-threads N`, or `RUST_TEST_THREADS=N` | run at most N nodes of this run at once |
/// | `--shuffle[=SEED]` | run the tests in random order |
/// | `--report-time` | show how long each test took |
/// | `--format json` | write JSON lines |
/// | `--junit PATH` | write a JUnit report; needs the feature `junit` |
///
/// A flag has precedence over its variable. An unknown flag or an invalid value (`PEER_JOBS=many`,
/// `PEER_TIMETRAP_FACTOR=0`) ends the run before any test starts. The error says what is valid.
///
/// # Time limits
/// `peer::main!(timetrap = "30s")` sets the time limit of each test and hook of the target that has none of its own and
/// none from a group. Hooks of the suite have this limit, too. Write `"500ms"`, `"30s"`, `"2m"`, `"1h"`, or `"off"`.
/// The order is: test, innermost group, suite, 60 s. `PEER_TIMETRAP_FACTOR` multiplies all limits.
///
/// # Verdicts
/// The exit status is 0 if no test failed, and 101 otherwise. It is 2 for invalid arguments and variables, and 130
/// after a second interrupt.
///
/// | verdict | line | fails the run |
/// |---|---|---|
/// | passed | `ok` | no |
/// | flaky: passed on a retry | `ok (flaky: passed on attempt 2)` | no |
/// | failed | `FAILED` | yes |
/// | timed out: the test, or a hook after it | `FAILED (timed out after 30s)` | yes |
/// | infrastructure: a node could not boot, which may not be the fault of the test | `FAILED (infrastructure)` | yes |
/// | crashed: the test passed, and did not notice that a linked peer crashed | `FAILED (crashed)` | yes |
/// | leaked: the test passed, has `leaks = "fail"`, and left processes behind | `FAILED (leaked)` | yes |
/// | interrupted: the run ended before the test | `FAILED (interrupted)` | yes |
/// | ignored, [skipped](skip), or not run after another failure | `ignored, why` | no; the other failure does |
///
/// The verdict is *infrastructure* in these cases:
/// - A node of `nodes = N` could not boot.
/// - The test or an init returned the [`Error`] of a boot that failed because processes, descriptors or memory ran out,
///   because the keeper was gone or did not answer, or because the boot took longer than `wait_boot`. An error that
///   wraps this one does not count.
/// - The test could not get a thread.
///
/// Everything else is a failure: a missing program, a program that ended by itself, an invalid option, a name in use, a
/// failed assertion. Only `retries` runs a test again.
///
/// # Panics and output
/// The report of a failed test contains the panics of its threads: message, place, and with `RUST_BACKTRACE=1` the
/// backtrace. With `--nocapture` they are also printed at once. The previous panic hook prints panics of threads that
/// belong to no test. A panic hook that a test sets is still called.
///
/// The output of the test itself is not captured: it goes to standard output at once, between the lines of the run.
/// With `--format json`, add `--logfile PATH`: then the JSON lines go to that file.
///
/// # Other harnesses
/// Stock `cargo test` and `cargo nextest run` do not need this macro: there, every `#[peer_test]` is a `#[test]`, too.
/// A target without `harness = false` does not use this `main`, but applies its `timetrap` and `weight`.
///
/// A target with `harness = false` does not run plain `#[test]` functions, and the compiler omits them without a
/// warning. Move them to another target, or make them `#[peer_test]`s.
///
/// # Slots
/// A slot is the right to run one node. All concurrent runs of this user share the slots, and `--jobs` sets their
/// number. A test takes one slot for each of its nodes, or as many as its `weight`, and at least one. A hook of a group
/// or of the suite takes one slot while it runs.
///
/// Nodes that an init starts count only if a `weight` from 1 to 1000 says how many they are:
/// `#[peer_group(weight = 3)]` for `init_per_group`, `peer::main!(weight = 3)` for
/// [`init_per_suite`](macro@init_per_suite). The group holds these slots from before its init until after its end, when
/// the nodes have ended. A weight without such an init is an error.
///
/// A group with a `weight` also reserves the slots for its tests, in the same step. So its tests never wait for other
/// runs. A sequence reserves as many slots as its heaviest test needs, any other group as many as all its tests need
/// together, but never more than exist. Nested groups use slots of this reservation. An `exclusive` test needs all
/// slots, so nothing runs beside a group that has a weight and such a test.
///
/// A group that needs more slots than exist runs its tests one by one. Then more nodes run than there are slots. The
/// same holds for a test that needs more slots than exist.
///
/// Nextest runs each test in its own process, with the surrounding inits. That process takes the weights of suite,
/// groups and test together.
///
/// ```no_run
/// use peer::prelude::*;
///
/// #[peer_test(nodes = 1)]
/// async fn boots(nodes: Nodes) {
///     assert_eq!(nodes[0].state(), PeerState::Running);
/// }
///
/// peer::main!(timetrap = "30s");
/// ```
///
/// A suite that holds a slot for the node that all its tests share:
///
/// ```
/// use peer::prelude::*;
///
/// struct Registry(Peer);
///
/// #[init_per_suite]
/// async fn start() -> peer::Result<Registry> {
///     Ok(Registry(ct_peer!().await?))
/// }
///
/// #[peer_test(nodes = 1)] // two nodes in all
/// async fn both_run(registry: &Registry, nodes: Nodes) {
///     assert_eq!(registry.0.state(), nodes[0].state());
/// }
///
/// peer::main!(weight = 1);
/// ```
#[cfg(feature = "harness")]
#[macro_export]
macro_rules! main {
    ($($arguments:tt)*) => {
        $crate::__suite!($crate $($arguments)*);

        fn main() -> ::std::process::ExitCode {
            $crate::__private::main()
        }
    };
}
