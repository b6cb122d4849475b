//! An archive of the files of a member.

use std::process::{Command, Stdio};

use anyhow::ensure;
use tracing::info;

use crate::config::bug;

pub fn archive() -> anyhow::Result<Vec<u8>> {
    info!("backup started");
    let mut tar = Command::new("tar")
        .args(["-cf", "-", "."])
        .stdout(Stdio::piped())
        .spawn()?;
    if bug("pipe") {
        tar.wait()?; // planted: pipe
    }
    let output = tar.wait_with_output()?;
    ensure!(output.status.success(), "tar ended with {}", output.status);
    info!(bytes = output.stdout.len(), "backup finished");
    Ok(output.stdout)
}
