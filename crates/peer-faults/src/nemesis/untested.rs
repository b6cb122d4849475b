//! Judges the caveats about faults over several passes or rounds. One of those may miss an effect
//! by chance, so a caveat counts only if none of them has had that effect.

use std::mem::discriminant;

use peer_runtime::verdicts::pending_warning::{PendingWarning, WarningMessage};

/// Whether one of these caveats was withdrawn for the effect that `doubt` misses.
fn is_refuted(doubt: &WarningMessage, caveats: &[PendingWarning]) -> bool {
    use WarningMessage::*;
    let mut withdrawn = caveats
        .iter()
        .filter(|caveat| caveat.active_message().is_none())
        .map(PendingWarning::message);
    match doubt {
        FaultNotRun(fault) | TriggerNotFired(fault) => {
            is_refuted(&FaultIdle(fault.clone()), caveats)
        }
        FaultIdle(_) | RoleNotFound(_) | NothingSynced => withdrawn.any(|other| other == doubt),
        NoSync { fault, .. } => {
            withdrawn.any(|other| matches!(other, NoSync { fault: other, .. } if other == fault))
        }
        NoTear(_) => withdrawn.any(|other| matches!(other, NoTear(_))),
        _ => false,
    }
}

/// Withdraws the caveats of a repeated schedule that the others refute. Returns whether another
/// pass may refute more.
pub(super) fn needs_pass(caveats: &[PendingWarning]) -> bool {
    use WarningMessage::*;
    caveats
        .iter()
        .filter(|caveat| is_refuted(caveat.message(), caveats))
        .for_each(PendingWarning::withdraw);
    let mut standing = caveats.iter().filter_map(PendingWarning::active_message);
    standing.any(|it| {
        matches!(
            it,
            TriggerNotFired(_) | FaultIdle(_) | OverlapMissed { .. } | NoSync { .. } | NoTear(_)
        )
    })
}

/// What a campaign has not tested. Its first round has all faults of the test, and so raises the
/// doubts. Any round can refute them.
#[derive(Default)]
pub(crate) struct Untested {
    /// `None` until the first round has ended.
    doubts: Option<Vec<WarningMessage>>,
    /// The rounds that have ended before the first.
    early: Vec<Effects>,
}

/// What the faults of one round have and have not done.
pub(crate) struct Effects {
    pub(crate) caveats: Vec<PendingWarning>,
    pub(crate) had_overlap: bool,
    pub(crate) has_passed: bool,
}

impl Untested {
    pub(crate) fn add(&mut self, round: Effects, is_first: bool) {
        if is_first {
            self.doubts = Some(
                round
                    .caveats
                    .iter()
                    .filter_map(PendingWarning::active_message)
                    .cloned()
                    .collect(),
            );
        }
        self.early.push(Effects {
            had_overlap: round.had_overlap && !is_first,
            ..round
        });
        let Some(doubts) = &mut self.doubts else {
            return;
        };
        for Effects {
            caveats,
            had_overlap,
            has_passed,
        } in self.early.drain(..)
        {
            let standing = || caveats.iter().filter_map(PendingWarning::active_message);
            doubts.retain(|doubt| match doubt {
                WarningMessage::LaneNeverOverlapped(_) => !had_overlap,
                // These are raised only in a round that has them.
                WarningMessage::Overload { .. } | WarningMessage::NoTraffic(_) => {
                    !has_passed || standing().any(|it| discriminant(it) == discriminant(doubt))
                }
                _ => !is_refuted(doubt, &caveats),
            });
            for doubt in doubts.iter_mut() {
                if let WarningMessage::FaultNotRun(fault) | WarningMessage::TriggerNotFired(fault) =
                    doubt
                    && let Some(idle) = standing()
                        .find(|it| matches!(it, WarningMessage::FaultIdle(other) if other == fault))
                {
                    *doubt = idle.clone();
                }
            }
        }
    }

    pub(crate) fn doubts(&self) -> &[WarningMessage] {
        self.doubts.as_deref().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::WarningMessage::*;
    use super::*;

    fn round(standing: &[WarningMessage], withdrawn: &[WarningMessage]) -> Effects {
        let withdrawn = withdrawn
            .iter()
            .cloned()
            .map(PendingWarning::new)
            .inspect(PendingWarning::withdraw);
        Effects {
            caveats: standing
                .iter()
                .cloned()
                .map(PendingWarning::new)
                .chain(withdrawn)
                .collect(),
            had_overlap: false,
            has_passed: true,
        }
    }

    #[test]
    fn a_doubt_stands_unless_any_round_has_had_its_effect() {
        let [a, b, c] = ["a", "b", "c"].map(|name| move || name.to_owned());
        let mut untested = Untested::default();
        untested.add(
            round(&[FaultNotRun(c())], &[NoTear(b()), RoleNotFound(b())]),
            false,
        );
        untested.add(
            round(
                &[
                    NoTear(a()),
                    RoleNotFound(a()),
                    TriggerNotFired(a()),
                    TriggerNotFired(b()),
                ],
                &[],
            ),
            true,
        );
        untested.add(
            round(&[FaultIdle(b())], &[FaultIdle(a()), TriggerNotFired(b())]),
            false,
        );
        assert_eq!(untested.doubts(), [RoleNotFound(a()), FaultIdle(b())]);
    }

    #[test]
    fn a_schedule_needs_a_pass_only_for_what_chance_can_give() {
        let needs = |standing: &[WarningMessage], withdrawn: &[WarningMessage]| {
            needs_pass(&round(standing, withdrawn).caveats)
        };
        assert!(needs(&[NoTear("a".into())], &[NoFile("a".into())]));
        assert!(!needs(&[NoTear("a".into())], &[NoTear("b".into())]));
        assert!(!needs(
            &[ExemptFile {
                node: "a".into(),
                path: "log".into()
            }],
            &[]
        ));
    }
}
