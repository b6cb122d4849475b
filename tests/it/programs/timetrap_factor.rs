//! `PEER_TIMETRAP_FACTOR` and the time limits of boots and stops.

use peer::prelude::*;
use support::*;

#[peer_test]
fn the_factor_extends_boots_and_stops_and_never_shortens_them() {
    for (factor, boot_limit, stop_limit) in [("1.5", "450ms", "1.5s"), ("0.5", "300ms", "1s")] {
        let mut subject = under_libtest!("boot_and_stop_time_out");
        run(subject.env("PEER_TIMETRAP_FACTOR", factor))
            .passed()
            .says(&[
                &format!("not ready within {boot_limit}"),
                &format!("not stop within {stop_limit}"),
                "PEER_TIMETRAP_FACTOR=4",
            ]);
    }
}

#[peer_test]
fn the_factor_leaves_the_limit_of_a_graceful_stop() {
    run(under_libtest!("graceful_stop_times_out").env("PEER_TIMETRAP_FACTOR", "4"))
        .failed()
        .says(&["not stop within 1s"]);
}
