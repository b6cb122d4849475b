//! The index of a run. No process knows that it is the last one, so each appends rows, and the page adds them up.
//!
//! A run without a failure has no directory. Until the first failure, the rows wait in a journal in cargo's `tmp`.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;
use std::time::{Duration, SystemTime};

use rustix::fs::{FlockOperation, flock};

use super::page::{self, escaped};
use super::run;
use crate::os::secure_dir;
use crate::resources;
use crate::util::timeouts::BUNDLES_KEPT;

/// The result of one attempt.
pub(crate) struct Entry<'a> {
    pub(crate) name: &'a str,
    /// As in JSON reports.
    pub(crate) verdict: &'static str,
    /// Such as `attempt 1 of 3`. Empty without rounds and retries.
    pub(crate) attempt: String,
    /// Whether an earlier attempt failed.
    pub(crate) is_retry: bool,
    pub(crate) took: Duration,
    /// Why it failed or was skipped, in one line.
    pub(crate) headline: &'a str,
    pub(crate) page: Option<&'a Path>,
}

pub(crate) fn add(entry: &Entry<'_>) -> io::Result<()> {
    let Some(run) = run::parent().map(|parent| parent.join(&*run::NAME)) else { return Ok(()) };
    let journal = journal();
    if !secure_dir::is_own(&run) {
        return journal?.0.write_all(row(entry, &run).as_bytes());
    }
    let mut index = File::options().append(true).create(true).open(run.join(page::FILE))?;
    let mut text = String::new();
    if index.metadata()?.len() == 0 {
        let started = run::time_of(&run::NAME).unwrap_or_else(SystemTime::now);
        text = page::of_run(&humantime::format_rfc3339_seconds(started).to_string());
        // Without a journal, the index lacks only the tests that passed before.
        if let Ok(Locked(journal)) = &journal {
            (&*journal).read_to_string(&mut text)?;
        }
    }
    index.write_all((text + &row(entry, &run)).as_bytes())
}

struct Locked(File);

impl Drop for Locked {
    fn drop(&mut self) {
        // A forked child may share the descriptor. Otherwise closing it unlocks the file, too.
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}

/// Opens the journal of this run. Its lock also guards the index. Creating it removes the journals of old runs.
fn journal() -> io::Result<Locked> {
    let folder = resources::base().join(format!("peer-runs-{}", rustix::process::geteuid().as_raw()));
    secure_dir::create_or_open(&folder)?;
    let path = folder.join(&*run::NAME);
    if !path.exists() {
        for old in fs::read_dir(&folder)?.flatten() {
            let changed = old.metadata().and_then(|old| old.modified());
            if changed.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > BUNDLES_KEPT)) {
                // Another run may remove it, too.
                let _ = fs::remove_file(old.path());
            }
        }
    }
    let file = File::options().read(true).append(true).create(true).open(path)?;
    flock(&file, FlockOperation::LockExclusive)?;
    Ok(Locked(file))
}

fn row(Entry { name, verdict, attempt, is_retry, took, headline, page }: &Entry<'_>, run: &Path) -> String {
    let (name, executable, headline) = (escaped(name), escaped(&run::executable()), escaped(headline));
    // The names of these directories have no characters with a meaning in an address.
    let link = page.and_then(|page| page.strip_prefix(run).ok()).map(|page| format!(" href=\"{}\"", page.display()));
    let (link, took) = (link.unwrap_or_default(), took.as_secs_f64());
    let ended = humantime::format_rfc3339_millis(SystemTime::now());
    format!(
        "<tr data-verdict=\"{verdict}\" data-retry=\"{is_retry}\" data-ended=\"{ended}\"><td>{verdict}\
        <td><a{link}>{name}</a> <small>{attempt}</small><pre>{headline}</pre><td>{executable}<td>{took:.3} s\n"
    )
}
