//! The source location at which a node crashed.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use peer_base::diag::crash_report::CrashReport;
use peer_base::diag::location::Location;
use peer_base::diag::place;
use peer_base::diag::stacks::NodeStacks;
use peer_base::util::mutex::Mutex;
use peer_base::util::{interrupt, threads};
use peer_inspect as stacks;
use tokio::sync::oneshot;

use crate::os::crash_notice::CrashNotice;
use crate::output::last_words::{Explanation, LastWords};

/// How many threads and tasks the explanation of a hung stop names.
const HUNG: usize = 4;

/// The source location at which a node crashed, as far as the origin could determine it.
#[derive(Default)]
pub(crate) struct CrashSite {
    site: Mutex<Site>,
    /// When the node announced a crash. A node announces at most one crash, and may survive it.
    announced: OnceLock<Instant>,
    /// The threads and tasks of a node that did not stop in time, just before it was killed.
    pub(crate) hung: OnceLock<NodeStacks>,
}

#[derive(Default)]
enum Site {
    #[default]
    Unknown,
    Looking(oneshot::Receiver<CrashReport>),
    Known(CrashReport),
    /// There is no source location, and this text is shown instead.
    Explained(String),
}

impl CrashSite {
    /// Copies the stack of a node that has announced a crash and is waiting to be inspected.
    pub(crate) fn look(&self, pid: u32, notice: CrashNotice) {
        self.announced.get_or_init(Instant::now);
        let mut site = self.site.lock();
        if matches!(*site, Site::Unknown)
            && let Some(crash) = stacks::of_crash(pid, notice)
        {
            // Resolving symbols is slow, and must not block the I/O thread. If no thread can be
            // spawned, the crash location stays unknown.
            let (found, place) = oneshot::channel();
            let find = move || drop(found.send(stacks::describe(&crash))); // The peer may be gone.
            *site =
                threads::spawn("peer-names", find).map_or(Site::Unknown, |_| Site::Looking(place));
        }
    }

    pub(crate) fn was_announced(&self) -> bool {
        self.announced.get().is_some()
    }

    /// Returns when the node announced a crash, if it did so within the last `time`.
    pub(crate) fn announced_within(&self, time: Duration) -> Option<Instant> {
        self.announced
            .get()
            .copied()
            .filter(|at| at.elapsed() < time)
    }

    fn is_looking(&self) -> bool {
        matches!(*self.site.lock(), Site::Looking(_))
    }

    /// Waits until the lookup of the crash location has finished, for at most `limit`.
    pub(crate) async fn wait(&self, limit: Duration) {
        if !self.is_looking() {
            return;
        }
        let site = std::mem::take(&mut *self.site.lock());
        if let Site::Looking(looking) = site {
            let found = interrupt::within(limit, looking)
                .await
                .map_or(Some(CrashReport::overdue()), Result::ok);
            *self.site.lock() = found.map_or(Site::Unknown, Site::Known);
        }
    }

    pub(crate) fn is_known(&self) -> bool {
        matches!(*self.site.lock(), Site::Known(_) | Site::Explained(_))
    }

    pub(crate) fn set(&self, report: CrashReport) {
        *self.site.lock() = Site::Known(report);
    }

    /// Stores the text `why`, which reports then show instead of a source location.
    pub(crate) fn set_explanation(&self, why: &str) {
        *self.site.lock() = Site::Explained(why.to_owned());
    }

    /// Combines the crash location with `said`, the part of the node's last output that explains
    /// its exit.
    pub(crate) fn explain(&self, said: Option<LastWords>) -> Option<Explanation> {
        let said = match &said {
            // The location of a panic or an error is more informative than the location of the exit
            // that follows it.
            Some(
                words @ (LastWords::Panic { location, .. } | LastWords::Error { location, .. }),
            ) => {
                return Some(Explanation {
                    text: words.to_string(),
                    location: Some(location.clone()),
                    is_crash_site: false,
                });
            }
            Some(LastWords::Line(line)) => Some(line.as_str()),
            None => None,
        };
        let site = self.site.lock();
        let (said, place, location) = match &*site {
            Site::Known(CrashReport {
                place,
                is_overflow,
                location,
                ..
            }) => (
                said.or(is_overflow.then_some("stack overflow")),
                place.as_deref(),
                location.clone(),
            ),
            Site::Explained(why) => (said, Some(why.as_str()), None),
            Site::Unknown | Site::Looking(_) => (said, None, None),
        };
        let text = match (said, place) {
            (Some(said), Some(place)) => format!("{said}, {place}"),
            (said, place) => said.or(place)?.to_owned(),
        };
        Some(Explanation {
            text,
            location,
            is_crash_site: said.is_none() && matches!(*site, Site::Known(_)),
        })
    }

    /// Says where the node was when its stop hung.
    pub(crate) fn explain_hang(&self) -> Option<Explanation> {
        let places = self
            .hung
            .get()?
            .stacks
            .iter()
            .filter_map(|it| Some((it, place::trace(&it.frames)?)));
        let (places, locations): (Vec<_>, Vec<_>) = places
            .take(HUNG)
            .map(|(it, trace)| {
                (
                    format!("a {} was {}", it.kind, trace.place()),
                    trace.location().cloned(),
                )
            })
            .unzip();
        Some(Explanation {
            location: locations.first()?.clone(),
            ..Explanation::without_location(places.join("; "))
        })
    }

    /// Returns the details that a crash dump shows in addition to the crash location, and the
    /// source locations in them.
    pub(crate) fn details(&self) -> (String, Vec<Location>) {
        match &*self.site.lock() {
            Site::Known(report) => (report.details.clone(), report.frames.clone()),
            _ => Default::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use peer_base::diag::reason::Reason;

    use super::*;
    use crate::output::last_words;

    #[test]
    fn the_location_is_that_of_the_panic_or_else_that_of_the_crash() {
        let (site, at) = (CrashSite::default(), |text| Location::parse(text).unwrap());
        let explained = |text: &str, location| {
            Some(Explanation {
                location,
                ..Explanation::without_location(text)
            })
        };
        let line = || Some(LastWords::Line("panicked at noon".to_owned()));
        assert_eq!(site.explain(line()), explained("panicked at noon", None));

        let (place, location) = (
            Some("at src/exit.rs:7:5".to_owned()),
            Some(at("src/exit.rs:7:5")),
        );
        site.set(CrashReport {
            place,
            location: location.clone(),
            ..CrashReport::default()
        });
        let crash_site = Explanation {
            text: "at src/exit.rs:7:5".to_owned(),
            location: location.clone(),
            is_crash_site: true,
        };
        assert_eq!(site.explain(None), Some(crash_site));
        assert_eq!(
            site.explain(line()),
            explained("panicked at noon, at src/exit.rs:7:5", location)
        );
        let panic = LastWords::Panic {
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
        *site.site.lock() = Site::Looking(looking);
        peer_base::util::io_thread::handle().block_on(site.wait(Duration::ZERO));
        assert_eq!(
            last_words::explained(&Reason::Exited(1), site.explain(None).as_ref()),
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
            let said = said.map(|line| LastWords::Line(line.to_owned()));
            last_words::explained(&Reason::Exited(1), site.explain(said).as_ref())
        };
        let exited = Reason::Exited(1).to_string();
        assert_eq!(shown(None), exited);
        assert_eq!(
            shown(Some("at least one seed is needed")),
            format!("{exited}: at least one seed is needed")
        );
        site.set_explanation("memory ran out");
        assert_eq!(shown(None), format!("{exited}: memory ran out"));
        site.set(CrashReport {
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
