//! The macros of the `peer` crate. Their public documentation is where `peer` re-exports them.
//!
//! On valid input a macro emits the item, one registration, and one call into the private module of `peer`. On invalid
//! input it emits the unchanged item and every error, each on its own token. Types and constants in the generated code
//! let the compiler check the rest.

mod argument_values;
mod arguments;
mod attributes;
mod ct_peer;
mod errors;
mod function;
mod hook;
mod path;
mod peer_group;
mod peer_test;
mod remote;
mod start_option;

use proc_macro::TokenStream;

/// Makes a function callable on every node that runs this code.
///
/// The function itself does not change. The macro adds it to a table, in which nodes find it: by its type for
/// `Peer::call`, by module and name for `Peer::apply`.
///
/// ```
/// use peer::prelude::*;
///
/// #[remote]
/// fn sum(values: Vec<u64>) -> u64 {
///     values.iter().sum()
/// }
///
/// #[remote]
/// async fn after(pause: Duration, word: String) -> String {
///     let _ = pause;
///     word
/// }
/// # use std::time::Duration;
/// # fn main() { assert_eq!(sum(vec![1, 2]), 3); let _ = after; }
/// ```
///
/// Arguments and result travel between processes, so they own their data and implement serde's traits. A function takes
/// at most twelve arguments, and has no generics, no `self`, no `impl Trait` and no references.
///
/// A function that can fail returns `peer::Result<T>`, which takes `?` from any error. Its call returns `T`, or fails
/// with a `peer::Error` that names the node, the function, the error with its causes, and the place of the `?`. A
/// `Result` whose error type implements serde's traits arrives as it is.
///
/// With the feature `erlang` of `peer`, Erlang and Elixir can call the function, too. Its module is the path of the Rust
/// module, such as `'mydb::admin'`. The argument `erlang` adds a shorter name: `mydb_admin:rows(<<"users">>)` calls
///
/// ```
/// #[peer::remote(erlang = "mydb_admin")]
/// fn rows(table: String) -> usize {
///     table.len()
/// }
/// # fn main() { assert_eq!(rows("users".to_owned()), 5); }
/// ```
#[proc_macro_attribute]
pub fn remote(arguments: TokenStream, item: TokenStream) -> TokenStream {
    remote::expand(arguments.into(), item.into()).into()
}

/// Makes an async function a test that can have nodes.
///
/// ```
/// use peer::prelude::*;
///
/// #[remote]
/// fn double(value: u64) -> u64 {
///     value * 2
/// }
///
/// #[peer_test(nodes = 2, timetrap = "30s")]
/// async fn both_double(nodes: Nodes) -> peer::Result {
///     for node in &nodes {
///         assert_eq!(node.call(double, (21,)).await?, 42);
///     }
///     Ok(())
/// }
/// # fn main() {}
/// ```
///
/// | argument | meaning | default |
/// |---|---|---|
/// | `nodes = 4` | boots four linked nodes for the parameter `nodes: Nodes` | no nodes |
/// | `exec = env!("CARGO_BIN_EXE_mydb")` | the program of these nodes | the test executable |
/// | `program = "redis-server"`, `ready = Ready::Line("Ready")` | starts programs in place of nodes, and says when each counts as started | |
/// | `ports = ["client", "raft"]` | leases these ports for each node before the first one starts; `Member::port` and `Peer::port` return them | none |
/// | `versions("v1.1", "v1.2", "self")` | boots one node for each `release` of that program; more `nodes` take the releases in turn | `"self"` |
/// | `everywhere` | runs the body in each of these nodes, with a `Rank`: see below | runs it once, in the test process |
/// | `connection = "tcp"` | the control connection of these nodes: `"stdio"`, `"tcp"`, or `"distribution"` with the feature `erlang` | `"stdio"` |
/// | `timetrap = "30s"` | the time limit of the test and of the `#[init_per_testcase]` before it: `"500ms"`, `"1.5s"`, `"1m30s"`, `"2 min"`, or `"off"` | that of its group, of `peer::main!`, or 60 s |
/// | `flavor = "multi_thread"` | the tokio runtime: `"current_thread"` or `"multi_thread"` | `"current_thread"` |
/// | `worker_threads = 2` | the threads of a `"multi_thread"` runtime | one per processor |
/// | `args = ["--port", 7000]`, `env = [("RUST_LOG", "debug")]`, `peer_down = "crash"`, `shutdown = Shutdown::Close`, `wait_boot = ..`, `on = Host::ssh("db1")`, `files = ..`, `input = ..` | start options of these nodes. These, `exec`, `program` and `ready` also take a closure that computes the value from a `&Member` | those of `StartOptions` |
/// | `each = start_member` | an `async fn(Peer, usize)` that prepares each of these nodes, by rank; it runs when all have booted, and after each `restart()` | |
/// | `own_dirs` | gives each of these nodes a working directory of its own, as the option `own_dir` does | |
/// | `network` | gives each peer of the test an address of its own, in a `Net` that the test can take and cut; needs the feature `faults` | |
/// | `disks` | puts each of these directories on a disk that can lose power, as the option `disk` does; needs the feature `faults` | |
/// | `fillable` | lets the test fill these disks, as the option `fillable` does | |
/// | `leaks = "fail"` | what to do about leaked processes: `"report"` them, or `"fail"` the test | `"report"` |
/// | `crashes = "report"` | what to do if a linked peer crashed and the test did not notice: `"fail"` the test, `"report"` or `"ignore"` the crash | `"fail"` |
/// | `repeat = 3` | the number of rounds; with 0 the test does not run | 1 |
/// | `repeat_until_any_fail = 100` | repeats until a round fails, at most 100 times; also `_any_ok`, `_all_fail`, `_all_ok` | |
/// | `retries = 2` | runs a failed test again with fresh nodes, up to this many times, at most 100; if it then passes, it is *flaky* | 0 |
/// | `weight = 8` | the slots that the test takes, 1 to 1000 | one per node, at least 1 |
/// | `exclusive` | runs no other `#[peer_test]` of this user at the same time, in any run on this machine | |
/// | `crate = "mylib::peer"` | the path of this crate, for a package that uses it through another crate; all attributes take it | the dependency, even if renamed |
///
/// A test that times out reports what its nodes were doing.
///
/// # Parameters
/// `nodes: Nodes` takes the nodes that `nodes = N` boots. A parameter `&T` takes a fixture: the `T` that the innermost
/// init above the test returned, see [`peer_group`]. The order of parameters does not matter. A test that takes a
/// fixture no init returns is rejected before the run starts.
///
/// ```
/// use peer::prelude::*;
///
/// struct Schema(&'static str);
///
/// #[init_per_suite]
/// async fn load() -> Result<Schema, std::io::Error> {
///     Ok(Schema("create table t (id int)"))
/// }
///
/// #[peer_test(nodes = 3, retries = 2, weight = 6, exclusive)]
/// async fn every_node_knows_the_schema(schema: &Schema, nodes: Nodes) {
///     assert_eq!(nodes.len(), 3);
///     assert!(schema.0.starts_with("create"));
/// }
/// # fn main() {}
/// ```
///
/// # Everywhere
/// With `everywhere`, the body runs in all nodes at the same time, as in Akka's multi-node tests and sbt's multi-jvm.
/// Its only parameter is its `Rank`, with barriers and messages between the ranks. Fixtures stay in the test process,
/// where the hooks run. `flavor` and `worker_threads` set the runtime in each node.
///
/// The first rank that fails ends all others, and the report shows its failure. So `#[should_panic]` expects the panic
/// of one rank. If one rank skips, the test is skipped. A timetrap also ends a body that blocks its thread. It reports
/// which ranks were still running, and at which barriers they waited.
///
/// ```
/// use peer::prelude::*;
///
/// #[peer_test(nodes = 3, everywhere)]
/// async fn all_know_the_leader(rank: Rank) -> peer::Result {
///     let leader = rank.mailbox::<usize>("leader");
///     if rank.rank() == 0 {
///         (0..rank.size()).for_each(|to| rank.send(to, "leader", 0));
///     }
///     assert_eq!(leader.recv().await?, 0);
///     rank.barrier("elected").await?;
///     Ok(())
/// }
/// # fn main() {}
/// ```
///
/// # With other crates
/// `#[rstest]` and `#[test_case]` make cases of a `#[peer_test]`. With `#[rstest]`, write `#[peer::test]`, and
/// `#[ignore]` before each parameter that is not a case: `#[ignore] nodes: Nodes`. `proptest!(|(x in 0..9)| { .. })`
/// goes into the body. `#[serial]` of serial_test removes the parameters of a test and works within one process only.
/// Use `exclusive` instead.
///
/// # Harnesses
/// `#[ignore]`, `#[should_panic]` and `#[cfg]` work as on a `#[test]`. The test runs under `cargo test`,
/// `cargo nextest` and `peer::main!()`, with its rounds and retries. Stock libtest shows one result for all rounds: a
/// failure if one of them failed.
#[proc_macro_attribute]
pub fn peer_test(arguments: TokenStream, item: TokenStream) -> TokenStream {
    peer_test::expand(arguments.into(), item.into()).into()
}

/// Makes a module a group of tests; Common Test's `groups/0`.
///
/// ```
/// use peer::prelude::*;
///
/// #[remote]
/// fn double(value: u64) -> u64 {
///     value * 2
/// }
///
/// struct Cluster(Vec<Peer>);
///
/// #[peer_group(sequence, timetrap = "30s", weight = 2)] // the two nodes of the cluster
/// mod upgrade {
///     use super::*;
///
///     #[init_per_group]
///     async fn start() -> peer::Result<Cluster> {
///         Ok(Cluster(vec![ct_peer!().await?, ct_peer!().await?]))
///     }
///
///     #[peer_test]
///     async fn the_first_doubles(cluster: &Cluster) -> peer::Result {
///         assert_eq!(cluster.0[0].call(double, (1,)).await?, 2);
///         Ok(())
///     }
///
///     #[peer_test]
///     async fn the_second_test_fails_too(cluster: &Cluster) -> peer::Result {
///         assert_eq!(cluster.0[1].call(double, (2,)).await?, 4);
///         Ok(())
///     }
/// }
/// # fn main() {}
/// ```
///
/// An `async fn` of the module that is named like the attribute of a hook, such as `init_per_group`, needs no attribute.
///
/// | argument | meaning |
/// |---|---|
/// | `parallel` | runs its tests side by side, as far as there are slots for their nodes: the default |
/// | `sequence` | runs its tests one after the other, even with `--shuffle`; after a failure the rest is skipped. Nextest runs each test alone |
/// | `shuffle` | runs its tests in random order, a new one in each round; the run prints its seed, and `PEER_SEED=N` repeats the order |
/// | `shuffle = 42` | uses this seed, unless `PEER_SEED` or `--shuffle=SEED` gives one |
/// | `network` | its hooks and tests share a `Net`; needs the feature `faults` |
/// | `repeat = 3` | the number of rounds, each with its own hooks; with 0 nothing runs |
/// | `repeat_until_any_fail = 100` | repeats until a test fails, at most 100 times; also `_any_ok`, `_all_fail`, `_all_ok` |
/// | `timetrap = "30s"` | the time limit of each hook, and of each test that has none; `"off"` for none. Default: that of the surrounding group, of `peer::main!`, or 60 s. `#[init_per_testcase]` shares the limit of the test |
/// | `weight = 3` | the number of nodes that its `#[init_per_group]` starts, 1 to 1000. The group holds as many slots while it runs: see *Slots* at `peer::main!`. Without it these nodes do not count |
///
/// The module must have its content in the same file, in braces. Groups nest: a nested group starts in its turn, and
/// the items after it wait until it ends.
///
/// # Hooks
/// These attributes make functions of the module run around its tests. A group has at most one function for each:
/// [`#[init_per_group]`](macro@init_per_group) and [`#[end_per_group]`](macro@end_per_group) run before and after all
/// tests, [`#[init_per_testcase]`](macro@init_per_testcase) and [`#[end_per_testcase]`](macro@end_per_testcase) before
/// and after each test, those of nested groups included. A hook outside a group, or a second one for an attribute, is
/// rejected before the run starts.
///
/// An init returns a `T` or a `Result<T, E>`. The `T` is a *fixture*: every test and hook below can take it as `&T`. Of
/// several fixtures of one type, a test gets the innermost. Tests share a fixture, so it must be
/// `Send + Sync + 'static`. It is dropped after the end, and before the peers of its init end. A panic in its drop is a
/// failure. An end returns nothing, or a `Result<(), E>`.
///
/// If an init fails or skips, everything below it is skipped, its end does not run, and no further round of the group
/// starts. For `#[init_per_testcase]` that means the test and its rounds. `repeat_until_any_fail` counts the test as
/// failed if the init failed. A skip in an end stops that end.
///
/// If a peer that `#[init_per_group]` started with `PeerDown::Crash` goes down, running tests fail where they use it,
/// and the others are skipped. `#[end_per_group]` still runs. The crash is a failure of the init.
///
/// # Harnesses
/// Groups need `peer::main!()` in a target with `harness = false`. Under stock libtest, the tests of a group with
/// hooks, `repeat` or `sequence` fail and say what to add. `timetrap` works there, and `shuffle` has no effect. Nextest
/// runs each test in its own process, with the surrounding hooks. `repeat` of a group needs `harness = false` there,
/// too.
#[proc_macro_attribute]
pub fn peer_group(arguments: TokenStream, item: TokenStream) -> TokenStream {
    peer_group::expand(arguments.into(), item.into()).into()
}

/// Makes a function run before all tests of its [group](macro@peer_group); Common Test's `init_per_group/2`.
///
/// Its result is a fixture of the group. Peers that it starts live until `#[end_per_group]` has run.
///
/// ```
/// use peer::prelude::*;
///
/// struct Server(Peer);
///
/// #[peer_group]
/// mod server {
///     use super::*;
///
///     #[init_per_group]
///     async fn start() -> peer::Result<Server> {
///         Ok(Server(ct_peer!().await?))
///     }
///
///     #[end_per_group]
///     async fn stop(server: &Server) -> peer::Result {
///         server.0.stop().await?;
///         Ok(())
///     }
///
///     #[peer_test]
///     async fn runs(server: &Server) {
///         assert_eq!(server.0.state(), PeerState::Running);
///     }
/// }
/// # fn main() {}
/// ```
#[proc_macro_attribute]
pub fn init_per_group(arguments: TokenStream, item: TokenStream) -> TokenStream {
    hook::expand("init_per_group", "InitPerGroup", arguments.into(), item.into()).into()
}

/// Makes a function run after all tests of its [group](macro@peer_group); Common Test's `end_per_group/2`.
///
/// ```
/// use peer::prelude::*;
///
/// #[peer_group]
/// mod files {
///     use super::*;
///
///     #[end_per_group]
///     async fn remove() -> std::io::Result<()> {
///         std::fs::remove_dir_all("files")
///     }
///
///     #[peer_test]
///     async fn writes_one() {}
/// }
/// # fn main() {}
/// ```
#[proc_macro_attribute]
pub fn end_per_group(arguments: TokenStream, item: TokenStream) -> TokenStream {
    hook::expand("end_per_group", "EndPerGroup", arguments.into(), item.into()).into()
}

/// Makes a function run before each test of its [group](macro@peer_group); Common Test's `init_per_testcase/2`.
///
/// ```
/// use peer::prelude::*;
///
/// struct Table(String);
///
/// #[peer_group(repeat_until_any_fail = 10)]
/// mod tables {
///     use super::*;
///
///     #[init_per_testcase]
///     async fn create() -> Table {
///         Table(peer::random_name("table"))
///     }
///
///     #[end_per_testcase]
///     async fn drop_it(table: &Table, status: peer::TestStatus) -> Result<(), String> {
///         match status {
///             peer::TestStatus::Passed if table.0.is_empty() => Err("the table is lost".to_owned()),
///             _ => Ok(()),
///         }
///     }
///
///     #[peer_test]
///     async fn each_test_has_one(table: &Table) {
///         assert!(table.0.starts_with("table"));
///     }
/// }
/// # fn main() {}
/// ```
#[proc_macro_attribute]
pub fn init_per_testcase(arguments: TokenStream, item: TokenStream) -> TokenStream {
    hook::expand("init_per_testcase", "InitPerTestcase", arguments.into(), item.into()).into()
}

/// Makes a function run after each test of its [group](macro@peer_group); Common Test's `end_per_testcase/2`.
///
/// It runs while the peers of the test are alive, even after a time-out. It can take the `TestStatus` of the test. Its
/// error fails a test that passed or was skipped.
///
/// ```
/// use peer::prelude::*;
///
/// #[peer_group]
/// mod tables {
///     use super::*;
///
///     #[end_per_testcase]
///     async fn report(status: peer::TestStatus) {
///         println!("{status}");
///     }
///
///     #[peer_test]
///     async fn creates_one() {}
/// }
/// # fn main() {}
/// ```
#[proc_macro_attribute]
pub fn end_per_testcase(arguments: TokenStream, item: TokenStream) -> TokenStream {
    hook::expand("end_per_testcase", "EndPerTestcase", arguments.into(), item.into()).into()
}

/// Makes a function run before all tests and groups of the target; Common Test's `init_per_suite/1`.
///
/// It returns a `T` or a `Result<T, E>`. The `T` is a fixture for all tests and hooks. Peers that it starts live until
/// `#[end_per_suite]` has run. If it fails or skips, every test is skipped. A target has at most one, in any module.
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
/// #[end_per_suite]
/// async fn stop(registry: &Registry) -> peer::Result {
///     registry.0.stop().await?;
///     Ok(())
/// }
///
/// #[peer_test]
/// async fn runs(registry: &Registry) {
///     assert_eq!(registry.0.state(), PeerState::Running);
/// }
/// # fn main() {}
/// ```
#[proc_macro_attribute]
pub fn init_per_suite(arguments: TokenStream, item: TokenStream) -> TokenStream {
    hook::expand("init_per_suite", "InitPerSuite", arguments.into(), item.into()).into()
}

/// Makes a function run after all tests and groups of the target; Common Test's `end_per_suite/1`.
///
/// It returns nothing, or a `Result<(), E>`. An error is reported as a failure of the hook. It does not run if
/// `#[init_per_suite]` failed or skipped. A target has at most one, in any module.
///
/// ```
/// use peer::prelude::*;
///
/// #[end_per_suite]
/// async fn remove() -> std::io::Result<()> {
///     std::fs::remove_dir_all("files")
/// }
/// # fn main() {}
/// ```
#[proc_macro_attribute]
pub fn end_per_suite(arguments: TokenStream, item: TokenStream) -> TokenStream {
    hook::expand("end_per_suite", "EndPerSuite", arguments.into(), item.into()).into()
}

/// Expands `peer::ct_peer!`, which passes `$crate` first.
#[doc(hidden)]
#[proc_macro]
pub fn __ct_peer(input: TokenStream) -> TokenStream {
    ct_peer::expand(input.into()).into()
}

/// Expands `peer::ct_peer_name!`, which passes `$crate` first.
#[doc(hidden)]
#[proc_macro]
pub fn __ct_peer_name(input: TokenStream) -> TokenStream {
    ct_peer::expand_name(input.into()).into()
}

/// Expands the arguments of `peer::main!`, which passes `$crate` first.
#[doc(hidden)]
#[proc_macro]
pub fn __suite(arguments: TokenStream) -> TokenStream {
    peer_group::expand_suite(arguments.into()).into()
}

/// `#[remote]` on Windows, where no test calls the function.
#[doc(hidden)]
#[proc_macro_attribute]
pub fn __inert_remote(_: TokenStream, item: TokenStream) -> TokenStream {
    let item = proc_macro2::TokenStream::from(item);
    quote::quote!(#[allow(dead_code)] #item).into()
}
