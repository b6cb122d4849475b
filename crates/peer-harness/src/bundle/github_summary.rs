//! Writes the GitHub Actions job summary: one line of Markdown for each attempt that failed, was
//! skipped or was flaky.

use std::fs::File;
use std::io::{self, Write};

use peer_base::util::setting;

use super::error::BundleWriteError;
use super::run_index::IndexEntry;

/// The environment variable that names the Markdown file which GitHub shows on the job's page.
const SUMMARY_VARIABLE: &str = "GITHUB_STEP_SUMMARY";
/// GitHub drops the whole summary of a step if it exceeds 1 MiB.
const MAX_SUMMARY_BYTES: u64 = 1_000_000;

/// The file of the summary. `None` if this is no GitHub Actions job.
pub(crate) fn path() -> Option<String> {
    setting::read_text(SUMMARY_VARIABLE)
}

/// Adds the line for an attempt, unless it has passed or this is no GitHub Actions job.
pub(crate) fn append_entry(entry: &IndexEntry<'_>) -> Result<(), BundleWriteError> {
    let Some(path) = path() else {
        return Ok(());
    };

    let attempt = if entry.attempt.is_empty() {
        String::new()
    } else {
        format!(" on {}", entry.attempt)
    };
    let result = match entry.verdict {
        "passed" => return Ok(()),
        "flaky" => format!("is **flaky**: it passed{attempt}"),
        "skipped" => format!("was skipped: {}", code_span(entry.headline)),
        _ => format!("**failed**{attempt}: {}", code_span(entry.headline)),
    };
    let line = format!(
        "- {} in {} {result}\n",
        code_span(entry.name),
        code_span(entry.executable)
    );

    append_line(&path, &line).map_err(|error| BundleWriteError::JobSummary {
        path,
        variable: SUMMARY_VARIABLE,
        error,
    })
}

fn append_line(path: &str, line: &str) -> io::Result<()> {
    let mut file = File::options().append(true).create(true).open(path)?;
    if file.metadata()?.len() > MAX_SUMMARY_BYTES {
        return Err(io::Error::other("GitHub accepts only 1 MiB"));
    }

    // Append the line in a single write, because other tests append to the same file.
    file.write_all(line.as_bytes())
}

/// Formats `text` as a Markdown code span, so that no character acts as markup. The delimiter is
/// longer than any run of backticks in the text.
fn code_span(text: &str) -> String {
    let backtick_runs = text.split(|c| c != '`');
    let longest_run = backtick_runs.map(str::len).max().unwrap_or_default();
    let fence = "`".repeat(longest_run + 1);

    // Spaces keep the delimiters apart from the backticks of the text, and from each other.
    let needs_padding = longest_run > 0 || text.is_empty();
    let padding = if needs_padding { " " } else { "" };
    let text = text.replace(['\n', '\r'], " ");
    format!("{fence}{padding}{text}{padding}{fence}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_leaves_its_code_span() {
        assert_eq!(code_span("Vec<u8> *a*\n# b"), "`Vec<u8> *a* # b`");
        assert_eq!(code_span("`a` ``<b>``"), "``` `a` ``<b>`` ```");
    }
}
