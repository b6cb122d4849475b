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

pub fn for_peer<C: Checker, M: Model<Input = C::Input, Output = C::Output>>(
    events: &[Event<M>],
) -> History<C> {
    let (history, mut open) = (History::<C>::new(), HashMap::new());
    for event in events {
        match event {
            Event::Invoke(client, key, input) => {
                drop(open.insert(client, history.client(*client).invoke(key, input.clone())))
            }
            Event::Ok(client, output) => open
                .remove(client)
                .expect("an invocation")
                .ok(output.clone()),
            Event::Fail(client) => open.remove(client).expect("an invocation").fail("refused"),
        }
    }
    history
}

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
        history.iter().for_each(|operation| {
            keys.entry(&operation.metadata)
                .or_default()
                .push(operation.clone())
        });
        keys.into_values().collect()
    }

    fn init() -> M {
        M::default()
    }

    fn step(state: &M, (input, output): &Self::Op) -> (bool, M) {
        let mut state = state.clone();
        let right = state.apply(input);
        (output.as_ref().is_none_or(|output| *output == right), state)
    }
}

/// An unknown operation returns after all others, with any reply.
pub fn for_porcupine<M>(events: &[Event<M>]) -> Vec<Operation<Porcupine<M>>>
where
    M: Model<Input: Sync, Output: Sync> + Debug + Send + Sync,
{
    let (mut all, mut open) = (
        BTreeMap::<i64, Operation<Porcupine<M>>>::new(),
        HashMap::new(),
    );
    for (time, event) in (0..).zip(events) {
        match event {
            Event::Invoke(client, key, input) => {
                let (op, metadata, return_time) = (
                    (input.clone(), None),
                    Some(key.clone()),
                    events.len() as i64,
                );
                all.insert(
                    time,
                    Operation {
                        client_id: None,
                        call_time: time,
                        return_time,
                        op,
                        metadata,
                    },
                );
                open.insert(client, time);
            }
            Event::Ok(client, output) => {
                let operation = all.get_mut(&open[client]).expect("an invocation");
                (operation.return_time, operation.op.1) = (time, Some(output.clone()));
            }
            Event::Fail(client) => drop(all.remove(&open[client])),
        }
    }
    all.into_values().collect()
}
