//! PostgreSQL refuses to run as root. In a network, it starts for every user.

use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, command, run};

#[peer_test(network, timetrap = "3m")]
async fn starts_and_answers() -> peer::Result {
    let initdb = installed("initdb", "postgresql");
    let postgres = installed("postgres", "postgresql");
    let pg_isready = installed("pg_isready", "postgresql");
    let psql = installed("psql", "postgresql");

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
        ready: Ready::Probe((pg_isready, ["-h", "127.0.0.1", "-U", "postgres"])),
        wait_boot: WaitBoot::For(DEADLINE),
    })
    .await?;

    let ip = server.ip().to_string();
    let query = "select host(inet_server_addr())";
    let answer = run(command(psql).args(["-h", &ip, "-U", "postgres", "-AtXc", query])).passed();
    assert_eq!(answer.stdout.trim(), ip);
    Ok(())
}
