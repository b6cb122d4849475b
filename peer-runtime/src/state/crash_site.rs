//! The source location at which a node crashed.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use peer_base::diag::crash_report::CrashReport;
use peer_base::diag::location::Location;
use peer_base::diag::stacks::NodeStacks;
use peer_base::diag::user_frames;
use peer_base::util::mutex::Mutex;
use peer_base::util::{interrupt, threads};
use peer_inspect as stacks;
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
        if matches!(*site, CrashSiteState::Unknown)
            && let Some(crash) = stacks::of_crash(pid, notice)
        {
            // Resolving symbols is slow, and must not block the I/O thread. If no thread can be
            // spawned, the crash location stays unknown.
            let (found, place) = oneshot::channel();
            let find = move || drop(found.send(stacks::describe(&crash))); // The peer may be gone.
            *site = threads::spawn("peer-names", find).map_or(CrashSiteState::Unknown, |_| {
                CrashSiteState::Resolving(place)
            });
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
            .filter(|at| at.elapsed() < time)
    }

    fn is_resolving(&self) -> bool {
        matches!(*self.site.lock(), CrashSiteState::Resolving(_))
    }

    /// Waits until the lookup of the crash location has finished, for at most `limit`.
    pub(crate) async fn wait_until_resolved(&self, limit: Duration) {
        if !self.is_resolving() {
            return;
        }
        let site = std::mem::take(&mut *self.site.lock());
        if let CrashSiteState::Resolving(looking) = site {
            let found = interrupt::within(limit, looking)
                .await
                .map_or(Some(CrashReport::symbolization_timed_out()), Result::ok);
            *self.site.lock() = found.map_or(CrashSiteState::Unknown, CrashSiteState::Known);
        }
    }

    pub(crate) fn is_known(&self) -> bool {
        matches!(
            *self.site.lock(),
            CrashSiteState::Known(_) | CrashSiteState::Explained(_)
        )
    }

    pub(crate) fn set_report(&self, report: CrashReport) {
        *self.site.lock() = CrashSiteState::Known(report);
    }

    /// Stores the text `why`, which reports then show instead of a source location.
    pub(crate) fn set_explanation(&self, why: &str) {
        *self.site.lock() = CrashSiteState::Explained(why.to_owned());
    }

    /// Combines the crash location with `said`, the part of the node's last output that explains
    /// its exit.
    pub(crate) fn explain(&self, said: Option<ExitMessage>) -> Option<ExitExplanation> {
        let said = match &said {
            // The location of a panic or an error is more informative than the location of the exit
            // that follows it.
            Some(
                words @ (ExitMessage::Panic { location, .. } | ExitMessage::Error { location, .. }),
            ) => {
                return Some(ExitExplanation {
                    text: words.to_string(),
                    location: Some(location.clone()),
                    is_crash_site: false,
                });
            }
            Some(ExitMessage::Line(line)) => Some(line.as_str()),
            None => None,
        };
        let site = self.site.lock();
        let (said, place, location) = match &*site {
            CrashSiteState::Known(CrashReport {
                place,
                is_overflow,
                location,
                ..
            }) => (
                said.or(is_overflow.then_some("stack overflow")),
                place.as_deref(),
                location.clone(),
            ),
            CrashSiteState::Explained(why) => (said, Some(why.as_str()), None),
            CrashSiteState::Unknown | CrashSiteState::Resolving(_) => (said, None, None),
        };
        let text = match (said, place) {
            (Some(said), Some(place)) => format!("{said}, {place}"),
            (said, place) => said.or(place)?.to_owned(),
        };
        Some(ExitExplanation {
            text,
            location,
            is_crash_site: said.is_none() && matches!(*site, CrashSiteState::Known(_)),
        })
    }

    /// Says where the node was when its stop hung.
    pub(crate) fn explain_hang(&self) -> Option<ExitExplanation> {
        let places = self
            .hung_stacks
            .get()?
            .stacks
            .iter()
            .filter_map(|it| Some((it, user_frames::extract_trace(&it.frames)?)));
        let (places, locations): (Vec<_>, Vec<_>) = places
            .take(MAX_HUNG_STACKS)
            .map(|(it, trace)| {
                (
                    format!("a {} was {}", it.kind, trace.format_location()),
                    trace.location().cloned(),
                )
            })
            .unzip();
        Some(ExitExplanation {
            location: locations.first()?.clone(),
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

#[cfg(test)]
mod tests {
    use peer_base::diag::reason::Reason;

    use super::*;
    use crate::output::exit_explanation;

    #[test]
    fn the_location_is_that_of_the_panic_or_else_that_of_the_crash() {
        let (site, at) = (CrashSite::default(), |text| Location::parse(text).unwrap());
        let explained = |text: &str, location| {
            Some(ExitExplanation {
                location,
                ..ExitExplanation::without_location(text)
            })
        };
        let line = || Some(ExitMessage::Line("panicked at noon".to_owned()));
        assert_eq!(site.explain(line()), explained("panicked at noon", None));

        let (place, location) = (
            Some("at src/exit.rs:7:5".to_owned()),
            Some(at("src/exit.rs:7:5")),
        );
        site.set_report(CrashReport {
            place,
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
        let (site, (_found, looking)) = (CrashSite::default(), oneshot::channel());
        *site.site.lock() = CrashSiteState::Resolving(looking);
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
        let shown = |said: Option<&str>| {
            let said = said.map(|line| ExitMessage::Line(line.to_owned()));
            exit_explanation::format_exit(&Reason::Exited(1), site.explain(said).as_ref())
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
