//! Runs SQL through `psql`, which already knows every method of authentication and the syntax of
//! dumps.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::installation::ignored_variables;
use crate::servers::blocking;
use crate::servers::error::{Error, Result};
use crate::servers::url::Url;

/// The time limit of a script. That of the test usually ends it earlier.
pub(super) const LIMIT: Duration = Duration::from_secs(600);

/// The way to one database of a server.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Psql {
    pub(super) program: PathBuf,
    pub(super) url: Url,
    /// The major version of the server.
    pub(super) version: u32,
    /// Whether the server is the user's, and outlives the run.
    pub(super) is_existing: bool,
}

impl Psql {
    pub(super) async fn sql(&self, text: &str) -> Result<String> {
        run(self.command(), text.into(), LIMIT).await
    }

    pub(super) fn command(&self) -> Command {
        let (mut command, url) = (blocking::tethered(&self.program), self.url.for_libpq());
        for name in ignored_variables() {
            command.env_remove(name);
        }
        command.envs([
            ("LC_ALL", "C"),
            ("PGCLIENTENCODING", "UTF8"),
            ("PGCONNECT_TIMEOUT", "60"),
        ]);
        if !self.is_existing {
            command.env("PGGSSENCMODE", "disable");
        }
        command.args([
            "--no-psqlrc",
            "--no-password",
            "--quiet",
            "--no-align",
            "--tuples-only",
            "--file=-",
        ]);
        command
            .args(["--set=ON_ERROR_STOP=1", &format!("--dbname={url}")])
            .env("PGPASSWORD", &url.password);
        command
    }
}

/// Feeds `script` to a [`Psql::command`], and returns the rows.
pub(super) async fn run(command: Command, script: Vec<u8>, limit: Duration) -> Result<String> {
    if script.contains(&0) {
        // `psql` would silently skip the rest of that line.
        return Err(Error::new("the SQL contains a NUL byte"));
    }
    let output = blocking::output(command, script, limit).await?;
    if output.status.success() {
        let rows = String::from_utf8_lossy(&output.stdout);
        return Ok(rows.strip_suffix('\n').unwrap_or(&rows).to_owned());
    }
    let message = message(&String::from_utf8_lossy(&output.stderr));
    Err(Error::new(if message.is_empty() {
        format!("`psql` failed: {}", output.status)
    } else {
        message
    }))
}

/// Leaves out the notices before an error, and its place in the server's source.
fn message(stderr: &str) -> String {
    let start = stderr
        .find("ERROR:  ")
        .and_then(|error| stderr[..error].rfind('\n'))
        .unwrap_or(0);
    let text = stderr[start..].trim();
    let end = text
        .rfind('\n')
        .filter(|last| text[*last..].starts_with("\nLOCATION:  "))
        .unwrap_or(text.len());
    text[..end].replace("psql:<stdin>:", "the statement that ends in line ")
}
