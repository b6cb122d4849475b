//! Writes the summary of a campaign, in a directory beside the bundles of its findings.

use std::path::{Path, PathBuf};
use std::{fs, io};

use peer_base::text::secrets;
use peer_report::campaign::{Campaign, SHRUNK_FILE};
use peer_report::page;

use super::error::BundleWriteError;
use super::write::Bundle;

const JSON_FILE: &str = "campaign.json";

pub(crate) fn create_directory(test: &str) -> Result<PathBuf, BundleWriteError> {
    Bundle::create_directory(&format!("campaign-{test}"), None)
}

/// Replaces the summary, and adds each shrunk schedule to its bundle. Returns the path of the page.
pub(crate) fn write_summary(
    campaign: &Campaign,
    directory: &Path,
) -> Result<PathBuf, BundleWriteError> {
    let write = || {
        for (shrunk, page) in campaign
            .findings
            .iter()
            .filter_map(|it| it.settled().zip(it.bundle.as_ref()))
        {
            // The user may have removed the bundle.
            if !page.with_file_name(SHRUNK_FILE).exists() && page.exists() {
                shrunk.files().iter().try_for_each(|(name, text)| {
                    write_atomically(&page.with_file_name(name), &secrets::mask(text))
                })?;
            }
        }
        write_atomically(&directory.join(JSON_FILE), &campaign.json().line())?;
        write_atomically(&directory.join(page::FILE), &page::of_campaign(campaign))
    };
    write().map_err(|error| BundleWriteError::Campaign(directory.to_owned(), error))?;
    Ok(directory.join(page::FILE))
}

/// A reader finds either the old text or the new one, even if this process is killed.
pub(crate) fn write_atomically(file: &Path, text: &str) -> io::Result<()> {
    let new = file.with_extension("new");
    fs::write(&new, text).and_then(|()| fs::rename(new, file))
}
