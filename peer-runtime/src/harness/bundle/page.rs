//! The HTML pages of a bundle and of a run. Each page is self-contained: it needs no network and no other file.

/// The file name of a bundle's page, and of a run's index page.
pub(crate) const FILE: &str = "index.html";
const STYLE: &str = include_str!("style.css");
/// The script of a bundle's page. Each file uses the definitions of those before it, and the timeline has its strips in
/// the order of their files.
const SCRIPT: &str = concat!(
    include_str!("page.js"),
    include_str!("timeline.js"),
    include_str!("bars.js"),
    include_str!("faults.js"),
    include_str!("workload.js"),
    include_str!("counterexample.js"),
    include_str!("cycle.js"),
);

/// The page of the test `name`, which shows its `summary.json` and `timeline.jsonl`.
pub(crate) fn of_test(name: &str, summary: &str, timeline: &str) -> String {
    format!(
        include_str!("page.html"),
        name = escaped(name),
        style = STYLE,
        // Escape `<`, which could close the script element that contains the data.
        summary = summary.replace('<', "\\u003c"),
        timeline = timeline.replace('<', "\\u003c"),
        script = SCRIPT,
    )
}

/// Returns the beginning of a run's index page. Rows are appended to it.
pub(crate) fn of_run(started: &str) -> String {
    format!(include_str!("list.html"), style = STYLE, script = include_str!("list.js"), started = started)
}

pub(crate) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_ends_the_script_or_the_title() {
        let page = of_test("a::b<c>", r#"{"cause":"</script>{script}"}"#, r#"{"text":"<!--"}"#);
        assert!(page.contains("<title>a::b&lt;c></title>"));
        assert!(page.contains(r#"{"cause":"\u003c/script>{script}"}"#));
        assert!(page.contains(r#"{"text":"\u003c!--"}"#));
    }
}
