//! Converts attribute arguments to the fields of a test's or group's entry in its link-time table.
//! An argument has the same meaning in every attribute.

use std::ops::RangeInclusive;
use std::time::Duration;

use proc_macro2::{Delimiter, Ident, Span, TokenStream, TokenTree};
use quote::quote;
use syn::parse::Parser as _;
use syn::punctuated::Punctuated;
use syn::{Expr, Lit, LitStr, Token, parse2};

use crate::arguments::{MacroArgument, MacroArguments};
use crate::errors::MacroErrors;
use crate::{each, editor, path, start_option};

/// The maximum number of nodes in an argument. A larger number is assumed to be a typo.
/// `StartOptions` has no such limit.
const MAX_NODES: u32 = 1000;
const MAX_RETRIES: u32 = 100;

/// Arguments that repeat a test or a group.
pub(crate) const REPEATS: [&str; 5] = [
    "repeat = 3",
    "repeat_until_any_fail = 100",
    "repeat_until_any_ok = 3",
    "repeat_until_all_fail = 100",
    "repeat_until_all_ok = 3",
];

/// Arguments that set a start option for all nodes of a test.
pub(crate) const START_OPTIONS: [&str; 14] = [
    "exec = env!(\"CARGO_BIN_EXE_mydb\")",
    "program = \"redis-server\"",
    "ready = Ready::Line(\"listening\")",
    "files = [\"mydb.toml\"]",
    "input = Input::Fed",
    "args = [\"--shard\", 3]",
    "on = Host::ssh(\"db1\")",
    "env = [(\"RUST_LOG\", \"debug\")]",
    "peer_down = \"crash\"",
    "shutdown = Shutdown::Close",
    "wait_boot = WaitBoot::For(Duration::from_secs(60))",
    "own_tmp",
    "keep_children",
    "user = \"postgres\"",
];

/// Generates an initializer for each field that the arguments set. All other fields keep their
/// default.
pub(crate) fn entry_fields(arguments: &MacroArguments, errors: &mut MacroErrors) -> TokenStream {
    check_single_repeat(arguments, errors);

    let mut fields = TokenStream::new();
    let mut start_options = Vec::new();
    for argument in arguments.iter() {
        // The parser has stored with each argument the example that has its name.
        if START_OPTIONS.contains(&argument.example) {
            start_options.push(argument);
        } else if let Some(field) = entry_field(argument, arguments, errors) {
            fields.extend(field);
        }
    }

    // A node with a `peer_down` option would ignore the test's `crashes` setting, so pass `crashes`
    // to the node, too.
    if arguments.has("peer_down")
        && let Some(crashes) = arguments.get("crashes")
    {
        start_options.push(crashes);
    }
    fields.extend(start_option_fields(&start_options, errors));
    fields
}

/// Reports each of the [`REPEATS`] after the first one.
fn check_single_repeat(arguments: &MacroArguments, errors: &mut MacroErrors) {
    let mut repeats = arguments
        .iter()
        .map(|argument| &argument.name)
        .filter(|name| name.to_string().starts_with("repeat"));
    let Some(first) = repeats.next() else {
        return;
    };

    for other in repeats {
        errors.add_at(
            other,
            format!(
                "`{first}` already sets how often the tests run: remove one of the two arguments"
            ),
        );
    }
}

/// Generates the field `options` for the values that are the same in all nodes, and
/// `member_options` for the closures that compute a value for each node.
fn start_option_fields(options: &[&MacroArgument], errors: &mut MacroErrors) -> TokenStream {
    let mut common_calls = TokenStream::new();
    let mut member_statements = TokenStream::new();
    for option in options {
        // These are flags in the attribute, but their methods take a `bool`.
        let value = if option.name == "own_tmp" || option.name == "keep_children" {
            quote!(true)
        } else {
            option.value.clone()
        };
        match parse2(value) {
            Ok(Expr::Closure(closure)) => {
                member_statements.extend(start_option::for_member(&option.name, &closure, errors));
            }
            Ok(value) => common_calls.extend(start_option::method_call(&option.name, &value)),
            Err(error) => errors.add(error),
        }
    }

    let mut fields = TokenStream::new();
    if !common_calls.is_empty() {
        fields.extend(quote!(options: |options| options #common_calls,));
    }
    if !member_statements.is_empty() {
        let configure = some(&quote! {
            |__options, __member| { #member_statements ::core::result::Result::Ok(__options) }
        });
        fields.extend(quote!(member_options: #configure,));
    }
    fields
}

/// Generates the fields that one argument sets. Returns `None` if it sets none, or is invalid.
fn entry_field(
    argument: &MacroArgument,
    arguments: &MacroArguments,
    errors: &mut MacroErrors,
) -> Option<TokenStream> {
    let private = path::private_alias();
    let name = argument.name.to_string();

    let value = match name.as_str() {
        "nodes" => number_in_range(argument, 1..=MAX_NODES, errors)?,
        "retries" => number_in_range(argument, 0..=MAX_RETRIES, errors)?,
        "weight" => some(&number_in_range(argument, 1..=MAX_NODES, errors)?),
        "worker_threads" => {
            let number = number_in_range(argument, 1..=u32::MAX, errors)?;
            some(&quote!(#number as usize))
        }
        "connection" => {
            let choices = [
                ("stdio", quote!(#private::Connection::StandardIo)),
                ("tcp", quote!(#private::Connection::Tcp(0))),
                ("distribution", quote!(#private::Connection::Distribution)),
            ];
            one_of(argument, &choices, errors)?
        }
        "flavor" => {
            let choices = [
                ("current_thread", quote!(#private::Flavor::CurrentThread)),
                ("multi_thread", quote!(#private::Flavor::MultiThread)),
            ];
            one_of(argument, &choices, errors)?
        }
        "leaks" => {
            let choices = [
                ("report", quote!(#private::Leaks::Report)),
                ("fail", quote!(#private::Leaks::Fail)),
            ];
            one_of(argument, &choices, errors)?
        }
        "crashes" => {
            let choices = [
                ("fail", quote!(#private::Crashes::Fail)),
                ("report", quote!(#private::Crashes::Report)),
                ("ignore", quote!(#private::Crashes::Ignore)),
            ];
            one_of(argument, &choices, errors)?
        }
        "each" => some(&each::function(&argument.value, errors)?),
        "ports" => {
            let names = &argument.value;
            quote!(&#names)
        }
        "allow" => allowed_warnings(argument, errors)?,
        "timetrap" => timetrap_value(argument, errors)?,
        "versions" => return versions_fields(argument, arguments.get("nodes"), errors),
        "shuffle" => return shuffle_fields(argument, errors),
        "clocks" | "disks" | "exclusive" | "network" | "fillable" | "incremental_syncs"
        | "own_dirs" | "sequence" | "strict" => {
            quote!(true)
        }
        // These have no field. The attribute's own code reads them.
        "everywhere" | "parallel" | "crate" => return None,
        // Only the `REPEATS` remain, because the parser has rejected unknown names.
        _ => return repeat_field(&name, argument, errors),
    };

    let field = Ident::new(&name, editor::error_span(argument.name.span()));
    Some(quote!(#field: #value,))
}

/// Generates the field `repeat` for the argument `name`, which is one of the [`REPEATS`].
fn repeat_field(
    name: &str,
    argument: &MacroArgument,
    errors: &mut MacroErrors,
) -> Option<TokenStream> {
    let private = path::private_alias();
    let rounds = number_in_range(argument, 0..=u32::MAX, errors)?;
    let Some(condition) = name.strip_prefix("repeat_until_") else {
        let repeat = quote!(#private::Repeat { rounds: #rounds, ..#private::Repeat::ONCE });
        return Some(quote!(repeat: #repeat,));
    };

    let variant = match condition {
        "any_fail" => quote!(AnyFail),
        "any_ok" => quote!(AnyOk),
        "all_fail" => quote!(AllFail),
        // Only `all_ok` remains.
        _ => quote!(AllOk),
    };
    let until = some(&quote!(#private::Until::#variant));
    Some(quote!(repeat: #private::Repeat { rounds: #rounds, until: #until },))
}

/// Generates the fields for `versions(..)`. Without a `nodes` argument, the test gets one node for
/// each version.
fn versions_fields(
    argument: &MacroArgument,
    nodes: Option<&MacroArgument>,
    errors: &mut MacroErrors,
) -> Option<TokenStream> {
    // A malformed list counts as empty, and so gets the same error.
    let list = Punctuated::<LitStr, Token![,]>::parse_terminated
        .parse2(argument.value.clone())
        .unwrap_or_default();
    let count = u32::try_from(list.len()).ok()?;
    if count == 0 {
        errors.add_at(argument, format!("write `{}`", argument.example));
    }

    let Some(nodes) = nodes else {
        return Some(quote!(versions: &[#list], nodes: #count,));
    };
    if let Some(Lit::Int(number)) = literal(nodes)
        && let Ok(node_count) = number.base10_parse::<u32>()
        && node_count < count
    {
        errors.add_at(
            nodes,
            format!(
                "{count} versions need at least {count} nodes: raise `nodes`, or remove the \
                 argument `nodes`"
            ),
        );
    }
    Some(quote!(versions: &[#list],))
}

/// The variants of `peer::Warning`.
const WARNINGS: [&str; 20] = [
    "Exit",
    "Stop",
    "Crash",
    "Panic",
    "Child",
    "Sanitizer",
    "Leak",
    "Inspection",
    "Answer",
    "History",
    "Fault",
    "Exploration",
    "Files",
    "Outdated",
    "Clock",
    "Lost",
    "Setup",
    "Call",
    "Object",
    "Orphan",
];

/// Generates the value for `allow = ["panic", "exit"]` or `allow = "panic"`.
fn allowed_warnings(argument: &MacroArgument, errors: &mut MacroErrors) -> Option<TokenStream> {
    let tokens: Vec<TokenTree> = argument.value.clone().into_iter().collect();
    let list = match &tokens[..] {
        [TokenTree::Group(list)] if list.delimiter() == Delimiter::Bracket => list.stream(),
        _ => argument.value.clone(),
    };
    let Ok(names) = Punctuated::<LitStr, Token![,]>::parse_terminated.parse2(list) else {
        errors.add_at(argument, format!("write `{}`", argument.example));
        return None;
    };

    let mut variants = Vec::new();
    for name in names {
        let variant = WARNINGS
            .iter()
            .find(|known| known.to_lowercase() == name.value());
        match variant {
            Some(variant) => variants.push(Ident::new(variant, Span::call_site())),
            None => errors.add_at(&name, unknown_warning_message()),
        }
    }

    let private = path::private_alias();
    Some(quote!(&[#(#private::Warning::#variants),*]))
}

fn unknown_warning_message() -> String {
    let kinds = WARNINGS
        .map(|known| format!("\"{}\"", known.to_lowercase()))
        .join(", ");
    format!("unknown kind of warning: the kinds are {kinds}")
}

/// Generates the fields for `shuffle`, or for `shuffle = 42` with its seed.
fn shuffle_fields(argument: &MacroArgument, errors: &mut MacroErrors) -> Option<TokenStream> {
    if argument.value.is_empty() {
        return Some(quote!(shuffle: true,));
    }

    let seed = integer_value(argument);
    if seed.is_none() {
        errors.add_at(
            &argument.value,
            "a seed is a whole number: write `shuffle = 42`",
        );
    }

    // For an invalid seed, this is an empty `Some()`, but the macro then emits no entry.
    let seed_value = some(&quote!(#seed));
    Some(quote!(shuffle: true, seed: #seed_value,))
}

/// Generates `Some(value)`.
fn some(value: &TokenStream) -> TokenStream {
    quote!(::core::option::Option::Some(#value))
}

fn literal(argument: &MacroArgument) -> Option<Lit> {
    syn::parse2(argument.value.clone()).ok()
}

fn string_value(argument: &MacroArgument) -> Option<String> {
    match literal(argument) {
        Some(Lit::Str(text)) => Some(text.value()),
        _ => None,
    }
}

/// Returns the argument's value, if that is an integer literal without a type suffix.
fn integer_value(argument: &MacroArgument) -> Option<u64> {
    match literal(argument) {
        Some(Lit::Int(number)) if number.suffix().is_empty() => number.base10_parse().ok(),
        _ => None,
    }
}

/// Generates the argument's value as a `u32`, or reports an error if it is no number in `allowed`.
fn number_in_range(
    argument: &MacroArgument,
    allowed: RangeInclusive<u32>,
    errors: &mut MacroErrors,
) -> Option<TokenStream> {
    if let Some(number) = integer_value(argument)
        && let Ok(number) = u32::try_from(number)
        && allowed.contains(&number)
    {
        return Some(quote!(#number));
    }

    let MacroArgument { name, example, .. } = argument;
    let bounds = match allowed.into_inner() {
        (least, u32::MAX) => format!("of at least {least}"),
        (least, most) => format!("from {least} to {most}"),
    };
    errors.add_at(
        &argument.value,
        format!("`{name}` takes a number {bounds}: write `{example}`"),
    );
    None
}

/// Returns the code that `choices` lists for the argument's string value, or reports an error if
/// the value is not listed.
fn one_of(
    argument: &MacroArgument,
    choices: &[(&str, TokenStream)],
    errors: &mut MacroErrors,
) -> Option<TokenStream> {
    let value = string_value(argument);
    for (choice, code) in choices {
        if value.as_deref() == Some(choice) {
            return Some(code.clone());
        }
    }

    let examples: Vec<_> = choices
        .iter()
        .map(|(choice, _)| format!("`{} = \"{choice}\"`", argument.name))
        .collect();
    errors.add_at(&argument.value, format!("write {}", examples.join(" or ")));
    None
}

/// Generates `Some(duration)` for `timetrap = "30s"`, or reports an invalid time.
fn timetrap_value(argument: &MacroArgument, errors: &mut MacroErrors) -> Option<TokenStream> {
    let Some(limit) = string_value(argument).as_deref().and_then(duration) else {
        errors.add_at(
            &argument.value,
            "write a time such as \"30s\", \"500ms\", \"2m\" or \"1h\", or \"off\" for no limit",
        );
        return None;
    };

    let expression = if limit == Duration::MAX {
        quote!(::core::time::Duration::MAX)
    } else {
        let milliseconds = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
        quote!(::core::time::Duration::from_millis(#milliseconds))
    };
    Some(some(&expression))
}

/// Parses a time limit. A plain number is in seconds, and `"off"` is `Duration::MAX`. Environment
/// variables accept the same values.
fn duration(text: &str) -> Option<Duration> {
    // Convert to lower case, because `humantime` reads an upper-case `M` as months.
    let text = text.trim().to_lowercase();
    if ["0", "false", "no", "off"].contains(&&*text) {
        return Some(Duration::MAX);
    }

    let duration = match text.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        // Humantime panics if the sum of the terms overflows.
        Err(_) => std::panic::catch_unwind(|| humantime::parse_duration(&text).ok())
            .ok()
            .flatten(),
    };
    // The generated code has whole milliseconds, so a shorter limit would become zero.
    duration.filter(|duration| duration.as_millis() > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_type_them() {
        for (text, time) in [
            ("30s", Some(Duration::from_secs(30))),
            ("500ms", Some(Duration::from_millis(500))),
            ("2m", Some(Duration::from_secs(120))),
            ("1h", Some(Duration::from_secs(3600))),
            ("off", Some(Duration::MAX)),
            ("0s", None),
            ("1.5", Some(Duration::from_millis(1500))),
            ("", None),
            ("s", None),
            ("-3s", None),
            ("1.5s", Some(Duration::from_millis(1500))),
            ("90 s", Some(Duration::from_secs(90))),
            ("1M30S", Some(Duration::from_secs(90))),
            ("2min", Some(Duration::from_secs(120))),
            (" No", Some(Duration::MAX)),
            ("soon", None),
            ("99999999999999999h", None),
        ] {
            assert_eq!(duration(text), time, "{text:?}");
        }
    }
}
