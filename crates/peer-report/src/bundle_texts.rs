//! The text files of a bundle, which is the directory that a failed attempt leaves.

mod node_facts;
mod summary;
mod timeline;

use crate::facts::run::RunFacts;
use crate::fair_log::{self, OutputLimit};
use crate::foreign::log_groups;
use crate::page::{self, BundleTexts};
use crate::render::palette::Palette;
use crate::render::result::RenderedReport;
use crate::render::{crashes, stacks};
use crate::report::Report;

/// The maximum size of the output in a bundle. Each node keeps its newest lines.
const MAX_OUTPUT_BYTES: usize = 4 << 20;

/// Returns the name and the contents of each text file for the last attempt in `report`. The page
/// comes last.
pub fn render_files(report: &Report, run: &RunFacts) -> Vec<(String, String)> {
    let mut result = RenderedReport::full(report);
    let output = &result.last_attempt.output;
    let line_classes = log_groups::classify(output.iter().map(|line| &*line.text));

    let selected = fair_log::select_lines(output, OutputLimit::Bytes(MAX_OUTPUT_BYTES));
    let kept_classes: Vec<_> = selected
        .iter()
        .map(|kept| line_classes[kept.index])
        .collect();
    let kept_lines: Vec<_> = selected.into_iter().map(|kept| kept.line).collect();
    result.details.output = &kept_lines;
    result.details.repeats_live_output = true;

    let mut files = render_plain_text_files(&result, run);
    let plain_text_names: Vec<String> = files.iter().map(|(name, _)| name.clone()).collect();

    let summary = summary::render_summary(&result, &line_classes, run, plain_text_names.clone());
    let timeline = timeline::render_timeline(&result, &kept_classes);
    let texts = BundleTexts {
        text_files: &plain_text_names,
        summary: &summary,
        timeline: &timeline,
    };
    let page = page::render_bundle_page(&result, run, &texts);

    files.push(("summary.json".to_owned(), summary));
    files.push(("timeline.jsonl".to_owned(), timeline));
    files.push((page::FILE_NAME.to_owned(), page));
    files
}

/// Returns the name and the contents of each `.txt` file that is not empty.
fn render_plain_text_files(result: &RenderedReport<'_>, run: &RunFacts) -> Vec<(String, String)> {
    let facts = &result.last_attempt.bundle;
    let mut files = vec![
        ("report.txt".to_owned(), render_report(result, run)),
        (
            "stacks.txt".to_owned(),
            stacks::render_stacks(&facts.stacks, &facts.suspended_functions),
        ),
    ];

    for listed in crashes::list(&facts.crashes) {
        let dump = listed.render_dump(result.details.output);
        files.push((listed.dump_file, dump));
    }

    files.retain(|(_, text)| !text.is_empty());
    for (_, text) in &mut files {
        *text = Palette::Plain.sanitize(text).into_owned();
    }
    files
}

/// Renders the full report, with the commit and the toolchain below its heading.
fn render_report(result: &RenderedReport<'_>, run: &RunFacts) -> String {
    let report = result.failure_text(Palette::Plain);
    let build_lines = run.build_lines();
    match report.split_once('\n') {
        Some((heading, rest)) if !build_lines.is_empty() => {
            format!("{heading}\n{}\n\n{rest}", build_lines.join("\n"))
        }
        _ => report,
    }
}
