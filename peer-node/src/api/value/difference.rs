//! Compares a value that was sent with the encoding of the value that has arrived.

use std::collections::HashMap;

use super::fingerprint::{Order, fingerprint};
use super::outline::{Outline, Part};
use super::token::ValueToken;

/// A place at which the two values differ.
pub(super) struct Difference<'de> {
    /// The names of the fields and variants that contain the place.
    pub(super) names: Vec<&'de str>,
    /// Whether `skip_serializing_if` has left the field out of the value that was sent.
    pub(super) was_left_out: bool,
    /// Whether both values are scalars of one type.
    pub(super) is_changed_scalar: bool,
}

/// Returns the innermost places at which the values differ, apart from the order in collections.
pub(super) fn differences<'de>(sent: &'de [u8], arrived: &[u8]) -> Vec<Difference<'de>> {
    let mut search = Search {
        names: Vec::new(),
        found: Vec::new(),
    };
    search.compare(Outline::of(sent), Outline::of(arrived));
    search.found
}

struct Search<'de> {
    /// The names that lead to the values which are being compared.
    names: Vec<&'de str>,
    found: Vec<Difference<'de>>,
}

impl<'de> Search<'de> {
    fn compare(&mut self, sent: Outline<'de>, arrived: Outline<'_>) {
        if identify(sent) == identify(arrived) {
            return;
        }

        let found_before = self.found.len();
        let is_same_container = match (sent.token(), arrived.token()) {
            (Some(ValueToken::Struct { .. }), Some(ValueToken::Struct { .. }))
            | (Some(ValueToken::Map(_)), Some(ValueToken::Map(_))) => true,
            (sent, arrived) => sent == arrived,
        };
        if is_same_container {
            self.compare_parts(&sent.parts(), &arrived.parts());
        }
        if self.found.len() == found_before {
            self.found.push(Difference {
                names: self.names.clone(),
                was_left_out: false,
                is_changed_scalar: are_scalars_of_one_type(sent, arrived),
            });
        }
    }

    fn compare_parts(&mut self, sent: &[Part<'de>], arrived: &[Part<'_>]) {
        // A flattened map can repeat a name. The first one is the field.
        let mut by_name = HashMap::new();
        for part in arrived {
            if let Some(name) = part.name {
                by_name.entry(name).or_insert(part);
            }
        }

        for part in sent {
            let Some(name) = part.name else { continue };
            self.names.push(name);
            match (part.value, by_name.get(name).and_then(|other| other.value)) {
                (Some(sent), Some(arrived)) => self.compare(sent, arrived),
                (None, None) => {}
                _ => self.add_field(part),
            }
            self.names.pop();
        }

        let only_sent = unnamed_without_equal(sent, arrived);
        let only_arrived = unnamed_without_equal(arrived, sent);
        for (sent, arrived) in only_sent.into_iter().zip(only_arrived) {
            self.compare(sent, arrived);
        }
    }

    /// Records a field that only one of the two values has.
    fn add_field(&mut self, sent: &Part<'_>) {
        self.found.push(Difference {
            names: self.names.clone(),
            was_left_out: sent.value.is_none(),
            is_changed_scalar: false,
        });
    }
}

fn are_scalars_of_one_type(sent: Outline<'_>, arrived: Outline<'_>) -> bool {
    let (Some(sent), Some(arrived)) = (sent.token(), arrived.token()) else {
        return false;
    };
    match (sent, arrived) {
        (ValueToken::Unsigned { tag, .. }, ValueToken::Unsigned { tag: other, .. })
        | (ValueToken::Signed { tag, .. }, ValueToken::Signed { tag: other, .. }) => tag == other,
        (ValueToken::Bool(_), ValueToken::Bool(_))
        | (ValueToken::F32(_), ValueToken::F32(_))
        | (ValueToken::F64(_), ValueToken::F64(_))
        | (ValueToken::Char(_), ValueToken::Char(_))
        | (ValueToken::Str(_), ValueToken::Str(_))
        | (ValueToken::Bytes(_), ValueToken::Bytes(_))
        | (ValueToken::ByteList(_), ValueToken::ByteList(_)) => true,
        _ => false,
    }
}

/// Returns the values of those unnamed `parts` that have no equal among the `others`.
fn unnamed_without_equal<'de>(parts: &[Part<'de>], others: &[Part<'_>]) -> Vec<Outline<'de>> {
    let mut counts: HashMap<_, usize> = HashMap::new();
    for other in unnamed(others) {
        *counts.entry(identify(other)).or_default() += 1;
    }

    let mut unequal = Vec::new();
    for value in unnamed(parts) {
        match counts.get_mut(&identify(value)) {
            Some(count) if *count > 0 => *count -= 1,
            _ => unequal.push(value),
        }
    }
    unequal
}

fn unnamed<'de>(parts: &[Part<'de>]) -> impl Iterator<Item = Outline<'de>> {
    parts
        .iter()
        .filter(|part| part.name.is_none())
        .filter_map(|part| part.value)
}

fn identify(value: Outline<'_>) -> Option<u64> {
    fingerprint(value.cursor().unread, Order::None).ok()
}
