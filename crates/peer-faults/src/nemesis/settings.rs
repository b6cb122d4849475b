//! The environment variables of the nemesis.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use peer_base::util::setting;

/// The file name of the schedule in a bundle.
pub(crate) const SCHEDULE_FILE: &str = "schedule.txt";
/// The file name of the faults that began, with their roles. A bundle has this file only if it says
/// more than the schedule.
pub(crate) const PLAYED_FILE: &str = "played.txt";
/// The size limit for the schedule file that `PEER_NEMESIS` names.
const MAX_FILE_BYTES: u64 = 16 << 20;
/// The time limit for shrinking when `PEER_SHRINK` is enabled without a duration.
pub(crate) const DEFAULT_SHRINK_TIME: Duration = Duration::from_secs(10 * 60);

/// Returns the time limit for shrinking a failing schedule, or `None` if shrinking is off.
pub(crate) fn shrink_limit() -> Result<Option<Duration>, String> {
    let parse = |text: &str| match setting::parse_switch(text) {
        Ok(is_on) => Ok(is_on.then_some(DEFAULT_SHRINK_TIME)),
        Err(_) => setting::parse_duration(text).map(Some),
    };
    setting::parse_variable("PEER_SHRINK", parse)
        .map(Option::flatten)
        .map_err(|error| error.to_string())
}

/// The schedule file that `PEER_NEMESIS` names.
pub(super) struct ReplayFile {
    pub(super) path: PathBuf,
    pub(super) text: String,
}

/// Reads the file that `PEER_NEMESIS` names, if that variable is set.
pub(super) fn read_replay_file() -> Result<Option<ReplayFile>, String> {
    let Some(path) = setting::read_file_path("PEER_NEMESIS", SCHEDULE_FILE) else {
        return Ok(None);
    };

    let text = read_text(&path).map_err(|error| {
        format!(
            "cannot read `{}`, which PEER_NEMESIS names: {error}",
            path.display()
        )
    })?;
    Ok(Some(ReplayFile { path, text }))
}

fn read_text(path: &Path) -> io::Result<String> {
    // Read one byte beyond the limit, to see whether the file exceeds it.
    let mut bytes = Vec::new();
    File::open(path)?
        .take(MAX_FILE_BYTES + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(io::Error::other(format!(
            "the file exceeds the limit of {} MiB",
            MAX_FILE_BYTES >> 20
        )));
    }

    let has_utf16_byte_order_mark = matches!(bytes[..], [0xff, 0xfe, ..] | [0xfe, 0xff, ..]);
    if has_utf16_byte_order_mark {
        return Err(io::Error::other("it is UTF-16; save it as UTF-8"));
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
