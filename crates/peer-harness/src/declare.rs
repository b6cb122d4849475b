//! The tests, groups and hooks that a test target declares. The linker collects them into tables.

mod body;
mod each;
mod fixture;
mod group;
mod hook;
mod inputs;
mod moment;
mod rank;
mod runtime;
mod shared_function;
mod status;
mod synchronous;
mod tables;
mod test;

pub(crate) use body::{BodyError, BodyErrorContent};
pub use body::{BodyFuture, outcome, run};
pub use each::run_each;
pub use fixture::Kind;
pub(crate) use fixture::{Codec, FixtureValue, Fixtures};
pub use group::{GROUPS, Group, Repeat, Until};
pub use hook::{HOOKS, Hook, HookFuture, Infallible, Returned, ended};
pub use inputs::{FromInputs, Inputs, Requirement, Role};
pub use moment::Moment;
pub use rank::Rank;
pub use runtime::Flavor;
pub(crate) use runtime::RuntimeSpec;
pub(crate) use shared_function::{Encoded, EncodedArguments};
pub use shared_function::{
    SHARED, SharedFunction, SharedResult, SharedValue, decode_argument, encode_argument,
};
pub use status::TestStatus;
pub(crate) use synchronous::block_on_body;
pub use synchronous::synchronous;
pub use tables::PEER_MAIN_MARKER;
pub(crate) use tables::dropped_tables;
pub use test::{Body, Leaks, TESTS, Test};
pub(crate) use test::{EachNodeFn, ScenarioBody, all_tests, is_test_executable};
