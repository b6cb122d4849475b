//! The HTML pages of a bundle and of a run. Each page is self-contained: it needs no network and no other file.

/// The file name of a bundle's page, and of a run's index page.
pub const FILE: &str = "index.html";
const STYLE: &str = include_str!("page/style.css");
/// The script of a bundle's page. Each file uses the definitions of those before it, and the timeline has its strips in
/// the order of their files.
const SCRIPT: &str = concat!(
    include_str!("page/page.js"),
    include_str!("page/timeline.js"),
    include_str!("page/bars.js"),
    include_str!("page/faults.js"),
    include_str!("page/workload.js"),
    include_str!("page/counterexample.js"),
    include_str!("page/cycle.js"),
);

/// The page of the test `name`, which shows its `summary.json` and `timeline.jsonl`.
pub fn of_test(name: &str, summary: &str, timeline: &str) -> String {
    format!(
        include_str!("page/page.html"),
        name = escaped(name),
        style = STYLE,
        // Escape `<`, which could close the script element that contains the data.
        summary = summary.replace('<', "\\u003c"),
        timeline = timeline.replace('<', "\\u003c"),
        script = SCRIPT,
    )
}

/// Returns the beginning of a run's index page. Rows are appended to it.
pub fn of_run(started: &str) -> String {
    format!(include_str!("page/list.html"), style = STYLE, script = include_str!("page/list.js"), started = started)
}

pub fn escaped(text: &str) -> String {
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
