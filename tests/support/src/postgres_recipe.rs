//! PostgreSQL as an ordinary program, without `peer::servers`. An earlier version of the book had
//! this recipe, and users have copied it.

use std::path::{Path, PathBuf};

use peer::Exec;
use peer::prelude::*;
use rustix::process::geteuid;

use crate::deadline::DEADLINE;
use crate::folder::Folder;
use crate::installed::installed;
use crate::process::{command, run};
use crate::programs::{patient, succeeds};
use crate::subjects::variable;

/// The Debian package.
const PACKAGE: &str = "postgresql";

/// Waits for the server, and marks its segment, which the kernel then removes with its last user.
const PROBE: &str = r#"pg_isready -h 127.0.0.1 -p "$0" || exit; ipcrm -m $(awk 'NR == 7 { print $2 }' data/postmaster.pid); true"#;

/// The options of a server whose directory `data` has been initialized.
pub fn recipe(data: &Path, port: &str) -> StartOptions {
    let pg_isready = installed("pg_isready", PACKAGE);
    let programs = pg_isready.parent().unwrap();
    let options = StartOptions::new()
        .program(unprivileged("postgres"))
        .args([
            "-D",
            "data",
            "-p",
            port,
            "-h",
            "127.0.0.1",
            "-k",
            "",
            "-c",
            "dynamic_shared_memory_type=mmap",
        ])
        .env_var(
            "PATH",
            format!("{}:{}", programs.display(), variable("PATH")),
        )
        .current_dir(data.parent().unwrap())
        .ready(Ready::Probe(("sh", ["-c", PROBE, port])))
        .shutdown(Shutdown::Signal(Signal::Int, DEADLINE));
    patient(options)
}

/// A program of PostgreSQL. These refuse to run as root, so root runs them as the user `postgres`.
fn unprivileged(program: &str) -> Exec {
    let program = installed(program, PACKAGE);
    if !geteuid().is_root() {
        return Exec::from(program);
    }

    let arguments = [
        "--reuid=postgres".into(),
        "--regid=postgres".into(),
        "--clear-groups".into(),
        program.into_os_string(),
    ];
    Exec::from(("setpriv", arguments))
}

/// A cluster of databases in a folder of its own.
pub struct Cluster {
    folder: Folder,
    pub port: String,
}

impl Cluster {
    pub async fn initialize() -> peer::Result<Self> {
        let initdb = StartOptions::new().program(unprivileged("initdb"));
        let cluster = Self {
            folder: Folder::new(),
            port: free_port()?.to_string(),
        };
        if geteuid().is_root() {
            run(command("chown")
                .arg("postgres")
                .arg(cluster.folder.path("")))
            .passed();
        }

        let initdb = initdb
            .args([
                "--no-sync",
                "--auth=trust",
                "--username=postgres",
                "--locale=C",
            ])
            .arg("-D")
            .arg(cluster.data());
        succeeds(&ct_peer!(initdb).await?).await;
        Ok(cluster)
    }

    pub fn data(&self) -> PathBuf {
        self.folder.path("data")
    }

    pub fn server(&self) -> StartOptions {
        recipe(&self.data(), &self.port).name(ct_peer_name!())
    }

    /// Starts a client that reads queries from its input, and prints only results.
    pub async fn client(&self) -> Result<Peer, peer::Error> {
        let psql = StartOptions::new()
            .program(installed("psql", PACKAGE))
            .args([
                "-h",
                "127.0.0.1",
                "-p",
                &self.port,
                "-U",
                "postgres",
                "-qAtX",
                "-v",
                "ON_ERROR_STOP=1",
            ])
            .input(Input::Fed);
        ct_peer!(psql).await
    }

    pub async fn ask(&self, query: &str) -> peer::Result<String> {
        let client = self.client().await?;
        client.input(query)?;
        client.end_input()?;
        Ok(succeeds(&client).await)
    }
}
