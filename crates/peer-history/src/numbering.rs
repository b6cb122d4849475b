//! Numbers and groups values in the order of their first appearance.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::Hash;

/// Assigns consecutive numbers to distinct values, starting at 0.
pub(super) struct Numbering<T> {
    numbers: HashMap<T, usize>,
    /// The distinct values, indexed by their numbers.
    pub(super) values: Vec<T>,
}

impl<T: Clone + Eq + Hash> Numbering<T> {
    pub(super) fn new() -> Self {
        Self {
            numbers: HashMap::new(),
            values: Vec::new(),
        }
    }

    /// Returns the number of `value`. A new value gets the next free number.
    pub(super) fn add(&mut self, value: T) -> usize {
        match self.numbers.entry(value) {
            Entry::Occupied(entry) => *entry.get(),
            Entry::Vacant(entry) => {
                let number = self.values.len();
                self.values.push(entry.key().clone());
                entry.insert(number);
                number
            }
        }
    }

    pub(super) fn get(&self, value: &T) -> Option<usize> {
        self.numbers.get(value).copied()
    }
}

/// Groups items by key. Both the groups and the items within a group keep the order of `items`.
pub(super) fn group_by_key<'a, T, K: Clone + Eq + Hash>(
    items: impl IntoIterator<Item = &'a T>,
    key: impl Fn(&'a T) -> K,
) -> Vec<Vec<&'a T>> {
    let mut keys = Numbering::new();
    let mut groups = Vec::new();
    for item in items {
        let number = keys.add(key(item));
        if number == groups.len() {
            groups.push(Vec::new());
        }
        groups[number].push(item);
    }
    groups
}
