//! A program with its own `main` that plays a scenario. With the file name of a test executable, it
//! stands for a test harness of the user.
#![allow(missing_docs, clippy::unwrap_used, reason = "tests")]

mod scenario;

fn main() {
    scenario::play(scenario::server(), peer::start_link);
}
