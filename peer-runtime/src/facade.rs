//! Everything that `peer-harness` and `peer-faults` may use, besides the public API at the root of
//! this crate. Not public API: it changes without notice.
//!
//! Before you add an item, consider a method on a type that is already here.

/// The tables in which the harness and the faults register, and the callbacks that they give.
pub mod hook {
    pub use crate::control::ON_LOST_PROFILE;
    pub use crate::faults::provider::{FaultProvider, InterceptionAttached, PEER_FAULTS};
    pub use crate::hook::{HarnessCallbacks, PEER_HARNESS};
}

/// What a test owns: how its scope is found, what it records, and how it ends.
pub mod scope {
    pub use crate::calls::spawned_tasks::is_in_task;
    pub use crate::scope::progress::ProgressPrinter;
    pub use crate::scope::{
        BundleAttachment, CleanupVerdict, FailureDump, GuardDropContext, LiveLine, LiveOutputSink,
        NestedScope, OutputCollection, PreDropSnapshot, ReplayAttachment, Scope, ScopeConclusion,
        ScopeEndReason, SharedServerProcess, SharedServers, TestThreadHooks, UnlinkedExit,
        capture_panic, capture_panic_unless_live, ct_peer, ct_peer_labelled,
        describe_stale_handles, entered_scope, existing_scope, first_unobserved_crash,
        has_survivors, let_harness_end_root, record_test_without_scope, remaining_scopes,
        require_open, root, run_harness_cleanup, scope, set_before_drop_hook, sync_failing_test,
        sync_with_peers, wait_for_exiting_peers,
    };
    pub use crate::state::pool_thread::{LifetimeWatch, PoolThread};
}

/// The state of a peer, and the operations on it that `Peer` does not offer to users.
pub mod peers {
    pub use crate::calls::node_queries::attach_lazy_backtrace;
    pub use crate::calls::obstacles::{Obstacle, find_obstacles};
    pub use crate::calls::request_trace::{RequestProgress, RequestTrace};
    pub use crate::control::comeback::{ComebackLimit, bring_back_objects};
    pub use crate::control::restart::{restart_process, run_after_restart};
    pub use crate::link::pending_calls::CallName;
    pub use crate::options::{NetworkChoice, is_server, mentions_directory};
    pub use crate::snapshot::PeerSnapshot;
    pub use crate::snapshot::file_search::FileSearchInfo;
    pub use crate::state::crash_log::{CoreEvidence, CrashLog, NumberedCrash};
    pub use crate::state::exit_detection::{check_for_exit, is_dying};
    pub use crate::state::handle::{AfterRestart, PeerHandle, RestartedBy};
    pub use crate::state::incarnation::Incarnation;
}

/// What has gone wrong in the peers, and how that is judged.
pub mod verdicts {
    pub use crate::output::crashes::{PrintedCrashKind, PrintedCrashReport, exceptions_in_output};
    pub use crate::verdicts::incident::{Incident, JudgedIncident, PrecedingDrop};
    pub use crate::verdicts::incidents::Incidents;
    pub use crate::verdicts::lost_error::{ErrorReceipt, LostErrorKind};
    pub use crate::verdicts::observation::{
        ErrorConsumerGuard, ErrorConsumers, Observation, PollingCode,
    };
    pub use crate::verdicts::owner::{PeerEvent, PeerOwner};
    pub use crate::verdicts::pending_warning::{PendingWarning, StopEscalation, WarningMessage};
    pub use crate::verdicts::unexpected_exit::UnexpectedExit;
    pub use crate::verdicts::verdict::{IncidentJudgement, VerdictContext, judge_warning_of_test};
    pub use crate::verdicts::warning::IncidentPolicy;
}

/// The traits that `peer-faults` implements, and the records of injected faults.
pub mod faults {
    pub use crate::faults::clock::{ClockDevice, ClockSkip, RunningTest};
    pub use crate::faults::disk::{DiskCommand, DiskDevice, DiskOptions, FaultFuture};
    pub use crate::faults::network_session::{
        NetworkDetail, NetworkReport, OnSwitchLost, ScopeNetworkSession,
    };
    pub use crate::verdicts::fault_allowances::AllowanceGuard;
    pub use crate::verdicts::fault_band::{ClockEscapeList, FaultBand};
}

/// The other machines on which peers may run.
pub mod hosts {
    pub use crate::hosts::placement::{PLACEMENT_VARIABLE, configuration_error, machine_count};
    pub use crate::hosts::{IS_ENABLED, disconnect_all};
}

/// The supervised processes that are not peers, such as the switch of a network.
pub mod helper_processes {
    pub use crate::process::client::{SpawnRequest, SpawnedProcess, SupervisedProcess, spawn};
    pub use crate::process::launch::own_executable_request;
}

/// Whether peers write core files, and how large those may be.
pub mod core_settings {
    pub use crate::process::core_settings::{
        CORES_VARIABLE, LIMIT_VARIABLE, are_cores_wanted, chosen_limit, limit_bytes,
    };
}

/// The test runner that has started this process, and the identity of its run.
pub mod test_run {
    pub use crate::process::client::{end_with_runner, record_runner};
    pub use crate::process::run_identity::{OPENED_EXTENSION, RunIdentity, is_nextest};
}

/// What cargo tells about the build and about this executable.
pub mod cargo {
    pub use crate::util::cargo::test_target::{
        ExecutableKind, TestTargetSelector, own_executable_kind,
    };
    pub use crate::util::cargo::{
        COMPILER_VERSION, has_test_executable_name, target_dir, workspace_root,
    };
}

/// What Bazel tells a test.
pub mod bazel {
    pub use crate::util::bazel::outputs_dir;
}

/// Where the directories of tests are, what they contain, and when they may be removed.
pub mod directories {
    pub use crate::resources::qualified_pid::QualifiedPid;
    pub use crate::resources::retention::{expired_runs, is_older};
    pub use crate::resources::untrusted_links::refuse_untrusted_links;
    pub use crate::resources::{is_link_to_moved_dir, is_scope_temp_dir, priv_dir_base, remove};
    pub use crate::util::files::{is_at, is_log};
}

/// The mark that proves which run owns a directory.
pub mod run_mark {
    pub use crate::resources::run_mark::{
        FILE_NAME, MarkedRun, hold, release, remove_abandoned, remove_with_proof_last,
    };
}

/// The private directory that all runs of a user share.
pub mod user_dir {
    pub use crate::resources::user_dir::{create_or_open, path, path_for_sockets};
}

/// The limit on how many nodes the runs on a machine start at once.
pub mod slots {
    pub use crate::resources::slots::{
        EXCLUSIVE_WEIGHT, HeldSlots, MAX_BUDGET, SlotWait, acquire, cancel_all, init_budget,
        take_problem,
    };
}

/// The operating-system layer. The harness has none of its own.
pub mod os {
    // Modules, with all their public items.
    pub use crate::os::{
        file, functions, interrupt, local_connection, lock, private_dir, process_tree, processes,
        standard_streams,
    };

    // The start and the exit of this process, its threads, and facts about other processes.
    pub use crate::os::{
        BeforeMain, EXIT_HANDLER_GETS_STATUS, ProcessHandle, at_exit, at_exit_with_status,
        close_inherited, exit_now, files_open_for_writing, ignore_sigpipe, install_signal_stack,
        on_thread_spawn, open_parent_stderr, open_stderr_of, read_limits, read_open_ports,
        read_process_trees,
    };
}
