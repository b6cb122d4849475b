//! Fixtures: values that init hooks return, and that tests and hooks take as parameters by type. If
//! several fixtures have the same type, the innermost one is used.

use std::any::{Any, TypeId};
use std::fmt;
use std::mem::ManuallyDrop;
use std::sync::Arc;

use peer_node::api::value::{self, ValueError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::shared_function::decode_and_report;

/// A fixture.
pub(crate) type FixtureValue = Arc<dyn Any + Send + Sync>;

/// The type of a fixture.
#[derive(Clone, Copy)]
pub struct Kind {
    id: fn() -> TypeId,
    name: fn() -> &'static str,
}

impl Kind {
    /// Returns the `Kind` of the type `T`.
    pub const fn of<T: 'static>() -> Self {
        Self {
            id: TypeId::of::<T>,
            name: std::any::type_name::<T>,
        }
    }

    pub(crate) fn id(self) -> TypeId {
        (self.id)()
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str((self.name)())
    }
}

impl fmt::Debug for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A fixture that can be sent to another process.
#[diagnostic::on_unimplemented(
    message = "a `shared` init hook cannot return `{Self}`, because its tests run in other \
               processes",
    label = "this type needs `#[derive(Serialize, Deserialize)]`",
    note = "return ports and paths, and no `Peer`: the servers keep running without their handles"
)]
pub trait Shareable: Serialize + DeserializeOwned + Send + Sync + 'static {}

#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Shareable for T {}

/// Converts a shared fixture to bytes and back.
#[derive(Clone, Copy, Debug)]
pub struct Codec {
    pub(crate) encode: fn(&Fixtures) -> Result<Vec<u8>, ValueError>,
    pub(crate) decode: fn(&[u8]) -> Result<Option<FixtureValue>, ValueError>,
}

impl Codec {
    pub(super) fn for_type<T: Shareable>() -> Self {
        Self {
            encode: encode_fixture::<T>,
            decode: decode_fixture::<T>,
        }
    }
}

/// Encodes the innermost fixture of type `T`. If there is none, the result is empty.
fn encode_fixture<T: Shareable>(fixtures: &Fixtures) -> Result<Vec<u8>, ValueError> {
    match fixtures.innermost::<T>() {
        Some(fixture) => value::encode(fixture),
        None => Ok(Vec::new()),
    }
}

/// Reverses [`encode_fixture`]. Empty `bytes` mean that the hook has returned no fixture.
fn decode_fixture<T: Shareable>(bytes: &[u8]) -> Result<Option<FixtureValue>, ValueError> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let subject = format!("the fixture `{}`", std::any::type_name::<T>());
    let UndroppedFixture(fixture) = decode_and_report::<UndroppedFixture<T>>(bytes, &subject)?;
    Ok(Some(Arc::new(ManuallyDrop::into_inner(fixture))))
}

/// A copy of a fixture that is never dropped. The decoder may make several copies, and their `Drop`
/// could end a server.
struct UndroppedFixture<T>(ManuallyDrop<T>);

impl<T: Serialize> Serialize for UndroppedFixture<T> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        T::serialize(&self.0, serializer)
    }
}

impl<'de, T: DeserializeOwned> serde::Deserialize<'de> for UndroppedFixture<T> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(deserializer).map(|fixture| Self(ManuallyDrop::new(fixture)))
    }
}

/// The fixtures that the enclosing init hooks have returned, outermost first.
#[derive(Clone, Default)]
pub struct Fixtures(Vec<FixtureValue>);

impl Fixtures {
    /// Returns a copy of these fixtures with `values` added as the innermost ones.
    pub(crate) fn extended_with(&self, values: impl IntoIterator<Item = FixtureValue>) -> Self {
        Self(self.0.iter().cloned().chain(values).collect())
    }

    pub(super) fn innermost<T: 'static>(&self) -> Option<&T> {
        self.0.iter().rev().find_map(|value| value.downcast_ref())
    }
}

impl fmt::Debug for Fixtures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Fixtures").field(&self.0.len()).finish()
    }
}
