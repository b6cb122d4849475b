//! Start options in macro input. Each option becomes a method call on `StartOptions`.

use proc_macro2::{Ident, TokenStream};
use quote::{quote, quote_spanned};
use syn::{Expr, ExprClosure, Lit, Stmt};

use crate::errors::MacroErrors;
use crate::{editor, path};

/// Generates `.key(value)`. The compiler reports an unknown key as a missing method.
pub(crate) fn method_call(key: &Ident, value: &Expr) -> TokenStream {
    let value = match value {
        // The method `env_var` takes the name and the value as two arguments.
        Expr::Tuple(pair) if key == "env_var" => {
            let name_and_value = &pair.elems;
            quote!(#name_and_value)
        }
        Expr::Array(list) if key == "args" => argument_array(list.elems.iter()),
        Expr::Lit(literal) => enum_variant(key, &literal.lit).unwrap_or_else(|| quote!(#value)),
        _ => quote!(#value),
    };
    quote_spanned!(editor::error_span(key.span())=> .#key(#value))
}

/// Generates a statement that sets an option for one node. The statement applies the user's closure
/// to the generated variable `__member`, and stores the result in `__options`.
pub(crate) fn for_member(
    key: &Ident,
    closure: &ExprClosure,
    errors: &mut MacroErrors,
) -> TokenStream {
    if closure.inputs.len() != 1 {
        errors.add_at(
            closure,
            format!("the closure receives one `&Member`: write `{key} = |node| ..`"),
        );
    }

    // Inline the closure's body instead of calling the closure. This allows the elements of an
    // `args` list in the body to have different types. Also, a `?` in the body then returns from
    // the generated code, so that the error fails the start of the node.
    let (statements, value) = split_final_expression(&closure.body);
    let parameter = closure.inputs.first();
    let call = method_call(key, value);
    quote!(let __options = { let #parameter = __member; #(#statements)* __options #call };)
}

/// Splits a block into its leading statements and the expression that gives its value. Any other
/// `body` is returned whole, without statements.
fn split_final_expression(body: &Expr) -> (&[Stmt], &Expr) {
    if let Expr::Block(block) = body
        && let [statements @ .., Stmt::Expr(value, None)] = &block.block.stmts[..]
    {
        (statements, value)
    } else {
        (&[], body)
    }
}

/// Generates an `OsString` array from command-line arguments, which can have different types.
///
/// `Argument::os_string` takes strings and paths unchanged. For other types, the call resolves to
/// the trait `Displayed`, which formats them.
pub(crate) fn argument_array<'a>(elements: impl ExactSizeIterator<Item = &'a Expr>) -> TokenStream {
    let private = path::private_alias();
    let count = elements.len();
    let elements = elements.map(|element| quote!(#private::Argument(#element).os_string()));
    quote!({
        #[allow(unused_imports)]
        use #private::Displayed as _;
        <[::std::ffi::OsString; #count]>::from([#(#elements),*])
    })
}

/// Converts a string value such as `peer_down = "crash"` to the enum variant that it names. Returns
/// `None` for other values.
fn enum_variant(key: &Ident, value: &Lit) -> Option<TokenStream> {
    let private = path::private_alias();
    let Lit::Str(text) = value else { return None };
    Some(match (key.to_string().as_str(), text.value().as_str()) {
        ("peer_down", "stop") => quote!(#private::PeerDown::Stop),
        ("peer_down", "continue") => quote!(#private::PeerDown::Continue),
        ("peer_down", "crash") => quote!(#private::PeerDown::Crash),
        ("crashes", "fail") => quote!(#private::Crashes::Fail),
        ("crashes", "report") => quote!(#private::Crashes::Report),
        ("crashes", "ignore") => quote!(#private::Crashes::Ignore),
        _ => return None,
    })
}
