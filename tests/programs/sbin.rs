//! Programs that are in an `sbin` directory, but not in `PATH`.

use std::path::Path;

use peer::prelude::*;
use support::write_program;

#[peer_test]
async fn sbin_is_searched_after_path_for_programs_and_probes() -> peer::Result {
    if Path::new("/usr/sbin").is_symlink() || !Path::new("/usr/sbin/nats-server").is_file() {
        skip("/usr/sbin/nats-server is not installed");
    }
    let nats =
        StartOptions::new().program("nats-server").arg("--version").env_var("PATH", priv_dir()?.into_os_string());
    assert!(peer::run(nats.clone()).await?.starts_with("nats-server: v"));
    let probed = ct_peer!(nats.clone().ready(Ready::Probe(("nats-server", ["--version"])))).await.unwrap_err();
    assert!(probed.to_string().contains("succeeds before the program has started"), "{probed}");
    write_program(&priv_dir()?.join("nats-server"), "#!/bin/sh\necho own\n");
    assert_eq!(peer::run(nats).await?, "own\n");
    Ok(())
}
