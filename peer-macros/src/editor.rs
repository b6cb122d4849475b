//! What the macros do differently in rust-analyzer, for its renames, completions and hovers.
//!
//! The editor knows a token of the user by all generated tokens that have its span. To complete a
//! word, it expands the macro a second time with a longer word, and expects that word at the same
//! offset in both expansions. So no text before a word that can be completed may depend on it.
//!
//! The generated code has the same meaning as under the compiler, which gets none of the additions.

mod documentation;

use std::sync::LazyLock;

use proc_macro2::{Ident, Span, TokenStream, TokenTree};
use quote::{ToTokens as _, format_ident, quote};

use crate::arguments::split_at_commas;
use crate::errors::MacroErrors;

/// Whether rust-analyzer or its server for macros runs this code, and not the compiler.
///
/// Generated code cannot ask `cfg(rust_analyzer)` instead, because the compiler would warn about
/// that unknown name in the user's crate.
pub(crate) fn is_active() -> bool {
    static IS_ACTIVE: LazyLock<bool> = LazyLock::new(|| {
        let executable = std::env::current_exe().unwrap_or_default();
        let name = executable.file_name().unwrap_or_default();
        name.to_string_lossy().starts_with("rust-analyzer")
    });
    *IS_ACTIVE
}

/// Returns the span for generated code whose compile errors should point to the user's code at
/// `span`.
///
/// The editor gets the span of the macro call instead. Otherwise it would take the generated names
/// for the user's token, rename them with it, and show them in its hover.
pub(crate) fn error_span(span: Span) -> Span {
    if is_active() { Span::call_site() } else { span }
}

/// In the editor, puts code before `expansion` by which the `arguments` complete and have a hover.
/// `page` is the documentation of the macro, with its table of arguments.
pub(crate) fn with_argument_hints(
    page: &str,
    arguments: TokenStream,
    expansion: TokenStream,
) -> TokenStream {
    if !is_active() {
        return expansion;
    }

    let hints = argument_hints(page, arguments);
    quote!(#hints #expansion)
}

/// Generates a struct with a documented field for each argument of the macro, and a value of that
/// struct in which the user's arguments are the names of the fields.
fn argument_hints(page: &str, arguments: TokenStream) -> TokenStream {
    let written = written_names(arguments);
    let documented = documentation::arguments_in(page);

    let mut fields = Vec::new();
    let mut declared = Vec::new();
    for argument in documented {
        let name = without_keyword(&Ident::new(argument.name, Span::call_site()));
        // No field can be called `crate`, and the editor must not offer `crate_`.
        if name == argument.name || written.contains(&name) {
            let text = argument.text;
            fields.push(quote!(#[doc = #text] #name: ()));
            declared.push(name);
        }
    }
    // The macro reports an unknown argument itself, so the editor must find no fault with it.
    for name in written.iter().filter(|name| !declared.contains(name)) {
        let mut name = name.clone();
        name.set_span(Span::call_site());
        fields.push(quote!(#name: ()));
    }

    // Before the first letter of an argument, the value is shorter than in the second expansion. The
    // editor then looks for a value that covers the longer range, and finds the outer one.
    let value = quote!(__Arguments { #(#written: (),)* ..others });
    quote! {
        const _: () = {
            let _ = |others: __Arguments| __Arguments { ..(#value, "room for one field").0 };
            struct __Arguments { #(#fields,)* }
        };
    }
}

/// Returns the first word of each argument, without duplicates.
fn written_names(arguments: TokenStream) -> Vec<Ident> {
    // The macro has already reported these errors.
    let pieces = split_at_commas(arguments, &mut MacroErrors::default());

    let mut names = Vec::new();
    for piece in pieces {
        if let Some(TokenTree::Ident(word)) = piece.into_iter().next() {
            let name = without_keyword(&word);
            if !names.contains(&name) {
                names.push(name);
            }
        }
    }
    names
}

/// Appends `_` to a keyword, such as the `in` of a half-typed `input`, so that it can name a field or
/// a method. The span stays.
pub(crate) fn without_keyword(word: &Ident) -> Ident {
    syn::parse2(word.to_token_stream()).unwrap_or_else(|_| format_ident!("{}_", word))
}
