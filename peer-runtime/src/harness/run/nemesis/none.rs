//! Without the feature `faults`, an attempt has no nemesis.

use crate::harness::declare::Test;
use crate::harness::event::EventSink;
use crate::harness::outcome::AttemptOutcome;
use crate::scope::Scope;

pub(crate) fn add_evidence(_: &mut AttemptOutcome, _: &Scope) {}

pub(crate) fn attempt(
    _: &Test,
    _: &EventSink,
    _is_pointless: &dyn Fn() -> bool,
    on_start: &dyn Fn(&Scope),
    run: impl Fn(&dyn Fn(&Scope)) -> AttemptOutcome,
) -> AttemptOutcome {
    run(on_start)
}
