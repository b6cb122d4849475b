//! A scope owns the peers, mailboxes, transcript and directory of a test, and cleans them up when
//! it ends. Code outside any test uses the root scope, which lasts as long as the process.
//!
//! It may use every other subject.

mod agree;
mod answer_log;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod barriers;
mod cargo_bin;
mod current;
mod end;
mod events;
mod eventually;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod excluded_time;
mod failure_dump;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod fault_records;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod handle;
mod member;
mod messaging;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod nested;
mod nodes;
mod object_search;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod panics;
mod peer_slice;
mod peers;
mod plain_test;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod progress;
pub(crate) mod public;
mod remote_slice;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod report_records;
mod route;
mod run_tool;
mod selection;
mod senders;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod test_activity;
mod test_body;
mod test_output;
mod verdict_inputs;

pub use crate::output::transcript::{LiveLine, LiveOutputSink};
pub use cargo_bin::cargo_bin;
pub use current::{
    Entered, TestThreadHooks, allow, at_end, at_result, entered_scope, existing_scope, free_port,
    priv_dir, require_open, root, scope, start, start_link, test_name, warn,
};
pub(crate) use current::{
    barrier_gate, mailboxes, report_changed_value, report_undelivered, report_unopened_mailbox,
    set_thread_hooks,
};
pub use end::cleanups::CleanupVerdict;
pub use end::conclusion::{ScopeConclusion, ScopeEndReason};
pub use end::guards::{GuardDropContext, PreDropSnapshot, set_before_drop_hook};
pub use end::peer_sync::{
    capture_panic, capture_panic_unless_live, first_unobserved_crash, sync_failing_test,
    sync_with_peers, wait_for_exiting_peers,
};
pub(crate) use end::report_to_origin::report_before_halt;
pub use end::root_cleanup::{let_harness_end_root, run_harness_cleanup};
pub use end::sharing::record_test_without_scope;
pub use end::stale_handles::describe_stale_handles;
pub use end::survivors::{UnlinkedExit, has_survivors, remaining_scopes};
pub use eventually::eventually;
pub use failure_dump::dump_on_failure;
pub use fault_records::ReplayAttachment;
pub use handle::Scope;
pub use member::Member;
pub use nested::NestedScope;
pub use nodes::test_options;
pub use nodes::{Nodes, ct_peer, ct_peer_labelled, ct_peer_name, ct_peer_name_of};
pub use panics::OutputCollection;
pub use peer_slice::PeerSlice;
pub use remote_slice::RemoteSlice;
pub use report_records::{BundleAttachment, FailureDump, SharedServerProcess, SharedServers};
pub(crate) use route::send_to_peer;
pub use run_tool::run;
pub use test_output::{TestWriter, test_writer};
