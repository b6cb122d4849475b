//! Writes a bundle, which is a directory of evidence, for each failed attempt. Also lists all
//! results in the index of the run.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use peer_base::text::truncate;
use peer_base::util::setting;
use peer_report::bundle_texts::{self, Run};
use peer_report::campaign::{REGRESSION_FILE, SHRUNK_FILE};
use peer_report::facts::files::Core;
use peer_report::json::result_json;
use peer_report::problem::Problem;
use peer_report::render::palette::Palette;
use peer_report::render::result::{Rendered, round, skip_reason};
use peer_report::report::{Attempt, Report};
use peer_report::verdict::TestVerdict;

use super::stderr;
use crate::bundle::{
    self, Bundle, BundleWriteError, core_files, github_summary, run_index, source_excerpts,
};
use crate::event::{RunNote, running};
use crate::outcome::{AttemptOutcome, FinishedUnit, PeerSnapshots, ReportSubject};

/// The maximum length of a headline in a list of failed tests, in bytes.
const MAX_HEADLINE_BYTES: usize = 1_500;

/// Writes the bundles of a run.
#[derive(Default)]
pub(super) struct BundleRecorder {
    /// For each test that is being retried, the bundle pages of its failed attempts.
    retried: HashMap<String, Vec<Option<PathBuf>>>,
}

impl BundleRecorder {
    /// Writes the bundle of a failed attempt that will be retried.
    pub(super) fn record_retried(&mut self, mut finished: FinishedUnit) {
        let pages = self
            .retried
            .entry(finished.report.name.clone())
            .or_default();
        finished.add_rerun_command();
        finished.report.attempt = pages.len() + 1;
        stderr::print_problems(&write_and_index(&mut finished, true));
        pages.push(
            finished
                .report
                .attempts
                .pop()
                .and_then(|last| last.bundle.page),
        );
    }

    /// Writes the bundle of the last attempt if that failed. Adds the pages of all attempts'
    /// bundles to the report.
    pub(super) fn record(&mut self, finished: &mut FinishedUnit) {
        let pages = self
            .retried
            .remove(&finished.report.name)
            .unwrap_or_default();
        finished
            .report
            .attempts
            .iter_mut()
            .zip(pages)
            .for_each(|(earlier, page)| earlier.bundle.page = page);
        let problems = write_and_index(finished, false);
        if finished.report.verdict.fails() {
            add_comments(&mut finished.report, problems);
        } else {
            stderr::print_problems(&problems);
        }
    }
}

/// Writes the bundle of a failure that is no result, and returns the note about it.
pub(super) fn write_shrinking_failure(mut finished: FinishedUnit) -> RunNote {
    let written = if bundle::is_enabled() {
        write(&mut finished, false)
    } else {
        Ok(())
    };
    let Rendered { headline, last, .. } = Rendered::of(&finished.report);
    let page = last
        .bundle
        .page
        .as_ref()
        .map(|page| format!("its bundle: {}", page.display()));
    let problem = written.err().map(|error| error.to_string());
    let rest: String = problem
        .into_iter()
        .chain(page)
        .map(|text| format!("; {text}"))
        .collect();
    RunNote::Progress(format!("the other failure: {headline}{rest}"))
}

/// Writes a bundle for each attempt that is still running when the process exits. `why` is reported
/// as the failure.
pub(super) fn write_for_early_exit(why: &str) {
    for running in running::attempts() {
        let scope = &running.scope;
        let mut outcome = AttemptOutcome::new(
            Some(Problem::error(why)),
            running.started_at.elapsed(),
            PeerSnapshots::capture(scope),
        );
        outcome.attempt = Attempt {
            labels: scope.labels(),
            output: scope.collect_output(scope.enclosing_scopes(), false),
            directory: scope.directory(),
            ..outcome.attempt
        };
        outcome.collect_bundle_files(scope);
        outcome.attempt.comments.splice(0..0, scope.take_comments());
        let mut finished = FinishedUnit::new(
            &running.name,
            ReportSubject::Hook,
            TestVerdict::Failed,
            vec![outcome],
        );
        let mut lines = write_and_index(&mut finished, false);
        let page = finished
            .report
            .attempts
            .pop()
            .and_then(|last| last.bundle.page);
        lines
            .extend(page.map(|page| format!("`{}`: its bundle: {}", running.name, page.display())));
        stderr::print_problems(&lines);
    }
}

/// Writes a bundle if the attempt failed, and adds the attempt to the run's index. Returns a
/// message for each write error.
fn write_and_index(finished: &mut FinishedUnit, is_retried: bool) -> Vec<String> {
    let report = &finished.report;
    let fails = report.verdict.fails();
    // Libtest and nextest do not tell this crate about ignored tests. For consistency, the index
    // omits ignored tests under every runner.
    let is_ignored =
        report.attempts.is_empty() && report.test().is_some_and(|test| test.is_ignored);
    if !bundle::is_enabled() || is_ignored || report.test().is_none() && !fails {
        return Vec::new();
    }
    let problem = if fails {
        write(finished, is_retried)
            .err()
            .map(|error| error.to_string())
    } else {
        None
    };
    problem
        .into_iter()
        .chain(add_to_index(&Rendered::of(&finished.report)))
        .collect()
}

pub(super) fn add_comments(report: &mut Report, comments: impl IntoIterator<Item = String>) {
    if let Some(last) = report.attempts.last_mut() {
        last.bundle.comments.extend(comments);
    }
}

/// Writes the bundle of the last attempt, and adds its page to the report.
pub(super) fn write(finished: &mut FinishedUnit, is_retried: bool) -> Result<(), BundleWriteError> {
    let report = &mut finished.report;
    let sources = source_excerpts::read_excerpts(&report.locations());
    let Some(Attempt { bundle: facts, .. }) = report.attempts.last_mut() else {
        return Ok(());
    };
    for Core { node, command, .. } in &facts.cores {
        facts.comments.extend(
            command
                .iter()
                .map(|command| format!("core file of `{node}`: {command}")),
        );
    }
    let directory = Bundle::create_directory(&report.name, is_retried.then_some(report.attempt))?;
    facts.sources = sources;
    for dump in &finished.bundle_contents.dumps {
        let path = directory.join(&dump.file_name).display().to_string();
        let path = shlex::try_quote(&path).unwrap_or_default();
        facts
            .comments
            .push(format!("load the dump: {} {path}", dump.load_command));
    }
    let texts = prepare_texts(finished, &directory, is_retried);
    let FinishedUnit {
        report,
        bundle_contents: contents,
        ..
    } = finished;
    let page = Bundle {
        texts,
        attachments: &contents.attachments,
        files: contents.files.as_ref(),
    }
    .write(&directory)?;
    let Some(Attempt { bundle: facts, .. }) = report.attempts.last_mut() else {
        return Ok(());
    };
    facts.page = Some(page);
    (1..)
        .zip(&facts.cores)
        .try_for_each(|(number, core)| core_files::copy_if_enabled(core, &directory, number))
}

/// Writes the texts of a finding's bundle again, after its schedule was shrunk.
pub(super) fn rewrite_after_shrinking(finished: &mut FinishedUnit) -> Result<(), BundleWriteError> {
    let Some(Attempt { bundle: facts, .. }) = finished.report.attempts.last_mut() else {
        return Ok(());
    };
    // The user may have removed the bundle. The texts in a bundle do not name its page.
    let Some(page) = facts.page.take_if(|page| page.exists()) else {
        return Ok(());
    };
    facts
        .attachments
        .extend([SHRUNK_FILE, REGRESSION_FILE].map(String::from));
    let texts = prepare_texts(finished, &page.with_file_name(""), false);
    finished
        .report
        .attempts
        .last_mut()
        .into_iter()
        .for_each(|last| last.bundle.page = Some(page.clone()));
    let written = texts.iter().try_for_each(|(file, text)| {
        bundle::campaign::write_atomically(&page.with_file_name(file), text)
    });
    written.map_err(|error| BundleWriteError::Update(page, error))
}

/// Adds the command that replays a file in `directory` to the report, and returns the texts of the
/// bundle.
fn prepare_texts(
    finished: &mut FinishedUnit,
    directory: &Path,
    is_retried: bool,
) -> Vec<(String, String)> {
    let replay = finished
        .report
        .attempts
        .last()
        .and_then(|last| last.bundle.replay.clone());
    let rerun = replay
        .as_ref()
        .filter(|it| it.is_rerun)
        .and_then(|it| finished.rerun_command(Some(&directory.join(it.file))));
    let report = &mut finished.report;
    if let Some((replay, Attempt { bundle: facts, .. })) = replay.zip(report.attempts.last_mut()) {
        if replay.file == SHRUNK_FILE {
            facts.comments.push(format!(
                "`{REGRESSION_FILE}` in the bundle has the lines for a regression test"
            ));
        }
        match rerun {
            Some(_) => (report.rerun, facts.rerun_note) = (rerun, replay.note()),
            None => facts.comments.push(replay.text(directory)),
        }
    }
    let run = Run {
        executable: bundle::executable_name(),
        is_retried,
        nextest_attempt: nextest_attempt().map(|it| it.0),
    };
    bundle_texts::of(report, &run)
}

/// Adds the result to the run's index and to the GitHub job summary. Returns a message for each
/// write error.
pub(super) fn add_to_index(result: &Rendered<'_>) -> Vec<String> {
    let (report, mut problems) = (result.report, Vec::new());
    let fails = report.verdict.fails();
    let own = report
        .test()
        .filter(|test| test.retries > 0)
        .map(|test| (report.attempt, test.retries as usize + 1));
    let attempts = [("attempt", own), ("nextest attempt", nextest_attempt())];
    let attempts = attempts
        .iter()
        .filter_map(|(what, at)| at.map(|(number, of)| format!("{what} {number} of {of}")));
    let is_retry = report.attempt > 1 || nextest_attempt().is_some_and(|(number, _)| number > 1);
    let headline = if fails {
        result.headline.clone()
    } else {
        skip_reason(&report.verdict).unwrap_or_default()
    };
    let headline = if headline.len() > MAX_HEADLINE_BYTES {
        format!("{} …", truncate::prefix(&headline, MAX_HEADLINE_BYTES))
    } else {
        headline
    };
    let (fact, cause) = if fails {
        (result.first_fact(), result.cause_key())
    } else {
        (None, None)
    };
    let entry = run_index::IndexEntry {
        name: &report.name,
        verdict: if is_retry && report.verdict.is_ok() {
            "flaky"
        } else {
            result_json::words(&report.verdict).1
        },
        attempt: round(report)
            .into_iter()
            .chain(attempts)
            .collect::<Vec<_>>()
            .join(", "),
        is_retry,
        took: result.last.took,
        headline: &Palette::Plain.sanitize(&headline),
        first_fact: &Palette::Plain.sanitize(fact.as_deref().unwrap_or_default()),
        cause_key: &Palette::Plain.sanitize(truncate::prefix(
            cause.as_deref().unwrap_or_default(),
            MAX_HEADLINE_BYTES,
        )),
        page: result.last.bundle.page.as_deref(),
        campaign_page: result.last.bundle.campaign.as_deref(),
    };
    // Report a failure to update the index only if the attempt has a bundle, which the index should
    // link to. For an attempt without a bundle, the missing row only makes the totals in the index
    // incomplete.
    if let (Err(error), Some(_)) = (run_index::append_entry(&entry), entry.page) {
        problems.push(format!("cannot add the result to the run's index: {error}"));
    }
    problems.extend(
        github_summary::append_entry(&entry)
            .err()
            .map(|error| error.to_string()),
    );
    problems
}

/// If nextest is configured to retry, returns the number of the current attempt and the maximum
/// number of attempts.
fn nextest_attempt() -> Option<(usize, usize)> {
    let number = |name| setting::read_text(name)?.parse().ok();
    number("NEXTEST_ATTEMPT")
        .zip(number("NEXTEST_TOTAL_ATTEMPTS"))
        .filter(|(_, of)| *of > 1)
}
