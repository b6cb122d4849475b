//! The declaration of a test.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use super::body::{BodyFuture, BodyResult};
use super::group::Repeat;
use super::inputs::{Inputs, Requirement};
use super::member::Member;
use super::runtime::{Flavor, RuntimeSpec};
use crate::api::options::{Connection, Crashes, StartOptions};
use crate::diag::failure::Failure;
use crate::origin::Peer;
use crate::protocol::registry::SourceLocation;

/// Every `#[peer_test]` of this executable.
#[cfg(not(test))]
#[linkme::distributed_slice]
pub static TESTS: [Test];
/// Empty: the unit tests link this crate twice, and a link-time table may exist only once.
#[cfg(test)]
pub static TESTS: [Test; 0] = [];

/// Whether a test must panic to pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShouldPanic {
    /// A panic fails the test.
    No,
    /// It must panic, with any message.
    Yes,
    /// It must panic with a message that contains this text.
    With(&'static str),
}

/// What happens if a test leaks processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leaks {
    /// They are reported.
    Report,
    /// They fail the test.
    Fail,
}

/// Where the body of a test runs.
#[derive(Clone, Copy, Debug)]
pub enum Body {
    /// In the process of the test.
    Here(fn(&Inputs) -> BodyFuture<'_>),
    /// In every node of the test. The inputs contain the rank of the node.
    Everywhere(fn(&Inputs) -> BodyFuture<'_>),
}

/// Sets the start options of one node.
type Configure = fn(StartOptions, &Member) -> Result<StartOptions, Failure>;

/// Runs for each booted node of a test, with the rank of the node.
pub(crate) type Each = fn(Peer, usize) -> Pin<Box<dyn Future<Output = BodyResult> + Send>>;

/// A `#[peer_test]`.
#[derive(Debug)]
pub struct Test {
    /// The path of its module, including the crate.
    pub module: &'static str,
    /// The name of its function.
    pub name: &'static str,
    /// Where it is defined.
    pub place: SourceLocation,
    /// The reason of `#[ignore]`, empty if none is given.
    pub ignore: Option<&'static str>,
    /// The `#[should_panic]` of the test.
    pub should_panic: ShouldPanic,
    /// How many nodes it has.
    pub nodes: u32,
    /// The control connection of its nodes.
    pub connection: Connection,
    /// Sets further start options of its nodes.
    pub options: fn(StartOptions) -> StartOptions,
    /// Sets the start options that differ between its nodes.
    pub member_options: Option<Configure>,
    /// The names of the ports that each of its nodes gets.
    pub ports: &'static [&'static str],
    /// The releases that its nodes take in turn.
    pub versions: &'static [&'static str],
    /// Runs for each of its nodes, after the boot and after each restart.
    pub each: Option<Each>,
    /// Its time limit. By default that of its group.
    pub timetrap: Option<Duration>,
    /// Whether its body is a synchronous function.
    pub is_synchronous: bool,
    /// Its runtime.
    pub flavor: Flavor,
    /// The threads of a multi-threaded runtime.
    pub worker_threads: Option<usize>,
    /// What happens if it leaks processes.
    pub leaks: Leaks,
    /// What happens if a linked peer crashes unnoticed.
    pub crashes: Crashes,
    /// What its parameters require.
    pub requires: &'static [Requirement],
    /// The names of its parameters. That of a pattern is empty.
    pub parameters: &'static [&'static str],
    /// How often it runs.
    pub repeat: Repeat,
    /// How often it runs again after a failure.
    pub retries: u32,
    /// How many slots it takes. By default one for each node.
    pub weight: Option<u32>,
    /// Whether no other test may run at the same time.
    pub exclusive: bool,
    /// Whether each of its nodes works in a directory of its own.
    pub own_dirs: bool,
    /// Whether each of its nodes has a simulated disk.
    pub disks: bool,
    /// Whether it can fill these disks.
    pub fillable: bool,
    /// Whether it has a network of its own.
    pub network: bool,
    /// Its body.
    pub body: Body,
}

impl Test {
    /// The values of `#[peer_test]` without arguments.
    pub const DEFAULT: Self = Self {
        module: "",
        name: "",
        place: SourceLocation::NONE,
        ignore: None,
        should_panic: ShouldPanic::No,
        nodes: 0,
        connection: Connection::StandardIo,
        options: |options| options,
        member_options: None,
        ports: &[],
        versions: &[],
        each: None,
        timetrap: None,
        is_synchronous: false,
        flavor: Flavor::CurrentThread,
        worker_threads: None,
        leaks: Leaks::Report,
        crashes: Crashes::Fail,
        requires: &[],
        parameters: &[],
        repeat: Repeat::ONCE,
        retries: 0,
        weight: None,
        exclusive: false,
        own_dirs: false,
        disks: false,
        fillable: false,
        network: false,
        body: Body::Here(|_| Box::pin(async { Ok(()) })),
    };

    /// Its path within the crate, as libtest lists it.
    pub(crate) fn path(&self) -> String {
        match self.module.split_once("::") {
            Some((_, module)) => format!("{module}::{}", self.name),
            None => self.name.to_owned(),
        }
    }

    /// Its path with the name of the crate, as remote functions are shown.
    pub(crate) fn whole_path(&self) -> String {
        format!("{}::{}", self.module, self.name)
    }

    /// What its source calls the node of this rank, such as `nodes[1]`.
    pub(crate) fn label(&self, rank: usize) -> String {
        let mut parameters = self.requires.iter().zip(self.parameters);
        let nodes = parameters.find(|(requires, name)| matches!(requires, Requirement::Nodes) && !name.is_empty());
        format!("{}[{rank}]", nodes.map_or("nodes", |(_, name)| name))
    }

    /// The runtime of its body. `has_inits` says whether hooks run there before the body.
    pub(crate) fn runtime(&self, has_inits: bool) -> RuntimeSpec {
        if self.is_synchronous && (has_inits || self.each.is_some()) {
            // The tasks that those have spawned keep running while the body blocks its thread.
            return RuntimeSpec { flavor: Flavor::MultiThread, worker_threads: Some(1) };
        }
        RuntimeSpec { flavor: self.flavor, worker_threads: self.worker_threads }
    }
}

/// The tests in the order of the sources.
pub(crate) fn tests() -> Vec<&'static Test> {
    let mut tests: Vec<_> = TESTS.iter().collect();
    tests.sort_by_key(|test| (test.place, test.module, test.name));
    tests
}

/// Whether this is a test executable. Its main runs tests, and must not run in a node.
pub(crate) fn is_test_executable() -> bool {
    !TESTS.is_empty()
}

#[cfg(test)]
impl Test {
    /// A test that passes, for the unit tests of the harness.
    pub(crate) const PASSES: Self = Self {
        module: "suite::sample",
        name: "passes",
        place: SourceLocation { file: "suite.rs", line: 3, column: 1, written: (3, 1) },
        ..Self::DEFAULT
    };
}
