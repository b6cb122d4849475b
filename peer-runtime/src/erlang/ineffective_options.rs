//! Finds the options of an Erlang node that mean something else in OTP's `peer` module.
//!
//! They are warnings and not errors, because a test may want the meaning that they have here.

use std::ffi::{OsStr, OsString};

use super::prepare;
use crate::options::resolved::ResolvedOptions;
use crate::verdicts::pending_warning::WarningMessage;

/// Returns the warnings about the options of the peer `node`. Only an Erlang node has any.
pub(crate) fn option_warnings(node: &str, options: &ResolvedOptions) -> Vec<WarningMessage> {
    let Some(erlang) = &options.erlang else {
        return Vec::new();
    };
    let mut problems = Vec::new();

    let args = &options.given.args;
    let flags: Vec<&OsString> = args.iter().filter(|arg| looks_like_flag(arg)).collect();
    if !flags.is_empty() && !erlang.are_args_plain {
        problems.push(format!(
            "the option `args` of `{node}` has {flags:?}, which an Erlang node gets as plain \
             arguments and not as flags of `erl`; pass flags with `Erlang::new().flags(..)`, or \
             add `.args_are_plain()`"
        ));
    }

    if let Some(option) = option_for_node_name(options)
        && !prepare::joins_cluster(options)
    {
        problems.push(format!(
            "the option `{option}` does not name the Erlang node `{node}`, because that node is \
             not distributed; write `Erlang::new().distributed()`, or remove the option"
        ));
    }

    problems.into_iter().map(WarningMessage::Setup).collect()
}

/// Whether `arg` has the form of a flag of `erl`: one `-` or `+`, and then a letter. No flag has
/// the form of `--port`, `-5` or `-`.
fn looks_like_flag(arg: &OsStr) -> bool {
    matches!(arg.as_encoded_bytes(), [b'-' | b'+', next, ..] if next.is_ascii_alphabetic())
}

/// Returns an option that only a distributed node needs, if the user has set one.
fn option_for_node_name(options: &ResolvedOptions) -> Option<&'static str> {
    if options.given.host.is_some() {
        Some("host")
    } else if options.given.longnames == Some(true) {
        Some("longnames")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_has_one_sign_and_a_letter() {
        for flag in ["+S", "+S4:4", "+fnl", "-env", "-kernel", "-init_debug"] {
            assert!(looks_like_flag(flag.as_ref()), "{flag}");
        }
        for plain in ["", "-", "--", "--port", "-5", "+4930", "join", "a-b"] {
            assert!(!looks_like_flag(plain.as_ref()), "{plain}");
        }
    }
}
