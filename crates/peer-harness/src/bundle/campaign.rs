//! Writes the summary of a campaign, in a directory beside the bundles of its findings.

use std::path::{Path, PathBuf};
use std::{fs, io};

use peer_base::text::secrets;
use peer_report::campaign::{Campaign, SHRUNK_FILE};
use peer_report::page;

use super::error::WriteError;
use super::write::Bundle;

const JSON: &str = "campaign.json";

pub(crate) fn directory(test: &str) -> Result<PathBuf, WriteError> {
    Bundle::directory(&format!("campaign-{test}"), None)
}

/// Replaces the summary, and adds each shrunk schedule to its bundle. Returns the path of the page.
pub(crate) fn write(campaign: &Campaign, directory: &Path) -> Result<PathBuf, WriteError> {
    let write = || {
        for (shrunk, page) in campaign
            .findings
            .iter()
            .filter_map(|it| it.settled().zip(it.bundle.as_ref()))
        {
            // The user may have removed the bundle.
            if !page.with_file_name(SHRUNK_FILE).exists() && page.exists() {
                shrunk.files().iter().try_for_each(|(name, text)| {
                    replace(&page.with_file_name(name), &secrets::mask(text))
                })?;
            }
        }
        replace(&directory.join(JSON), &campaign.json().line())?;
        replace(&directory.join(page::FILE), &page::of_campaign(campaign))
    };
    write().map_err(|error| WriteError::Campaign(directory.to_owned(), error))?;
    Ok(directory.join(page::FILE))
}

/// A reader finds either the old text or the new one, even if this process is killed.
pub(crate) fn replace(file: &Path, text: &str) -> io::Result<()> {
    let new = file.with_extension("new");
    fs::write(&new, text).and_then(|()| fs::rename(new, file))
}
