//! Starts a PostgreSQL server on a copy of a data directory.

use std::fs::{self, Permissions};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::initdb::Data;
use super::installation::Installation;
use super::psql::Psql;
use crate::servers::error::{Error, Result};
use crate::servers::launch::{Edits, launch};
use crate::servers::settings::Settings;
use crate::servers::url::Url;
use crate::{Peer, Ready, Shutdown, Signal};

/// Settings that hold whatever a distribution or the user has put into `postgresql.conf`.
const FIXED: &[&str] = &[
    "unix_socket_directories=",
    "dynamic_shared_memory_type=mmap",
    "logging_collector=off",
    "restart_after_crash=off",
    "log_destination=stderr",
];

/// Tests with equal values share a server.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Config {
    pub(super) installation: Installation,
    pub(super) settings: Settings,
    /// The name and the source of each additional file.
    pub(super) files: Vec<(PathBuf, PathBuf)>,
}

/// Says why the user cannot have this setting.
pub(super) fn objection(name: &str, value: &str) -> Option<&'static str> {
    match (name, value) {
        ("unix_socket_directories", "" | ".")
        | ("logging_collector", "off" | "false")
        | ("lc_messages", "c") => None,
        ("listen_addresses", _) => {
            Some("the server listens only on loopback, and in the test's network")
        }
        ("data_directory" | "unix_socket_directories", _) => {
            Some("the server stays in its own directory")
        }
        ("logging_collector" | "log_destination" | "lc_messages", _)
        | ("log_min_messages", "fatal" | "panic") => {
            Some("the start and the reports read the server's log")
        }
        _ => None,
    }
}

impl Config {
    /// The user's settings take precedence over `defaults`.
    pub(super) async fn start(
        mut self,
        data: &Data,
        defaults: &[&str],
        edits: &Edits,
    ) -> Result<(Peer, Psql)> {
        let port = self.settings.take_port()?;
        let files = Vec::from_iter([data.path.clone()].into_iter().chain(self.stage_files()?));
        let mut args = vec!["-D".to_owned(), "data".to_owned(), format!("--port={port}")];
        args.extend(
            FIXED
                .iter()
                .chain(defaults)
                .map(|setting| format!("--{setting}")),
        );
        args.extend(
            self.settings
                .all()
                .iter()
                .map(|(name, value)| format!("--{name}={value}")),
        );
        let Installation {
            directory, version, ..
        } = &self.installation;
        let options = |ip: Option<Ipv4Addr>| {
            self.installation
                .command(
                    crate::test_options(),
                    directory.join("postgres"),
                    ip.is_some(),
                )
                .args(&args)
                .arg(format!(
                    "--listen_addresses=127.0.0.1{}",
                    ip.map(|ip| format!(",{ip}")).unwrap_or_default()
                ))
                .files(&files)
                .ready(Ready::Line("database system is ready to accept"))
                // After SIGTERM, the server would wait for its clients.
                .shutdown(Shutdown::Signal(Signal::Int, Duration::from_secs(30)))
        };
        let peer = launch("postgres", port, edits, &options).await?;
        let mut url = Url::new("postgres", peer.addr(port)).with_database("postgres");
        (url.user, url.password) = ("postgres".to_owned(), data.password.clone());
        url.query.push("sslmode=disable".to_owned());
        Ok((
            peer,
            Psql {
                program: directory.join("psql"),
                url,
                version: *version,
                is_existing: false,
            },
        ))
    }

    /// Copies the additional files into a second directory `data`, which the option `files` lays
    /// over the first.
    fn stage_files(&self) -> Result<Option<PathBuf>> {
        if self.files.is_empty() {
            return Ok(None);
        }
        let staged = crate::priv_dir()?
            .join(crate::random_name("files"))
            .join("data");
        for (name, source) in &self.files {
            let copy = staged.join(name);
            fs::create_dir_all(&staged)
                .and_then(|()| fs::copy(source, &copy))
                .and_then(|_| fs::set_permissions(&copy, Permissions::from_mode(0o600)))
                .map_err(|error| Error::file("copy", source, &error))?;
        }
        Ok(Some(staged))
    }
}
