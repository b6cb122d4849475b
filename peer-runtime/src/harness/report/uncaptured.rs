//! Shows skipped and flaky tests under libtest and nextest. Both count them as passed, and hide their output.

use std::fs::{self, File, OpenOptions};
use std::io::{IsTerminal, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};

use rustix::process::{PidfdFlags, PidfdGetfdFlags, getppid, pidfd_getfd, pidfd_open};

use super::plain;
use super::render::result::{Rendered, skip_reason};
use crate::harness::outcome::Verdict;
use crate::util::sanitize;

/// The height of nextest's progress bar with its list of running tests. A redraw erases as many lines.
const PROGRESS_LINES: usize = 10;

/// Prints the reason if the test was skipped, or passed only on a retry.
pub(super) fn announce(Rendered { finished, earlier, .. }: &Rendered<'_>) {
    let what = match &finished.verdict {
        Verdict::Ignored(_) if finished.test.is_some() => {
            format!("skipped: {}", skip_reason(&finished.verdict).as_deref().unwrap_or("no reason given"))
        }
        Verdict::Flaky { attempt } => {
            let pages = earlier.iter().flat_map(|earlier| &earlier.bundle);
            let pages: String = pages.map(|page| format!("\n  failed attempt: {}", page.display())).collect();
            format!("is flaky: it passed on attempt {attempt}{pages}")
        }
        _ => return,
    };
    let line = format!("[peer] `{}` {what}", finished.name);
    plain::print(&line);
    if let Some(mut stderr) = stderr_of_nextest() {
        let (before, after) = if stderr.is_terminal() { ("\n", PROGRESS_LINES) } else { ("", 1) };
        // The captured output has the line, too.
        let _ = stderr.write_all(
            format!("{before}{}{}", sanitize::for_job(&sanitize::text(&line)), "\n".repeat(after)).as_bytes(),
        );
    }
}

/// The standard error of nextest, if nextest started this process and captures its output.
fn stderr_of_nextest() -> Option<File> {
    let parent = getppid()?;
    let process = format!("/proc/{}", parent.as_raw_nonzero());
    fs::read_to_string(format!("{process}/comm")).ok().filter(|name| name.trim_end() == "cargo-nextest")?;
    let path = format!("{process}/fd/2");
    let (theirs, ours) = (fs::metadata(&path).ok()?, fs::metadata("/proc/self/fd/2").ok()?);
    if (theirs.dev(), theirs.ino()) == (ours.dev(), ours.ino()) {
        return None;
    }
    // A reopened file has its own offset, so nextest would overwrite the line. A socket cannot be reopened.
    let reopen = || OpenOptions::new().append(true).custom_flags(libc::O_NOCTTY | libc::O_NONBLOCK).open(&path).ok();
    let duplicate = || pidfd_getfd(pidfd_open(parent, PidfdFlags::empty()).ok()?, 2, PidfdGetfdFlags::empty()).ok();
    (!theirs.is_file()).then(reopen).flatten().or_else(|| duplicate().map(File::from))
}
