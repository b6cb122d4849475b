//! How a start finds an installation of Erlang.

use std::fs;

use peer::erlang::Erlang;
use peer::prelude::*;
use support::installed::installed;
use support::{run, under_main, variable, write_program};

use super::options;

#[peer_test(weight = 2)]
async fn a_release_of_otp_is_found_in_the_path() -> peer::Result {
    const GET_RELEASE: &str = "erlang:system_info(otp_release)";

    let default = ct_peer!(options(Connection::StandardIo)).await?;
    let release: String = default.eval(GET_RELEASE).await?;
    let selected = ct_peer!({ erlang: Erlang::new(), release: &release }).await?;
    assert_eq!(selected.eval::<String>(GET_RELEASE).await?, release);

    let missing = ct_peer!({ erlang: Erlang::new(), release: "7" });
    assert!(missing.await.unwrap_err().is_not_available());

    let malformed = ct_peer!(options(Connection::StandardIo), "v27");
    assert!(malformed.await.unwrap_err().is_bad_option());
    Ok(())
}

#[peer_test]
fn a_missing_release_skips_the_test() {
    let ran = run(&mut under_main!("needs_otp_7")).passed();
    ran.says(&["OTP 7 is not available"]);
}

/// Like those of asdf and mise, these shims find their installation below `HOME`.
#[peer_test(weight = 2)]
fn shims_of_a_version_manager_work() -> peer::Result {
    let home = peer::priv_dir()?;
    let shims = home.join("shims");
    fs::create_dir(&shims)?;
    for (program, tool) in [("erl", "erlang"), ("elixir", "elixir")] {
        let executable = installed(program, tool).canonicalize()?;
        let installation = executable.ancestors().nth(2).unwrap();
        let versions = home.join("installs").join(tool);
        fs::create_dir_all(&versions)?;
        std::os::unix::fs::symlink(installation, versions.join("1.0"))?;

        write_program(
            &shims.join(program),
            &format!("#!/bin/sh\nexec \"$HOME/installs/{tool}/1.0/bin/{program}\" \"$@\"\n"),
        );
    }

    let path = format!("{}:{}", shims.display(), variable("PATH"));
    let mut subject = under_main!("behind_shims");
    subject.env("HOME", home).env("PATH", path);
    run(&mut subject).passed().says(&["1 passed"]);
    Ok(())
}
