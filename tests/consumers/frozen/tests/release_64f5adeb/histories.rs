//! Histories, checkers and models. 64f5adeb saved the files in `stored/histories` from the operations of these tests.

use std::future::{ready, Future, Ready};
use std::mem::discriminant;

use peer::history::{
    Checker, Client, History, Invocation, KeyValue, KeyValueInput, Model, RegisterInput, RegisterOutput, Registers,
    Set, SetInput, Verdict,
};
use peer::{peer_test, priv_dir};
use serde::{Deserialize, Serialize};

use crate::support::{stored, LONG};

fn reply<T>(value: T) -> Ready<Result<T, &'static str>> {
    ready(Ok(value))
}

/// Checks that `history`, the stored file and a new copy of each have the `expected` kind of verdict. Its text, if it has
/// one, must be part of theirs.
fn agrees_with_file<C: Checker>(history: &History<C>, name: &str, expected: Verdict) -> peer::Result {
    let text = |verdict: &Verdict| match verdict {
        Verdict::Invalid(text) | Verdict::Undecided(text) | Verdict::Vacuous(text) => text.clone(),
        _ => String::new(),
    };
    let (new, copy, old) = (priv_dir()?.join(name), priv_dir()?.join("copy"), stored("histories").join(name));
    let () = history.save(&new)?;
    let loaded: History<C> = History::load(&old)?;
    loaded.save(&copy)?;
    for verdict in [history, &loaded, &History::load(new)?, &History::load(&copy)?].map(History::verdict) {
        let agrees = discriminant(&verdict) == discriminant(&expected) && text(&verdict).contains(&text(&expected));
        assert!(agrees, "{name}: {verdict:?} is not {expected:?}");
    }
    // While `save` writes version 1, an equal copy shows that `load` has lost no operation and no field.
    let copy = std::fs::read(copy)?;
    assert!(!copy.starts_with(b"peer history 1\n") || copy == std::fs::read(old)?, "the copy of {name} differs");
    Ok(())
}

#[peer_test]
async fn registers() -> peer::Result {
    let history = History::<Registers<u64>>::new().timeout(LONG).time_limit(LONG).memory_limit(1_usize << 28);
    let (one, other): (Client<Registers<u64>>, _) = (history.client(0), history.client(3));
    assert_eq!(one.write("é", 1, ready(Err("reset"))).await, None);
    assert_eq!(one.compare_and_set("é", Some(1), 2, reply(true)).await, Some(true));
    assert_eq!(one.compare_and_set("é", None, 3, reply(false)).await, Some(false));
    // Only the overlap of these two operations explains the value of the read.
    let read: Invocation<Registers<u64>> = other.invoke("é", RegisterInput::Read);
    assert_eq!(one.write("é", u64::MAX, reply(())).await, Some(()));
    read.ok(RegisterOutput::Value(u64::MAX));
    assert_eq!(one.delete("é", reply(())).await, Some(()));
    one.invoke("é", RegisterInput::Write(4711)).fail("refused");
    one.invoke("other", RegisterInput::CompareAndSet(None, 5)).unknown("timed out");
    drop(one.invoke("other", RegisterInput::Delete));
    assert_eq!(other.read("é", reply(None)).await, Some(None));
    history.check().await?;
    agrees_with_file(&history, "registers_valid.bin", Verdict::Valid)?;
    other.read("é", reply(Some(4711))).await;
    assert!(history.check().await.is_err());
    agrees_with_file(&history, "registers_invalid.bin", Verdict::Invalid("4711".into()))
}

#[peer_test]
async fn key_value() -> peer::Result {
    let history = History::<KeyValue>::default().timeout(LONG);
    assert_eq!(history.client(0).put("x", "first", reply(())).await, Some(()));
    assert_eq!(history.client(1).append("x", " second\n", reply(())).await, Some(()));
    agrees_with_file(&history, "key_value_vacuous.bin", Verdict::Vacuous(String::new()))?;
    history.client(1).invoke("x", KeyValueInput::Put("third".into())).fail("refused");
    history.client(1).invoke("y", KeyValueInput::Append("a".into())).ok(None);
    history.client(1).invoke("y", KeyValueInput::Get).ok(Some("a".to_owned()));
    let value: Option<String> = history.client(2).get("x", reply("first second\n".to_owned())).await;
    assert!(value.is_some());
    agrees_with_file(&history, "key_value_valid.bin", Verdict::Valid)?;
    history.client(2).get("x", reply("first".to_owned())).await;
    agrees_with_file(&history, "key_value_invalid.bin", Verdict::Invalid("second".into()))
}

#[peer_test]
async fn set() -> peer::Result {
    let history = History::<Set<String>>::new().timeout(LONG);
    assert_eq!(history.client(0).add("s", "kept".into(), reply(())).await, Some(()));
    history.client(1).invoke("s", SetInput::Read).ok(vec!["kept".to_owned()]);
    agrees_with_file(&history, "set_valid.bin", Verdict::Valid)?;
    history.client(0).invoke("s", SetInput::Add("forgotten".into())).ok(Vec::new());
    agrees_with_file(&history, "set_undecided.bin", Verdict::Undecided(String::new()))?;
    let elements: Option<Vec<String>> = history.client(1).read("s", reply(vec!["kept".into()])).await;
    assert!(elements.is_some());
    agrees_with_file(&history, "set_invalid.bin", Verdict::Invalid("forgotten".into()))
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Request {
    Add { amount: i32 },
    Total,
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Counter(i32);

impl Model for Counter {
    type Input = Request;
    type Output = i32;

    fn apply(&mut self, request: &Request) -> i32 {
        if let Request::Add { amount } = request {
            self.0 += amount;
        }
        self.0
    }

    fn is_read(request: &Request) -> bool {
        *request == Request::Total
    }
}

/// `is_read` has a default, and a model needs neither `Debug` nor `Send`.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct _Minimal(std::rc::Rc<u8>);

impl Model for _Minimal {
    type Input = ();
    type Output = ();

    fn apply(&mut self, _: &()) {}
}

#[peer_test]
async fn model() -> peer::Result {
    let history = History::<Counter>::new().timeout(LONG);
    assert_eq!(history.client(0).call("c", Request::Add { amount: -4711 }, reply(-4711)).await, Some(-4711));
    history.client(1).call("c", Request::Total, reply(-4711)).await;
    agrees_with_file(&history, "model_valid.bin", Verdict::Valid)?;
    history.client(1).call("c", Request::Total, reply(0)).await;
    agrees_with_file(&history, "model_invalid.bin", Verdict::Invalid("-4711".into()))
}

#[peer_test]
async fn clients() {
    let client = History::<KeyValue>::new().client(2);
    let (rank, key, below, unique): (usize, String, usize, u64) =
        (client.rank(), client.key(), client.random(3), client.unique());
    assert!(rank == 2 && !key.is_empty() && below < 3 && unique != client.unique());
}

/// The future does not borrow the history.
fn _check<C: Checker>(history: &History<C>) -> impl Future<Output = peer::Result> + Send + 'static {
    history.check()
}

fn _record<C: Checker>(client: &Client<C>, input: C::Input, output: C::Output) -> std::io::Result<History<C>> {
    client.invoke("a", input.clone()).ok(output.clone());
    History::<C>::new().save("a").and_then(|()| History::load("a"))
}

fn _outputs() -> [<Registers<u8> as Checker>::Output; 3] {
    [RegisterOutput::Empty, RegisterOutput::Done, RegisterOutput::Mismatch]
}
