//! Time limits: a test has its own, else that of the innermost group, else 60 s.

use peer::prelude::*;

use crate::trace;

#[remote]
fn block() {
    loop {
        std::thread::park();
    }
}

#[peer_group(timetrap = "700ms")]
mod of_the_group {
    use super::*;

    #[end_per_group]
    async fn end_per_group() {
        trace("of_the_group: end_per_group");
    }

    #[peer_test]
    async fn awaits() {
        std::future::pending().await
    }

    #[peer_test(timetrap = "off")]
    async fn has_time() -> peer::Result {
        // This takes longer than the limit of the group.
        let never = std::future::pending::<()>();
        assert!(
            tokio::time::timeout(std::time::Duration::from_secs(1), never)
                .await
                .is_err()
        );
        Ok(())
    }

    #[peer_group]
    mod nested {
        use super::*;

        #[peer_test]
        async fn awaits_too() {
            std::future::pending().await
        }
    }
}

#[peer_test(nodes = 1, timetrap = "2s")]
async fn in_a_call(nodes: Nodes) -> peer::Result {
    Ok(nodes[0].call(block, ()).timeout(peer::UNLIMITED).await?)
}

/// Takes two thirds of the limit of `one_clock`.
async fn take_a_while() {
    let never = std::future::pending::<()>();
    assert!(
        tokio::time::timeout(std::time::Duration::from_secs(2), never)
            .await
            .is_err()
    );
}

async fn take_an_hour() {
    let never = std::future::pending::<()>();
    assert!(
        tokio::time::timeout(std::time::Duration::from_secs(3600), never)
            .await
            .is_err()
    );
}

#[peer_test(timetrap = "500ms")]
#[ignore = "run by tests/harness/wording.rs"]
async fn in_a_helper() {
    take_an_hour().await;
}

#[peer_group(sequence, timetrap = "3s")]
mod one_clock {
    use super::*;

    #[init_per_group]
    async fn init_per_group() {
        take_a_while().await;
    }

    #[init_per_testcase]
    async fn init_per_testcase() {
        take_a_while().await;
    }

    /// The end hook has a time limit of its own.
    #[end_per_testcase]
    async fn end_per_testcase(status: peer::TestStatus) {
        take_a_while().await;
        trace(&format!("one_clock: {status:?}"));
    }

    /// The test has only the time that its init has left.
    #[peer_test]
    async fn is_for_init_and_test() {
        take_a_while().await;
    }
}

#[peer_group(timetrap = "off")]
mod no_trap {
    use super::*;

    #[peer_test(timetrap = "400ms")]
    async fn of_the_test_counts_all_the_same() {
        std::future::pending().await
    }
}

/// The limit of a test does not apply to its end hook.
#[peer_group(sequence, timetrap = "5s")]
mod of_an_end {
    use super::*;

    #[end_per_testcase]
    async fn end_per_testcase() {
        take_a_while().await;
        trace("of_an_end: end_per_testcase");
    }

    #[peer_test(timetrap = "700ms")]
    async fn hurries() {}

    #[peer_group(timetrap = "1s")]
    mod nested {
        use super::*;

        #[end_per_testcase]
        async fn end_per_testcase() {
            std::future::pending().await
        }

        #[peer_test(timetrap = "off")]
        async fn has_time() {}
    }
}
