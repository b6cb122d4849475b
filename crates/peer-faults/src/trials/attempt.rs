//! Runs an attempt outside a campaign, and shrinks its schedule if `PEER_SHRINK` asks for that. The
//! runs follow each other, because only a campaign requires that a test can run beside itself.

use peer_base::util::setting;
use peer_base::util::timeouts::Deadline;
use peer_harness::event::RunNote;
use peer_harness::outcome::AttemptOutcome;
use peer_harness::run::nemesis::AttemptContext;
use peer_runtime::scope::BundleAttachment;

use super::evidence::add_replay;
use super::rerun::{Ran, Voice};
use super::shrinking::Shrinking;
use crate::nemesis::drawing::shrink::MEASUREMENTS;
use crate::nemesis::{Trial, shrink_limit};
use crate::seed::Drawing;

/// Runs one attempt of a test. If the attempt fails, adds the fault schedule to the outcome.
pub(crate) fn attempt(attempting: &AttemptContext<'_>, round: u32) -> AttemptOutcome {
    // The harness reports an invalid `PEER_SEED`.
    let first = if round > 1 {
        setting::seed().ok().flatten()
    } else {
        None
    };
    let round_seed = first.map(|first| Drawing::of(first).of_round(first, round));
    let run = |voice| {
        Ran::new(
            attempting,
            Trial {
                round_seed,
                ..Trial::default()
            },
            voice,
        )
    };
    // A saved failure may be rare, so its replay gets several runs to fail.
    let limit = shrink_limit()
        .ok()
        .flatten()
        .filter(|_| setting::read_text("PEER_NEMESIS").is_some());
    let (end, mut ran) = (Deadline::after(limit.unwrap_or_default()), run(Voice::Loud));
    for number in 2..=MEASUREMENTS {
        if !ran.verdict.is_ok()
            || ran.trial.plan.get().is_none()
            || end.remaining().is_zero()
            || (attempting.should_stop)()
        {
            break;
        }
        ran.notes
            .into_iter()
            .for_each(|note| attempting.send_note(note));
        attempting.send_note(RunNote::Progress(format!(
            "no failure to shrink yet; run {number} of {MEASUREMENTS}"
        )));
        ran = run(Voice::Quiet);
    }
    conclude(ran, attempting)
}

/// Adds what the report of an ordinary attempt needs.
pub(super) fn conclude(mut ran: Ran, attempting: &AttemptContext<'_>) -> AttemptOutcome {
    let progress = |text| attempting.send_note(RunNote::Progress(text));
    std::mem::take(&mut ran.notes)
        .into_iter()
        .for_each(|note| attempting.send_note(note));
    if let Some(summary) = ran.trial.summary().filter(|_| ran.verdict.is_ok()) {
        progress(summary.clone());
        ran.outcome.attempt.comments.push(summary);
    }
    let (Some(file), Some(played)) = (ran.file, ran.trial.played()) else {
        return ran.outcome;
    };
    add_replay(
        &mut ran.outcome,
        attempting.test,
        &ran.trial,
        file,
        !played.steps.is_empty(),
    );
    // Ignore an invalid `PEER_SHRINK` value here, because the nemesis has already rejected it.
    if let Ok(Some(limit)) = shrink_limit()
        && let Some(shrinking) = Shrinking::of(&ran, limit)
    {
        progress(format!(
            "failed with {}; shrinking for up to {}",
            played.brief(),
            humantime::format_duration(limit)
        ));
        while !(attempting.should_stop)()
            && let Some(job) = shrinking.take()
        {
            shrinking.run(job, attempting, &progress);
        }
        let shrunk = shrinking.result();
        ran.outcome.attempt.add_shrunk(&shrunk);
        ran.outcome
            .bundle_contents
            .attachments
            .extend(shrunk.files().map(|(name, text)| BundleAttachment {
                name: name.into(),
                content: text.as_bytes().into(),
            }));
    }
    ran.outcome
}
