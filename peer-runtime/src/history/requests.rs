//! The methods with which a client records the operations of the built-in checkers.

use std::fmt::{Debug, Display};
use std::hash::Hash;

use peer_history::KeyValue;
use peer_history::KeyValueInput::{Append, Get, Put};
use peer_history::RegisterInput::{CompareAndSet, Delete, Read, Write};
use peer_history::RegisterOutput::{Done, Empty, Mismatch, Value};
use peer_history::Registers;
use peer_history::{Set, SetInput};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::client::Client;

/// Each of these methods records `request` as [`call`](Self::call) does.
impl<V: Clone + Debug + Eq + Hash + Send + Serialize + DeserializeOwned + 'static> Client<Registers<V>> {
    /// Records a read. `request` returns `None` for an empty register.
    pub async fn read<E: Display>(
        &self,
        key: &str,
        request: impl Future<Output = Result<Option<V>, E>>,
    ) -> Option<Option<V>> {
        self.record(key, Read, request, |value| value.clone().map_or(Empty, Value)).await
    }

    /// Records a write.
    pub async fn write<E: Display>(
        &self,
        key: &str,
        value: V,
        request: impl Future<Output = Result<(), E>>,
    ) -> Option<()> {
        self.record(key, Write(value), request, |()| Done).await
    }

    /// Records a delete.
    pub async fn delete<E: Display>(&self, key: &str, request: impl Future<Output = Result<(), E>>) -> Option<()> {
        self.record(key, Delete, request, |()| Done).await
    }

    /// Records a compare-and-set. `request` returns whether the register had the value `old`.
    pub async fn compare_and_set<E: Display>(
        &self,
        key: &str,
        old: Option<V>,
        new: V,
        request: impl Future<Output = Result<bool, E>>,
    ) -> Option<bool> {
        self.record(key, CompareAndSet(old, new), request, |matched| if *matched { Done } else { Mismatch }).await
    }
}

/// Each of these methods records `request` as [`call`](Self::call) does.
impl Client<KeyValue> {
    /// Records a get. `request` returns `""` for a missing key.
    pub async fn get<E: Display>(&self, key: &str, request: impl Future<Output = Result<String, E>>) -> Option<String> {
        self.record(key, Get, request, |value| Some(value.clone())).await
    }

    /// Records a put.
    pub async fn put<E: Display>(
        &self,
        key: &str,
        value: &str,
        request: impl Future<Output = Result<(), E>>,
    ) -> Option<()> {
        self.record(key, Put(value.to_owned()), request, |()| None).await
    }

    /// Records an append.
    pub async fn append<E: Display>(
        &self,
        key: &str,
        value: &str,
        request: impl Future<Output = Result<(), E>>,
    ) -> Option<()> {
        self.record(key, Append(value.to_owned()), request, |()| None).await
    }
}

/// Each of these methods records `request` as [`call`](Self::call) does.
impl<T: Clone + Debug + Eq + Hash + Send + Serialize + DeserializeOwned + 'static> Client<Set<T>> {
    /// Records an add.
    pub async fn add<E: Display>(
        &self,
        key: &str,
        element: T,
        request: impl Future<Output = Result<(), E>>,
    ) -> Option<()> {
        self.record(key, SetInput::Add(element), request, |()| Vec::new()).await
    }

    /// Records a read of all elements.
    pub async fn read<E: Display>(
        &self,
        key: &str,
        request: impl Future<Output = Result<Vec<T>, E>>,
    ) -> Option<Vec<T>> {
        self.record(key, SetInput::Read, request, Vec::clone).await
    }
}
