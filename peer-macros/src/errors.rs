//! Collects all mistakes in one use of a macro, so that the user sees them at once.

use std::fmt::Display;

use proc_macro2::TokenStream;
use quote::ToTokens;

/// The errors found in a macro's input. Converting the list to tokens emits one compile error for
/// each.
#[derive(Default)]
pub(crate) struct MacroErrors(Vec<syn::Error>);

impl MacroErrors {
    /// Adds an error that points to `tokens`. The message should tell the user what to write
    /// instead.
    pub(crate) fn add_at(&mut self, tokens: impl ToTokens, message: impl Display) {
        self.0.push(syn::Error::new_spanned(tokens, message));
    }

    /// Adds a mistake that the parser found.
    pub(crate) fn add(&mut self, error: syn::Error) {
        self.0.push(error);
    }

    /// Returns the value of `result`, or adds its error and returns `None`.
    pub(crate) fn ok_or_add<T>(&mut self, result: syn::Result<T>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(error) => {
                self.add(error);
                None
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[cfg(test)]
    pub(crate) fn messages(&self) -> Vec<String> {
        self.0.iter().map(ToString::to_string).collect()
    }
}

impl ToTokens for MacroErrors {
    fn to_tokens(&self, tokens: &mut TokenStream) {
        tokens.extend(self.0.iter().map(syn::Error::to_compile_error));
    }
}
