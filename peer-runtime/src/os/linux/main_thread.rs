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

    /// Whether it has waited since that moment. Also `true` if the kernel does not tell. The answer is wrong for as
    /// long as the thread is inside a page fault.
    pub(crate) fn has_waited_since(&self) -> bool {
        self.0.zip(Activity::read()).is_none_or(|(before, now)| now.has_waited_since(before))
    }
}

#[derive(Clone, Copy, Debug)]
struct Activity {
    is_asleep: bool,
    /// How often it has given up its processor.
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
        let (is_asleep, major_faults) = (fields.next()? == "S", fields.nth(8)?.parse().ok()?);
        let status = fs::read_to_string("/proc/self/status").ok()?;
        let switches = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))?;
        Some(Self { is_asleep, switches: switches.trim().parse().ok()?, major_faults })
    }

    /// A busy thread gives up its processor, too, while the kernel reads its code from the disk. Some major faults need
    /// no switch and so cancel a real wait, which the state then shows.
    fn has_waited_since(self, before: Self) -> bool {
        self.is_asleep || self.switches + before.major_faults > before.switches + self.major_faults
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_fault_is_not_a_wait() {
        let before = Activity { is_asleep: false, switches: 10, major_faults: 4 };
        let has_waited =
            |is_asleep, switches, major_faults| Activity { is_asleep, switches, major_faults }.has_waited_since(before);
        assert!(!has_waited(false, 10, 4));
        assert!(!has_waited(false, 12, 6));
        assert!(!has_waited(false, 10, 5));
        assert!(has_waited(false, 11, 4));
        assert!(has_waited(false, 13, 6));
        assert!(has_waited(true, 11, 5));
    }
}
