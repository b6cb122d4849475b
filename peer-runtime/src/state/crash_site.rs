//! The source location at which a node crashed.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use peer_base::diag::crash_report::CrashReport;
use peer_base::diag::location::Location;
use peer_base::diag::stacks::NodeStacks;
use peer_base::diag::user_frames;
use peer_base::util::mutex::Mutex;
use peer_base::util::{interrupt, threads};
use tokio::sync::oneshot;

use crate::os::crash_notice::CrashNotice;
use crate::output::exit_explanation::{ExitExplanation, ExitMessage};

/// How many threads and tasks the explanation of a hung stop names.
const MAX_HUNG_STACKS: usize = 4;

/// The source location at which a node crashed, as far as the origin could determine it.
#[derive(Default)]
pub(crate) struct CrashSite {
    site: Mutex<CrashSiteState>,
    /// When the node announced a crash. A node announces at most one crash, and may survive it.
    announced_at: OnceLock<Instant>,
    /// The threads and tasks of a node that did not stop in time, just before it was killed.
    pub(crate) hung_stacks: OnceLock<NodeStacks>,
}

#[derive(Default)]
enum CrashSiteState {
    #[default]
    Unknown,
    /// A thread is looking up the source lines of the copied stack.
    Resolving(oneshot::Receiver<CrashReport>),
    Known(CrashReport),
    /// There is no source location, and this text is shown instead.
    Explained(String),
}

impl CrashSite {
    /// Copies the stack of a node that has announced a crash and is waiting to be inspected.
    pub(crate) fn capture_stack(&self, pid: u32, notice: CrashNotice) {
        self.announced_at.get_or_init(Instant::now);

        let mut site = self.site.lock();
        if !matches!(*site, CrashSiteState::Unknown) {
            return;
        }
        let Some(crash) = peer_inspect::sample_crash(pid, notice) else {
            return;
        };

        // Resolving symbols is slow, and must not block the I/O thread. If no thread can be
        // spawned, the crash location stays unknown.
        let (sender, receiver) = oneshot::channel();
        let thread = threads::spawn("peer-names", move || {
            // The send fails if the peer is gone.
            let _ = sender.send(peer_inspect::describe_crash(&crash));
        });
        if thread.is_ok() {
            *site = CrashSiteState::Resolving(receiver);
        }
    }

    pub(crate) fn was_announced(&self) -> bool {
        self.announced_at.get().is_some()
    }

    /// Returns when the node announced a crash, if it did so within the last `time`.
    pub(crate) fn announced_within(&self, time: Duration) -> Option<Instant> {
        self.announced_at
            .get()
            .copied()
            .filter(|announced_at| announced_at.elapsed() < time)
    }

    fn is_resolving(&self) -> bool {
        matches!(*self.site.lock(), CrashSiteState::Resolving(_))
    }

    /// Waits until the lookup of the crash location has finished, for at most `limit`.
    pub(crate) async fn wait_until_resolved(&self, limit: Duration) {
        // Check first, because the `take` below would erase any other state.
        if !self.is_resolving() {
            return;
        }
        // Take the receiver out of the mutex, which must not stay locked during the wait.
        let CrashSiteState::Resolving(receiver) = std::mem::take(&mut *self.site.lock()) else {
            return;
        };

        let resolved = match interrupt::within(limit, receiver).await {
            Some(Ok(report)) => CrashSiteState::Known(report),
            Some(Err(_)) => CrashSiteState::Unknown,
            None => CrashSiteState::Known(CrashReport::symbolization_timed_out()),
        };
        *self.site.lock() = resolved;
    }

    /// Whether there is a crash report, or a text that replaces it.
    pub(crate) fn is_known(&self) -> bool {
        matches!(
            *self.site.lock(),
            CrashSiteState::Known(_) | CrashSiteState::Explained(_)
        )
    }

    pub(crate) fn set_report(&self, report: CrashReport) {
        *self.site.lock() = CrashSiteState::Known(report);
    }

    /// Stores `explanation`, which reports then show instead of a source location.
    pub(crate) fn set_explanation(&self, explanation: &str) {
        *self.site.lock() = CrashSiteState::Explained(explanation.to_owned());
    }

    /// Combines the crash location with `message`, the part of the node's last output that explains
    /// its exit.
    pub(crate) fn explain(&self, message: Option<ExitMessage>) -> Option<ExitExplanation> {
        let Some(message) = message else {
            return self.explain_with_line(None);
        };

        match &message {
            // The location of a panic or an error is more informative than the location of the exit
            // that follows it.
            ExitMessage::Panic { location, .. } | ExitMessage::Error { location, .. } => {
                Some(ExitExplanation {
                    text: message.to_string(),
                    location: Some(location.clone()),
                    is_crash_site: false,
                })
            }
            ExitMessage::Line(line) => self.explain_with_line(Some(line)),
        }
    }

    /// Combines the crash location with a `line` of output that has no source location itself.
    fn explain_with_line(&self, line: Option<&str>) -> Option<ExitExplanation> {
        match &*self.site.lock() {
            CrashSiteState::Known(report) => {
                let cause = if line.is_none() && report.is_overflow {
                    Some("stack overflow")
                } else {
                    line
                };
                let text = join_with_comma(cause, report.place.as_deref())?;
                Some(ExitExplanation {
                    text,
                    location: report.location.clone(),
                    is_crash_site: cause.is_none(),
                })
            }
            CrashSiteState::Explained(explanation) => {
                join_with_comma(line, Some(explanation)).map(ExitExplanation::without_location)
            }
            CrashSiteState::Unknown | CrashSiteState::Resolving(_) => {
                line.map(ExitExplanation::without_location)
            }
        }
    }

    /// Says where the node was when its stop hung.
    pub(crate) fn explain_hang(&self) -> Option<ExitExplanation> {
        let mut places = Vec::new();
        let mut first_location = None;
        for stack in &self.hung_stacks.get()?.stacks {
            let Some(trace) = user_frames::extract_trace(&stack.frames) else {
                continue;
            };
            if places.is_empty() {
                first_location = trace.location().cloned();
            }
            places.push(format!("a {} was {}", stack.kind, trace.format_location()));
            if places.len() == MAX_HUNG_STACKS {
                break;
            }
        }

        if places.is_empty() {
            return None;
        }
        Some(ExitExplanation {
            location: first_location,
            ..ExitExplanation::without_location(places.join("; "))
        })
    }

    /// Returns the details that a crash dump shows in addition to the crash location, and the
    /// source locations in them.
    pub(crate) fn details(&self) -> (String, Vec<Location>) {
        match &*self.site.lock() {
            CrashSiteState::Known(report) => (report.details.clone(), report.frames.clone()),
            _ => Default::default(),
        }
    }
}

/// Joins the parts that are present. Returns `None` if neither is.
fn join_with_comma(first: Option<&str>, second: Option<&str>) -> Option<String> {
    match (first, second) {
        (Some(first), Some(second)) => Some(format!("{first}, {second}")),
        (Some(only), None) | (None, Some(only)) => Some(only.to_owned()),
        (None, None) => None,
    }
}

#[cfg(test)]
mod tests {
    use peer_base::diag::reason::Reason;

    use super::*;
    use crate::output::exit_explanation;

    #[test]
    fn the_location_is_that_of_the_panic_or_else_that_of_the_crash() {
        let site = CrashSite::default();
        let at = |text| Location::parse(text).unwrap();
        let explained = |text: &str, location| {
            Some(ExitExplanation {
                location,
                ..ExitExplanation::without_location(text)
            })
        };
        let line = || Some(ExitMessage::Line("panicked at noon".to_owned()));
        assert_eq!(site.explain(line()), explained("panicked at noon", None));

        let location = Some(at("src/exit.rs:7:5"));
        site.set_report(CrashReport {
            place: Some("at src/exit.rs:7:5".to_owned()),
            location: location.clone(),
            ..CrashReport::default()
        });
        let crash_site = ExitExplanation {
            text: "at src/exit.rs:7:5".to_owned(),
            location: location.clone(),
            is_crash_site: true,
        };
        assert_eq!(site.explain(None), Some(crash_site));
        assert_eq!(
            site.explain(line()),
            explained("panicked at noon, at src/exit.rs:7:5", location)
        );

        let panic = ExitMessage::Panic {
            location: at("src/kv.rs:3:5"),
            message: "no quorum".to_owned(),
        };
        let expected = explained(
            "panicked at src/kv.rs:3:5: no quorum",
            Some(at("src/kv.rs:3:5")),
        );
        assert_eq!(site.explain(Some(panic)), expected);
    }

    #[test]
    fn a_lookup_that_runs_out_of_time_is_named() {
        let site = CrashSite::default();
        let (_sender, receiver) = oneshot::channel();
        *site.site.lock() = CrashSiteState::Resolving(receiver);

        peer_base::util::io_thread::handle().block_on(site.wait_until_resolved(Duration::ZERO));
        assert_eq!(
            exit_explanation::format_exit(&Reason::Exited(1), site.explain(None).as_ref()),
            format!(
                "{} at an unknown line (reading the debug information took too long)",
                Reason::Exited(1)
            )
        );
    }

    #[test]
    fn only_a_crash_site_follows_the_reason_without_a_colon() {
        let site = CrashSite::default();
        let shown = |last_line: Option<&str>| {
            let last_line = last_line.map(|line| ExitMessage::Line(line.to_owned()));
            exit_explanation::format_exit(&Reason::Exited(1), site.explain(last_line).as_ref())
        };
        let exited = Reason::Exited(1).to_string();

        assert_eq!(shown(None), exited);
        assert_eq!(
            shown(Some("at least one seed is needed")),
            format!("{exited}: at least one seed is needed")
        );

        site.set_explanation("memory ran out");
        assert_eq!(shown(None), format!("{exited}: memory ran out"));

        site.set_report(CrashReport {
            place: Some("at src/exit.rs:7:5".to_owned()),
            ..CrashReport::default()
        });
        assert_eq!(shown(None), format!("{exited} at src/exit.rs:7:5"));
        assert_eq!(
            shown(Some("at most 3 nodes")),
            format!("{exited}: at most 3 nodes, at src/exit.rs:7:5")
        );
    }
}
