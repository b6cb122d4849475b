//! Saved histories. The files in `pinned` are those that users have stored: do not write them
//! again.

use std::future::ready;

use peer::history::{
    Checker, History, Isolation, KeyValue, Lists, Log, RegisterInput, Registers, RequestError, Set,
    Step, Verdict,
};
use peer::prelude::*;
use support::{root, says};

use support::histories::{explanation, reply};

fn is_the_same_when_loaded<C: Checker>(history: &History<C>, name: &str) -> peer::Result {
    let (saved, pinned) = (
        priv_dir()?.join(name),
        root().join("tests/it/histories/pinned").join(name),
    );
    history.save(&saved)?;
    for path in [saved, pinned] {
        assert_eq!(
            explanation(&History::<C>::load(path)?),
            explanation(history)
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
    is_the_same_when_loaded(&history, "registers.bin")
}

#[peer_test]
async fn stores_and_sets_are_checked_again() -> peer::Result {
    let (store, set) = (History::<KeyValue>::new(), History::<Set<u64>>::new());
    store.client(0).put("x", "a", reply(())).await;
    store.client(1).append("x", "b\n", reply(())).await;
    store.client(2).get("x", reply("a".to_owned())).await;
    set.client(0).add("s", 1, reply(())).await;
    set.client(0).read("s", reply(vec![1, 2])).await;
    is_the_same_when_loaded(&store, "key_value.bin")?;
    is_the_same_when_loaded(&set, "set.bin")
}

#[peer_test]
async fn transactions_keep_their_level() -> peer::Result {
    let history = History::<Lists>::new().isolation(Isolation::StrictSerializable);
    let (client, [read, append]) = (
        history.client(0),
        [[Step::Read("x".into())], [Step::Append("x".into(), 1)]],
    );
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
    assert_eq!(
        history.clone().isolation(Isolation::Serializable).verdict(),
        Verdict::Valid
    );
    is_the_same_when_loaded(&history, "lists.bin")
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
    let records = |rank, key: &str| {
        if key == "x" {
            vec![(1, 7), (2, 7), (3, 8)]
        } else {
            vec![(1, 9); rank]
        }
    };
    history
        .finally(2, async |client, key| {
            client.read(key, reply(records(client.rank(), key))).await
        })
        .await?;
    let lines = explanation(&history);
    assert!(
        lines[0].contains("\"y\"") && lines[2].contains("append 9"),
        "{lines:?}"
    );
    is_the_same_when_loaded(&history, "log.bin")
}

#[peer_test]
async fn other_files_are_refused() -> peer::Result {
    let (path, whole) = (
        priv_dir()?.join("saved"),
        std::fs::read(root().join("tests/it/histories/pinned/key_value.bin"))?,
    );
    for (bytes, why) in [
        (&b"0.1s client 0"[..], "not a saved history"),
        (b"peer history 3\n", "version"),
    ] {
        std::fs::write(&path, bytes)?;
        says(
            History::<KeyValue>::load(&path).unwrap_err(),
            &[&path.display().to_string(), why],
        );
    }
    for bytes in [
        &whole[..whole.len() - 1],
        &std::fs::read(root().join("tests/it/histories/pinned/set.bin"))?,
    ] {
        std::fs::write(&path, bytes)?;
        let error = History::<KeyValue>::load(&path).unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::InvalidData);
        says(error, &[&path.display().to_string()]);
    }
    Ok(())
}

#[peer_test]
async fn a_value_that_would_load_as_another_one_is_refused() -> peer::Result {
    let history = History::<Registers<Option<Option<u64>>>>::new();
    history.client(0).write("x", Some(None), reply(())).await;
    says(
        history.save(priv_dir()?.join("saved")).unwrap_err(),
        &["Some(None)", "another operation"],
    );
    Ok(())
}
