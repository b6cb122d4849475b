//! The methods with which a client records the operations of the built-in checkers.

use std::fmt::Debug;
use std::hash::Hash;
use std::ops::RangeInclusive;

use peer_history::KeyValue;
use peer_history::KeyValueInput::{Append, Get, Put};
use peer_history::RegisterInput::{CompareAndSet, Delete, Read, Write};
use peer_history::RegisterOutput::{Done, Empty, Mismatch, Value};
use peer_history::Registers;
use peer_history::{Lists, Log, LogInput, LogOutput, Set, SetInput, Step};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::client::Client;
use super::request_error::RequestError;

/// Each of these methods records `request` as [`call`](Self::call) does.
impl<V: Clone + Debug + Eq + Hash + Send + Serialize + DeserializeOwned + 'static>
    Client<Registers<V>>
{
    /// Records a read. `request` returns `None` for an empty register.
    pub async fn read<E: Into<RequestError>>(
        &self,
        key: &str,
        request: impl Future<Output = Result<Option<V>, E>>,
    ) -> Option<Option<V>> {
        self.record(key, Read, Box::pin(request), |value| {
            value.clone().map_or(Empty, Value)
        })
        .await
    }

    /// Records a write.
    pub async fn write<E: Into<RequestError>>(
        &self,
        key: &str,
        value: V,
        request: impl Future<Output = Result<(), E>>,
    ) -> Option<()> {
        self.record(key, Write(value), Box::pin(request), |()| Done)
            .await
    }

    /// Records a delete.
    pub async fn delete<E: Into<RequestError>>(
        &self,
        key: &str,
        request: impl Future<Output = Result<(), E>>,
    ) -> Option<()> {
        self.record(key, Delete, Box::pin(request), |()| Done).await
    }

    /// Records a compare-and-set. `request` returns whether the register had the value `old`.
    pub async fn compare_and_set<E: Into<RequestError>>(
        &self,
        key: &str,
        old: Option<V>,
        new: V,
        request: impl Future<Output = Result<bool, E>>,
    ) -> Option<bool> {
        self.record(key, CompareAndSet(old, new), Box::pin(request), |matched| {
            if *matched { Done } else { Mismatch }
        })
        .await
    }
}

/// Each of these methods records `request` as [`call`](Self::call) does.
impl Client<KeyValue> {
    /// Records a get. `request` returns `""` for a missing key.
    pub async fn get<E: Into<RequestError>>(
        &self,
        key: &str,
        request: impl Future<Output = Result<String, E>>,
    ) -> Option<String> {
        self.record(key, Get, Box::pin(request), |value| Some(value.clone()))
            .await
    }

    /// Records a put.
    pub async fn put<E: Into<RequestError>>(
        &self,
        key: &str,
        value: &str,
        request: impl Future<Output = Result<(), E>>,
    ) -> Option<()> {
        self.record(key, Put(value.to_owned()), Box::pin(request), |()| None)
            .await
    }

    /// Records an append.
    pub async fn append<E: Into<RequestError>>(
        &self,
        key: &str,
        value: &str,
        request: impl Future<Output = Result<(), E>>,
    ) -> Option<()> {
        self.record(key, Append(value.to_owned()), Box::pin(request), |()| None)
            .await
    }
}

/// Each of these methods records `request` as [`call`](Self::call) does.
impl<T: Clone + Debug + Eq + Hash + Send + Serialize + DeserializeOwned + 'static> Client<Set<T>> {
    /// Records an add.
    pub async fn add<E: Into<RequestError>>(
        &self,
        key: &str,
        element: T,
        request: impl Future<Output = Result<(), E>>,
    ) -> Option<()> {
        self.record(key, SetInput::Add(element), Box::pin(request), |()| {
            Vec::new()
        })
        .await
    }

    /// Records a read of all elements.
    pub async fn read<E: Into<RequestError>>(
        &self,
        key: &str,
        request: impl Future<Output = Result<Vec<T>, E>>,
    ) -> Option<Vec<T>> {
        self.record(key, SetInput::Read, Box::pin(request), Vec::clone)
            .await
    }
}

/// Each of these methods records `request` as [`call`](Self::call) does.
impl<V: Clone + Debug + Eq + Hash + Send + Serialize + DeserializeOwned + 'static> Client<Log<V>> {
    /// Records an append. `request` returns the offset of the record, or `None` if the server does
    /// not reveal it.
    pub async fn append<O: Into<Option<u64>> + Copy, E: Into<RequestError>>(
        &self,
        key: &str,
        value: V,
        request: impl Future<Output = Result<O, E>>,
    ) -> Option<O> {
        self.record(key, LogInput::Append(value), Box::pin(request), |offset| {
            LogOutput::Appended((*offset).into())
        })
        .await
    }

    /// Records a poll. `request` returns the offsets and values of any number of records, beginning
    /// with the first one at or after the offset `from`.
    pub async fn poll<E: Into<RequestError>>(
        &self,
        key: &str,
        from: u64,
        request: impl Future<Output = Result<Vec<(u64, V)>, E>>,
    ) -> Option<Vec<(u64, V)>> {
        self.record(key, LogInput::Poll(from), Box::pin(request), |records| {
            LogOutput::Records(records.clone())
        })
        .await
    }

    /// Records a read of the whole log. `request` returns the offsets and values of all records. If
    /// the server has no offsets, number the records by their position.
    pub async fn read<E: Into<RequestError>>(
        &self,
        key: &str,
        request: impl Future<Output = Result<Vec<(u64, V)>, E>>,
    ) -> Option<Vec<(u64, V)>> {
        self.record(key, LogInput::Read, Box::pin(request), |records| {
            LogOutput::Records(records.clone())
        })
        .await
    }
}

impl Client<Lists> {
    /// Returns a random transaction whose number of steps is in `lengths`. Each step reads a
    /// [`key`](Self::key), or appends a [`unique`](Self::unique) value to it, with equal
    /// probability.
    ///
    /// # Panics
    /// If `lengths` is empty.
    #[track_caller]
    pub fn steps(&self, lengths: RangeInclusive<usize>) -> Vec<Step> {
        assert!(
            !lengths.is_empty(),
            "the range {lengths:?} has no number of steps"
        );
        let length = lengths.start() + self.random(lengths.end() - lengths.start() + 1);

        let mut steps = Vec::with_capacity(length);
        for _ in 0..length {
            let is_read = self.random(2) == 0;
            let key = self.key();
            if is_read {
                steps.push(Step::Read(key));
            } else {
                steps.push(Step::Append(key, self.unique()));
            }
        }
        steps
    }

    /// Records a transaction, as [`try_call`](Self::try_call) does. `request` executes the steps in
    /// one transaction, and commits it. It returns one list for each [`Step::Read`], in the order
    /// of the steps.
    ///
    /// | `request` returns | the transaction | the check |
    /// |---|---|---|
    /// | `Ok(lists)` | has committed | uses its reads and appends |
    /// | [`RequestError::aborted`] | has not committed, and never will | fails if a read has one of its values |
    /// | another error, or nothing in time | is unknown | counts it as committed if a read has one of its values |
    ///
    /// Do not retry a transaction inside `request` unless it was aborted.
    pub async fn transact(
        &self,
        steps: &[Step],
        request: impl Future<Output = Result<Vec<Vec<u64>>, RequestError>>,
    ) -> Option<Vec<Vec<u64>>> {
        self.try_call("", steps.to_vec(), Box::pin(request)).await
    }
}
