//! Judges the warnings about faults over several passes of a schedule, or several rounds of a
//! campaign.
//!
//! A fault may miss its effect in one pass or round, for example because the event of its trigger
//! does not occur. So a warning counts only if no pass or round has had that effect. A warning that
//! was raised and then withdrawn is the proof of an effect, and so refutes the same warning from
//! other passes or rounds.
//!
//! ```text
//! round 1   `kill when "Won"` never fired       active, so the campaign keeps the warning
//! round 2   `kill when "Won"` had no effect     active, so it replaces the first warning
//! round 3   `kill when "Won"` had no effect     withdrawn, so the campaign drops the warning
//! ```

use std::mem::{self, discriminant};

use peer_runtime::facade::verdicts::{Incidents, PendingWarning, WarningMessage};

/// Whether one of `warnings` was withdrawn for the effect whose lack `message` reports.
fn is_refuted(message: &WarningMessage, warnings: &[PendingWarning]) -> bool {
    use WarningMessage::*;

    let mut withdrawn = warnings
        .iter()
        .filter(|warning| warning.active_message().is_none())
        .map(PendingWarning::message);
    match message {
        // These two are withdrawn as soon as a fault begins, but only its effect refutes them.
        FaultNotRun(fault) | TriggerNotFired(fault) => {
            is_refuted(&FaultIdle(fault.clone()), warnings)
        }
        FaultIdle(_) | RoleNotFound(_) | NothingSynced => withdrawn.any(|other| other == message),
        NoSync { fault, .. } => {
            withdrawn.any(|other| matches!(other, NoSync { fault: other, .. } if other == fault))
        }
        NoTear(_) => withdrawn.any(|other| matches!(other, NoTear(_))),
        _ => false,
    }
}

fn active_messages(warnings: &[PendingWarning]) -> impl Iterator<Item = &WarningMessage> {
    warnings.iter().filter_map(PendingWarning::active_message)
}

/// Withdraws those warnings of a repeated schedule that the others refute.
pub(super) fn withdraw_refuted(warnings: &[PendingWarning]) {
    for warning in warnings {
        if is_refuted(warning.message(), warnings) {
            warning.withdraw();
        }
    }
}

/// Whether one of the active warnings is of a kind that another pass may refute.
pub(super) fn may_another_pass_refute(warnings: &[PendingWarning]) -> bool {
    use WarningMessage::*;

    active_messages(warnings).any(|message| {
        matches!(
            message,
            TriggerNotFired(_) | FaultIdle(_) | OverlapMissed { .. } | NoSync { .. } | NoTear(_)
        )
    })
}

/// Whether a sync has disproved the warning that a fault of a disk has met none.
pub(super) fn has_any_fault_met_sync(warnings: &[PendingWarning]) -> bool {
    warnings.iter().any(|warning| {
        matches!(warning.message(), WarningMessage::NoSync { .. })
            && warning.active_message().is_none()
    })
}

/// Replaces each warning that a fault or an overlap has had no effect with a note. In a schedule
/// that allows idle faults, those of the network and of clocks are reported as `FaultIdle`.
pub(super) fn turn_idle_faults_into_notes(incidents: &Incidents) {
    use WarningMessage::*;

    for warning in incidents.fault_warnings() {
        if let Some(
            message @ (TriggerNotFired(_)
            | FaultIdle(_)
            | OverlapMissed { .. }
            | NoSync { .. }
            | NoFile(_)
            | NoTear(_)),
        ) = warning.active_message()
        {
            incidents.raise_warning(FaultNote(message.to_string()));
            warning.withdraw();
        }
    }
}

/// What a campaign has not tested. Only its first round has all faults of the test, so only that
/// round adds warnings. Any round can refute them.
#[derive(Default)]
pub(crate) struct UntestedFaults {
    /// The warnings that no round has refuted. `None` until the first round has ended.
    warnings: Option<Vec<WarningMessage>>,
    /// Rounds run side by side, so later ones may end before the first. They wait here for it.
    waiting_rounds: Vec<RoundEffects>,
}

/// What the faults of one round have and have not done.
pub(crate) struct RoundEffects {
    /// The round's warnings about faults, both active and withdrawn.
    pub(crate) warnings: Vec<PendingWarning>,
    /// Whether faults of two lanes have overlapped.
    pub(crate) had_overlap: bool,
    pub(crate) has_passed: bool,
}

impl UntestedFaults {
    /// Takes account of a round that has ended.
    pub(crate) fn add_round(&mut self, mut round: RoundEffects, is_first: bool) {
        if is_first {
            self.warnings = Some(active_messages(&round.warnings).cloned().collect());
            // The first round has already withdrawn the warnings of the lanes that overlapped. Its
            // overlaps must not refute the warnings of its other lanes.
            round.had_overlap = false;
        }
        self.waiting_rounds.push(round);

        let Some(warnings) = &mut self.warnings else {
            return;
        };
        for round in mem::take(&mut self.waiting_rounds) {
            warnings.retain(|message| !round.refutes(message));
            for message in warnings.iter_mut() {
                if let Some(replacement) = round.replacement_for(message) {
                    *message = replacement.clone();
                }
            }
        }
    }

    /// Returns the warnings that no round has refuted so far.
    pub(crate) fn unrefuted_warnings(&self) -> &[WarningMessage] {
        self.warnings.as_deref().unwrap_or_default()
    }
}

impl RoundEffects {
    fn refutes(&self, message: &WarningMessage) -> bool {
        match message {
            WarningMessage::LaneNeverOverlapped(_) => self.had_overlap,
            // These are not raised in advance, so no round withdraws them. A round refutes them by
            // passing without them.
            WarningMessage::Overload { .. } | WarningMessage::NoTraffic(_) => {
                let has_same_kind = active_messages(&self.warnings)
                    .any(|other| discriminant(other) == discriminant(message));
                self.has_passed && !has_same_kind
            }
            _ => is_refuted(message, &self.warnings),
        }
    }

    /// If `message` says that a fault never ran, but that fault has begun in this round, returns
    /// the round's warning that the fault had no effect.
    fn replacement_for(&self, message: &WarningMessage) -> Option<&WarningMessage> {
        use WarningMessage::*;

        let (FaultNotRun(fault) | TriggerNotFired(fault)) = message else {
            return None;
        };
        active_messages(&self.warnings)
            .find(|other| matches!(other, FaultIdle(idle) if idle == fault))
    }
}

#[cfg(test)]
mod tests {
    use super::WarningMessage::*;
    use super::*;

    fn round(active: &[WarningMessage], withdrawn: &[WarningMessage]) -> RoundEffects {
        let mut warnings: Vec<_> = active.iter().cloned().map(PendingWarning::new).collect();
        for message in withdrawn {
            let warning = PendingWarning::new(message.clone());
            warning.withdraw();
            warnings.push(warning);
        }
        RoundEffects {
            warnings,
            had_overlap: false,
            has_passed: true,
        }
    }

    #[test]
    fn a_warning_stands_unless_any_round_has_had_its_effect() {
        let [a, b, c] = ["a", "b", "c"].map(|name| move || name.to_owned());
        let mut untested = UntestedFaults::default();
        untested.add_round(
            round(&[FaultNotRun(c())], &[NoTear(b()), RoleNotFound(b())]),
            false,
        );
        untested.add_round(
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
        untested.add_round(
            round(&[FaultIdle(b())], &[FaultIdle(a()), TriggerNotFired(b())]),
            false,
        );
        assert_eq!(
            untested.unrefuted_warnings(),
            [RoleNotFound(a()), FaultIdle(b())]
        );
    }

    #[test]
    fn only_a_withdrawn_warning_shows_that_a_fault_has_met_a_sync() {
        let no_sync = [NoSync {
            node: "a".into(),
            fault: "slow syncs".into(),
        }];
        assert!(has_any_fault_met_sync(&round(&[], &no_sync).warnings));

        let idle = round(&no_sync, &[NoTear("a".into())]);
        assert!(!has_any_fault_met_sync(&idle.warnings));
    }

    #[test]
    fn a_schedule_needs_a_pass_only_for_what_chance_can_give() {
        let needs = |active: &[WarningMessage], withdrawn: &[WarningMessage]| {
            let warnings = round(active, withdrawn).warnings;
            withdraw_refuted(&warnings);
            may_another_pass_refute(&warnings)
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
