//! Finds out whether the crate that is being compiled may have its own macro under the name of a print macro.
//!
//! A procedural macro cannot resolve names, so this module reads the source files of the crate.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::OnceLock;

use proc_macro2::{TokenStream, TokenTree};

const NAMES: [&str; 4] = ["print", "println", "eprint", "eprintln"];

/// Whether any file of the crate may define or import such a macro.
pub(crate) fn may_exist() -> bool {
    static IN_CRATE: OnceLock<bool> = OnceLock::new();
    let root = || std::env::args_os().map(PathBuf::from).filter(|it| it.extension().is_some_and(|it| it == "rs"));
    // The search from the root misses a module that a macro declares, and an editor passes no root.
    let own = proc_macro::is_available().then(|| proc_macro::Span::call_site().local_file()).flatten();
    *IN_CRATE.get_or_init(|| is_in_modules(root().collect()))
        || own.and_then(|file| fs::read_to_string(file).ok()).is_some_and(|source| is_in(&source))
}

/// Searches these files and the modules below them.
fn is_in_modules(mut files: Vec<PathBuf>) -> bool {
    let mut seen = BTreeSet::new();
    while let Some(file) = files.pop() {
        let is_new = file.canonicalize().is_ok_and(|real| seen.insert(real));
        let Some(source) = is_new.then(|| fs::read_to_string(&file).ok()).flatten() else { continue };
        if is_in(&source) {
            return true;
        }
        // Any module may be an inline one, whose folder has the files of later modules.
        let mut folders = BTreeSet::from([file.with_file_name(""), file.with_extension("")]);
        for name in source.lines().flat_map(modules) {
            for path in folders.iter().map(|folder| folder.join(name)).collect::<Vec<_>>() {
                files.extend([path.with_extension("rs"), path.join("mod.rs"), path.clone()]);
                folders.extend(path.canonicalize().ok().filter(|it| it.is_dir()));
            }
        }
    }
    false
}

/// The names of the modules that `line` declares, and the value of its `#[path]`.
fn modules(line: &str) -> Vec<&str> {
    let code = line.trim_start();
    if !code.starts_with(['#', 'm', 'p']) {
        return Vec::new();
    }
    let words: Vec<_> = code.split([' ', ';', '{', '[', ']', '=', ',', ')']).filter(|it| !it.is_empty()).collect();
    let declared = words.windows(2).filter_map(|pair| match pair {
        ["mod", name] => Some(name.trim_start_matches("r#")),
        ["path", value] if code.starts_with('#') => value.split('"').nth(1),
        _ => None,
    });
    declared.collect()
}

/// Whether `source` defines or imports such a macro, or imports macros without naming them.
fn is_in(source: &str) -> bool {
    // Tokens are slow to make, and most files name a print macro only to call it.
    let is_no_call = |rest: &str| !rest.trim_start_matches("ln").starts_with(|c: char| c == '!' || c.is_alphanumeric());
    if !source.contains("macro_use") && !source.split("print").skip(1).any(is_no_call) {
        return false;
    }
    let mut all = Vec::new();
    add_words(source.parse().unwrap_or_default(), &mut all);
    let is_name = |word: &String| NAMES.contains(&word.as_str());
    let imports = |item: &[String]| {
        let paths = item.iter().rposition(|word| word == "use").map_or(&[][..], |at| &item[at..]);
        paths.split(|word| word == ",").any(|path| path.last().is_some_and(is_name))
    };
    all.iter().any(|word| word == "macro_use")
        || all.windows(3).any(|words| words[0] == "macro_rules" && is_name(&words[2]))
        || all.split(|it| it == ";").any(imports)
}

/// Appends the text of every token to `all`. Groups are flattened, and their delimiters are omitted.
fn add_words(tokens: TokenStream, all: &mut Vec<String>) {
    for token in tokens {
        match token {
            TokenTree::Group(group) => add_words(group.stream(), all),
            token => all.push(token.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_may_have_its_own_macro() {
        assert!(is_in("macro_rules! println { ($a:expr) => {} }") && is_in("use log::{info as eprint, warn};"));
        assert!(is_in("#[macro_use] mod support;") && is_in("#[cfg_attr(test, macro_use)] extern crate say;"));
        assert!(is_in("fn f() { use a::print; }") && is_in("use {std::io, say::println};"));
        assert!(!is_in("macro_rules! say { () => { println!() } }") && !is_in("use std::print as info;"));
        assert!(!is_in("use crate::print::table; // use a::println;") && !is_in("let s = \"we use print\";"));
    }

    #[test]
    fn only_declarations_name_modules() {
        assert_eq!(modules("    pub(crate) mod a { mod r#async; }"), ["a", "async"]);
        assert_eq!(modules("#[cfg_attr(unix, path = \"../os.in\")] mod os;"), ["../os.in", "os"]);
        for line in ["// mod old;", "pub struct Chmod {", "path = \"a.rs\";", "include_str!(\"old.rs\")"] {
            assert!(modules(line).is_empty(), "{line}");
        }
    }
}
