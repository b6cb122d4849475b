//! Programs that are in an `sbin` directory, but not in `PATH`.

use std::path::Path;

use peer::prelude::*;
use support::installed::skip_unavailable;
use support::{run, under_main};

#[peer_test]
fn sbin_is_searched_after_path_for_programs_and_probes() -> peer::Result {
    if Path::new("/usr/sbin").is_symlink() || !Path::new("/usr/sbin/nats-server").is_file() {
        skip_unavailable("/usr/sbin/nats-server is not installed");
    }

    let bin = priv_dir()?;
    let mut subject = under_main!("runs_nats_server");
    subject
        .env("PATH", format!("{}:/bin:/usr/bin", bin.display()))
        .env("PEER_TEST_BIN", bin);
    run(&mut subject).passed().says(&["1 passed"]);
    Ok(())
}
