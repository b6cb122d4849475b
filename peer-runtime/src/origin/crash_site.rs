//! Where a node was when it crashed.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use crate::os::crash_notice::{CrashNotice, CrashReport};
use crate::stacks;
use crate::util::mutex::Mutex;
use crate::util::threads;
use crate::util::timeouts::{Deadline, NAMES};

/// Where a node was when it crashed, as its origin saw it.
#[derive(Default)]
pub(super) struct CrashSite {
    site: Mutex<Site>,
    /// When the node announced a crash. It does that once, and may survive it.
    announced: OnceLock<Instant>,
}

#[derive(Default)]
enum Site {
    #[default]
    Unknown,
    Looking(oneshot::Receiver<(Option<String>, String)>),
    Known(CrashReport),
}

impl CrashSite {
    /// Looks at a node that crashes and waits for that.
    pub(super) fn look(&self, pid: u32, notice: CrashNotice) {
        self.announced.get_or_init(Instant::now);
        let mut site = self.site.lock();
        if matches!(*site, Site::Unknown)
            && let Some(crash) = stacks::of_crash(pid, notice)
        {
            // This is slow, and must not block the I/O thread. Without a thread, the place stays unknown.
            let (found, place) = oneshot::channel();
            let find = move || drop(found.send(stacks::describe(&crash))); // The peer may be gone.
            *site = threads::spawn("peer-names", find).map_or(Site::Unknown, |_| Site::Looking(place));
        }
    }

    /// When the node announced a crash, unless that is longer ago than `time`.
    pub(super) fn announced_within(&self, time: Duration) -> Option<Instant> {
        self.announced.get().copied().filter(|at| at.elapsed() < time)
    }

    fn is_looking(&self) -> bool {
        matches!(*self.site.lock(), Site::Looking(_))
    }

    /// Waits until the place is known.
    pub(super) async fn wait(&self) {
        if !self.is_looking() {
            return;
        }
        let site = std::mem::take(&mut *self.site.lock());
        if let Site::Looking(looking) = site {
            let found = tokio::select! {
                found = looking => found.ok(),
                () = Deadline::after(NAMES).passed() => None,
            };
            *self.site.lock() = found.map_or(Site::Unknown, |(place, details)| {
                Site::Known(CrashReport { place, details, is_overflow: false })
            });
        }
    }

    pub(super) fn is_known(&self) -> bool {
        matches!(*self.site.lock(), Site::Known(_))
    }

    pub(super) fn set(&self, report: CrashReport) {
        *self.site.lock() = Site::Known(report);
    }

    /// Sets an explanation in place of a source location.
    pub(super) fn set_explanation(&self, why: &str) {
        self.set(CrashReport { place: Some(why.to_owned()), ..CrashReport::default() });
    }

    /// Adds the place to `said`, the last words of the node that explain its end.
    pub(super) fn explain(&self, said: Option<String>) -> Option<String> {
        let Site::Known(report) = &*self.site.lock() else { return said };
        match (said.or_else(|| report.is_overflow.then(|| "stack overflow".to_owned())), &report.place) {
            // The place of a panic says more than that of the exit after it.
            (Some(said), Some(place)) if !said.starts_with("panicked at ") => Some(format!("{said}, {place}")),
            (said, place) => said.or_else(|| place.clone()),
        }
    }

    /// What a crash dump has besides the place.
    pub(super) fn details(&self) -> String {
        match &*self.site.lock() {
            Site::Known(report) => report.details.clone(),
            _ => String::new(),
        }
    }
}
