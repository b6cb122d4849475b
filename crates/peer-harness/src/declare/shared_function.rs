//! Functions with `#[peer::shared]`, and the encoding of their arguments and results.

use std::fmt::Debug;
use std::marker::PhantomData;
use std::path::{Component, Path, PathBuf};
use std::pin::Pin;
use std::time::Duration;

use peer_node::api::value::{self, ValueError, WrittenAs};
use peer_node::diag::error::{DetailedKind, Error};
use peer_node::node::changed_values;
use peer_node::protocol::registry::SourceLocation;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Every shared function of this executable.
#[linkme::distributed_slice]
pub static SHARED: [SharedFunction];

/// The bytes of a value, or the text of an error.
pub(crate) type Encoded = Result<Vec<u8>, String>;

/// The encoded arguments of a call, in order.
pub(crate) type EncodedArguments = Vec<Vec<u8>>;

type SharedFunctionFuture = Pin<Box<dyn Future<Output = Encoded>>>;

/// A function that runs once for each run and each set of arguments.
#[derive(Debug)]
pub struct SharedFunction {
    /// The module path, including the crate name.
    pub module: &'static str,
    /// The name, without the module.
    pub name: &'static str,
    /// The source location of the name.
    pub place: SourceLocation,
    /// The time limit of the body, if the attribute has one.
    pub timetrap: Option<Duration>,
    /// Runs the body.
    pub run: fn(EncodedArguments) -> SharedFunctionFuture,
}

impl SharedFunction {
    /// Identifies the function in all executables of a run.
    ///
    /// Each file in `tests/` is a crate of its own, so one function may have a different module
    /// path in each executable. The id therefore includes that path only if one source location
    /// defines several functions of this name.
    pub(crate) fn id(&self) -> String {
        let source_id = self.source_id();
        let definitions = SHARED
            .iter()
            .filter(|other| other.source_id() == source_id)
            .count();
        if definitions == 1 {
            source_id
        } else {
            format!("{}::{source_id}", self.module)
        }
    }

    /// The name with its source location. All functions from one macro call share `line` and
    /// `column`, so the line inside the macro's definition is needed to tell them apart.
    fn source_id(&self) -> String {
        let SourceLocation {
            file,
            line,
            column,
            written: (line_in_macro, _),
        } = self.place;
        format!(
            "{}@{}:{line}:{column}:{line_in_macro}",
            self.name,
            normalize_path(file.as_ref()).display()
        )
    }

    pub(crate) fn find(id: &str) -> Option<&'static Self> {
        SHARED.iter().find(|function| function.id() == id)
    }

    pub(crate) fn error(&self, kind: DetailedKind, message: impl ToString) -> Error {
        Error::new(
            kind,
            format!("the shared function `{}`", self.name),
            message.to_string(),
        )
    }

    /// Decodes the return value in the `reply` of the process that has run the function.
    fn decode<T: Transferable>(&self, reply: Result<Vec<u8>, Error>) -> Result<T, Error> {
        let bytes = reply?;
        let subject = format!("the result of the shared function `{}`", self.name);
        decode_and_report(&bytes, &subject).map_err(|error| {
            self.error(
                DetailedKind::Codec,
                format!("its result cannot be decoded: {error}"),
            )
        })
    }
}

/// Removes the `..` that `#[path]` leaves in the name of a file.
fn normalize_path(file: &Path) -> PathBuf {
    let mut path = PathBuf::new();
    for component in file.components() {
        if component == Component::ParentDir && path.file_name().is_some() {
            path.pop();
        } else {
            path.push(component);
        }
    }
    path
}

/// An argument or a result of a shared function.
#[diagnostic::on_unimplemented(
    message = "a shared function cannot take or return `{Self}`, because it runs in another \
               process",
    label = "this type needs `#[derive(Serialize, Deserialize)]`",
    note = "return URLs, ports and paths, and no connection or `Peer`: the servers keep running \
            without their handles"
)]
pub trait Transferable: Serialize + DeserializeOwned {}

#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned> Transferable for T {}

/// The error of a shared function.
#[diagnostic::on_unimplemented(
    message = "a shared function cannot fail with `{Self}`, because its callers get the error as a \
               `peer::Error`",
    label = "return a `peer::Result` or an `anyhow::Result`"
)]
pub trait SharedError: Debug + From<Error> {}

#[diagnostic::do_not_recommend]
impl<E: Debug + From<Error>> SharedError for E {}

/// Encodes an argument. Generated code calls it.
pub fn encode_argument<T: Serialize>(argument: &T) -> Encoded {
    value::encode(argument).map_err(|error| format!("an argument cannot be encoded: {error}"))
}

/// Decodes an argument. Generated code calls it.
pub fn decode_argument<T: Transferable>(bytes: &[u8]) -> Result<T, String> {
    decode_and_report(bytes, "an argument of a shared function")
        .map_err(|error| format!("an argument cannot be decoded: {error}"))
}

/// Decodes a value, and warns if it has changed. `subject` names the value in the warning.
pub(super) fn decode_and_report<T: Transferable>(
    bytes: &[u8],
    subject: &str,
) -> Result<T, ValueError> {
    let decoded = value::decode_and_compare(bytes, WrittenAs::SameType)?;
    if let Some(change) = &decoded.change {
        changed_values::report(subject, change);
    }
    Ok(decoded.value)
}

/// Converts `T`, the return type of a shared function. As with `Returned`, generated code resolves
/// to the inherent functions for a `Result`, and to those of [`SharedValue`] for any other type.
#[derive(Debug)]
pub struct SharedResult<T>(PhantomData<T>);

impl<T, E> SharedResult<Result<T, E>> {
    /// Encodes what the body has returned.
    pub fn encode(result: Result<T, E>) -> Encoded
    where
        T: Transferable,
        E: SharedError,
    {
        result
            .map_err(|error| format!("{error:?}"))
            .and_then(<SharedResult<T> as SharedValue<T>>::encode)
    }

    /// Makes the result for a caller.
    #[track_caller]
    pub fn decode(function: &SharedFunction, reply: Result<Vec<u8>, Error>) -> Result<T, E>
    where
        T: Transferable,
        E: SharedError,
    {
        Ok(function.decode(reply)?)
    }
}

/// Converts the return type of a shared function that returns no `Result`.
pub trait SharedValue<T> {
    /// Encodes what the body has returned. The value is not dropped, because its `Drop` may end a
    /// server.
    fn encode(value: T) -> Encoded
    where
        T: Transferable,
    {
        let value = std::mem::ManuallyDrop::new(value);
        value::encode(&*value).map_err(|error| format!("its result cannot be encoded: {error}"))
    }

    /// Makes the result for a caller, or panics.
    #[track_caller]
    fn decode(function: &SharedFunction, reply: Result<Vec<u8>, Error>) -> T
    where
        T: Transferable,
    {
        match function.decode(reply) {
            Ok(value) => value,
            Err(error) => panic!("{error}"),
        }
    }
}

impl<T> SharedValue<T> for SharedResult<T> {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_one_name_however_it_is_included() {
        for (written, file) in [
            ("tests/api/.././common.rs", "tests/common.rs"),
            ("a/../../../b.rs", "../../b.rs"),
        ] {
            assert_eq!(normalize_path(written.as_ref()), Path::new(file));
        }
    }
}
