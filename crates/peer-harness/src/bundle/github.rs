//! Writes the GitHub Actions job summary: one line of Markdown for each attempt that failed, was
//! skipped or was flaky.

use std::fs::File;
use std::io::{self, Write};

use peer_base::util::setting;

use super::error::WriteError;
use super::index::IndexEntry;
use super::run;

/// The environment variable that names the Markdown file which GitHub shows on the job's page.
const SUMMARY: &str = "GITHUB_STEP_SUMMARY";
/// GitHub drops the whole summary of a step if it exceeds 1 MiB.
const LONGEST: u64 = 1_000_000;

pub(crate) fn add(entry: &IndexEntry<'_>) -> Result<(), WriteError> {
    let Some(path) = setting::text(SUMMARY) else {
        return Ok(());
    };
    let attempt = if entry.attempt.is_empty() {
        String::new()
    } else {
        format!(" on {}", entry.attempt)
    };
    let what = match entry.verdict {
        "passed" => return Ok(()),
        "flaky" => format!("is **flaky**: it passed{attempt}"),
        "skipped" => format!("was skipped: {}", code(entry.headline)),
        _ => format!("**failed**{attempt}: {}", code(entry.headline)),
    };
    let line = format!(
        "- {} in {} {what}\n",
        code(entry.name),
        code(&run::executable())
    );
    let written = File::options()
        .append(true)
        .create(true)
        .open(&path)
        .and_then(|mut file| {
            if file.metadata()?.len() > LONGEST {
                return Err(io::Error::other("GitHub accepts only 1 MiB"));
            }
            // Append the line in a single write, because other tests append to the same file.
            file.write_all(line.as_bytes())
        });
    written.map_err(|error| WriteError::JobSummary {
        path,
        variable: SUMMARY,
        error,
    })
}

/// Formats `text` as a Markdown code span, so that no character acts as markup. The delimiter is
/// longer than any run of backticks in the text.
fn code(text: &str) -> String {
    let longest = text
        .split(|c| c != '`')
        .map(str::len)
        .max()
        .unwrap_or_default();
    let (fence, space) = (
        "`".repeat(longest + 1),
        if longest > 0 || text.is_empty() {
            " "
        } else {
            ""
        },
    );
    format!(
        "{fence}{space}{}{space}{fence}",
        text.replace(['\n', '\r'], " ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_leaves_its_code_span() {
        assert_eq!(code("Vec<u8> *a*\n# b"), "`Vec<u8> *a* # b`");
        assert_eq!(code("`a` ``<b>``"), "``` `a` ``<b>`` ```");
    }
}
