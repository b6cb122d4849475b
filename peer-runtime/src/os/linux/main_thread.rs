//! Whether the first thread of this process, which runs main, has waited for something.

use std::fs;

use crate::os::processes;

/// What the first thread had done at one moment.
#[derive(Debug)]
pub(crate) struct MainThread(Option<Activity>);

impl MainThread {
    pub(crate) fn now() -> Self {
        Self(Activity::read())
    }

    /// Whether it has waited since that moment. This is an estimate from the kernel's counters, and `true` without
    /// them.
    pub(crate) fn has_waited_since(&self) -> bool {
        self.0.zip(Activity::read()).is_none_or(|(before, now)| now.has_waited_since(before))
    }
}

#[derive(Clone, Copy, Debug)]
struct Activity {
    /// The letter that `ps` shows.
    state: u8,
    /// How often it has given up its processor voluntarily.
    switches: u64,
    /// How often it has needed a page that was not in memory.
    major_faults: u64,
}

impl Activity {
    fn read() -> Option<Self> {
        let pid = std::process::id();
        let stat = fs::read(format!("/proc/self/task/{pid}/stat")).ok()?;
        let mut fields = processes::after_name(&stat)?;
        // The 3rd and the 12th field of all.
        let (state, major_faults) = (fields.next()?.bytes().next()?, fields.nth(8)?.parse().ok()?);
        let status = fs::read_to_string("/proc/self/status").ok()?;
        let switches = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))?;
        Some(Self { state, switches: switches.trim().parse().ok()?, major_faults })
    }

    /// Subtracts one switch for each major fault: a busy thread gives up its processor, too, while the kernel reads its
    /// code from the disk. Some faults need no switch, so a sleeping thread has waited whatever the counters say.
    fn has_waited_since(self, before: Self) -> bool {
        // The kernel counts a fault only when it is over.
        let faults = self.major_faults + u64::from(self.state == b'D');
        self.state == b'S' || self.switches + before.major_faults > before.switches + faults
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_fault_is_not_a_wait() {
        let before = Activity { state: b'R', switches: 10, major_faults: 4 };
        let has_waited =
            |state, switches, major_faults| Activity { state, switches, major_faults }.has_waited_since(before);
        assert!(!has_waited(b'R', 10, 4));
        assert!(!has_waited(b'R', 12, 6));
        assert!(!has_waited(b'R', 10, 5));
        assert!(has_waited(b'R', 11, 4));
        assert!(has_waited(b'R', 13, 6));
        assert!(has_waited(b'S', 11, 5));
        assert!(!has_waited(b'D', 11, 4));
        assert!(has_waited(b'D', 12, 4));
    }
}
