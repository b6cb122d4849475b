//! The paths in generated code. Only this file contains the path of `peer::__private`, the hidden
//! module that generated code calls.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{quote, quote_spanned};
use syn::{LitStr, Path};

use crate::arguments::MacroArguments;
use crate::editor;
use crate::errors::MacroErrors;

/// An example of the `crate` argument. It gives the path of the `peer` crate in a package that does
/// not depend on that crate directly.
pub(crate) const CRATE_ARGUMENT: &str = "crate = \"mylib::peer\"";

/// Returns the alias under which generated code refers to `peer::__private`. The generated code
/// must also contain the `use` item from [`import_private`].
pub(crate) fn private_alias() -> TokenStream {
    private_alias_at(Span::call_site())
}

/// Returns the name of the private module of `peer`, with a span that makes compile errors point to
/// `span`.
pub(crate) fn private_alias_at(span: Span) -> TokenStream {
    quote_spanned!(span=> __peer)
}

/// Generates the `use` item for the private module of `peer`. `crate_path` is the path of the
/// `peer` crate.
pub(crate) fn import_private(crate_path: &TokenStream) -> TokenStream {
    let module = private_module_path(crate_path);
    let alias = private_alias();
    quote!(use #module as #alias;)
}

/// The full path of the private module, for code without [`import_private`].
pub(crate) fn private_module_path(crate_path: &TokenStream) -> TokenStream {
    quote!(#crate_path::__private)
}

/// Returns the path of the `peer` crate in the package being compiled. This is the `crate` argument
/// if one is given. Otherwise it is the name of the dependency, which the package may have renamed.
pub(crate) fn peer_crate_path(arguments: &MacroArguments, errors: &mut MacroErrors) -> TokenStream {
    crate_path_of("peer", arguments, errors)
}

/// Like [`peer_crate_path`], but returns the path of `package`. That is the crate through which the
/// user reached the macro: `peer` or `peer-node`.
pub(crate) fn crate_path_of(
    package: &str,
    arguments: &MacroArguments,
    errors: &mut MacroErrors,
) -> TokenStream {
    if let Some(argument) = arguments.get("crate") {
        match syn::parse2(argument.value.clone()).and_then(|path: LitStr| path.parse::<Path>()) {
            Ok(path) => return quote!(#path),
            Err(_) => errors.add_at(
                &argument.value,
                format!("write the path of `{package}`: `{CRATE_ARGUMENT}`"),
            ),
        }
    }

    let library = package.replace('-', "_");
    let command_line: Vec<String> = std::env::args().collect();
    let dependency = dependency_name(&command_line, &library);

    // Report a missing dependency only under rustc. Editors also expand macros, in processes that
    // have no `--extern` arguments.
    let is_under_rustc = command_line.iter().any(|argument| argument == "--extern");
    // A valid `crate` argument has returned above, and an invalid one already has its error.
    let has_invalid_argument = arguments.has("crate");
    if dependency.is_none() && is_under_rustc && !has_invalid_argument {
        let message = format!(
            "this package does not depend on `{package}`: add the dependency, or write its path, \
             as in `{CRATE_ARGUMENT}`"
        );
        errors.add(syn::Error::new(Span::call_site(), message));
    }

    let name = Ident::new(dependency.unwrap_or(&library), Span::call_site());
    quote!(::#name)
}

/// Splits the input into the leading `$crate` token, which the wrapper macro in `peer` adds, and
/// the user's input.
pub(crate) fn split_crate_path(input: TokenStream) -> (TokenStream, TokenStream) {
    let mut tokens = input.into_iter();
    let crate_path = tokens.by_ref().take(1).collect();
    let user_input = tokens.collect();
    (crate_path, user_input)
}

/// Finds the name under which the package being compiled imports `library`. The name is taken from
/// a rustc argument such as `--extern cluster=/target/debug/deps/libpeer-1f.rmeta`.
fn dependency_name<'a>(command_line: &'a [String], library: &str) -> Option<&'a str> {
    let file_prefix = format!("lib{library}-");
    for argument in command_line {
        let Some((name, path)) = argument.split_once('=') else {
            continue;
        };

        // The crate name may have a prefix of options, as in `priv:name`.
        let name = name.rsplit(':').next().unwrap_or(name);
        let file_name = path.rsplit('/').next().unwrap_or(path);
        if name == library || file_name.starts_with(&file_prefix) {
            return Some(name);
        }
    }
    None
}

/// Generates the `SourceLocation` of `span`. The generated `line!` and `column!` calls are given
/// that span, so they report its position.
pub(crate) fn source_location(span: Span) -> TokenStream {
    let span = editor::error_span(span);
    let private = private_alias_at(span);
    // All items from one call of a user's macro have the same `line!` and `column!`. Their
    // positions inside that macro's definition put them in order.
    let (line, column) = written_at(span);
    quote_spanned! {span=>
        #private::SourceLocation {
            file: ::core::file!(),
            line: ::core::line!(),
            column: ::core::column!(),
            written: (#line, #column),
        }
    }
}

/// Returns the line and column where the token is written. For a token that a macro generated, this
/// is inside the macro definition.
fn written_at(span: Span) -> (u32, u32) {
    if !proc_macro::is_available() {
        // The `proc_macro` API is not available in unit tests.
        return (0, 0);
    }

    let compiler_span: proc_macro::Span = span.unwrap();
    let line = u32::try_from(compiler_span.line()).unwrap_or(u32::MAX);
    let column = u32::try_from(compiler_span.column()).unwrap_or(u32::MAX);
    (line, column)
}

/// Generates `#[cfg(test)]` for items that only tests need. Generates nothing under
/// `--cfg trybuild`, because the cases in `tests/ui` need these items but are not compiled as
/// tests.
pub(crate) fn cfg_test() -> TokenStream {
    let is_ui_test = std::env::args().any(|argument| argument == "trybuild");
    if is_ui_test {
        TokenStream::new()
    } else {
        quote!(#[cfg(test)])
    }
}

/// Generates the entry `ty { fields }` in the link-time table `table`.
pub(crate) fn table_entry(table: &str, ty: &str, fields: &TokenStream) -> TokenStream {
    let private = private_alias();
    let table = Ident::new(table, Span::call_site());
    let ty = Ident::new(ty, Span::call_site());
    quote! {
        #[#private::linkme::distributed_slice(#private::#table)]
        #[linkme(crate = #private::linkme)]
        static ENTRY: #private::#ty = #private::#ty { #fields };
        #private::keep_table_entry!(ENTRY);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_dependency_is_found() {
        for (argument, name) in [
            ("peer=/target/debug/deps/libpeer-1f.rmeta", Some("peer")),
            (
                "cluster=/target/debug/deps/libpeer-1f.rmeta",
                Some("cluster"),
            ),
            (
                "priv:cluster=/target/debug/deps/libpeer-1f.rlib",
                Some("cluster"),
            ),
            ("peer=/elsewhere/peer.rlib", Some("peer")),
            (
                "peer_runtime=/target/debug/deps/libpeer_runtime-1f.rmeta",
                None,
            ),
            ("metadata=1f", None),
        ] {
            let rustc = ["rustc", "--extern", argument].map(str::to_owned);
            assert_eq!(dependency_name(&rustc, "peer"), name, "{argument}");
        }
    }

    #[test]
    fn each_package_finds_its_own_dependency() {
        let rustc = [
            "--extern",
            "node=/deps/libpeer_node-1f.rmeta",
            "--extern",
            "peer=/deps/libpeer-2e.rmeta",
        ]
        .map(str::to_owned);
        assert_eq!(
            [
                dependency_name(&rustc, "peer_node"),
                dependency_name(&rustc, "peer")
            ],
            [Some("node"), Some("peer")]
        );
    }
}
