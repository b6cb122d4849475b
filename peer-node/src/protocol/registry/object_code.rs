//! Wraps the user's closures that make, use and release an object in a node.

use peer_base::os::portable_fn::{NotPortable, PortableFn};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::remote::{RemoteResult, decode_closure_arguments, encode_closure_result};
use crate::diag::failure::Failure;
use crate::protocol::wire::closure::{ExclusiveRequest, ObjectCode, SharedRequest};
use crate::protocol::wire::refusal::{CallRefusal, RefusedCall};

/// The code that puts the result of `make` into the object's slot. Its own result is `()`.
///
/// It keeps an object that is there already. After a restart, both the origin and the test's
/// `hold_again` may send this code, and only the first of them must start the object.
pub fn making<T: 'static, A: Serialize + DeserializeOwned>(
    make: impl AsyncFn(A) -> Result<T, Failure>,
) -> Result<ObjectCode, NotPortable> {
    PortableFn::new_async(async move |(request, mut slot): ExclusiveRequest| {
        let arguments = decode_closure_arguments(request.arguments)?;
        let mut stored = Ok(());
        if slot.is_none() {
            let made = make(arguments).await;
            stored = made.map(|object| *slot = Some(Box::new(object)));
        }
        encode_closure_result(request.out, stored)
    })
    .map(ObjectCode::Exclusive)
}

/// The code that lends the object to `function`.
pub fn borrowing<T: 'static, A: Serialize + DeserializeOwned, R: RemoteResult<M>, M>(
    function: impl AsyncFn(&mut T, A) -> R,
) -> Result<ObjectCode, NotPortable> {
    PortableFn::new_async(async move |(request, mut slot): ExclusiveRequest| {
        let arguments = decode_closure_arguments(request.arguments)?;
        let object = slot.as_mut().and_then(|object| object.downcast_mut());
        let result = function(object.ok_or_else(no_object)?, arguments).await;
        encode_closure_result(request.out, result)
    })
    .map(ObjectCode::Exclusive)
}

/// The code that lends the object to `function`, while other such code may have it, too.
pub fn sharing<T: 'static, A: Serialize + DeserializeOwned, R: RemoteResult<M>, M>(
    function: impl AsyncFn(&T, A) -> R,
) -> Result<ObjectCode, NotPortable> {
    PortableFn::new_async(async move |(request, slot): SharedRequest| {
        let arguments = decode_closure_arguments(request.arguments)?;
        let object = slot.as_ref().and_then(|object| object.downcast_ref());
        let result = function(object.ok_or_else(no_object)?, arguments).await;
        encode_closure_result(request.out, result)
    })
    .map(ObjectCode::Shared)
}

/// The code that takes the object from its slot, and gives it to `function`.
pub fn consuming<T: 'static, A: Serialize + DeserializeOwned, R: RemoteResult<M>, M>(
    function: impl AsyncFn(T, A) -> R,
) -> Result<ObjectCode, NotPortable> {
    PortableFn::new_async(async move |(request, mut slot): ExclusiveRequest| {
        let object = slot.take().and_then(|object| object.downcast().ok());
        let arguments = decode_closure_arguments(request.arguments)?;
        let result = function(*object.ok_or_else(no_object)?, arguments).await;
        encode_closure_result(request.out, result)
    })
    .map(ObjectCode::Exclusive)
}

/// The origin sends no call before the object is made or after its release, so this is a fallback.
fn no_object() -> RefusedCall {
    RefusedCall {
        refusal: CallRefusal::NotRun,
        text: "the node does not have the object".to_owned(),
    }
}
