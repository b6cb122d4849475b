//! How a message names a closure, and what the node passes to it.
//!
//! The code is not the user's closure itself, but a wrapper that also decodes the arguments and
//! encodes the result. So it has one of four signatures, whatever the user's types are.

use std::any::Any;

use peer_base::os::portable_fn::{LocalFuture, PortableFn};
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard};

use super::refusal::CallResult;
use crate::api::value::ValueChange;

/// The number by which an origin names an object that it keeps in a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ObjectId(pub u64);

/// The place of an object. It is empty before the object is made, and after it is released.
pub(crate) type ObjectSlot = Option<Box<dyn Any>>;

pub(crate) type ExclusiveRequest = (ClosureRequest, OwnedRwLockWriteGuard<ObjectSlot>);
pub(crate) type SharedRequest = (ClosureRequest, OwnedRwLockReadGuard<ObjectSlot>);

/// The code of a closure that makes, uses or releases an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ObjectCode {
    /// No other call of the object runs beside this code.
    Exclusive(PortableFn<ExclusiveRequest, LocalFuture<CallResult>>),
    /// Other shared code may run beside this code, and the origin can cancel it.
    Shared(PortableFn<SharedRequest, LocalFuture<CallResult>>),
}

/// The code that a node runs for a closure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClosureCode {
    Sync(PortableFn<ClosureRequest, CallResult>),
    Async(PortableFn<ClosureRequest, LocalFuture<CallResult>>),
    Object(ObjectId, ObjectCode),
}

/// Tells the origin that an argument of the function with this name has changed.
pub(crate) type ReportChange = fn(&str, &ValueChange);

/// The encoded arguments of a closure.
#[derive(Debug)]
pub(crate) struct ClosureArguments {
    pub(crate) bytes: Vec<u8>,
    /// The name of the closure in reports.
    pub(crate) function: String,
    pub(crate) report_change: ReportChange,
}

/// What the node passes to the code of a closure.
#[derive(Debug)]
pub struct ClosureRequest {
    pub(crate) arguments: ClosureArguments,
    /// The buffer to which the result is appended.
    pub(crate) out: Vec<u8>,
}
