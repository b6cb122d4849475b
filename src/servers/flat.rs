//! Serializes the types of this module as lists of strings. Serde's derives would double its build time, because each
//! struct and each type of field gets its own copy of the decoder.

use std::path::PathBuf;

pub(super) type Fields = std::vec::IntoIter<String>;

pub(super) trait Flat: Sized {
    fn write(&self, fields: &mut Vec<String>);
    fn read(fields: &mut Fields) -> Option<Self>;
}

/// Implements [`Flat`] and serde's traits for a struct. The fields after `skip` get their defaults.
macro_rules! flat {
    ($type:ty: $($field:tt),+ $(; skip $skipped:ident)?) => {
        impl crate::servers::flat::Flat for $type {
            fn write(&self, fields: &mut Vec<String>) {
                $(crate::servers::flat::Flat::write(&self.$field, fields);)+
            }

            fn read(fields: &mut crate::servers::flat::Fields) -> Option<Self> {
                Some(Self { $($field: crate::servers::flat::Flat::read(fields)?,)+ $($skipped: Default::default())? })
            }
        }

        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
                let mut fields = Vec::new();
                crate::servers::flat::Flat::write(self, &mut fields);
                fields.serialize(serializer)
            }
        }

        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
                match crate::servers::flat::Flat::read(&mut Vec::deserialize(deserializer)?.into_iter()) {
                    Some(value) => Ok(value),
                    None => Err(serde::de::Error::custom(concat!("invalid `", stringify!($type), "`"))),
                }
            }
        }
    };
}

pub(super) use flat;

macro_rules! as_text {
    ($($type:ty $(=> $shown:ident)?),+) => {$(
        impl Flat for $type {
            fn write(&self, fields: &mut Vec<String>) {
                fields.push(self$(.$shown())?.to_string());
            }

            fn read(fields: &mut Fields) -> Option<Self> {
                fields.next()?.parse().ok()
            }
        }
    )+};
}

as_text!(String, bool, u16, u32, usize, PathBuf => display);

impl<T: Flat> Flat for (T, T) {
    fn write(&self, fields: &mut Vec<String>) {
        self.0.write(fields);
        self.1.write(fields);
    }

    fn read(fields: &mut Fields) -> Option<Self> {
        Some((T::read(fields)?, T::read(fields)?))
    }
}

impl<T: Flat> Flat for Option<T> {
    fn write(&self, fields: &mut Vec<String>) {
        self.is_some().write(fields);
        if let Some(value) = self {
            value.write(fields);
        }
    }

    fn read(fields: &mut Fields) -> Option<Self> {
        Some(if bool::read(fields)? { Some(T::read(fields)?) } else { None })
    }
}

impl<T: Flat> Flat for Vec<T> {
    fn write(&self, fields: &mut Vec<String>) {
        self.len().write(fields);
        for item in self {
            item.write(fields);
        }
    }

    fn read(fields: &mut Fields) -> Option<Self> {
        let mut items = Vec::new();
        for _ in 0..usize::read(fields)? {
            items.push(T::read(fields)?);
        }
        Some(items)
    }
}
