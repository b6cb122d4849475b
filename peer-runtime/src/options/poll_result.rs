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

#[derive(Clone, Copy)]
struct NegativeList {
    /// The type name of the result of `call_all`.
    result_type: &'static str,
    /// The type names of the list in that result, and of the list of `try_call_all`.
    list_types: [&'static str; 2],
    is_all_negative: bool,
}

impl NegativeList {
    /// Whether an attempt that returns the type `name` may have passed on the list without a look.
    ///
    /// An attempt that checks the list, for example for a single leader, needs its own way to say
    /// "not yet". So it cannot return the result of `call_all` itself.
    fn may_be_unchecked(self, name: &str) -> bool {
        is_or_wraps(name, self.result_type)
            || self.is_all_negative && self.list_types.iter().any(|list| is_or_wraps(name, list))
    }
}

pub(crate) fn is_in_attempt() -> bool {
    NEGATIVE_LIST.try_with(|_| ()).is_ok()
}

/// Tells the current attempt, if there is one, how many of the nodes' answers of type `R` are
/// negative. A list from anywhere else is only data.
pub(crate) fn record_negative_answers<R>(negative: usize, all: usize) {
    let list = NegativeList {
        result_type: type_name::<Result<Vec<R>, Error>>(),
        list_types: [type_name::<Vec<R>>(), type_name::<Vec<Result<R, Error>>>()],
        is_all_negative: negative == all,
    };
    // This fails outside an attempt.
    let _ = NEGATIVE_LIST.try_with(|last| {
        if negative > 0 {
            last.set(Some(list));
        } else if last
            .get()
            .is_some_and(|last| last.result_type == list.result_type)
        {
            last.set(None);
        }
    });
}

/// Runs one attempt. The error describes a result that means "not yet".
pub(crate) async fn run_attempt<L: Look>(
    look: impl Future<Output = L>,
) -> Result<PollSuccess<L::Found>, String> {
    let judged = async {
        let mut success = classify_result(look.await)?;
        if NEGATIVE_LIST
            .with(Cell::get)
            .is_some_and(|list| list.may_be_unchecked(type_name::<L>()))
        {
            success.ambiguity = Some(NEGATIVE_ANSWERS.to_owned());
        }
        Ok(success)
    };
    NEGATIVE_LIST.scope(Cell::new(None), judged).await
}

/// Whether the type `name` is `inner`, possibly inside `Ok` or `Some`.
fn is_or_wraps(name: &str, inner: &str) -> bool {
    let wrapped = name
        .strip_prefix(RESULT_TYPE_PREFIX)
        .or_else(|| name.strip_prefix(OPTION_TYPE_PREFIX));
    name.starts_with(inner) || wrapped.is_some_and(|wrapped| is_or_wraps(wrapped, inner))
}

fn classify_result<L: Look>(look: L) -> Result<PollSuccess<L::Found>, String> {
    let (found, name) = (look.found()?, type_name::<L::Found>());
    let outer = if type_name::<L>().starts_with(OPTION_TYPE_PREFIX) {
        "Some"
    } else {
        "Ok"
    };
    let unclear = match inner_bool(&found) {
        Some(true) => None,
        Some(false) => return Err(format!("it returned `false` inside `{outer}`")),
        None if name.starts_with(RESULT_TYPE_PREFIX)
            && discriminant_hash(&found) == discriminant_hash(&Err::<(), ()>(())) =>
        {
            return Err(format!("it returned `{outer}(Err(..))`"));
        }
        None if name.starts_with(OPTION_TYPE_PREFIX)
            && discriminant_hash(&found) == discriminant_hash(&None::<()>) =>
        {
            Some(format!(
                "`{outer}(None)`; to wait for `Some`, turn the `None` into an error"
            ))
        }
        None => may_hide_negative_answer(name).then(|| {
            format!(
                "a nested value that `peer` cannot look into, `{outer}({name})`; flatten it, for \
                 example with `?`"
            )
        }),
    };
    Ok(PollSuccess {
        found,
        ambiguity: unclear,
    })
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
    let inner = name
        .strip_prefix(RESULT_TYPE_PREFIX)
        .or_else(|| name.strip_prefix(OPTION_TYPE_PREFIX));
    inner.is_some_and(|it| {
        ["bool,", "bool>", RESULT_TYPE_PREFIX, OPTION_TYPE_PREFIX]
            .iter()
            .any(|start| it.starts_with(start))
            || may_hide_negative_answer(it)
    })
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
        classify_result(look).map_or(Classification::NotYet, |answer| {
            if answer.ambiguity.is_some() {
                Classification::Unclear
            } else {
                Classification::Success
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
