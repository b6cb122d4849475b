//! An annotated function. Its body is not parsed.
//!
//! The macros register a function by an *entry* in a link-time table, which the harness or the node
//! reads at run time.

use proc_macro2::{Ident, Span, TokenStream, TokenTree};
use quote::{ToTokens, quote, quote_spanned};
use syn::ext::IdentExt as _;
use syn::parse::{ParseStream, Parser as _};
use syn::{
    Attribute, FnArg, GenericParam, Pat, PatType, ReturnType, Safety, Signature, Token, Type,
    Visibility,
};

use crate::errors::MacroErrors;
use crate::{editor, path};

/// A function that one of this crate's attributes is applied to, including its other attributes.
pub(crate) struct AnnotatedFunction {
    pub(crate) attributes: Vec<Attribute>,
    pub(crate) visibility: Visibility,
    pub(crate) signature: Signature,
    /// The function body, as unparsed tokens.
    pub(crate) body: TokenStream,
}

impl ToTokens for AnnotatedFunction {
    fn to_tokens(&self, tokens: &mut TokenStream) {
        let Self {
            attributes,
            visibility,
            signature,
            body,
        } = self;
        tokens.extend(quote!(#(#attributes)* #visibility #signature #body));
    }
}

impl AnnotatedFunction {
    /// Parses the function that `attribute` is applied to. Any other kind of item is an error.
    pub(crate) fn parse(
        attribute: &str,
        item: TokenStream,
        errors: &mut MacroErrors,
    ) -> Option<Self> {
        let parser = |input: ParseStream<'_>| {
            let attributes = input.call(Attribute::parse_outer)?;
            let visibility = input.parse()?;
            let signature = input.parse().map_err(|error: syn::Error| {
                syn::Error::new(
                    error.span(),
                    format!("`{attribute}` goes on a function: move it to a `fn`"),
                )
            })?;

            if input.peek(Token![;]) {
                return Err(input.error("this function has no body: write one"));
            }
            Ok(Self {
                attributes,
                visibility,
                signature,
                body: input.parse()?,
            })
        };

        errors.ok_or_add(parser.parse2(item))
    }

    /// Finds the functions among the items of a module. The other items can be any tokens.
    pub(crate) fn all_in_module(module: TokenStream) -> Vec<Self> {
        let parser = |input: ParseStream<'_>| {
            let mut functions = Vec::new();
            while !input.is_empty() {
                let is_at_function = Self::parse_next(&input.fork()).is_ok();
                if is_at_function {
                    functions.push(Self::parse_next(input)?);
                } else {
                    let _skipped: TokenTree = input.parse()?;
                }
            }
            Ok(functions)
        };

        parser.parse2(module).unwrap_or_default()
    }

    /// Parses one function, and leaves the items that follow it in `input`.
    fn parse_next(input: ParseStream<'_>) -> syn::Result<Self> {
        Ok(Self {
            attributes: input.call(Attribute::parse_outer)?,
            visibility: input.parse()?,
            signature: input.parse()?,
            body: input.parse::<TokenTree>()?.into(),
        })
    }

    /// Whether the path of one of its attributes ends in `name`.
    pub(crate) fn has_attribute(&self, name: &str) -> bool {
        self.find_attribute(name).is_some()
    }

    /// Returns the first attribute whose path ends in `name`.
    pub(crate) fn find_attribute(&self, name: &str) -> Option<&Attribute> {
        self.attributes
            .iter()
            .find(|attribute| attribute_name(attribute) == name)
    }

    pub(crate) fn is_async(&self) -> bool {
        self.signature.asyncness.is_some()
    }

    /// The name without `r#`.
    pub(crate) fn name(&self) -> String {
        self.signature.ident.unraw().to_string()
    }

    /// Returns the function's name for use in generated code. The identifier has the hygiene of the
    /// macro call site, but keeps its source location, so that compile errors point to the
    /// function.
    pub(crate) fn callee(&self) -> Ident {
        let mut name = self.signature.ident.clone();
        name.set_span(editor::error_span(name.span()).resolved_at(Span::call_site()));
        name
    }

    /// The return type, if one is written.
    pub(crate) fn return_type(&self) -> Option<&Type> {
        match &self.signature.output {
            ReturnType::Default => None,
            ReturnType::Type(_, ty) => Some(ty),
        }
    }

    /// Generates the return type, which is `()` if none is written.
    pub(crate) fn return_type_or_unit(&self) -> TokenStream {
        match self.return_type() {
            Some(ty) => quote!(#ty),
            None => quote!(()),
        }
    }

    /// Returns a span that makes compile errors point to the return type, if one is written.
    pub(crate) fn return_type_span(&self) -> Span {
        match self.return_type() {
            Some(ty) => EndSpans::of(ty).first,
            None => Span::call_site(),
        }
    }

    pub(crate) fn parameters(&self) -> impl Iterator<Item = &PatType> {
        self.signature
            .inputs
            .iter()
            .filter_map(|input| match input {
                FnArg::Typed(typed) => Some(typed),
                FnArg::Receiver(_) => None,
            })
    }

    /// Returns the name of each parameter, or an empty string for a parameter whose pattern is not
    /// an identifier.
    pub(crate) fn parameter_names(&self) -> impl Iterator<Item = String> {
        self.parameters().map(|parameter| match &*parameter.pat {
            Pat::Ident(pattern) => pattern.ident.to_string(),
            _ => String::new(),
        })
    }

    /// The `cfg` attributes of the function, which the generated items need, too.
    pub(crate) fn cfg_attributes(&self) -> impl Iterator<Item = &Attribute> {
        self.attributes
            .iter()
            .filter(|attribute| attribute.path().is_ident("cfg"))
    }

    /// Rejects features that a registered function cannot have: `self`, generics, `unsafe`, an ABI,
    /// and `cfg` on parameters.
    pub(crate) fn check(&self, errors: &mut MacroErrors) {
        let signature = &self.signature;
        if let Safety::Unsafe(keyword) = &signature.safety {
            errors.add_at(
                keyword,
                "this function cannot be unsafe: remove `unsafe`, or wrap it in a safe function",
            );
        }
        if let Some(abi) = &signature.abi {
            errors.add_at(abi, "this function cannot be extern: remove `extern`");
        }

        for parameter in &signature.generics.params {
            let message = match parameter {
                GenericParam::Lifetime(_) => "this function cannot have lifetimes: remove this one",
                _ => "this function cannot be generic: write a concrete type",
            };
            errors.add_at(parameter, message);
        }
        if let Some(clause) = &signature.generics.where_clause {
            errors.add_at(
                clause,
                "this function cannot have a `where` clause: remove it",
            );
        }

        if let Some(receiver) = signature.receiver() {
            errors.add_at(receiver, "this function cannot be a method: remove `self`");
        }
        if let Some(variadic) = &signature.variadic {
            errors.add_at(variadic, "remove this parameter");
        }
        for attribute in self.parameters().flat_map(|parameter| &parameter.attrs) {
            if attribute.path().is_ident("cfg") {
                errors.add_at(
                    attribute,
                    "a parameter cannot have a `cfg`: put the `cfg` attribute on the function",
                );
            }
        }
    }

    /// Rejects a test or a hook that is `const`.
    pub(crate) fn check_not_const(&self, errors: &mut MacroErrors) {
        if let Some(keyword) = &self.signature.constness {
            errors.add_at(keyword, "this function cannot be const: remove `const`");
        }
    }

    /// Generates the parts of a test's or hook's table entry that depend on the function's
    /// parameters. `role` is an expression of type `Role`. `outcome` is the path of the function
    /// that converts the result. `future` is the type that `__run` returns.
    ///
    /// Parameters and the return type keep their spans, so that compile errors point to them.
    pub(crate) fn entry_parts(
        &self,
        role: &TokenStream,
        outcome: &TokenStream,
        future: &TokenStream,
    ) -> EntryParts {
        let private = path::private_alias();
        let mut checks = Vec::new();
        let mut requirements = Vec::new();
        let mut arguments = Vec::new();
        for parameter in self.parameters() {
            let ty = &parameter.ty;
            let EndSpans { first, last } = EndSpans::of(ty);
            // The type of a parameter says what it requires of the harness, such as nodes, and
            // takes its value from the harness's `Inputs`. `check` rejects a requirement that this
            // role of test or hook cannot have.
            let from_inputs = quote_spanned!(first=> <#ty as #private::FromInputs<'_>>);
            let requirement = quote_spanned!(first=> #from_inputs::REQUIRES);
            let check = quote_spanned!(last=> .check(#role));

            checks.push(quote!(const _: () = #requirement #check;));
            requirements.push(requirement);
            arguments.push(quote_spanned!(first=> #from_inputs::from_inputs(_inputs)));
        }

        // Make compile errors about the result of the call point to the return type.
        let mut callee = self.callee();
        if self.return_type().is_some() {
            callee.set_span(self.return_type_span());
        }
        let mut call = quote!(#callee(#(#arguments),*));
        if !self.is_async() {
            // This future calls the function outside the async runtime.
            call = quote!(#private::synchronous(move || #call));
        }

        EntryParts {
            checks: quote!(#(#checks)*),
            requires: quote!(&[#(#requirements),*]),
            // The compiler builds one `__run` function for every test. To keep compile times low,
            // `__run` creates only a single future.
            run: quote! {
                fn __run(_inputs: &#private::Inputs) -> #private::#future<'_> {
                    #private::run(::std::boxed::Box::new(#call), #outcome)
                }
            },
        }
    }
}

/// The parts of a test's or hook's table entry that depend on its parameters.
pub(crate) struct EntryParts {
    /// Constants that fail to compile if a parameter has the wrong type.
    pub(crate) checks: TokenStream,
    /// A slice with the `Requirement` of each parameter.
    pub(crate) requires: TokenStream,
    /// The definition of the generated function `__run`, which calls the test or hook.
    pub(crate) run: TokenStream,
}

/// The spans of the first and the last token of some code. A compile error underlines all of that
/// code if the generated expression begins with the one span and ends with the other.
pub(crate) struct EndSpans {
    pub(crate) first: Span,
    pub(crate) last: Span,
}

impl EndSpans {
    /// Both spans keep their source location, but get the hygiene of the macro call site, so that
    /// lints treat the code as generated.
    pub(crate) fn of(tokens: &impl ToTokens) -> Self {
        let mut spans = tokens
            .to_token_stream()
            .into_iter()
            .map(|token| token.span());
        let first = spans.next().unwrap_or_else(Span::call_site);
        let last = spans.last().unwrap_or(first);

        Self {
            first: editor::error_span(first).resolved_at(Span::call_site()),
            last: editor::error_span(last).resolved_at(Span::call_site()),
        }
    }
}

/// The last segment of the attribute's path.
pub(crate) fn attribute_name(attribute: &Attribute) -> String {
    match attribute.path().segments.last() {
        Some(segment) => segment.ident.to_string(),
        None => String::new(),
    }
}
