//! The text files of a bundle, which is the directory that a failed attempt leaves.

mod node_facts;
mod summary;
mod timeline;

use peer_base::util::name;

pub use self::summary::Run;
use super::render::nodes::seconds;
use super::render::palette::Palette;
use super::render::result::Rendered;
use super::render::short_names::local;
use super::render::stacks;
use crate::facts::description::Description;
use crate::facts::files::Core;
use crate::facts::line::Line;
use crate::foreign::log_groups;
use crate::page;
use crate::report::Report;

/// The maximum number of bytes of output in a bundle. The newest lines are kept.
const OUTPUT: usize = 4 << 20;
/// The maximum number of bytes of a node name that are used in a file name. File systems allow 255
/// bytes.
const LONGEST: usize = 200;

/// Returns the name and the contents of each text file for the last attempt in `report`. The page
/// comes last.
pub fn of(report: &Report, run: &Run) -> Vec<(String, String)> {
    let mut result = Rendered::of(report);
    (result.details.output, result.details.repeats) = (newest(result.details.output), true);
    let facts = &result.last.bundle;
    let mut texts = vec![
        ("report.txt".to_owned(), result.failure(Palette::Plain)),
        (
            "stacks.txt".to_owned(),
            stacks::listing(&facts.stacks, &facts.awaits),
        ),
    ];
    let dumps = result
        .last
        .nodes
        .all()
        .filter_map(|(node, _)| crash_dump(node, result.details.output, &facts.cores));
    for (number, (node, dump)) in (1..).zip(dumps) {
        texts.push((
            format!("crash_dump.{number}.{}.txt", name::for_file(node, LONGEST)),
            dump,
        ));
    }
    texts.retain(|(_, text)| !text.is_empty());
    texts
        .iter_mut()
        .for_each(|(_, text)| *text = Palette::Plain.sanitize(text).into_owned());
    let sorted = log_groups::sort(result.last.output.iter().map(|line| &*line.text));
    let summary = summary::json(
        &result,
        &sorted,
        run,
        texts.iter().map(|(name, _)| name.clone()).collect(),
    );
    let timeline = timeline::json(&result, &sorted);
    let page = page::of_test(&report.name, &summary, &timeline);
    let last = [
        ("summary.json", summary),
        ("timeline.jsonl", timeline),
        (page::FILE, page),
    ];
    texts.extend(last.map(|(name, text)| (name.to_owned(), text)));
    texts
}

/// Returns as many of the last lines of `output` as fit into a bundle.
fn newest(output: &[Line]) -> &[Line] {
    let mut room = OUTPUT;
    let fits = |line: &&Line| {
        room.checked_sub(line.bytes())
            .map(|rest| room = rest)
            .is_some()
    };
    &output[output.len() - output.iter().rev().take_while(fits).count()..]
}

/// If the node crashed, returns its name and the text of its crash dump.
fn crash_dump<'a>(
    node: &'a Description,
    output: &[Line],
    cores: &[Core],
) -> Option<(&'a str, String)> {
    let (why, name) = (node.crash.as_ref()?, local(&node.node));
    let lines = output.iter().filter(|line| local(&line.node) == name);
    let lines: String = lines
        .map(|line| format!("{:>9} {}\n", seconds(line.at), line.text))
        .collect();
    // A group's node may have printed nothing during this test. In that case use its full
    // description, which includes its last lines of output.
    let rest = if lines.is_empty() {
        node.to_string()
    } else {
        format!("{}\noutput:\n{lines}", node.head())
    };
    let core = cores.iter().find(|core| core.node == name);
    let core = core
        .map(
            |Core {
                 command: Ok(text) | Err(text),
                 ..
             }| format!("\ncore file: {text}\n"),
        )
        .unwrap_or_default();
    Some((
        name,
        format!(
            "{name} went down: {why}\n\n{rest}\n{}{core}",
            node.crash_details
        ),
    ))
}
