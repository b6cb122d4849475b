//! The other attributes of a test, such as `#[ignore]`.

use proc_macro2::TokenStream;
use quote::quote;
use syn::punctuated::Punctuated;
use syn::{Attribute, Expr, ExprLit, Lit, LitStr, Meta, MetaNameValue, Token};

use crate::errors::MacroErrors;
use crate::path;

/// The attributes of a test, sorted by where the generated code puts them.
#[derive(Default)]
pub(crate) struct TestAttributes {
    /// Attributes for the generated `#[test]` function, which the default test harness runs:
    /// documentation, `ignore`, `should_panic` and lint levels.
    pub(crate) test: Vec<TokenStream>,
    /// The `cfg` attributes, which go on all generated items.
    pub(crate) cfg: Vec<TokenStream>,
    /// Attributes for the function that contains the test body: lint levels, and every attribute
    /// without special handling.
    pub(crate) body: Vec<TokenStream>,
    /// The expression for the `ignore` field of the test's table entry.
    pub(crate) ignore: TokenStream,
    /// The expression for the `should_panic` field of the test's table entry.
    pub(crate) should_panic: TokenStream,
    /// Whether there is a `#[should_panic]`, with or without a condition.
    pub(crate) may_panic: bool,
}

impl TestAttributes {
    /// Sorts the attributes, including those in `cfg_attr`.
    pub(crate) fn sort(attributes: &[Attribute], errors: &mut MacroErrors) -> Self {
        let private = path::private_alias();
        let mut sorted = Self {
            ignore: quote!(::core::option::Option::None),
            should_panic: quote!(#private::ShouldPanic::No),
            ..Self::default()
        };

        for attribute in attributes {
            sorted.add(&attribute.meta, None, attribute, errors);
        }
        sorted
    }

    /// Adds an attribute. `condition` comes from the enclosing `cfg_attr`, if any, and `whole` is
    /// the attribute as the user wrote it.
    fn add(
        &mut self,
        meta: &Meta,
        condition: Option<&TokenStream>,
        whole: &Attribute,
        errors: &mut MacroErrors,
    ) {
        if meta.path().is_ident("cfg_attr") {
            self.add_conditional(meta, condition, whole, errors);
            return;
        }

        let attribute_tokens = match condition {
            Some(condition) => quote!(#[cfg_attr(#condition, #meta)]),
            None => quote!(#[#meta]),
        };
        match meta.path().get_ident().map(ToString::to_string).as_deref() {
            Some("doc") => self.test.push(attribute_tokens),
            Some("cfg") => self.cfg.push(attribute_tokens),
            Some("ignore") => {
                self.record_ignore(meta, condition, errors);
                self.test.push(attribute_tokens);
            }
            Some("should_panic") => {
                self.record_should_panic(meta, condition, errors);
                self.test.push(attribute_tokens);
            }
            // Lint levels go on both the `#[test]` function and the function with the test body.
            // `#[expect]` does not, because its lint might fire in only one of the two.
            Some("allow" | "warn" | "deny") => {
                self.test.push(attribute_tokens.clone());
                self.body.push(attribute_tokens);
            }
            _ => self.body.push(attribute_tokens),
        }
    }

    /// Puts the reason of an `#[ignore]` into the table entry, which `peer::main!` reads in place
    /// of the attribute.
    fn record_ignore(
        &mut self,
        meta: &Meta,
        condition: Option<&TokenStream>,
        errors: &mut MacroErrors,
    ) {
        let Some(reason) = ignore_reason(meta) else {
            errors.add_at(meta, "write `#[ignore]` or `#[ignore = \"the reason\"]`");
            return;
        };
        let value = quote!(::core::option::Option::Some(#reason));
        self.ignore = select_by_cfg(condition, &value, &self.ignore);
    }

    /// Like [`Self::record_ignore`], for `#[should_panic]`.
    fn record_should_panic(
        &mut self,
        meta: &Meta,
        condition: Option<&TokenStream>,
        errors: &mut MacroErrors,
    ) {
        self.may_panic = true;

        let Some(value) = expected_panic(meta) else {
            errors.add_at(
                meta,
                "write `#[should_panic]` or `#[should_panic(expected = \"part of the message\")]`",
            );
            return;
        };
        self.should_panic = select_by_cfg(condition, &value, &self.should_panic);
    }

    /// Adds the attributes in `meta`, which is a `cfg_attr(condition, attribute, ..)`.
    fn add_conditional(
        &mut self,
        meta: &Meta,
        outer_condition: Option<&TokenStream>,
        whole: &Attribute,
        errors: &mut MacroErrors,
    ) {
        let parts = meta
            .require_list()
            .and_then(|list| list.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated));
        let Ok(parts) = parts else {
            // Leave a malformed `cfg_attr` on the function with the test body, so that the compiler
            // reports the mistake.
            self.body.push(quote!(#whole));
            return;
        };

        let mut parts = parts.iter();
        let Some(condition) = parts.next() else {
            return;
        };
        let condition = match outer_condition {
            Some(outer) => quote!(all(#outer, #condition)),
            None => quote!(#condition),
        };

        for attribute in parts {
            self.add(attribute, Some(&condition), whole, errors);
        }
    }
}

/// Generates an expression that evaluates to `value` if the `cfg` predicate `condition` holds or is
/// absent. Otherwise it evaluates to `previous`, which the earlier attributes have produced.
fn select_by_cfg(
    condition: Option<&TokenStream>,
    value: &TokenStream,
    previous: &TokenStream,
) -> TokenStream {
    match condition {
        Some(condition) => quote!(if ::core::cfg!(#condition) { #value } else { #previous }),
        None => value.clone(),
    }
}

/// Returns the reason of an `#[ignore]`, or an empty string if it gives no reason. Returns `None`
/// if the attribute is malformed.
fn ignore_reason(meta: &Meta) -> Option<String> {
    match meta {
        Meta::Path(_) => Some(String::new()),
        Meta::NameValue(pair) => string_literal(pair).map(|text| text.value()),
        Meta::List(_) => None,
    }
}

/// Generates the `ShouldPanic` value for a `#[should_panic]`. Returns `None` if the attribute is
/// malformed.
fn expected_panic(meta: &Meta) -> Option<TokenStream> {
    let private = path::private_alias();
    let expected = match meta {
        Meta::Path(_) => return Some(quote!(#private::ShouldPanic::Yes)),
        Meta::NameValue(pair) => string_literal(pair)?,
        Meta::List(list) => {
            let pair: MetaNameValue = list.parse_args().ok()?;
            if !pair.path.is_ident("expected") {
                return None;
            }
            string_literal(&pair)?
        }
    };
    Some(quote!(#private::ShouldPanic::With(#expected)))
}

fn string_literal(pair: &MetaNameValue) -> Option<LitStr> {
    match &pair.value {
        Expr::Lit(ExprLit {
            lit: Lit::Str(text),
            ..
        }) => Some(text.clone()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use syn::parse_quote;

    fn sort(attributes: &[Attribute]) -> (TestAttributes, Vec<String>) {
        let mut errors = MacroErrors::default();
        let sorted = TestAttributes::sort(attributes, &mut errors);
        (sorted, errors.messages())
    }

    #[test]
    fn each_attribute_goes_where_it_belongs() {
        let (sorted, messages) = sort(&[
            parse_quote!(#[doc = "text"]),
            parse_quote!(#[cfg(unix)]),
            parse_quote!(#[ignore = "slow"]),
            parse_quote!(#[should_panic(expected = "boom")]),
            parse_quote!(#[allow(dead_code)]),
        ]);

        assert!(messages.is_empty());
        assert_eq!(
            (sorted.test.len(), sorted.cfg.len(), sorted.body.len()),
            (4, 1, 1)
        );
        assert_eq!(
            sorted.ignore.to_string(),
            quote!(::core::option::Option::Some("slow")).to_string()
        );
        let private = path::private_alias();
        assert_eq!(
            sorted.should_panic.to_string(),
            quote!(#private::ShouldPanic::With("boom")).to_string()
        );
    }

    #[test]
    fn a_conditional_ignore_stays_conditional() {
        let (sorted, messages) = sort(&[parse_quote!(#[cfg_attr(miri, ignore, allow(dead_code))])]);

        assert!(messages.is_empty());
        assert_eq!(
            sorted.test[0].to_string(),
            quote!(#[cfg_attr(miri, ignore)]).to_string()
        );
        assert_eq!(
            sorted.body[0].to_string(),
            quote!(#[cfg_attr(miri, allow(dead_code))]).to_string()
        );

        let none = quote!(::core::option::Option::None);
        let ignore =
            quote!(if ::core::cfg!(miri) { ::core::option::Option::Some("") } else { #none });
        assert_eq!(sorted.ignore.to_string(), ignore.to_string());
    }
}
