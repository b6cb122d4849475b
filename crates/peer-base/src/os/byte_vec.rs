//! Recognises a `Vec<u8>` in serde's generic code, so that a data format can copy all its bytes in
//! one step.
//!
//! Without this shortcut, serde visits each byte separately, which takes tens of nanoseconds in an
//! unoptimized build. The casts cannot use `Any`, since serde's type parameters are not `'static`.

use std::any::TypeId;
use std::ptr;

use serde::de::{Error, Visitor};

/// Returns the bytes of `items`, the argument of a serializer's `collect_seq`, if it is a
/// `&Vec<u8>` or a `&[u8]`.
pub fn as_bytes<I>(items: &I) -> Option<&[u8]> {
    let id = typeid::of::<I>();
    let items = ptr::from_ref(items);
    if id == TypeId::of::<&Vec<u8>>() {
        // SAFETY: the type ids show that `I` is `&Vec<u8>` with some lifetime. That lifetime
        // outlives the borrow of `items`.
        Some(unsafe { *items.cast::<&Vec<u8>>() })
    } else if id == TypeId::of::<&[u8]>() {
        // SAFETY: the type ids show that `I` is `&[u8]` with some lifetime. That lifetime outlives
        // the borrow of `items`.
        Some(unsafe { *items.cast::<&[u8]>() })
    } else {
        None
    }
}

/// Whether `V` is serde's own visitor for `Vec<u8>`. Checking the output type is not enough, since
/// another visitor may build its `Vec<u8>` from other items.
///
/// Serde's visitor type is private, so this compares the type name. If serde renames the type, only
/// the fast path is lost.
pub fn is_visitor<V>() -> bool {
    let name = std::any::type_name::<V>();
    name.ends_with("::VecVisitor<u8>")
        && (name.starts_with("serde_core::") || name.starts_with("serde::"))
}

/// Builds the value that visitor `V` would return for `bytes`. [`is_visitor`] must be true for `V`.
pub fn visit<'de, V: Visitor<'de>, E: Error>(bytes: &[u8]) -> Result<V::Value, E> {
    let mut value: Option<V::Value> = None;
    if typeid::of::<V::Value>() == TypeId::of::<Vec<u8>>() {
        // SAFETY: `Vec<u8>` has no lifetimes, so the equal ids prove that the types are the same.
        unsafe { *ptr::from_mut(&mut value).cast::<Option<Vec<u8>>>() = Some(bytes.to_vec()) };
    }
    value.ok_or_else(|| E::custom("the visitor does not produce a `Vec<u8>`"))
}

#[cfg(test)]
mod tests {
    use serde::de::value;
    use serde::{Deserialize, Deserializer};

    use super::*;

    /// A deserializer that yields bytes to the `Vec<u8>` visitor, and an error to any other
    /// visitor.
    struct Probe;

    impl<'de> Deserializer<'de> for Probe {
        type Error = value::Error;

        fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
            if is_visitor::<V>() {
                visit::<V, _>(b"abc")
            } else {
                Err(Error::custom("other"))
            }
        }

        serde::forward_to_deserialize_any! {
            bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
            unit_struct newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
        }
    }

    #[test]
    fn only_a_byte_vector_is_recognised() {
        assert_eq!(as_bytes(&&vec![1_u8]), Some(&[1][..]));
        assert_eq!(as_bytes(&b"a".as_slice()), Some(&b"a"[..]));
        assert_eq!(as_bytes(&&vec![1_i8]), None);
        assert_eq!(Vec::<u8>::deserialize(Probe).unwrap(), b"abc");
        assert_eq!(
            Vec::<i8>::deserialize(Probe).unwrap_err().to_string(),
            "other"
        );
    }
}
