//! The HTML pages of a bundle, a run and a campaign. Each page is self-contained: it needs no
//! network and no other file.
//!
//! The timeline of a bundle has a lane for each node, in the order of the labels, and one for the
//! test. The lane of the test shows its output, the attempts of `eventually` with equal results
//! folded, and its TCP connections to the nodes. A plain test has a lane from its first use of its
//! scope. Below the lanes are these rows:
//!
//! | rows | content |
//! |---|---|
//! | one for each kind of fault | a band for each fault that lasts; overlapping faults of one kind take up to five rows |
//! | successes per second | the throughput of each history; a history of fewer than 20 operations has no charts |
//! | failed and unknown per second | the other operations, on a scale of their own; missing if there were none |
//! | median and slowest latency | of the successful operations, on a logarithmic scale; a gap means that none succeeded |
//! | `operations`, `wrong` | the operations of the counterexample; a red line marks where a wrong one began |
//!
//! The charts divide a history into at most 200 periods, and count an operation in the period in
//! which it ended. A zoom fits the scales to the visible periods, but does not shorten the periods.
//! A fault shades the charts and the lanes of its nodes. A table above the timeline shows the
//! operations of the counterexample under the last faults before the wrong reply.
//!
//! Of similar lines that a node repeats, the page shows the first and the last between two faults,
//! unless the reader searches or switches that off. An ISO 8601 timestamp at the start of a line
//! becomes a tooltip, and so does a whole line of JSON or logfmt, of which the page shows the
//! level, the message and the fields.

mod campaign;
mod html;

pub use campaign::render_campaign_page;
use html::STYLE;
pub use html::{FILE_NAME, escape_html};

/// The script of a bundle's page. Each file uses the definitions of those before it, and the
/// timeline has its strips in the order of their files.
const BUNDLE_SCRIPT: &str = concat!(
    include_str!("page/page.js"),
    include_str!("page/files.js"),
    include_str!("page/timeline.js"),
    include_str!("page/bars.js"),
    include_str!("page/faults.js"),
    include_str!("page/workload.js"),
    include_str!("page/counterexample.js"),
    include_str!("page/cycle.js"),
);

/// Renders the page of a bundle of the test `name`, which shows its `summary.json` and
/// `timeline.jsonl`.
pub fn render_bundle_page(name: &str, summary: &str, timeline: &str) -> String {
    format!(
        include_str!("page/page.html"),
        name = escape_html(name),
        style = STYLE,
        // Escape `<`, which could close the script element that contains the data.
        summary = summary.replace('<', "\\u003c"),
        timeline = timeline.replace('<', "\\u003c"),
        script = BUNDLE_SCRIPT,
    )
}

/// Returns the beginning of a run's index page. Rows are appended to it.
pub fn render_run_index_start(started: &str) -> String {
    format!(
        include_str!("page/list.html"),
        style = STYLE,
        script = include_str!("page/list.js"),
        started = started
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_ends_the_script_or_the_title() {
        let page = render_bundle_page(
            "a::b<c>",
            r#"{"cause":"</script>{script}"}"#,
            r#"{"text":"<!--"}"#,
        );
        assert!(page.contains("<title>a::b&lt;c></title>"));
        assert!(page.contains(r#"{"cause":"\u003c/script>{script}"}"#));
        assert!(page.contains(r#"{"text":"\u003c!--"}"#));
    }
}
