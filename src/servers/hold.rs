//! Tells whether a handle to a database has outlived its test.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::error::{ErrorKind, Result};

/// Each handle has a clone. Once a handle has been serialized, the clones no longer count: a shared
/// function never drops its result, but its database must end with the run.
#[derive(Clone, Default)]
pub(super) struct Hold {
    is_serialized: Arc<AtomicBool>,
}

impl Hold {
    /// Fails if another handle still needs the database.
    pub(super) fn release(self) -> Result {
        if Arc::strong_count(&self.is_serialized) == 1 || self.is_serialized.load(Ordering::Relaxed)
        {
            return Ok(());
        }
        Err(ErrorKind::Other.error(
            "a handle to it has outlived its test; return it from a `#[peer::shared]` function \
             instead",
        ))
    }
}

impl Serialize for Hold {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.is_serialized.store(true, Ordering::Relaxed);
        to.serialize_unit()
    }
}

impl<'de> Deserialize<'de> for Hold {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        <()>::deserialize(from).map(|()| Self::default())
    }
}
