//! PostgreSQL refuses to run as root. In a network, it starts for every user.

use peer::prelude::*;
use support::installed::installed;
use support::*;

#[peer_test(network, timetrap = "3m")]
async fn starts_and_answers() -> peer::Result {
    let [initdb, postgres, is_ready, psql] =
        ["initdb", "postgres", "pg_isready", "psql"].map(|it| installed(it, "postgresql"));
    let data = priv_dir()?.join("data");
    let init = ct_peer!({
        program: initdb,
        args: ["--no-sync", "--username=postgres", "--locale=C", "-D", &data],
    })
    .await?;
    assert_eq!(init.gone().await, Reason::Exited(0));
    std::fs::write(data.join("pg_hba.conf"), "host all all all trust\n")?;
    let server = ct_peer!({
        program: postgres,
        args: ["-D", &data, "-F", "-h", "*", "-k", ""],
        ready: Ready::Probe((is_ready, ["-h", "127.0.0.1", "-U", "postgres"])),
        wait_boot: WaitBoot::For(DEADLINE),
    })
    .await?;
    let ip = server.ip().to_string();
    let answer = run(command(psql).args([
        "-h",
        &ip,
        "-U",
        "postgres",
        "-AtXc",
        "select host(inet_server_addr())",
    ]));
    assert_eq!(answer.passed().stdout.trim(), ip);
    Ok(())
}
