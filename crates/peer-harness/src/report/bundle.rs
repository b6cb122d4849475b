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

use super::plain;
use crate::bundle::{self, Bundle, WriteError, cores, github, index, sources};
use crate::event::{Note, running};
use crate::outcome::{AttemptOutcome, Finished, Peers, Subject};

/// The maximum length of a headline in a list of failed tests, in bytes.
const HEADLINE: usize = 1_500;

/// Writes the bundles of a run.
#[derive(Default)]
pub(super) struct Bundles {
    /// For each test that is being retried, the bundle pages of its failed attempts.
    retried: HashMap<String, Vec<Option<PathBuf>>>,
}

impl Bundles {
    /// Writes the bundle of a failed attempt that will be retried.
    pub(super) fn retried(&mut self, mut finished: Finished) {
        let pages = self
            .retried
            .entry(finished.report.name.clone())
            .or_default();
        finished.add_rerun();
        finished.report.attempt = pages.len() + 1;
        plain::problems(&record(&mut finished, true));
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
    pub(super) fn record(&mut self, finished: &mut Finished) {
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
        let problems = record(finished, false);
        if finished.report.verdict.fails() {
            add_comments(&mut finished.report, problems);
        } else {
            plain::problems(&problems);
        }
    }
}

/// Writes the bundle of a failure that is no result, and returns the note about it.
pub(super) fn aside(mut finished: Finished) -> Note {
    let written = if bundle::is_wanted() {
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
    Note::Progress(format!("the other failure: {headline}{rest}"))
}

/// Writes a bundle for each attempt that is still running when the process exits. `why` is reported
/// as the failure.
pub(super) fn of_exit(why: &str) {
    for running in running::attempts() {
        let scope = &running.scope;
        let mut outcome = AttemptOutcome::new(
            Some(Problem::error(why)),
            running.since.elapsed(),
            Peers::of(scope),
        );
        outcome.attempt = Attempt {
            labels: scope.labels(),
            output: scope.output(scope.outer(), false),
            directory: scope.directory(),
            ..outcome.attempt
        };
        outcome.keep_files(scope);
        outcome.attempt.comments.splice(0..0, scope.comments());
        let mut finished = Finished::new(
            &running.name,
            Subject::Hook,
            TestVerdict::Failed,
            vec![outcome],
        );
        let mut lines = record(&mut finished, false);
        let page = finished
            .report
            .attempts
            .pop()
            .and_then(|last| last.bundle.page);
        lines
            .extend(page.map(|page| format!("`{}`: its bundle: {}", running.name, page.display())));
        plain::problems(&lines);
    }
}

/// Writes a bundle if the attempt failed, and adds the attempt to the run's index. Returns a
/// message for each write error.
fn record(finished: &mut Finished, is_retried: bool) -> Vec<String> {
    let report = &finished.report;
    let fails = report.verdict.fails();
    // Libtest and nextest do not tell this crate about ignored tests. For consistency, the index
    // omits ignored tests under every runner.
    let is_ignored =
        report.attempts.is_empty() && report.test().is_some_and(|test| test.is_ignored);
    if !bundle::is_wanted() || is_ignored || report.test().is_none() && !fails {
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
        .chain(list(&Rendered::of(&finished.report)))
        .collect()
}

pub(super) fn add_comments(report: &mut Report, comments: impl IntoIterator<Item = String>) {
    if let Some(last) = report.attempts.last_mut() {
        last.bundle.comments.extend(comments);
    }
}

/// Writes the bundle of the last attempt, and adds its page to the report.
pub(super) fn write(finished: &mut Finished, is_retried: bool) -> Result<(), WriteError> {
    let report = &mut finished.report;
    let sources = sources::excerpts(&report.locations());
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
    let directory = Bundle::directory(&report.name, is_retried.then_some(report.attempt))?;
    facts.sources = sources;
    for dump in &finished.contents.dumps {
        let path = directory.join(&dump.file).display().to_string();
        let path = shlex::try_quote(&path).unwrap_or_default();
        facts
            .comments
            .push(format!("load the dump: {} {path}", dump.load_command));
    }
    let texts = texts(finished, &directory, is_retried);
    let Finished {
        report, contents, ..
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
        .try_for_each(|(number, core)| cores::copy(core, &directory, number))
}

/// Writes the texts of a finding's bundle again, after its schedule was shrunk.
pub(super) fn revise(finished: &mut Finished) -> Result<(), WriteError> {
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
    let texts = texts(finished, &page.with_file_name(""), false);
    finished
        .report
        .attempts
        .last_mut()
        .into_iter()
        .for_each(|last| last.bundle.page = Some(page.clone()));
    let written = texts
        .iter()
        .try_for_each(|(file, text)| bundle::campaign::replace(&page.with_file_name(file), text));
    written.map_err(|error| WriteError::Update(page, error))
}

/// Adds the command that replays a file in `directory` to the report, and returns the texts of the
/// bundle.
fn texts(finished: &mut Finished, directory: &Path, is_retried: bool) -> Vec<(String, String)> {
    let replay = finished
        .report
        .attempts
        .last()
        .and_then(|last| last.bundle.replay.clone());
    let rerun = replay
        .as_ref()
        .filter(|it| it.is_rerun)
        .and_then(|it| finished.rerun_with(Some(&directory.join(it.file))));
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
        executable: bundle::executable(),
        is_retried,
        nextest_attempt: nextest_attempt().map(|it| it.0),
    };
    bundle_texts::of(report, &run)
}

/// Adds the result to the run's index and to the GitHub job summary. Returns a message for each
/// write error.
pub(super) fn list(result: &Rendered<'_>) -> Vec<String> {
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
    let headline = if headline.len() > HEADLINE {
        format!("{} …", truncate::start(&headline, HEADLINE))
    } else {
        headline
    };
    let (fact, cause) = if fails {
        (result.first_fact(), result.cause_key())
    } else {
        (None, None)
    };
    let entry = index::IndexEntry {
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
        fact: &Palette::Plain.sanitize(fact.as_deref().unwrap_or_default()),
        cause: &Palette::Plain.sanitize(truncate::start(
            cause.as_deref().unwrap_or_default(),
            HEADLINE,
        )),
        page: result.last.bundle.page.as_deref(),
        campaign: result.last.bundle.campaign.as_deref(),
    };
    // Report a failure to update the index only if the attempt has a bundle, which the index should
    // link to. For an attempt without a bundle, the missing row only makes the totals in the index
    // incomplete.
    if let (Err(error), Some(_)) = (index::add(&entry), entry.page) {
        problems.push(format!("cannot add the result to the run's index: {error}"));
    }
    problems.extend(github::add(&entry).err().map(|error| error.to_string()));
    problems
}

/// If nextest is configured to retry, returns the number of the current attempt and the maximum
/// number of attempts.
fn nextest_attempt() -> Option<(usize, usize)> {
    let number = |name| setting::text(name)?.parse().ok();
    number("NEXTEST_ATTEMPT")
        .zip(number("NEXTEST_TOTAL_ATTEMPTS"))
        .filter(|(_, of)| *of > 1)
}
