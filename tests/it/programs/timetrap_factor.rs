//! `PEER_TIMETRAP_FACTOR` and the time limits of boots and stops.

use super::*;

#[tokio::test]
#[ignore = "another test runs it"]
async fn driven_time_outs() -> peer::Result {
    let silent = shell("exec sleep 1000", [])
        .ready(Ready::Line("up"))
        .wait_boot(WaitBoot::For(SOON));
    println!("{}", ct_peer!(silent).await.unwrap_err());
    let deaf = shell("trap '' TERM; echo up; exec sleep 1000", []).ready(Ready::Line("up"));
    ct_peer!(deaf.shutdown(Shutdown::HaltWithin(Duration::from_secs(1))))
        .await?
        .stop()
        .await?;
    Ok(())
}

#[test]
fn the_factor_extends_boots_and_stops_and_never_shortens_them() {
    for (factor, boot, stop) in [("1.5", "450ms", "1.5s"), ("0.5", "300ms", "1s")] {
        let ran = run(driven!("driven_time_outs").env("PEER_TIMETRAP_FACTOR", factor)).passed();
        ran.says(&[
            &format!("not ready within {boot}"),
            &format!("not stop within {stop}"),
            "PEER_TIMETRAP_FACTOR=4",
        ]);
    }
}

#[peer_test]
#[ignore = "another test runs it"]
async fn driven_graceful_stop() -> peer::Result {
    let deaf = shell("trap '' TERM; echo up; exec sleep 1000", []).ready(Ready::Line("up"));
    Ok(
        ct_peer!(deaf.shutdown(Shutdown::Graceful(Duration::from_secs(1))))
            .await?
            .stop()
            .await?,
    )
}

#[test]
fn the_factor_leaves_the_limit_of_a_graceful_stop() {
    run(driven!("driven_graceful_stop").env("PEER_TIMETRAP_FACTOR", "4"))
        .failed()
        .says(&["not stop within 1s"]);
}
