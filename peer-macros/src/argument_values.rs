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
use crate::{path, start_option};

/// The maximum number of nodes in an argument. A larger number is assumed to be a typo.
/// `StartOptions` has no such limit.
const MAX_NODES: u32 = 1000;

/// Arguments that repeat a test or a group.
pub(crate) const REPEATS: [&str; 5] = [
    "repeat = 3",
    "repeat_until_any_fail = 100",
    "repeat_until_any_ok = 3",
    "repeat_until_all_fail = 100",
    "repeat_until_all_ok = 3",
];

/// Arguments that set a start option for all nodes of a test.
pub(crate) const START_OPTIONS: [&str; 13] = [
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
    "user = \"postgres\"",
];

/// Generates an initializer for each field that the arguments set. All other fields keep their
/// default.
pub(crate) fn entry_fields(arguments: &MacroArguments, errors: &mut MacroErrors) -> TokenStream {
    let repeats: Vec<&Ident> = arguments
        .0
        .iter()
        .map(|argument| &argument.name)
        .filter(|name| name.to_string().starts_with("repeat"))
        .collect();
    if let [first, rest @ ..] = &repeats[..] {
        rest.iter().for_each(|second| {
            errors.add_at(
                second,
                format!(
                    "`{first}` already sets how often the tests run: remove one of the two \
                     arguments"
                ),
            )
        });
    }
    let (options, others): (Vec<_>, Vec<_>) = arguments
        .0
        .iter()
        .partition(|argument| START_OPTIONS.contains(&argument.example));
    let mut fields: TokenStream = others
        .iter()
        .filter_map(|argument| entry_field(argument, arguments, errors))
        .collect();
    let (mut common, mut of_member) = (TokenStream::new(), TokenStream::new());
    // A node with a `peer_down` option would ignore the test's `crashes` setting, so pass `crashes`
    // to the node, too.
    let has_peer_down = options.iter().any(|option| option.name == "peer_down");
    for option in options.into_iter().chain(
        others
            .into_iter()
            .filter(|it| has_peer_down && it.name == "crashes"),
    ) {
        match parse2(if option.name == "own_tmp" {
            quote!(true)
        } else {
            option.value.clone()
        }) {
            Ok(Expr::Closure(closure)) => {
                of_member.extend(start_option::for_member(&option.name, &closure, errors))
            }
            Ok(value) => common.extend(start_option::method_call(&option.name, &value)),
            Err(error) => errors.add(error),
        }
    }
    if !common.is_empty() {
        fields.extend(quote!(options: |options| options #common,));
    }
    if !of_member.is_empty() {
        let configure = some(
            &quote!(|__options, __member| { #of_member ::core::result::Result::Ok(__options) }),
        );
        fields.extend(quote!(member_options: #configure,));
    }
    fields
}

fn entry_field(
    argument: &MacroArgument,
    all: &MacroArguments,
    errors: &mut MacroErrors,
) -> Option<TokenStream> {
    let private = path::private_alias();
    let key = &argument.name;
    let name = key.to_string();
    let value = match name.as_str() {
        "nodes" => number_in_range(argument, 1..=MAX_NODES, errors)?,
        "retries" => number_in_range(argument, 0..=100, errors)?,
        "weight" => some(&number_in_range(argument, 1..=MAX_NODES, errors)?),
        "worker_threads" => {
            let number = number_in_range(argument, 1..=u32::MAX, errors)?;
            some(&quote!(#number as usize))
        }
        "connection" => match one_of(argument, ["stdio", "tcp", "distribution"], errors)? {
            0 => quote!(#private::Connection::StandardIo),
            1 => quote!(#private::Connection::Tcp(0)),
            _ => quote!(#private::Connection::Distribution),
        },
        "flavor" => match one_of(argument, ["current_thread", "multi_thread"], errors)? {
            0 => quote!(#private::Flavor::CurrentThread),
            _ => quote!(#private::Flavor::MultiThread),
        },
        "leaks" => match one_of(argument, ["report", "fail"], errors)? {
            0 => quote!(#private::Leaks::Report),
            _ => quote!(#private::Leaks::Fail),
        },
        "crashes" => match one_of(argument, ["fail", "report", "ignore"], errors)? {
            0 => quote!(#private::Crashes::Fail),
            1 => quote!(#private::Crashes::Report),
            _ => quote!(#private::Crashes::Ignore),
        },
        "each" => {
            let (private, function) = (path::private_alias(), &argument.value);
            some(
                &quote!(|node, rank| ::std::boxed::Box::pin(async move { #private::outcome(#function(node, rank).await) })),
            )
        }
        "ports" => {
            let names = &argument.value;
            quote!(&#names)
        }
        "allow" => allowed_warnings(argument, errors)?,
        "timetrap" => timetrap_value(argument, errors)?,
        "versions" => return versions_fields(argument, all.get("nodes"), errors),
        "shuffle" => return shuffle_fields(argument, errors),
        "clocks" | "disks" | "exclusive" | "network" | "fillable" | "incremental_syncs"
        | "own_dirs" | "sequence" | "strict" => {
            quote!(true)
        }
        "everywhere" | "parallel" | "crate" => return None,
        _ => return repeat_field(&name, argument, errors),
    };
    Some(quote!(#key: #value,))
}

fn repeat_field(
    name: &str,
    argument: &MacroArgument,
    errors: &mut MacroErrors,
) -> Option<TokenStream> {
    let private = path::private_alias();
    let rounds = number_in_range(argument, 0..=u32::MAX, errors)?;
    let until = match name.strip_prefix("repeat_until_") {
        Some("any_fail") => "AnyFail",
        Some("any_ok") => "AnyOk",
        Some("all_fail") => "AllFail",
        Some(_) => "AllOk",
        None => {
            return Some(
                quote!(repeat: #private::Repeat { rounds: #rounds, ..#private::Repeat::ONCE },),
            );
        }
    };
    let until = Ident::new(until, Span::call_site());
    let until = some(&quote!(#private::Until::#until));
    Some(quote!(repeat: #private::Repeat { rounds: #rounds, until: #until },))
}

/// Generates the fields for `versions(..)`. Without a `nodes` argument, the test gets one node for
/// each version.
fn versions_fields(
    argument: &MacroArgument,
    nodes: Option<&MacroArgument>,
    errors: &mut MacroErrors,
) -> Option<TokenStream> {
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
    if matches!(literal(nodes), Some(Lit::Int(given)) if given.base10_parse().is_ok_and(|given: u32| given < count))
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
const WARNINGS: [&str; 16] = [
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
];

/// Generates the value for `allow = ["panic", "exit"]` or `allow = "panic"`.
fn allowed_warnings(argument: &MacroArgument, errors: &mut MacroErrors) -> Option<TokenStream> {
    let list = match argument
        .value
        .clone()
        .into_iter()
        .collect::<Vec<_>>()
        .as_slice()
    {
        [TokenTree::Group(list)] if list.delimiter() == Delimiter::Bracket => list.stream(),
        _ => argument.value.clone(),
    };
    let Ok(names) = Punctuated::<LitStr, Token![,]>::parse_terminated.parse2(list) else {
        errors.add_at(argument, format!("write `{}`", argument.example));
        return None;
    };
    let (private, mut kinds) = (path::private_alias(), Vec::new());
    for name in names {
        match WARNINGS
            .iter()
            .find(|known| known.to_lowercase() == name.value())
        {
            Some(kind) => kinds.push(Ident::new(kind, Span::call_site())),
            None => {
                let all = WARNINGS
                    .map(|known| format!("\"{}\"", known.to_lowercase()))
                    .join(", ");
                errors.add_at(
                    &name,
                    format!("unknown kind of warning: the kinds are {all}"),
                );
            }
        }
    }
    Some(quote!(&[#(#private::Warning::#kinds),*]))
}

fn shuffle_fields(argument: &MacroArgument, errors: &mut MacroErrors) -> Option<TokenStream> {
    if argument.value.is_empty() {
        return Some(quote!(shuffle: true,));
    }
    let seed: Option<u64> = match literal(argument) {
        Some(Lit::Int(seed)) if seed.suffix().is_empty() => seed.base10_parse().ok(),
        _ => None,
    };
    if seed.is_none() {
        errors.add_at(
            &argument.value,
            "a seed is a whole number: write `shuffle = 42`",
        );
    }
    let seed = some(&quote!(#seed));
    Some(quote!(shuffle: true, seed: #seed,))
}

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

/// Reads a number in the range `allowed`.
fn number_in_range(
    argument: &MacroArgument,
    allowed: RangeInclusive<u32>,
    errors: &mut MacroErrors,
) -> Option<TokenStream> {
    let number = match literal(argument) {
        Some(Lit::Int(number)) if number.suffix().is_empty() => number.base10_parse().ok(),
        _ => None,
    };
    let number = number.filter(|number| allowed.contains(number));
    if number.is_none() {
        let MacroArgument { name, example, .. } = argument;
        let bounds = match (allowed.start(), allowed.end()) {
            (least, &u32::MAX) => format!("of at least {least}"),
            (least, most) => format!("from {least} to {most}"),
        };
        errors.add_at(
            &argument.value,
            format!("`{name}` takes a number {bounds}: write `{example}`"),
        );
    }
    number.map(|number| quote!(#number))
}

/// Returns the index of the argument's string value in `allowed`, or reports an error if the value
/// is not listed.
fn one_of<const N: usize>(
    argument: &MacroArgument,
    allowed: [&str; N],
    errors: &mut MacroErrors,
) -> Option<usize> {
    let text = string_value(argument);
    let found = allowed
        .iter()
        .position(|allowed| text.as_deref() == Some(allowed));
    if found.is_none() {
        let all = allowed.map(|allowed| format!("`{} = \"{allowed}\"`", argument.name));
        errors.add_at(&argument.value, format!("write {}", all.join(" or ")));
    }
    found
}

fn timetrap_value(argument: &MacroArgument, errors: &mut MacroErrors) -> Option<TokenStream> {
    match string_value(argument).as_deref().and_then(duration) {
        Some(Duration::MAX) => Some(some(&quote!(::core::time::Duration::MAX))),
        Some(duration) => {
            let milliseconds = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
            Some(some(
                &quote!(::core::time::Duration::from_millis(#milliseconds)),
            ))
        }
        None => {
            errors.add_at(
                &argument.value,
                "write a time such as \"30s\", \"500ms\", \"2m\" or \"1h\", or \"off\" for no \
                 limit",
            );
            None
        }
    }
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
