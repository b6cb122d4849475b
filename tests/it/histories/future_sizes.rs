//! No function holds the user's future more than once. Otherwise a client with a large buffer
//! overflows the stack of an unoptimized test.

use peer::exploration::{Acks, CrashState, Exploration};
use peer::history::RegisterInput::Read;
use peer::history::{History, KeyValue, Lists, Log, Registers, RequestError, Set};
use peer::nemesis::Nemesis;
use peer::prelude::*;
use support::logging_server::shell_program;

const BUFFER_BYTES: usize = 64 << 10;

/// A request that holds a large buffer while it waits.
async fn large<T>() -> T {
    let buffer = [0_u8; BUFFER_BYTES];
    let reply = std::future::pending().await;
    std::hint::black_box(&buffer);
    reply
}

async fn request<T>() -> Result<T, String> {
    large().await
}

async fn abortable_request<T>() -> Result<T, RequestError> {
    large().await
}

#[track_caller]
fn assert_holds_one_copy_at_most(future: impl Future) {
    let size = size_of_val(&future);
    assert!(size < 2 * BUFFER_BYTES, "the future has {size} bytes");
}

/// The histories of this module stay empty, which is a warning.
#[peer_test(allow = ["history"])]
async fn the_requests_of_registers_are_held_once() {
    let client = History::<Registers<u64>>::new().client(0);
    assert_holds_one_copy_at_most(client.read("key", request()));
    assert_holds_one_copy_at_most(client.write("key", 1, request()));
    assert_holds_one_copy_at_most(client.delete("key", request()));
    assert_holds_one_copy_at_most(client.compare_and_set("key", None, 1, request()));
    assert_holds_one_copy_at_most(client.call("key", Read, request()));
    assert_holds_one_copy_at_most(client.try_call("key", Read, abortable_request()));
}

#[peer_test(allow = ["history"])]
async fn the_requests_of_key_value_stores_and_sets_are_held_once() {
    let client = History::<KeyValue>::new().client(0);
    assert_holds_one_copy_at_most(client.get("key", request()));
    assert_holds_one_copy_at_most(client.put("key", "value", request()));
    assert_holds_one_copy_at_most(client.append("key", "value", request()));

    let client = History::<Set<u64>>::new().client(0);
    assert_holds_one_copy_at_most(client.add("key", 1, request()));
    assert_holds_one_copy_at_most(client.read("key", request()));
}

#[peer_test(allow = ["history"])]
async fn the_requests_of_logs_and_transactions_are_held_once() {
    let client = History::<Log<u64>>::new().client(0);
    assert_holds_one_copy_at_most(client.append("key", 1, request::<u64>()));
    assert_holds_one_copy_at_most(client.poll("key", 0, request()));
    assert_holds_one_copy_at_most(client.read("key", request()));

    let client = History::<Lists>::new().client(0);
    assert_holds_one_copy_at_most(client.transact(&[], abortable_request()));
}

#[peer_test(allow = ["history"])]
async fn workloads_and_final_reads_are_held_once() {
    let history = History::<Registers<u64>>::new();
    assert_holds_one_copy_at_most(history.clients(1, async |_| large().await));
    assert_holds_one_copy_at_most(history.clients_with(1, |_| (), async |_, ()| large().await));
    assert_holds_one_copy_at_most(history.finally(1, async |_, _| large::<()>().await));

    let read = async |_, _: &str, (): &mut ()| large::<()>().await;
    assert_holds_one_copy_at_most(history.finally_with(1, |_| (), read));
}

/// A box hides its contents from `size_of_val`, but they pass through the stack. So these functions
/// run with a buffer of which the stack can hold only a few copies.
#[peer_test(allow = ["history"])]
async fn functions_that_box_a_future_run_with_a_large_one() -> peer::Result {
    async fn reply_after_yield<T>(reply: T) -> Result<T, String> {
        let buffer = [0_u8; BUFFER_BYTES];
        tokio::task::yield_now().await;
        std::hint::black_box(&buffer);
        Ok(reply)
    }

    let file = peer::priv_dir()?.join("ready");
    let options = shell_program(r#"touch "$FILE"; exec sleep 1000"#).env([("FILE", &file)]);
    let ready = Ready::Check(async move || reply_after_yield(file.exists()).await);
    ct_peer!(options.ready(ready)).await?;

    let history = History::<Set<u64>>::new();
    history.client(0).add("key", 1, reply_after_yield(())).await;
    let reads = history.finally(1, async |client, key| {
        client.read(key, reply_after_yield(vec![1])).await
    });
    reads.await?;
    history.check().await
}

#[peer_test(nodes = 1)]
async fn the_code_of_a_nemesis_and_of_an_exploration_is_held_once(nodes: Nodes) {
    let nemesis = Nemesis::new(&nodes).role("leader", large::<Option<Peer>>);
    assert_holds_one_copy_at_most(nemesis.run(Duration::ZERO, large()));

    let workload = async |_: Acks<u64>| large().await;
    let check = async |_: CrashState<u64>| large().await;
    assert_holds_one_copy_at_most(Exploration::new(&nodes[0]).run(workload, check));
}
