//! Saved histories. The files in `pinned` are those that users have stored: do not write them
//! again.

use std::future::ready;
use std::io::ErrorKind;
use std::path::PathBuf;

use peer::history::{
    Checker, History, Isolation, KeyValue, Lists, Log, RegisterInput, Registers, RequestError, Set,
    Step, Verdict,
};
use peer::prelude::*;
use support::{root, says};

use support::histories::{explanation, reply};

fn pinned_file(name: &str) -> PathBuf {
    root().join("tests/it/histories/pinned").join(name)
}

/// Checks that the history has the same explanation after it is saved and loaded, and that the
/// pinned file with this name has that explanation, too.
fn check_saved_and_pinned<C: Checker>(history: &History<C>, name: &str) -> peer::Result {
    let saved = priv_dir()?.join(name);
    history.save(&saved)?;

    for file in [saved, pinned_file(name)] {
        let loaded = History::<C>::load(&file)?;
        assert_eq!(
            explanation(&loaded),
            explanation(history),
            "{}",
            file.display()
        );
    }
    Ok(())
}

#[peer_test]
async fn registers_are_checked_again() -> peer::Result {
    let history = History::<Registers<u64>>::new();
    let client = history.client(3);
    client.write("é", 1, ready(Err("reset"))).await;
    client.compare_and_set("é", Some(1), 2, reply(true)).await;
    client.compare_and_set("é", None, 3, reply(false)).await;
    client.delete("é", reply(())).await;
    client.invoke("é", RegisterInput::Write(2)).fail("refused");
    client.read("é", reply(None)).await;
    history.check().await?;

    client.read("é", reply(Some(2))).await;
    check_saved_and_pinned(&history, "registers.bin")
}

#[peer_test]
async fn stores_and_sets_are_checked_again() -> peer::Result {
    let store = History::<KeyValue>::new();
    store.client(0).put("x", "a", reply(())).await;
    store.client(1).append("x", "b\n", reply(())).await;
    store.client(2).get("x", reply("a".to_owned())).await;
    check_saved_and_pinned(&store, "key_value.bin")?;

    let set = History::<Set<u64>>::new();
    set.client(0).add("s", 1, reply(())).await;
    set.client(0).read("s", reply(vec![1, 2])).await;
    check_saved_and_pinned(&set, "set.bin")
}

#[peer_test]
async fn transactions_keep_their_level() -> peer::Result {
    let history = History::<Lists>::new().isolation(Isolation::StrictSerializable);
    let client = history.client(0);
    let read = [Step::Read("x".into())];
    let append = [Step::Append("x".into(), 1)];
    client
        .transact(&append, ready(Err(RequestError::aborted("conflict"))))
        .await;
    client.transact(&append, ready(Ok(vec![]))).await;
    client.transact(&read, ready(Ok(vec![vec![]]))).await;
    history
        .finally(1, async |client, _| {
            client.transact(&read, ready(Ok(vec![vec![1]]))).await
        })
        .await?;

    // The stale read violates only the strict level, so a file that lost it would load as valid.
    let serializable = history.clone().isolation(Isolation::Serializable);
    assert_eq!(serializable.verdict(), Verdict::Valid);
    check_saved_and_pinned(&history, "lists.bin")
}

#[peer_test]
async fn logs_keep_their_option_and_their_final_reads() -> peer::Result {
    let history = History::<Log<u64>>::new().allow_duplicates();
    history.client(0).append("x", 7, reply(Some(1))).await;
    history.client(0).append("x", 8, reply(None)).await;
    history
        .client(0)
        .poll("x", 1, reply(vec![(1, 7), (2, 7)]))
        .await;
    history.client(0).append("y", 9, reply(Some(1))).await;

    // Client 0 misses the record of "y".
    let records = |rank, key: &str| match (rank, key) {
        (_, "x") => vec![(1, 7), (2, 7), (3, 8)],
        (0, _) => vec![],
        _ => vec![(1, 9)],
    };
    history
        .finally(2, async |client, key| {
            client.read(key, reply(records(client.rank(), key))).await
        })
        .await?;

    let lines = explanation(&history);
    says(&lines[0], &["\"y\""]);
    says(&lines[2], &["append 9"]);
    check_saved_and_pinned(&history, "log.bin")
}

#[peer_test]
async fn other_files_are_refused() -> peer::Result {
    let file = priv_dir()?.join("saved");
    let load_error = |bytes: &[u8]| {
        std::fs::write(&file, bytes).unwrap();
        let error = History::<KeyValue>::load(&file).unwrap_err();
        says(&error, &[file.to_str().unwrap()]);
        error
    };

    says(load_error(b"0.1s client 0"), &["not a saved history"]);
    says(load_error(b"peer history 3\n"), &["version"]);

    let mut truncated = std::fs::read(pinned_file("key_value.bin"))?;
    truncated.pop();
    assert_eq!(load_error(&truncated).kind(), ErrorKind::InvalidData);

    let of_another_checker = std::fs::read(pinned_file("set.bin"))?;
    assert_eq!(
        load_error(&of_another_checker).kind(),
        ErrorKind::InvalidData
    );
    Ok(())
}

#[peer_test]
async fn a_value_that_would_load_as_another_one_is_refused() -> peer::Result {
    let history = History::<Registers<Option<Option<u64>>>>::new();
    history.client(0).write("x", Some(None), reply(())).await;

    let error = history.save(priv_dir()?.join("saved")).unwrap_err();
    says(error, &["Some(None)", "another operation"]);
    Ok(())
}
