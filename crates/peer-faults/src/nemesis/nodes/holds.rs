//! Decides what happens to a node when one of several faults on it ends.
//!
//! Each fault has a *hold* on the node. The node comes back only when the last hold that keeps it
//! down or paused is released:
//!
//! ```text
//! event               holds          remedy
//! step 0 kills        Down
//! step 1 pauses       Down, Paused
//! step 0 ends         Paused         nothing, because the node must not run yet
//! step 1 ends                        restart the node
//! ```

use std::time::Duration;

/// What a fault does to a node for as long as it lasts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Hold {
    Down,
    Paused,
    /// The node may exit by itself, and then stays down.
    MayLeave,
    SlowSyncs(Duration),
}

/// What to do to a node after a fault has released it.
#[derive(Debug, PartialEq)]
pub(crate) enum Remedy {
    Nothing,
    Resume,
    /// Restart the node, which these steps took down.
    Restart(Vec<usize>),
    /// Delay the syncs as another fault still requires. `None` ends the delay.
    DelaySyncs(Option<Duration>),
}

/// The faults on one node, each identified by the index of its step.
#[derive(Debug, Default)]
pub(crate) struct Holds {
    /// Each step with its hold, oldest first.
    active: Vec<(usize, Hold)>,
    /// The steps that took the node down. The nemesis restarts only a node that it took down.
    downed_by: Vec<usize>,
}

impl Holds {
    /// Whether a fault may hit the node. A node that the workload has stopped, or that has exited,
    /// stays as it is.
    pub(super) fn accepts_faults(&self, is_down: bool) -> bool {
        !is_down || !self.downed_by.is_empty() || self.has(Hold::MayLeave)
    }

    pub(crate) fn add(&mut self, step: usize, hold: Hold) {
        self.active.push((step, hold));
        if hold == Hold::Down {
            self.downed_by.push(step);
        }
    }

    /// Removes the hold of `step`. `is_down` says whether the node is down now.
    pub(super) fn release(&mut self, step: usize, is_down: bool) -> Remedy {
        let Some(index) = self.active.iter().position(|(holder, _)| *holder == step) else {
            return Remedy::Nothing;
        };
        let (_, hold) = self.active.remove(index);

        if !is_down && !self.has(Hold::Down) {
            // The workload may have restarted the node, so the nemesis no longer has to.
            self.downed_by.clear();
        }
        if is_down && hold == Hold::MayLeave {
            // The node has used its permission to exit.
            self.downed_by.push(step);
        }

        match hold {
            Hold::SlowSyncs(_) => Remedy::DelaySyncs(self.newest_sync_delay()),
            Hold::Paused if !is_down && !self.has(Hold::Paused) => Remedy::Resume,
            _ if is_down && !self.prevents_restart() && !self.downed_by.is_empty() => {
                Remedy::Restart(std::mem::take(&mut self.downed_by))
            }
            _ => Remedy::Nothing,
        }
    }

    fn prevents_restart(&self) -> bool {
        self.has(Hold::Down) || self.has(Hold::Paused) || self.has(Hold::MayLeave)
    }

    fn newest_sync_delay(&self) -> Option<Duration> {
        self.active.iter().rev().find_map(|(_, hold)| match hold {
            Hold::SlowSyncs(delay) => Some(*delay),
            _ => None,
        })
    }

    fn has(&self, hold: Hold) -> bool {
        self.active.iter().any(|(_, active)| *active == hold)
    }
}

#[cfg(test)]
mod tests {
    use super::Hold::{Down, MayLeave, Paused, SlowSyncs};
    use super::Remedy::{DelaySyncs, Nothing, Restart, Resume};
    use super::*;

    /// Adds a hold for each step, and releases the steps in this `order`.
    fn remedies<const N: usize>(added: [Hold; N], order: [usize; N], is_down: bool) -> [Remedy; N] {
        let mut holds = Holds::default();
        for (step, hold) in added.into_iter().enumerate() {
            holds.add(step, hold);
        }
        order.map(|step| holds.release(step, is_down))
    }

    #[test]
    fn a_node_comes_back_when_the_last_fault_ends() {
        for order in [[0, 1], [1, 0]] {
            assert_eq!(remedies([Paused, Paused], order, false), [Nothing, Resume]);
            assert_eq!(
                remedies([Down, Down], order, true),
                [Nothing, Restart(vec![0, 1])]
            );
            assert_eq!(
                remedies([Paused, Down], order, true),
                [Nothing, Restart(vec![1])]
            );
            assert_eq!(
                remedies([Down, MayLeave], order, true),
                [Nothing, Restart(vec![0, 1])]
            );
            assert_eq!(
                remedies([Paused, MayLeave], order, true),
                [Nothing, Restart(vec![1])]
            );
        }
    }

    #[test]
    fn slow_syncs_fall_back_to_the_other_delay_and_keep_no_node_down() {
        let [short, long] = [1, 2].map(Duration::from_secs);
        let expected = [Restart(vec![2]), DelaySyncs(Some(short)), DelaySyncs(None)];
        assert_eq!(
            remedies([SlowSyncs(short), SlowSyncs(long), Down], [2, 1, 0], true),
            expected
        );
    }

    #[test]
    fn what_the_workload_did_to_a_node_stays() {
        assert_eq!(remedies([Paused], [0], true), [Nothing]);
        let mut holds = Holds::default();
        holds.add(0, Down);
        assert!(holds.accepts_faults(true));
        assert_eq!(holds.release(0, false), Nothing);
        assert!(!holds.accepts_faults(true));
    }
}
