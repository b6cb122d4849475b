//! `dump_on_failure`, the kinds of errors, the warning `lost`, and `Clocks::patience`.

use std::error::Error as StdError;
use std::fmt::Debug;
use std::hash::Hash;

use peer::prelude::*;
use peer::{ErrorKind, Failure, Warning};

use crate::support::{is_mode, mark, read, run, FAILED};

#[peer_test]
#[ignore = "other tests run it"]
fn dump_input() {
    peer::dump_on_failure("orders.sql", "psql -f", || {
        mark("dump");
        Ok::<_, String>(b"tea".to_vec())
    });

    assert!(!is_mode("fail"), "on purpose");
}

#[peer_test]
fn only_a_failed_test_makes_its_dump() {
    assert!(run("api::dump_input", &[], 0).marks().is_empty());

    let failed = run("api::dump_input", &[("MODE", "fail")], FAILED);
    assert_eq!(read(failed.bundle("api::dump_input").join("dump-orders.sql")), "tea");
}

#[peer_test(allow = ["lost"])]
fn the_new_kind_of_warning_keeps_its_name() {
    assert_eq!(Warning::Lost.to_string(), "lost");
}

#[peer_test]
async fn errors_have_kinds() {
    let error = peer::run(std::process::Command::new("false")).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ToolFailed);

    let error = eventually(Duration::ZERO, async || false).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Timeout);
}

#[peer_test]
fn a_failure_converts_into_a_boxed_error() {
    let failure: Failure = "out of tea".into();
    let error: Box<dyn StdError + Send + Sync> = failure.into_error().into();

    assert!(error.to_string().contains("out of tea"), "{error}");
}

fn _kinds() -> [impl Copy + Debug + Eq + Hash + Send + Sync; 19] {
    use ErrorKind::*;
    [
        Timeout,
        Panic,
        Returned,
        Exception,
        Undef,
        BadArg,
        BadOption,
        NameInUse,
        NotAvailable,
        NoConnection,
        NoProc,
        Released,
        BootFailed,
        ToolFailed,
        TooLarge,
        Codec,
        NoScope,
        Barrier,
        Other,
    ]
}

#[cfg(feature = "faults")]
fn _patience(nodes: &Nodes) -> peer::Clocks {
    peer::Clocks::of(nodes).patience(Duration::from_secs(10))
}
