//! Finds out whether the crate that is being compiled may have its own macro under the name of a print macro.
//!
//! A procedural macro cannot resolve names, so this module reads the source files of the crate.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use proc_macro2::{TokenStream, TokenTree};

const NAMES: [&str; 4] = ["print", "println", "eprint", "eprintln"];

/// Whether any file of the crate may define or import such a macro.
pub(crate) fn may_exist() -> bool {
    // The files that have none, so that the tests of a crate share one search.
    static CLEAN: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
    let own = proc_macro::is_available().then(|| proc_macro::Span::call_site().local_file()).flatten();
    let root = std::env::args_os().map(PathBuf::from).filter(|it| it.extension().is_some_and(|it| it == "rs"));
    let mut clean = CLEAN.lock().unwrap_or_else(PoisonError::into_inner);
    let (mut files, mut seen) = (root.chain(own).collect::<Vec<_>>(), BTreeSet::new());
    while let Some(file) = files.pop() {
        let is_new = file.canonicalize().is_ok_and(|real| !clean.contains(&real) && seen.insert(real));
        let Some(source) = is_new.then(|| std::fs::read_to_string(&file).ok()).flatten() else { continue };
        if is_in(&source) {
            return true;
        }
        files.extend(named_by(&file, &source));
    }
    clean.append(&mut seen);
    false
}

/// The paths that `mod` and `#[path]` in `file` may mean. Most of them do not exist.
fn named_by(file: &Path, source: &str) -> Vec<PathBuf> {
    let mut folders = vec![file.with_file_name(""), file.with_extension("")];
    let mut files = Vec::new();
    for line in source.lines().filter(|line| line.contains("mod ") || line.contains(".rs\"")) {
        let mut names: Vec<_> = line.split('"').filter(|text| text.ends_with(".rs")).map(str::to_owned).collect();
        for rest in line.split("mod ").skip(1) {
            let name = rest.split([';', '{']).next().unwrap_or(rest).trim();
            names.extend([format!("{name}.rs"), format!("{name}/mod.rs")]);
            if rest.contains('{') {
                let inline: Vec<_> = folders.iter().map(|it| it.join(name)).filter(|it| it.is_dir()).collect();
                folders.extend(inline);
            }
        }
        files.extend(folders.iter().flat_map(|folder| names.iter().map(|name| folder.join(name))));
    }
    files
}

/// Whether `source` defines or imports such a macro, or imports all macros of another crate.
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
        let is_of_std = paths.iter().skip(1).find(|word| *word != ":").is_some_and(|first| first == "std");
        (1..paths.len()).any(|at| {
            let is_last = paths.get(at + 1).is_none_or(|next| next == ",");
            is_name(&paths[at]) && is_last && (!is_of_std || paths[at - 1] == "as")
        })
    };
    let imports_all = |item: &[String]| ["macro_use", "extern"].iter().all(|word| item.iter().any(|it| it == word));
    all.windows(3).any(|words| words[0] == "macro_rules" && is_name(&words[2]))
        || all.split(|it| it == ";").any(|item| imports(item) || imports_all(item))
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
        assert!(is_in("#[cfg_attr(test, macro_use)] extern crate say;") && !is_in("#[macro_use] mod support;"));
        assert!(is_in("fn f() { use a::print; }") && is_in("use std::format as println;"));
        assert!(!is_in("macro_rules! say { () => { println!() } }") && !is_in("use std::{println, print as info};"));
        assert!(!is_in("use crate::print::table; // use a::println;") && !is_in("let s = \"we use print\";"));
    }
}
