//! What a receiver did not get as it was sent.

use std::fmt;

/// A field or a variant that was dropped, guessed or altered on its way.
///
/// It has names, and no values. So the repetitions of a call give the same text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValueChange {
    /// The names of the fields and variants that lead to the place, with dots between them. It is
    /// empty for the whole value.
    pub path: String,
    pub kind: ChangeKind,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ChangeKind {
    /// The value that has arrived encodes to something else than was sent.
    Altered,
    /// A number, a string or the like has become another one of its type. The type's own code may
    /// do that on purpose, as with a `deserialize_with` that rounds.
    ChangedScalar,
    /// The receiving type has dropped the field, and reads another spelling of its name.
    Misspelled { read_as: String },
    /// The receiving type has dropped the field. `missing` is a name that it reads, and that was
    /// not sent. That may be just an alias.
    Dropped { missing: String },
    /// The receiving type has dropped the field, and has got every field that it reads.
    Surplus,
    /// The receiving type has accepted a variant whose name it does not declare.
    UnknownVariant { name: String },
    /// The receiving type does not know the name of the field, so its position has decided.
    MatchedByPosition,
    /// MessagePack writes `Some(None)` and `Some(())` as `None`. The attributes of a field can undo
    /// that.
    SomeWithoutValue { is_field: bool },
}

impl ChangeKind {
    fn is_mistake(&self) -> bool {
        matches!(
            self,
            Self::Altered | Self::Misspelled { .. } | Self::SomeWithoutValue { is_field: false }
        )
    }

    /// Orders the changes of one value, of which only the one with the lowest rank is reported.
    pub(super) fn rank(&self) -> u8 {
        match self {
            _ if self.is_mistake() => 0,
            Self::Surplus => 2,
            _ => 1,
        }
    }
}

impl ValueChange {
    /// Whether this is a mistake. A test that is right can cause the other changes on purpose.
    pub fn is_mistake(&self) -> bool {
        self.kind.is_mistake()
    }

    /// Whether the receiving type only reads a subset of the fields.
    pub fn is_surplus(&self) -> bool {
        self.kind == ChangeKind::Surplus
    }
}

impl fmt::Display for ValueChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.path.is_empty() {
            f.write_str("the value ")?;
        } else {
            write!(f, "the field `{}` ", self.path)?;
        }

        match &self.kind {
            ChangeKind::Altered => f.write_str(
                "differs from what was sent; the serde attributes of its type do not read what \
                 they write",
            ),
            ChangeKind::ChangedScalar => f.write_str(
                "differs from what was sent; its type changes it, or does not read it and uses a \
                 default",
            ),
            ChangeKind::Misspelled { read_as } => write!(
                f,
                "was dropped, because the receiving type calls it `{read_as}`; use one name on \
                 both sides, or add `#[serde(alias = ..)]`"
            ),
            ChangeKind::Dropped { missing } => write!(
                f,
                "was dropped, because the receiving type does not read it; that type reads \
                 `{missing}`, which was not sent"
            ),
            ChangeKind::Surplus => {
                f.write_str("was dropped, because the receiving type does not read it")
            }
            ChangeKind::UnknownVariant { name } => write!(
                f,
                "was sent as the variant `{name}`, and the receiving type has no variant of that \
                 name"
            ),
            ChangeKind::MatchedByPosition => f.write_str(
                "was matched by its position, because its type does not read that name; to \
                 confirm the match, add `#[serde(alias = ..)]`",
            ),
            ChangeKind::SomeWithoutValue { .. } => f.write_str(
                "has a `Some(None)` or a `Some(())`, which MessagePack writes as `None`; the \
                 receiver was built with an older release of `peer`, which knows no other encoding",
            ),
        }
    }
}
