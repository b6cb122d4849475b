//! The rule that `eventually` and `Ready::Check` share: a negative answer inside `Ok` or `Some`
//! means "not yet".
//!
//! An *attempt* is one call of the user's closure. [`Look`] removes the outer `Ok` or `Some` from
//! its result, and this module inspects the value inside:
//!
//! - `false` and `Err` mean "not yet".
//! - `None`, a value that is nested more deeply, and a list of nodes' answers with a negative one
//!   end the wait, but are *ambiguous*: the user may have meant "not yet".
//! - Any other value ends the wait.
//!
//! The type of that value is generic and not `'static`, and a further bound on it would break
//! existing programs. So this module finds the type at run time.
//!
//! This use of "attempt" has nothing to do with the attempts of a test that is retried.

use std::any::type_name;
use std::cell::Cell;
use std::hash::{Hash, Hasher};
use std::pin::Pin;
use std::{io, mem};

use peer_base::os::downcast;
use peer_node::diag::error::Error;
use peer_node::diag::failure::Failure;

use super::look::Look;

const RESULT_TYPE_PREFIX: &str = "core::result::Result<";
const OPTION_TYPE_PREFIX: &str = "core::option::Option<";

const NEGATIVE_ANSWERS: &str = "the answers of `call_all`, although a node said `false`, `None` or \
                                `Err`; to wait for all nodes, write \
                                `nodes.agree(limit, function, arguments)`; if the list is only \
                                data, return it in a tuple";

/// A result that ends the wait.
pub(crate) struct PollSuccess<T> {
    pub(crate) found: T,
    /// Describes the result, if it may also mean "not yet".
    pub(crate) ambiguity: Option<String>,
}

tokio::task_local! {
    /// The last answers of several nodes in this attempt, if some of them are negative.
    static NEGATIVE_LIST: Cell<Option<NegativeList>>;
}

/// Describes a list of nodes' answers, of which at least one is negative.
#[derive(Clone, Copy)]
struct NegativeList {
    /// The type name of the result of `call_all`.
    result_type: &'static str,
    /// The type names of the list in that result, and of the list of `try_call_all`.
    list_types: [&'static str; 2],
    is_all_negative: bool,
}

impl NegativeList {
    /// Whether a closure that returns `return_type` seems to pass the list on without a look at its
    /// answers. Its `Ok` would then end the wait by mistake.
    ///
    /// That is assumed if it returns the type of `call_all`'s own result, which leaves it no way to
    /// say "not yet". Any other `Ok` or `Some` with the list may follow a check, such as for a
    /// single leader. So that counts only if all answers are negative.
    fn may_be_unchecked(self, return_type: &str) -> bool {
        let returns = |inner_type| is_or_wraps(return_type, inner_type);
        if returns(self.result_type) {
            return true;
        }
        self.is_all_negative && self.list_types.into_iter().any(returns)
    }
}

/// Whether the caller runs inside the closure of `eventually` or of `Ready::Check`.
pub(crate) fn is_in_attempt() -> bool {
    NEGATIVE_LIST.try_with(|_| ()).is_ok()
}

/// Tells the current attempt, if there is one, how many nodes have answered `false`, `None` or
/// `Err` to a call with the result type `R`. [`run_attempt`] needs this because it cannot look into
/// a returned list. So a list from anywhere else counts only as data.
pub(crate) fn record_negative_answers<R>(negative_count: usize, total_count: usize) {
    let list = NegativeList {
        result_type: type_name::<Result<Vec<R>, Error>>(),
        list_types: [type_name::<Vec<R>>(), type_name::<Vec<Result<R, Error>>>()],
        is_all_negative: negative_count == total_count,
    };

    // This fails outside an attempt.
    let _ = NEGATIVE_LIST.try_with(|recorded| {
        if negative_count > 0 {
            recorded.set(Some(list));
        } else if let Some(earlier) = recorded.get()
            && earlier.result_type == list.result_type
        {
            // The positive answers supersede the earlier answers of the same type.
            recorded.set(None);
        }
    });
}

/// Runs one attempt. The error describes a result that means "not yet".
///
/// The user's future comes in a box, because each `async fn` that it passes would hold a copy.
pub(crate) async fn run_attempt<L: Look>(
    look: Pin<Box<impl Future<Output = L>>>,
) -> Result<PollSuccess<L::Found>, String> {
    let attempt = async {
        let mut success = classify_result(look.await)?;
        if let Some(list) = NEGATIVE_LIST.with(Cell::get)
            && list.may_be_unchecked(type_name::<L>())
        {
            success.ambiguity = Some(NEGATIVE_ANSWERS.to_owned());
        }
        Ok(success)
    };
    NEGATIVE_LIST.scope(Cell::new(None), attempt).await
}

/// Whether the type `name` is `inner`, possibly inside `Ok` or `Some`.
fn is_or_wraps(name: &str, inner: &str) -> bool {
    // Only the beginning is compared, because `strip_wrapper` leaves the wrapper's end in place.
    name.starts_with(inner) || strip_wrapper(name).is_some_and(|rest| is_or_wraps(rest, inner))
}

/// Returns the rest of a type name that begins with `Result<` or `Option<`.
fn strip_wrapper(name: &str) -> Option<&str> {
    name.strip_prefix(RESULT_TYPE_PREFIX)
        .or_else(|| name.strip_prefix(OPTION_TYPE_PREFIX))
}

/// Inspects the result of an attempt. The error describes a result that means "not yet".
fn classify_result<L: Look>(look: L) -> Result<PollSuccess<L::Found>, String> {
    let found = look.found()?;
    let found_type = type_name::<L::Found>();
    let outer = if type_name::<L>().starts_with(OPTION_TYPE_PREFIX) {
        "Some"
    } else {
        "Ok"
    };

    let ambiguity = match inner_bool(&found) {
        Some(true) => None,
        Some(false) => return Err(format!("it returned `false` inside `{outer}`")),
        None if is_err(&found) => return Err(format!("it returned `{outer}(Err(..))`")),
        None if is_none(&found) => Some(format!(
            "`{outer}(None)`; to wait for `Some`, turn the `None` into an error"
        )),
        None if may_hide_negative_answer(found_type) => Some(format!(
            "a nested value that `peer` cannot look into, `{outer}({found_type})`; flatten it, for \
             example with `?`"
        )),
        None => None,
    };
    Ok(PollSuccess { found, ambiguity })
}

/// Whether `T` is a `Result`, and `value` is an `Err`.
///
/// Generic code cannot match on `T`, so this compares the discriminant with that of a known `Err`.
fn is_err<T>(value: &T) -> bool {
    type_name::<T>().starts_with(RESULT_TYPE_PREFIX)
        && discriminant_hash(value) == discriminant_hash(&Err::<(), ()>(()))
}

/// Whether `T` is an `Option`, and `value` is `None`.
fn is_none<T>(value: &T) -> bool {
    type_name::<T>().starts_with(OPTION_TYPE_PREFIX)
        && discriminant_hash(value) == discriminant_hash(&None::<()>)
}

/// Finds the `bool` in `value`. Within a `Result`, it can be found only if the type of the error is
/// known.
fn inner_bool<T>(value: &T) -> Option<bool> {
    downcast::as_bool(value)
        .or_else(|| downcast::as_ok_bool::<T, Error>(value))
        .or_else(|| downcast::as_ok_bool::<T, Failure>(value))
        .or_else(|| downcast::as_ok_bool::<T, io::Error>(value))
        .or_else(|| downcast::as_ok_bool::<T, String>(value))
        .or_else(|| downcast::as_ok_bool::<T, Box<dyn std::error::Error>>(value))
        .or_else(|| downcast::as_ok_bool::<T, Box<dyn std::error::Error + Send + Sync>>(value))
}

/// Whether the type with this name can hold `false`, `None` or an error inside its own `Ok` or
/// `Some`.
fn may_hide_negative_answer(name: &str) -> bool {
    let Some(inner) = strip_wrapper(name) else {
        return false;
    };
    // A `bool` is followed by `,` in a `Result`, and by `>` in an `Option`.
    ["bool,", "bool>", RESULT_TYPE_PREFIX, OPTION_TYPE_PREFIX]
        .iter()
        .any(|prefix| inner.starts_with(prefix))
}

/// Identifies the variant of an enum, in a way that does not depend on the enum's type parameters.
fn discriminant_hash<T>(value: &T) -> u64 {
    let mut hasher = std::hash::DefaultHasher::new();
    mem::discriminant(value).hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq)]
    enum Classification {
        Success,
        NotYet,
        Unclear,
    }

    fn classify(look: impl Look) -> Classification {
        match classify_result(look) {
            Ok(success) if success.ambiguity.is_some() => Classification::Unclear,
            Ok(_) => Classification::Success,
            Err(_) => Classification::NotYet,
        }
    }

    fn ok<T>(value: T) -> Result<T, String> {
        Ok(value)
    }

    #[test]
    fn a_negative_answer_in_a_wrapper_is_no_success() {
        let borrowed = String::from("leader");
        let refused = || Err::<&str, _>(std::fmt::Error);
        let negative = [
            classify(false),
            classify(ok(false)),
            classify(Some(false)),
            classify(ok(refused())),
            classify(Some(refused())),
        ];
        assert_eq!(negative, [const { Classification::NotYet }; 5]);
        assert_eq!(
            [
                classify(ok(ok(false))),
                classify(ok(io::Result::Ok(false))),
                classify(ok(Some(false)))
            ],
            [const { Classification::NotYet }; 3]
        );

        let positive = [
            classify(ok(true)),
            classify(ok(0_u8)),
            classify(ok(ok(&*borrowed))),
            classify(ok(Some(0))),
            classify(ok(ok(true))),
            classify(ok(())),
        ];
        assert_eq!(positive, [const { Classification::Success }; 6]);
    }

    #[test]
    fn an_answer_that_may_be_negative_is_unclear() {
        let foreign = Ok::<_, std::fmt::Error>(false);
        let unclear = [
            classify(ok(None::<u8>)),
            classify(ok(None::<bool>)),
            classify(ok(foreign)),
            classify(ok(ok(ok(7)))),
            classify(ok(ok(None::<u8>))),
        ];
        assert_eq!(unclear, [const { Classification::Unclear }; 5]);
    }
}
