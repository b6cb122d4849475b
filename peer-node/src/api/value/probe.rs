//! Finds the fields that a flattened, tagged or untagged type drops, if it has no `Serialize`.
//!
//! serde copies the input of such a type into a buffer, so the reader does not see which fields the
//! type takes from it. A *probe* therefore decodes the value once more, with an additional field. A
//! struct refuses a second field of a name that it reads, and a map refuses a value of a strange
//! kind. If the type notices neither, it drops the field.
//!
//! The answers are kept for each type and list of field names, so only its first values are probed.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use peer_base::util::mutex::Mutex;

use super::change::{ChangeKind, ValueChange};
use super::outline::{FieldList, Outline, Part, field_lists, path_to};
use super::spelling::{to_camel_case, to_snake_case};
use super::token::{COMPOUND_HEADER_BYTES, ValueToken, tag};
use super::{MAX_CHECKED_BYTES, error, writer};

/// How many bytes all probes of one type may decode. The keys of a map look like fields, so a type
/// can have any number of names.
const BUDGET_BYTES: usize = 32 * MAX_CHECKED_BYTES;
/// What the probe of a small value takes from the budget.
const MIN_PROBE_BYTES: usize = 512;

/// A map that has the key `[]` twice. serde's buffer accepts it, but no value of JSON, YAML or
/// TOML.
const STRANGE_VALUE: &[u8] = b"\x16\x02\0\0\0\x15\0\0\0\0\0\x15\0\0\0\0\0";

/// What the probes have found, by the name of the type.
static KNOWN_TYPES: Mutex<BTreeMap<&str, Arc<Mutex<KnownType>>>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct KnownType {
    spent_bytes: usize,
    /// The dropped fields of each struct or map.
    dropped: BTreeMap<FieldList, DroppedFields>,
}

impl KnownType {
    fn has_budget(&self) -> bool {
        self.spent_bytes <= BUDGET_BYTES
    }

    /// Whether this list has a dropped field, or can still be probed for one.
    fn may_drop_from(&self, list: &FieldList) -> bool {
        match self.dropped.get(list) {
            Some(dropped) => !dropped.is_empty(),
            None => self.has_budget(),
        }
    }
}

type DroppedFields = BTreeMap<String, ChangeKind>;

/// Returns the most serious drop of a field of `bytes`, other than of the fields `already_seen`.
/// `accepts` decodes its argument as the type `type_name`, and says whether that has succeeded.
pub(super) fn find_dropped_field(
    bytes: &[u8],
    already_seen: &[&str],
    type_name: &'static str,
    accepts: &dyn Fn(&[u8]) -> bool,
) -> Option<ValueChange> {
    if bytes.len() > MAX_CHECKED_BYTES {
        return None;
    }

    let known = Arc::clone(KNOWN_TYPES.lock().entry(type_name).or_default());
    // One quick pass suffices for the later values of a type that drops nothing.
    let lists = field_lists(bytes);
    if !lists.iter().any(|list| known.lock().may_drop_from(list)) {
        return None;
    }

    let prober = Prober { known, accepts };

    let mut drops = Vec::new();
    let mut unvisited = vec![Outline::of(bytes)];
    while let Some(outline) = unvisited.pop() {
        let mut parts = outline.parts();
        let has_fields = outline.has_fields();
        // An empty field most likely arrives as it is, even if it is dropped.
        parts.retain(|part| {
            !part.is_empty() && part.name.is_none_or(|name| !already_seen.contains(&name))
        });

        let mut dropped = DroppedFields::new();
        if has_fields {
            dropped = prober.dropped_fields(outline, &parts);
        }
        for part in parts.iter().rev() {
            match part.name.and_then(|name| dropped.remove(name)) {
                Some(kind) => drops.push((part.span.start, kind)),
                None => unvisited.extend(part.value),
            }
        }
    }

    let (offset, kind) = drops
        .into_iter()
        .min_by_key(|(offset, kind)| (kind.rank(), *offset))?;
    let path = path_to(bytes, offset);
    Some(ValueChange { path, kind })
}

struct Prober<'a> {
    known: Arc<Mutex<KnownType>>,
    accepts: &'a dyn Fn(&[u8]) -> bool,
}

impl Prober<'_> {
    fn dropped_fields(&self, parent: Outline<'_>, fields: &[Part<'_>]) -> DroppedFields {
        let names = fields.iter().filter_map(|field| field.name);
        let key = names.fold(FieldList::EMPTY, FieldList::with);
        if key == FieldList::EMPTY {
            return DroppedFields::new();
        }

        if let Some(dropped) = self.known.lock().dropped.get(&key) {
            return dropped.clone();
        }
        let Some(usual_errors) = self.count_errors(parent.whole) else {
            return DroppedFields::new();
        };

        let mut dropped = DroppedFields::new();
        for field in fields {
            if let Some(name) = field.name
                && let Some(kind) = self.probe(parent, field, usual_errors)
            {
                dropped.insert(name.to_owned(), kind);
            }
        }
        self.known.lock().dropped.insert(key, dropped.clone());
        dropped
    }

    /// Returns the change if the type drops `field`.
    fn probe(
        &self,
        parent: Outline<'_>,
        field: &Part<'_>,
        usual_errors: usize,
    ) -> Option<ChangeKind> {
        let name = field.name?;
        let value = &parent.whole[field.value?.start..field.span.end];
        let overlooks = |name: &str, values: &[&[u8]]| {
            let probe = with_fields(parent, field.span.start, name, values);
            self.count_errors(&probe) == Some(usual_errors)
        };

        // The duplicate comes first, so that the code of an ordinary field sees no strange value.
        if !overlooks(name, &[value]) || !overlooks(name, &[STRANGE_VALUE]) {
            return None;
        }

        for read_as in [to_snake_case(name), to_camel_case(name)] {
            if read_as != name && !overlooks(&read_as, &[value, value]) && self.has_budget() {
                return Some(ChangeKind::Misspelled { read_as });
            }
        }
        Some(ChangeKind::Dropped { missing: None })
    }

    fn has_budget(&self) -> bool {
        self.known.lock().has_budget()
    }

    /// Decodes `bytes`, and returns how many errors the type has recovered from, as an untagged
    /// enum does. Returns `None` if the type refuses the bytes, or if its budget is spent.
    fn count_errors(&self, bytes: &[u8]) -> Option<usize> {
        self.known.lock().spent_bytes += bytes.len().max(MIN_PROBE_BYTES);
        if !self.has_budget() {
            return None;
        }

        let errors_before = error::count_on_this_thread();
        let is_accepted = catch_unwind(AssertUnwindSafe(|| (self.accepts)(bytes))).ok()?;
        is_accepted.then(|| error::count_on_this_thread().wrapping_sub(errors_before))
    }
}

/// Copies the whole value, and gives `parent` a field `name` at `offset` for each of the `values`.
fn with_fields(parent: Outline<'_>, offset: usize, name: &str, values: &[&[u8]]) -> Vec<u8> {
    let token = parent.token();
    let count = token.map_or(0, ValueToken::part_count) + values.len();

    let mut copy = parent.whole[..offset].to_vec();
    copy[parent.start + 1..parent.start + COMPOUND_HEADER_BYTES]
        .copy_from_slice(&(count as u32).to_le_bytes());
    for value in values {
        if matches!(token, Some(ValueToken::Map(_))) {
            copy.push(tag::STR);
        }
        writer::ValueWriter::new(&mut copy).write_name(name);
        copy.extend_from_slice(value);
    }
    copy.extend_from_slice(&parent.whole[offset..]);
    copy
}
