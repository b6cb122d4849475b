//! Warns of a `#[test]` above `#[peer_test]`, which makes libtest run the test twice.
//!
//! The compiler has removed that attribute before `#[peer_test]` expands, so this module reads the source file.

use proc_macro2::TokenStream;
use quote::quote;

pub(crate) fn warning() -> TokenStream {
    let is_doubled = || {
        let attribute = proc_macro::is_available().then(proc_macro::Span::call_site)?;
        let source = std::fs::read_to_string(attribute.local_file()?).ok()?;
        Some(follows_test(&source, attribute.line(), attribute.column()))
    };
    if is_doubled() != Some(true) {
        return TokenStream::new();
    }
    // A procedural macro can warn only by using a deprecated item.
    quote! {
        const _: () = {
            #[deprecated = "`#[peer_test]` already makes this function a test, so it runs twice: remove the `#[test]` above"]
            struct SecondTestAttribute;
            let _ = SecondTestAttribute;
        };
    }
}

/// Whether `#[test]` is among the attributes that stand before the given position, which counts from 1.
fn follows_test(source: &str, line: usize, column: usize) -> bool {
    let mut lines: Vec<&str> = source.lines().take(line).collect();
    let own: String = lines.pop().unwrap_or_default().chars().take(column.saturating_sub(1)).collect();
    let before = std::iter::once(&*own).chain(lines.into_iter().rev()).map(str::trim);
    let is_attribute = |line: &&str| line.starts_with("#[") && !line.ends_with(['}', ';']);
    let above = before.filter(|line| !line.is_empty() && !line.starts_with("//")).take_while(is_attribute);
    above.into_iter().any(|line| line.starts_with("#[test]"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_attribute_of_the_same_function_counts() {
        assert!(follows_test("#[test]\n/// Text.\n#[ignore]\n  #[peer_test]", 4, 3));
        assert!(follows_test("#[test] #[peer_test] fn a() {}", 1, 9));
        assert!(!follows_test("#[test]\nfn a() {}\n#[peer_test]", 3, 1));
        assert!(!follows_test("#[test] fn a() {}\n#[peer_test]", 2, 1));
        assert!(!follows_test("// #[test]\n#[peer_test]", 2, 1));
    }
}
