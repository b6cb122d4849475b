//! Runs `initdb`, once in a run for each installation.

use std::io::Write;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::installation::Installation;
use super::name::random;
use crate::servers::error::Error;
use crate::{Reason, StartOptions};

/// Runs `initdb` with an addition to its sample of `postgresql.conf`. Before version 16, nothing
/// else configures the servers that `initdb` itself runs, and a kill would leave their files in
/// `/dev/shm`.
const SCRIPT: &str = r#"set -e
PATH=$PATH:/usr/bin:/bin
share=$("$0" --show --username=postgres data 2>&1 | sed -n 's/^share_path=//p')
[ -d "$share" ] || { "$0" --show --username=postgres data; exit 1; }
mkdir share
ln -s "$share"/* share
rm share/postgresql.conf.sample
{ cat "$share/postgresql.conf.sample"; echo "$SETTINGS"; } > share/postgresql.conf.sample
umask 077
echo "$PASSWORD" > password
exec "$0" -L "$PWD/share" --pwfile=password --username=postgres "$@" data > /dev/null"#;

const SETTINGS: &str = "
dynamic_shared_memory_type = mmap
log_checkpoints = off
log_line_prefix = '%m [%p] %q%u@%d '
max_wal_size = 1GB";

/// A locale that knows the cases of all letters, and that needs no package.
const CTYPE: &str = if cfg!(target_os = "macos") {
    "--lc-ctype=en_US.UTF-8"
} else {
    "--lc-ctype=C.UTF-8"
};

/// Admits the clients of a test network.
const NETWORK: &[u8] = b"host all,replication all 198.19.0.0/16 md5\n";

const NAMELESS_USER: &str = "
help: PostgreSQL needs a user with a name; for `docker run --user`, add `-v /etc/passwd:/etc/passwd:ro`, or run as root";

/// A data directory that servers copy.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Data {
    pub(super) path: PathBuf,
    /// Keeps the other users of the machine out, since a superuser can run commands.
    pub(super) password: String,
}

#[crate::shared(timetrap = "10m", crate = "crate")]
pub(super) async fn initdb(installation: Installation) -> Result<Data, Error> {
    let (program, password) = (installation.directory.join("initdb"), random() + &random());
    crate::secrets::add_password(&password);
    let options = StartOptions::new()
        .name(crate::random_name("initdb"))
        .own_dir(true);
    let options = installation
        .command(options, "/bin/sh".into(), false)
        .args(["-c", SCRIPT])
        .arg(&program);
    let options = options
        .env_var("SETTINGS", SETTINGS)
        .env_var("PASSWORD", password.as_str());
    // Small segments are quick to copy, and to sync on a simulated disk.
    let common = [
        "--no-sync",
        "--encoding=UTF8",
        "--locale=C",
        CTYPE,
        "--wal-segsize=1",
    ];
    // The default rounds of SCRAM would be most of the cost of a connection.
    let login: &[_] = if installation.version < 16 {
        &["--auth=md5"]
    } else {
        &["--auth=password", "--set=scram_iterations=1"]
    };
    let peer =
        crate::start_link(common.iter().chain(login).fold(options, StartOptions::arg)).await?;
    let reason = peer.gone().await;
    if reason != Reason::Exited(0) {
        let output: String = peer
            .output()
            .iter()
            .map(|line| format!("\n{}", line.text()))
            .collect();
        let help = if output.contains("could not look up effective user ID") {
            NAMELESS_USER
        } else {
            ""
        };
        return Err(Error::new(format!(
            "`{}` failed: {reason}{output}{help}",
            program.display()
        )));
    }
    let path = peer.priv_dir()?.join("data");
    let rules = path.join("pg_hba.conf");
    let added = std::fs::File::options()
        .append(true)
        .open(&rules)
        .and_then(|mut file| file.write_all(NETWORK));
    added.map_err(|error| Error::file("write", &rules, &error))?;
    Ok(Data { path, password })
}
