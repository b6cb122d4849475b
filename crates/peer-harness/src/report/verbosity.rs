//! Decides how much of a report the terminal shows.

use peer_base::util::setting;
use peer_report::render::result::RenderedReport;
use peer_report::report::Report;

/// Renders a report for a person. It leaves out the details that a bundle has, unless
/// `PEER_FULL_REPORT` is set.
pub(super) fn render_for_terminal(report: &Report) -> RenderedReport<'_> {
    if setting::is_on("PEER_FULL_REPORT") {
        RenderedReport::full(report)
    } else {
        RenderedReport::brief(report)
    }
}
