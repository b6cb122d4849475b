//! Groups with hooks beside a plain test, under stock libtest.

#[path = "support/groups.rs"]
mod groups;
mod support;

#[test]
fn local_plain() {
    support::Server::start(support::Guard::None, &[])
        .ask("ping")
        .unwrap();
}
