//! The rule that `eventually` and `Ready::Check` share: a negative answer inside `Ok` or `Some`
//! means "not yet".
//!
//! The type of that answer is generic and not `'static`, and a further bound on it would break
//! existing programs. So this module finds the type at run time.

use std::any::type_name;
use std::cell::Cell;
use std::hash::{Hash, Hasher};
use std::{io, mem};

use peer_base::os::downcast;
use peer_node::diag::error::Error;
use peer_node::diag::failure::Failure;

use super::look::Look;

const RESULT: &str = "core::result::Result<";
const OPTION: &str = "core::option::Option<";

const NEGATIVE_ANSWERS: &str = "the answers of `call_all`, although a node said `false`, `None` or \
                                `Err`; to wait for all nodes, write \
                                `nodes.agree(limit, function, arguments)`; if the list is only \
                                data, return it in a tuple";

/// A result that ends the wait.
pub(crate) struct Success<T> {
    pub(crate) found: T,
    /// Describes the result, if it may also mean "not yet".
    pub(crate) unclear: Option<String>,
}

tokio::task_local! {
    /// The last answers of several nodes in this attempt, if some of them are negative.
    static NEGATIVE_LIST: Cell<Option<NegativeList>>;
}

#[derive(Clone, Copy)]
struct NegativeList {
    /// The type name of the result of `call_all`.
    result: &'static str,
    /// The type names of the list in that result, and of the list of `try_call_all`.
    lists: [&'static str; 2],
    is_all_negative: bool,
}

impl NegativeList {
    /// Whether an attempt that returns the type `name` may have passed on the list without a look.
    ///
    /// An attempt that checks the list, for example for a single leader, needs its own way to say
    /// "not yet". So it cannot return the result of `call_all` itself.
    fn may_be_unchecked(self, name: &str) -> bool {
        is_or_wraps(name, self.result)
            || self.is_all_negative && self.lists.iter().any(|list| is_or_wraps(name, list))
    }
}

pub(crate) fn is_in_attempt() -> bool {
    NEGATIVE_LIST.try_with(|_| ()).is_ok()
}

/// Tells the current attempt, if there is one, how many of the nodes' answers of type `R` are
/// negative. A list from anywhere else is only data.
pub(crate) fn record_list<R>(negative: usize, all: usize) {
    let list = NegativeList {
        result: type_name::<Result<Vec<R>, Error>>(),
        lists: [type_name::<Vec<R>>(), type_name::<Vec<Result<R, Error>>>()],
        is_all_negative: negative == all,
    };
    // This fails outside an attempt.
    let _ = NEGATIVE_LIST.try_with(|last| {
        if negative > 0 {
            last.set(Some(list));
        } else if last.get().is_some_and(|last| last.result == list.result) {
            last.set(None);
        }
    });
}

/// Runs one attempt. The error describes a result that means "not yet".
pub(crate) async fn attempt<L: Look>(
    look: impl Future<Output = L>,
) -> Result<Success<L::Found>, String> {
    let judged = async {
        let mut success = answer(look.await)?;
        if NEGATIVE_LIST
            .with(Cell::get)
            .is_some_and(|list| list.may_be_unchecked(type_name::<L>()))
        {
            success.unclear = Some(NEGATIVE_ANSWERS.to_owned());
        }
        Ok(success)
    };
    NEGATIVE_LIST.scope(Cell::new(None), judged).await
}

/// Whether the type `name` is `inner`, possibly inside `Ok` or `Some`.
fn is_or_wraps(name: &str, inner: &str) -> bool {
    let wrapped = name
        .strip_prefix(RESULT)
        .or_else(|| name.strip_prefix(OPTION));
    name.starts_with(inner) || wrapped.is_some_and(|wrapped| is_or_wraps(wrapped, inner))
}

fn answer<L: Look>(look: L) -> Result<Success<L::Found>, String> {
    let (found, name) = (look.found()?, type_name::<L::Found>());
    let outer = if type_name::<L>().starts_with(OPTION) {
        "Some"
    } else {
        "Ok"
    };
    let unclear = match inner_bool(&found) {
        Some(true) => None,
        Some(false) => return Err(format!("it returned `false` inside `{outer}`")),
        None if name.starts_with(RESULT) && variant(&found) == variant(&Err::<(), ()>(())) => {
            return Err(format!("it returned `{outer}(Err(..))`"));
        }
        None if name.starts_with(OPTION) && variant(&found) == variant(&None::<()>) => Some(
            format!("`{outer}(None)`; to wait for `Some`, turn the `None` into an error"),
        ),
        None => hides_answer(name).then(|| {
            format!(
                "a nested value that `peer` cannot look into, `{outer}({name})`; flatten it, for \
                 example with `?`"
            )
        }),
    };
    Ok(Success { found, unclear })
}

/// Finds the `bool` in `value`. Within a `Result`, it can be found only if the type of the error is
/// known.
fn inner_bool<T>(value: &T) -> Option<bool> {
    downcast::bool(value)
        .or_else(|| downcast::ok_bool::<T, Error>(value))
        .or_else(|| downcast::ok_bool::<T, Failure>(value))
        .or_else(|| downcast::ok_bool::<T, io::Error>(value))
        .or_else(|| downcast::ok_bool::<T, String>(value))
        .or_else(|| downcast::ok_bool::<T, Box<dyn std::error::Error>>(value))
        .or_else(|| downcast::ok_bool::<T, Box<dyn std::error::Error + Send + Sync>>(value))
}

/// Whether the type with this name can hold `false`, `None` or an error inside its own `Ok` or
/// `Some`.
fn hides_answer(name: &str) -> bool {
    let inner = name
        .strip_prefix(RESULT)
        .or_else(|| name.strip_prefix(OPTION));
    inner.is_some_and(|it| {
        ["bool,", "bool>", RESULT, OPTION]
            .iter()
            .any(|start| it.starts_with(start))
            || hides_answer(it)
    })
}

/// Identifies the variant of an enum, in a way that does not depend on the enum's type parameters.
fn variant<T>(value: &T) -> u64 {
    let mut hasher = std::hash::DefaultHasher::new();
    mem::discriminant(value).hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq)]
    enum Is {
        Success,
        NotYet,
        Unclear,
    }

    fn is(look: impl Look) -> Is {
        answer(look).map_or(Is::NotYet, |answer| {
            if answer.unclear.is_some() {
                Is::Unclear
            } else {
                Is::Success
            }
        })
    }

    fn ok<T>(value: T) -> Result<T, String> {
        Ok(value)
    }

    #[test]
    fn a_negative_answer_in_a_wrapper_is_no_success() {
        let borrowed = String::from("leader");
        let refused = || Err::<&str, _>(std::fmt::Error);
        let negative = [
            is(false),
            is(ok(false)),
            is(Some(false)),
            is(ok(refused())),
            is(Some(refused())),
        ];
        assert_eq!(negative, [const { Is::NotYet }; 5]);
        assert_eq!(
            [
                is(ok(ok(false))),
                is(ok(io::Result::Ok(false))),
                is(ok(Some(false)))
            ],
            [const { Is::NotYet }; 3]
        );
        let positive = [
            is(ok(true)),
            is(ok(0_u8)),
            is(ok(ok(&*borrowed))),
            is(ok(Some(0))),
            is(ok(ok(true))),
            is(ok(())),
        ];
        assert_eq!(positive, [const { Is::Success }; 6]);
    }

    #[test]
    fn an_answer_that_may_be_negative_is_unclear() {
        let foreign = Ok::<_, std::fmt::Error>(false);
        let unclear = [
            is(ok(None::<u8>)),
            is(ok(None::<bool>)),
            is(ok(foreign)),
            is(ok(ok(ok(7)))),
            is(ok(ok(None::<u8>))),
        ];
        assert_eq!(unclear, [const { Is::Unclear }; 5]);
    }
}
