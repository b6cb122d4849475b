//! Recognises a concrete type in generic code whose type parameter is not `'static`, and so cannot
//! use `Any`.

use std::any::TypeId;
use std::ptr;

/// Returns the `bool` in `value`, if `value` is a `Result<bool, E>` that holds `Ok`.
pub fn as_ok_bool<T, E: 'static>(value: &T) -> Option<bool> {
    if !is_same_type::<T, Result<bool, E>>() {
        return None;
    }

    // SAFETY: the type ids show that `T` is `Result<bool, E>`, apart from the lifetimes in `E`.
    // Lifetimes do not affect the layout, and the error is never read.
    let result = unsafe { &*ptr::from_ref(value).cast::<Result<bool, E>>() };
    result.as_ref().ok().copied()
}

/// Returns `value` if it is a `bool`, or its content if it is an `Option<bool>`.
pub fn as_bool<T>(value: &T) -> Option<bool> {
    let value = ptr::from_ref(value);
    // SAFETY: neither type has lifetimes, so the equal ids prove that the types are the same.
    unsafe {
        if is_same_type::<T, bool>() {
            Some(*value.cast::<bool>())
        } else if is_same_type::<T, Option<bool>>() {
            *value.cast::<Option<bool>>()
        } else {
            None
        }
    }
}

fn is_same_type<T, U: 'static>() -> bool {
    typeid::of::<T>() == TypeId::of::<U>()
}
