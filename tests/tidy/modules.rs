//! Finds the paths that a source file names.

use proc_macro2::{Delimiter, TokenTree};

use crate::source::{
    Source, attribute, end_of_item, is_cfg_test, is_ident, is_punct, is_separator, line,
};

/// A path in the source, outside of `#[cfg(test)]`.
pub(crate) struct Written {
    /// The module that contains the path.
    pub(crate) module: Vec<String>,
    pub(crate) segments: Vec<String>,
    pub(crate) line: usize,
}

/// Returns the module of a file: `["node", "serve"]` for `node/serve.rs`, and the root for
/// `lib.rs`.
pub(crate) fn module_of(folder: &str, path: &str) -> Vec<String> {
    let path = path
        .trim_start_matches(folder)
        .trim_end_matches(".rs")
        .trim_end_matches("/mod");
    path.split('/')
        .filter(|part| *part != "lib")
        .map(str::to_owned)
        .collect()
}

/// Returns every path in the file. Only its first segments can name modules.
pub(crate) fn paths(file: &Source, module: Vec<String>) -> Vec<Written> {
    let mut found = Vec::new();
    collect(&file.tokens(), &module, &mut found);
    found
}

fn collect(tokens: &[TokenTree], module: &[String], found: &mut Vec<Written>) {
    let mut at = 0;
    while at < tokens.len() {
        if attribute(tokens, at).is_some_and(|attribute| is_cfg_test(&attribute)) {
            at = end_of_item(tokens, at);
            continue;
        }
        if let Some((name, body)) = inline_module(tokens, at) {
            collect(&body, &[module, &[name]].concat(), found);
            at += 3;
            continue;
        }
        if is_ident(tokens.get(at), "use") && !is_punct(tokens.get(at + 1), '<') {
            let end = end_of_use(tokens, at);
            let mut leaves = Vec::new();
            follow_tree(&tokens[at + 1..end], &[], &mut leaves);
            for segments in leaves {
                found.push(Written {
                    module: module.to_vec(),
                    segments,
                    line: line(&tokens[at]),
                });
            }
            at = end;
            continue;
        }
        match &tokens[at] {
            TokenTree::Group(group) => collect(
                &group.stream().into_iter().collect::<Vec<_>>(),
                module,
                found,
            ),
            TokenTree::Ident(_) if is_path_start(tokens, at) => {
                let mut segments = vec![tokens[at].to_string()];
                let line = line(&tokens[at]);
                while is_separator(tokens, at + 1)
                    && let Some(TokenTree::Ident(next)) = tokens.get(at + 3)
                {
                    segments.push(next.to_string());
                    at += 3;
                }
                // A macro of the crate has no module, wherever it is defined.
                let is_macro = segments[0] == "crate"
                    && segments.len() == 2
                    && is_punct(tokens.get(at + 1), '!');
                if segments.len() > 1 && !is_macro {
                    found.push(Written {
                        module: module.to_vec(),
                        segments,
                        line,
                    });
                }
            }
            _ => {}
        }
        at += 1;
    }
}

fn inline_module(tokens: &[TokenTree], at: usize) -> Option<(String, Vec<TokenTree>)> {
    match (tokens.get(at), tokens.get(at + 1), tokens.get(at + 2)) {
        (keyword, Some(TokenTree::Ident(name)), Some(TokenTree::Group(body)))
            if is_ident(keyword, "mod") =>
        {
            Some((name.to_string(), body.stream().into_iter().collect()))
        }
        _ => None,
    }
}

fn is_path_start(tokens: &[TokenTree], at: usize) -> bool {
    let dots = tokens[..at]
        .iter()
        .rev()
        .take_while(|token| is_punct(Some(token), '.'))
        .count();
    dots != 1 && (at < 2 || !is_separator(tokens, at - 2))
}

fn end_of_use(tokens: &[TokenTree], at: usize) -> usize {
    tokens[at..]
        .iter()
        .position(|token| is_punct(Some(token), ';'))
        .map_or(tokens.len(), |end| at + end)
}

/// Collects the leaves of a `use` tree.
fn follow_tree(tokens: &[TokenTree], base: &[String], found: &mut Vec<Vec<String>>) {
    let mut path = base.to_vec();
    for token in tokens {
        match token {
            TokenTree::Ident(ident) if *ident == "as" => break,
            TokenTree::Ident(ident) if *ident == "self" && !path.is_empty() => {}
            TokenTree::Ident(ident) => path.push(ident.to_string()),
            TokenTree::Punct(star) if star.as_char() == '*' => path.push("*".to_owned()),
            TokenTree::Group(group) if group.delimiter() == Delimiter::Brace => {
                let branches: Vec<_> = group.stream().into_iter().collect();
                for branch in branches
                    .split(|token| is_punct(Some(token), ','))
                    .filter(|branch| !branch.is_empty())
                {
                    follow_tree(branch, &path, found);
                }
                return;
            }
            _ => {}
        }
    }
    found.push(path);
}
