//! A slow scan of all values.

use std::sync::RwLock;
use std::time::Duration;

use tracing::info;

use crate::config::bug;
use crate::store::Store;

const PAUSE: Duration = Duration::from_millis(150);

/// The total length of the values.
pub fn all(lock: &RwLock<Store>) -> usize {
    let store = lock.read().unwrap();
    info!(index = store.index, "verification started");
    let mut total = 0;
    for key in store.keys() {
        std::thread::sleep(PAUSE);
        total += if bug("reread") {
            length(&lock.read().unwrap(), &key) // planted: reread
        } else {
            length(&store, &key)
        };
    }
    info!(total, "verification finished");
    total
}

fn length(store: &Store, key: &str) -> usize {
    store.get(key).map_or(0, str::len)
}
