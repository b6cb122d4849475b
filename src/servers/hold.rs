//! Tells whether a handle to a database has outlived its test.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::error::{ErrorKind, Result};

/// Each handle has a clone. Once a handle has been serialized, the clones no longer count: a shared
/// function never drops its result, but its database must end with the run.
#[derive(Clone, Default)]
pub(super) struct HandleCount {
    is_serialized: Arc<AtomicBool>,
}

/// Sees the clones of a [`HandleCount`] without being one.
#[derive(Clone)]
pub(super) struct WeakHandleCount(Weak<AtomicBool>);

impl WeakHandleCount {
    /// Whether a handle needs the database, besides the one that will release it.
    pub(super) fn is_needed(&self) -> bool {
        let has_other_handles = self.0.strong_count() > 1;
        let is_serialized = self
            .0
            .upgrade()
            .is_some_and(|flag| flag.load(Ordering::Relaxed));
        has_other_handles && !is_serialized
    }
}

impl HandleCount {
    pub(super) fn watch(&self) -> WeakHandleCount {
        WeakHandleCount(Arc::downgrade(&self.is_serialized))
    }

    /// Fails if another handle still needs the database.
    pub(super) fn release(self) -> Result {
        if !self.watch().is_needed() {
            return Ok(());
        }
        Err(ErrorKind::Other.error(
            "a handle to it has outlived its test; return it from a `#[peer::shared]` function \
             instead",
        ))
    }
}

impl Serialize for HandleCount {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.is_serialized.store(true, Ordering::Relaxed);
        to.serialize_unit()
    }
}

impl<'de> Deserialize<'de> for HandleCount {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        <()>::deserialize(from).map(|()| Self::default())
    }
}
