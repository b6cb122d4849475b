//! The macros of the `peer` crate. Read their public documentation in `peer`, which re-exports
//! them.
//!
//! On valid input, an attribute emits the item, its entries in link-time tables, and a call into
//! `peer::__private`. On invalid input, it emits the unchanged item and all errors, each pointing
//! to the offending token. The generated code contains types and constants that make the compiler
//! do the remaining checks.

mod argument_values;
mod arguments;
mod attributes;
mod ct_peer;
mod each;
mod editor;
mod errors;
mod function;
mod hook;
mod path;
mod peer_group;
mod peer_test;
mod remote;
mod shared;
mod start_option;

use proc_macro::TokenStream;

use crate::hook::Moment;

#[doc = include_str!("docs/remote.md")]
#[proc_macro_attribute]
pub fn remote(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let expansion = remote::expand("peer", arguments.clone().into(), item.into());
    let page = include_str!("docs/remote.md");
    editor::with_argument_hints(page, arguments.into(), expansion).into()
}

#[doc = include_str!("docs/node_remote.md")]
#[proc_macro_attribute]
pub fn node_remote(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let expansion = remote::expand("peer-node", arguments.clone().into(), item.into());
    let page = include_str!("docs/node_remote.md");
    editor::with_argument_hints(page, arguments.into(), expansion).into()
}

#[doc = include_str!("docs/peer_test.md")]
#[proc_macro_attribute]
pub fn peer_test(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let expansion = peer_test::expand(arguments.clone().into(), item.into());
    let page = include_str!("docs/peer_test.md");
    editor::with_argument_hints(page, arguments.into(), expansion).into()
}

#[doc = include_str!("docs/peer_group.md")]
#[proc_macro_attribute]
pub fn peer_group(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let expansion = peer_group::expand(arguments.clone().into(), item.into());
    let page = include_str!("docs/peer_group.md");
    editor::with_argument_hints(page, arguments.into(), expansion).into()
}

#[doc = include_str!("docs/shared.md")]
#[proc_macro_attribute]
pub fn shared(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let expansion = shared::expand(arguments.clone().into(), item.into());
    let page = include_str!("docs/shared.md");
    editor::with_argument_hints(page, arguments.into(), expansion).into()
}

#[doc = include_str!("docs/init_per_group.md")]
#[proc_macro_attribute]
pub fn init_per_group(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let expansion = hook::expand(Moment::InitPerGroup, arguments.clone().into(), item.into());
    let page = include_str!("docs/init_per_group.md");
    editor::with_argument_hints(page, arguments.into(), expansion).into()
}

#[doc = include_str!("docs/end_per_group.md")]
#[proc_macro_attribute]
pub fn end_per_group(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let expansion = hook::expand(Moment::EndPerGroup, arguments.clone().into(), item.into());
    let page = include_str!("docs/end_per_group.md");
    editor::with_argument_hints(page, arguments.into(), expansion).into()
}

#[doc = include_str!("docs/init_per_testcase.md")]
#[proc_macro_attribute]
pub fn init_per_testcase(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let expansion = hook::expand(
        Moment::InitPerTestcase,
        arguments.clone().into(),
        item.into(),
    );
    let page = include_str!("docs/init_per_testcase.md");
    editor::with_argument_hints(page, arguments.into(), expansion).into()
}

#[doc = include_str!("docs/end_per_testcase.md")]
#[proc_macro_attribute]
pub fn end_per_testcase(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let expansion = hook::expand(
        Moment::EndPerTestcase,
        arguments.clone().into(),
        item.into(),
    );
    let page = include_str!("docs/end_per_testcase.md");
    editor::with_argument_hints(page, arguments.into(), expansion).into()
}

#[doc = include_str!("docs/init_per_suite.md")]
#[proc_macro_attribute]
pub fn init_per_suite(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let expansion = hook::expand(Moment::InitPerSuite, arguments.clone().into(), item.into());
    let page = include_str!("docs/init_per_suite.md");
    editor::with_argument_hints(page, arguments.into(), expansion).into()
}

#[doc = include_str!("docs/end_per_suite.md")]
#[proc_macro_attribute]
pub fn end_per_suite(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let expansion = hook::expand(Moment::EndPerSuite, arguments.clone().into(), item.into());
    let page = include_str!("docs/end_per_suite.md");
    editor::with_argument_hints(page, arguments.into(), expansion).into()
}

/// Expands `peer::ct_peer!`. That wrapper macro passes `$crate` before the user's input.
#[doc(hidden)]
#[proc_macro]
pub fn __ct_peer(input: TokenStream) -> TokenStream {
    ct_peer::expand(input.into()).into()
}

/// Expands `peer::ct_peer_name!`. That wrapper macro passes `$crate` before the user's input.
#[doc(hidden)]
#[proc_macro]
pub fn __ct_peer_name(input: TokenStream) -> TokenStream {
    ct_peer::expand_name(input.into()).into()
}

/// Expands the arguments of `peer::main!`. That macro passes `$crate` before the user's arguments.
#[doc(hidden)]
#[proc_macro]
pub fn __suite(arguments: TokenStream) -> TokenStream {
    let expansion = peer_group::expand_suite(arguments.clone().into());
    let (_, arguments) = path::split_crate_path(arguments.into());
    let page = include_str!("docs/main_arguments.md");
    editor::with_argument_hints(page, arguments, expansion).into()
}

/// Replaces `#[remote]` on a target without nodes, where no test calls the function. It only silences the
/// dead-code warning.
#[doc(hidden)]
#[proc_macro_attribute]
pub fn __inert_remote(_: TokenStream, item: TokenStream) -> TokenStream {
    let item = proc_macro2::TokenStream::from(item);
    quote::quote!(#[allow(dead_code)] #item).into()
}
