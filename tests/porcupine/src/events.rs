//! A history as events in the order of time, and its form for each checker.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Debug;
use std::marker::PhantomData;

use peer::history::{Checker, History, Model};
use porcupine_rs::Operation;

/// Each event begins with its client. An operation without `Ok` or `Fail` is unknown.
#[derive(Debug)]
pub enum Event<M: Model> {
    Invoke(usize, String, M::Input),
    Ok(usize, M::Output),
    Fail(usize),
}

/// Records the events in a history that the checker `C` of `peer` can judge.
pub fn for_peer<C: Checker, M: Model<Input = C::Input, Output = C::Output>>(
    events: &[Event<M>],
) -> History<C> {
    let history = History::<C>::new();
    let mut open = HashMap::new();
    for event in events {
        match event {
            Event::Invoke(client, key, input) => {
                let operation = history.client(*client).invoke(key, input.clone());
                open.insert(client, operation);
            }
            Event::Ok(client, output) => {
                let operation = open.remove(client).expect("an invocation");
                operation.ok(output.clone());
            }
            Event::Fail(client) => {
                let operation = open.remove(client).expect("an invocation");
                operation.fail("refused");
            }
        }
    }
    history
}

/// Makes a model of `peer` one of porcupine-rs.
#[derive(Clone)]
pub struct Porcupine<M>(PhantomData<M>);

impl<M: Model<Input: Sync, Output: Sync> + Debug + Send + Sync> porcupine_rs::Model
    for Porcupine<M>
{
    type State = M;
    type Op = (M::Input, Option<M::Output>);
    /// The key.
    type Metadata = String;

    fn partition_operations(history: &[Operation<Self>]) -> Vec<Vec<Operation<Self>>> {
        let mut keys = BTreeMap::<_, Vec<_>>::new();
        for operation in history {
            keys.entry(&operation.metadata)
                .or_default()
                .push(operation.clone());
        }
        keys.into_values().collect()
    }

    fn init() -> M {
        M::default()
    }

    fn step(state: &M, (input, output): &Self::Op) -> (bool, M) {
        let mut state = state.clone();
        let expected = state.apply(input);
        let is_legal = output.as_ref().is_none_or(|output| *output == expected);
        (is_legal, state)
    }
}

/// An unknown operation returns after all others, with any reply.
pub fn for_porcupine<M>(events: &[Event<M>]) -> Vec<Operation<Porcupine<M>>>
where
    M: Model<Input: Sync, Output: Sync> + Debug + Send + Sync,
{
    let mut by_call_time = BTreeMap::<i64, Operation<Porcupine<M>>>::new();
    let mut last_call_time = HashMap::new();
    for (time, event) in (0..).zip(events) {
        match event {
            Event::Invoke(client, key, input) => {
                let operation = Operation {
                    client_id: None,
                    call_time: time,
                    return_time: events.len() as i64,
                    op: (input.clone(), None),
                    metadata: Some(key.clone()),
                };
                by_call_time.insert(time, operation);
                last_call_time.insert(client, time);
            }
            Event::Ok(client, output) => {
                let operation = by_call_time
                    .get_mut(&last_call_time[client])
                    .expect("an invocation");
                operation.return_time = time;
                operation.op.1 = Some(output.clone());
            }
            Event::Fail(client) => {
                by_call_time.remove(&last_call_time[client]);
            }
        }
    }
    by_call_time.into_values().collect()
}
