//! An incident: anything abnormal that this library has seen in a peer, or a check that tested
//! nothing.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use peer_base::diag::location::Location;
use peer_base::diag::reason::Reason;
use peer_base::util::mutex::Mutex;
use peer_report::facts::leak::Leak;
use serde::{Deserialize, Serialize};

use super::lost_error::LostError;
use super::nested_warning::NestedPeerWarning;
use super::pending_warning::PendingWarning;
use super::unexpected_exit::UnexpectedExit;
use super::verdict::{
    self, DecidingTest, ExitFacts, IncidentFacts, IncidentJudgement, NestedCrashFacts,
    PrintedCrashFacts, VerdictContext, WarningReason,
};
use super::warning::{IncidentPolicy, Warning};
use crate::options::Crashes;
use crate::output::crashes::{PrintedCrashKind, PrintedCrashReport};

#[derive(Clone, Debug)]
pub enum Incident {
    Exit(Arc<UnexpectedExit>),
    Printed(Arc<PrintedCrash>),
    /// The keeper saw that the descendant `name` of a peer died of a crash signal.
    ChildCrash {
        node: String,
        name: String,
        reason: Reason,
        crashes: Option<Crashes>,
    },
    /// A peer of the node `node` crashed. The time `started` tells the processes of that node
    /// apart.
    NestedCrash {
        node: Arc<str>,
        started: Instant,
        crash: NestedPeerCrash,
        crashes: Option<Crashes>,
    },
    /// The node `node` has a warning about one of its own peers.
    NestedWarning {
        node: Arc<str>,
        warning: NestedPeerWarning,
        crashes: Option<Crashes>,
    },
    Leak(Leak),
    Lost(Arc<LostError>),
    PendingWarning(PendingWarning),
}

/// The unnoticed crash of a peer that a node has started, as that node reports it to its origin.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NestedPeerCrash {
    pub(crate) text: String,
    pub(crate) location: Option<Location>,
    status: NestedExitStatus,
}

/// How the peer of a node has ended. The order of the fields is a part of the wire format.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct NestedExitStatus {
    /// The signal that has killed the peer.
    signal: Option<i32>,
    /// The exit status, if there is no signal.
    code: i32,
}

impl NestedExitStatus {
    /// A reason that is neither a signal nor an exit status becomes exit status 1.
    fn from_reason(reason: &Reason) -> Self {
        match *reason {
            Reason::Killed(signal) => Self {
                signal: Some(signal),
                code: 0,
            },
            Reason::Exited(code) => Self { signal: None, code },
            _ => Self {
                signal: None,
                code: 1,
            },
        }
    }

    fn to_reason(self) -> Reason {
        match self.signal {
            Some(signal) => Reason::Killed(signal),
            None => Reason::Exited(self.code),
        }
    }
}

impl NestedPeerCrash {
    /// The mailbox to which a node sends the whole list, whenever that changes.
    pub(crate) const MAILBOX: &str = "peer:inner-crashes";

    /// Returns `None` if `failure` is not the exit of a peer.
    pub(crate) fn from_failure(failure: &JudgedIncident) -> Option<Self> {
        let status = match &failure.incident {
            Incident::Exit(exit) => NestedExitStatus::from_reason(&exit.ending.exit),
            Incident::NestedCrash { crash, .. } => crash.status,
            _ => return None,
        };
        Some(Self {
            text: failure.to_string(),
            location: failure.location(),
            status,
        })
    }
}

/// Which steps of the end of its scope came before an incident, and may have caused it.
#[derive(Clone, Copy)]
pub(crate) struct PrecedingEndSteps {
    /// For an exit, the scope had begun to stop its peers. For another incident, the scope was
    /// ending, and had failed a wait of the node at a barrier.
    pub(super) scope_end: bool,
    /// A guard had ended another server as the test returned.
    pub(super) teardown: bool,
    /// The incident is a printed report or a lost error, and was matched with a wait at a barrier
    /// that the end of the scope had failed. Each such wait is matched at most once.
    pub(super) broken_wait: bool,
}

/// The report of a panic, an exception or a crash in the output of a peer.
#[derive(Debug)]
pub struct PrintedCrash {
    pub node: Arc<str>,
    /// When the first line arrived.
    pub at: Instant,
    /// The peer's own option `crashes`.
    crashes: Option<Crashes>,
    /// Later lines can complete the report. It becomes `None` if they show that it is no crash.
    pub(crate) report: Mutex<Option<PrintedCrashReport>>,
    /// Whether the test received this panic as the error of a call.
    pub is_received: AtomicBool,
    /// Whether the process died of it.
    pub is_fatal: AtomicBool,
}

impl PrintedCrash {
    pub(crate) fn new(
        node: Arc<str>,
        crashes: Option<Crashes>,
        report: PrintedCrashReport,
    ) -> Self {
        Self {
            node,
            at: Instant::now(),
            crashes,
            report: Mutex::new(Some(report)),
            is_received: AtomicBool::new(false),
            is_fatal: AtomicBool::new(false),
        }
    }

    pub fn report(&self) -> Option<PrintedCrashReport> {
        self.report.lock().clone()
    }

    /// Returns the facts for the verdict. Returns `None` if later lines have shown that this is no
    /// crash, if the program has caught it, or if it only says that the previous panic cannot
    /// unwind.
    fn facts(&self, follows: PrecedingEndSteps) -> Option<PrintedCrashFacts> {
        let kind = match &*self.report.lock() {
            Some(report) if !report.is_caught && !report.is_follow_up() => report.kind,
            _ => return None,
        };

        Some(PrintedCrashFacts {
            kind: Warning::for_crash_report(kind),
            is_received: self.is_received.load(Ordering::Acquire),
            is_fatal: self.is_fatal.load(Ordering::Acquire),
            // For a report, `scope_end` says that the ending scope had failed a wait of this node.
            follows_broken_barrier: follows.scope_end,
            may_follow_broken_barrier: follows.broken_wait,
            is_rust_panic: kind == PrintedCrashKind::Panic,
            crashes: self.crashes,
        })
    }
}

impl Incident {
    /// Collects the facts about this incident, and passes them to [`verdict::judge`]. An incident
    /// that has been withdrawn is silent.
    pub(super) fn judge(
        &self,
        follows: PrecedingEndSteps,
        context: VerdictContext,
        policy: IncidentPolicy,
    ) -> IncidentJudgement {
        let judge = |facts: IncidentFacts<'_>| verdict::judge(facts, context, policy);
        let judge_warning = |kind| judge(IncidentFacts::Other(WarningReason::Other(kind)));

        match self {
            Self::Exit(exit) => {
                let observed = exit.observations.until(Instant::now());
                judge(IncidentFacts::Exit(ExitFacts {
                    follows_scope_end: follows.scope_end,
                    follows_teardown: follows.teardown,
                    ..exit.facts(&observed)
                }))
            }
            Self::Printed(printed) => match printed.facts(follows) {
                Some(facts) => judge(IncidentFacts::Printed(facts)),
                None => IncidentJudgement::Expected,
            },
            Self::ChildCrash { crashes, .. } => {
                judge(IncidentFacts::ChildCrash { crashes: *crashes })
            }
            Self::NestedCrash { crashes, crash, .. } => {
                judge(IncidentFacts::NestedCrash(NestedCrashFacts {
                    crashes: *crashes,
                    exit: &crash.status.to_reason(),
                    follows_scope_end: follows.scope_end,
                    follows_teardown: follows.teardown,
                }))
            }
            Self::NestedWarning {
                warning, crashes, ..
            } => judge(IncidentFacts::NestedWarning {
                kind: warning.kind(),
                crashes: *crashes,
            }),
            Self::Lost(lost) => judge(IncidentFacts::Lost {
                kind: lost.kind,
                receipt: lost.receipt(),
                crashes: lost.crashes,
                follows_broken_barrier: follows.scope_end || follows.broken_wait,
            }),
            Self::Leak(_) => judge_warning(Warning::Leak),
            Self::PendingWarning(warning) => match warning.active_message() {
                Some(message) if message.is_note() => {
                    let reason = WarningReason::Note(Warning::for_message(message));
                    judge(IncidentFacts::Other(reason))
                }
                Some(message) => judge_warning(Warning::for_message(message)),
                None => IncidentJudgement::Expected,
            },
        }
    }

    /// The name of the peer, unless the incident is about a check of the test.
    pub fn node(&self) -> Option<&str> {
        match self {
            Self::Exit(exit) => Some(&exit.node),
            Self::Printed(printed) => Some(&printed.node),
            Self::ChildCrash { node, .. } | Self::Leak(Leak { node, .. }) => Some(node),
            Self::NestedCrash { node, .. } | Self::NestedWarning { node, .. } => Some(node),
            Self::Lost(lost) => lost.node.as_deref(),
            Self::PendingWarning(warning) => warning.message().crashed_node(),
        }
    }
}

/// An incident that causes a warning or a failure.
#[derive(Clone, Debug)]
pub struct JudgedIncident {
    pub incident: Incident,
    pub verdict: IncidentJudgement,
    /// Whether it happened in a check of an exploration.
    pub(crate) is_in_check: bool,
    /// For a peer that tests share, the test whose policy has decided the verdict.
    pub(crate) decided_by: Option<DecidingTest>,
    pub preceding_drop: Option<PrecedingDrop>,
}

/// What a test dropped just before a peer exited, which may be the reason for that exit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PrecedingDrop {
    /// The guard of this server.
    Server(Arc<str>),
    /// Its local variables, because it was returning.
    Variables,
}

impl fmt::Display for PrecedingDrop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Server(node) => write!(
                f,
                "the test had just dropped `{node}`, which may be the reason; drop a server after \
                 those that need it"
            ),
            Self::Variables => f.write_str(
                "it exited as the test returned, so the reason may be that the test dropped \
                 something that it needs, such as a directory or a connection",
            ),
        }
    }
}

impl JudgedIncident {
    /// Where the node has panicked or crashed, if that is known.
    pub fn location(&self) -> Option<Location> {
        match &self.incident {
            Incident::Exit(exit) => exit.location().cloned(),
            Incident::Printed(printed) => Location::parse(&printed.report()?.location?),
            Incident::NestedCrash { crash, .. } => crash.location.clone(),
            _ => None,
        }
    }

    pub fn fails(&self) -> bool {
        matches!(self.verdict, IncidentJudgement::Fails(_))
    }

    /// The kind of warning, or `None` for a failure that no test can allow.
    pub fn warning_kind(&self) -> Option<Warning> {
        self.verdict.warning_reason().map(WarningReason::kind)
    }
}

/// Formats the incident in one line.
impl fmt::Display for JudgedIncident {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_in_check {
            f.write_str("in a check of the exploration, ")?;
        }
        match &self.decided_by {
            Some(DecidingTest::Strict(test)) => write!(f, "during the strict test `{test}`, ")?,
            Some(DecidingTest::Excusing(test)) => write!(
                f,
                "excused by `{test}` while other tests shared the server: "
            )?,
            None => {}
        }

        match &self.incident {
            Incident::Exit(exit) => exit.fmt(f)?,
            Incident::Printed(printed) => {
                if let Some(report) = printed.report() {
                    write!(f, "`{}` {report}", printed.node)?;
                }
            }
            Incident::ChildCrash {
                node, name, reason, ..
            } => write!(f, "`{name}`, a child of `{node}`, was {reason}")?,
            Incident::NestedCrash { node, crash, .. } => {
                write!(f, "among the peers of `{node}`, {}", crash.text)?
            }
            Incident::NestedWarning { node, warning, .. } => {
                write!(f, "among the peers of `{node}`, {}", warning.text)?
            }
            Incident::Leak(leak) => leak.fmt(f)?,
            Incident::Lost(lost) => lost.fmt(f)?,
            Incident::PendingWarning(warning) => warning.message().fmt(f)?,
        }

        match (&self.preceding_drop, self.verdict.warning_reason()) {
            // The name of the dropped server says more than the general reason for the warning.
            (Some(dropped @ PrecedingDrop::Server(_)), _) => write!(f, "; {dropped}"),
            (_, Some(reason)) => f.write_str(reason_suffix(reason)),
            (_, None) => Ok(()),
        }
    }
}

/// The text after an incident that says why it is a warning. Some reasons have none.
fn reason_suffix(reason: WarningReason) -> &'static str {
    match reason {
        WarningReason::UnreadExit => "; the test neither requested nor read this exit",
        WarningReason::InFinalStop => "; this happened after the test had ended",
        WarningReason::InTeardown => {
            "; the test had dropped another server, which may be the reason"
        }
        WarningReason::InFirstBoot => "; the test learned only that the start had failed",
        WarningReason::Unlinked => "; it is not linked to a test",
        WarningReason::SeenOnlyAsError => {
            "; the test learned of this exit only through a failed call or wait"
        }
        WarningReason::NotAsRequested => "; the test tried to end it in another way",
        WarningReason::AfterBrokenBarrier => "; its test had ended while it waited at a barrier",
        WarningReason::UnusualStop
        | WarningReason::Tolerated
        | WarningReason::Note(_)
        | WarningReason::Other(_) => "",
    }
}
