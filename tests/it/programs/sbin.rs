//! Programs that are in an `sbin` directory, but not in `PATH`.

use std::path::Path;

use peer::prelude::*;
use support::{command, run, variable, write_program};

#[peer_test]
async fn sbin_is_searched_after_path_for_programs_and_probes() -> peer::Result {
    if Path::new("/usr/sbin").is_symlink() || !Path::new("/usr/sbin/nats-server").is_file() {
        skip("/usr/sbin/nats-server is not installed");
    }
    let mut test = command(std::env::current_exe()?);
    test.env("PATH", format!("{}:/bin:/usr/bin", priv_dir()?.display()))
        .env("PEER_TEST_BIN", priv_dir()?);
    run(test.args(["--ignored", "--exact", "sbin::driven"]))
        .passed()
        .says(&["1 passed"]);
    Ok(())
}

#[peer_test]
#[ignore = "another test runs it"]
async fn driven() -> peer::Result {
    let nats = StartOptions::new().program("nats-server").arg("--version");
    let own = Path::new(&variable("PEER_TEST_BIN")).join("nats-server");
    peer::run(nats.clone().env_var("PATH", "/nowhere"))
        .await
        .unwrap_err();
    std::fs::write(&own, "not executable")?;
    assert!(peer::run(nats.clone()).await?.starts_with("nats-server: v"));
    let probed = ct_peer!(
        nats.clone()
            .ready(Ready::Probe(("nats-server", ["--version"])))
    )
    .await
    .unwrap_err();
    assert!(
        probed
            .to_string()
            .contains("succeeds before the program has started"),
        "{probed}"
    );
    write_program(&own, "#!/bin/sh\necho own\n");
    assert_eq!(peer::run(nats).await?, "own\n");
    Ok(())
}
