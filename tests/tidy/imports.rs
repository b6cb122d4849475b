//! Checks which module of `peer-runtime` names which other, against a table.

use std::collections::BTreeMap;

use crate::modules::{Written, module_of, paths};
use crate::source::{Source, Violations, rust_in};

/// The folder that the table describes.
const FOLDER: &str = "peer-runtime/src/";

/// Leaves import only other leaves, without a cycle. Every module may import them.
const LEAVES: &[&str] = &[
    "barrier",
    "bounded_log",
    "cargo",
    "codec",
    "dist",
    "elf",
    "error",
    "eventually",
    "failure",
    "files",
    "ip",
    "leak",
    "mailbox",
    "mutex",
    "name",
    "options",
    "owner",
    "panic",
    "io_thread",
    "reason",
    "sanitize",
    "secure_dir",
    "setting",
    "stack_frame",
    "state",
    "term",
    "threads",
    "timeouts",
    "truncate",
    "unexpected_exit",
];

/// The modules that each other module may import besides the leaves. Everything else is forbidden. Above all, `node`
/// and `origin` do not import each other: their whole contract is `wire`.
const TABLE: &[(&str, &[&str])] = &[
    ("wire", &[]),
    ("sys", &["wire"]),
    ("tracer", &["sys"]),
    ("stacks", &["wire", "sys", "tracer"]),
    ("awaits", &["sys", "stacks"]),
    ("loader", &["sys"]),
    ("tree", &["wire"]),
    ("resources", &["sys"]),
    ("process", &["wire", "sys", "tracer", "stacks", "loader", "tree"]),
    ("keeper", &["wire", "sys", "tree"]),
    ("link", &["wire", "sys"]),
    ("launch", &["wire", "sys", "loader", "process"]),
    ("host", &["wire", "sys", "loader", "tree", "resources", "process", "link", "launch"]),
    ("registry", &["wire"]),
    ("node", &["wire", "sys", "awaits", "stacks", "link", "registry"]),
    ("origin", &["wire", "sys", "stacks", "process", "link", "launch", "host", "registry"]),
    ("scope", &["wire", "sys", "resources", "process", "link", "launch", "host", "registry", "node", "origin"]),
    ("slots", &["wire", "sys"]),
    ("bundle", &["process", "tree", "resources", "origin"]),
    (
        "harness",
        &[
            "wire", "sys", "awaits", "stacks", "host", "process", "link", "launch", "registry", "node", "origin",
            "scope", "slots", "bundle",
        ],
    ),
    (
        "hook",
        &[
            "wire", "sys", "loader", "keeper", "process", "host", "link", "launch", "registry", "node", "origin",
            "scope", "harness",
        ],
    ),
    ("fuzz", &["wire", "stacks", "link", "origin", "scope"]),
];

/// Modules that only re-export, from any module.
const FACES: &[&str] = &["private"];

/// A place where one module names another.
struct Import {
    from: String,
    to: String,
    file: String,
    line: usize,
}

/// Checks every path in `peer-runtime` against the table.
pub(crate) fn violations() -> Violations {
    let mut violations = Violations::default();
    let files = rust_in(FOLDER);
    let modules: Vec<String> =
        files.iter().filter_map(|file| module_of(FOLDER, &file.path).into_iter().next()).collect();
    let mut kept = Vec::new();
    for file in &files {
        let module = module_of(FOLDER, &file.path);
        let Some(room) = module.first().filter(|room| !FACES.contains(&room.as_str())) else { continue };
        let Some(allowed) = allowed(room) else {
            violations.add(
                &file.path,
                1,
                format_args!("module `{room}` has no row in the import table"),
                "give it one in tests/tidy/imports.rs",
            );
            continue;
        };
        for import in imports(file) {
            let reported = (&import.from, &import.to);
            if !modules.contains(&import.to) || FACES.contains(&import.to.as_str()) {
                let remedy = "name the module where it lives, so that the import table can see it";
                violations.add(
                    &import.file,
                    import.line,
                    format_args!("`{}` names `crate::{}`", reported.0, reported.1),
                    remedy,
                );
            } else if !allowed.contains(&import.to.as_str()) {
                let remedy = format!("it may import only itself, {}", allowed.join(", "));
                violations.add(
                    &import.file,
                    import.line,
                    format_args!("`{}` imports `{}`", reported.0, reported.1),
                    remedy,
                );
            } else {
                kept.push(import);
            }
        }
    }
    add_cycles(&kept, &mut violations);
    violations
}

fn allowed(module: &str) -> Option<Vec<&'static str>> {
    let row = if LEAVES.contains(&module) { &[] } else { TABLE.iter().find(|(name, _)| *name == module)?.1 };
    Some(LEAVES.iter().chain(row).copied().collect())
}

/// Returns every module of the crate that the file names: in `use`, expressions, types and the arguments of macros.
fn imports(file: &Source) -> Vec<Import> {
    let module = module_of(FOLDER, &file.path);
    let from = &module[0];
    let absolute = |path: Written| {
        let mut to = path.module;
        let mut is_inside = false;
        for segment in path.segments {
            match segment.as_str() {
                "crate" => to.clear(),
                "super" => drop(to.pop()),
                "self" => {}
                _ if is_inside => to.push(segment),
                _ => return None,
            }
            is_inside = true;
        }
        Some(Import { from: from.clone(), to: to.first()?.clone(), file: file.path.clone(), line: path.line })
    };
    paths(file, module.clone()).into_iter().filter_map(absolute).filter(|import| import.to != import.from).collect()
}

/// Adds each import that closes a circle, once per pair of modules.
fn add_cycles(imports: &[Import], violations: &mut Violations) {
    let mut edges = Edges::new();
    for import in imports {
        edges.entry((&import.from, &import.to)).or_insert(import);
    }
    for (&(from, to), import) in &edges {
        let mut way = vec![to];
        if find_way(&edges, &mut way, &mut Vec::new(), from) {
            let circle = format!("{from} -> {}", way.join(" -> "));
            violations.add(
                &import.file,
                import.line,
                format_args!("imports run in a circle: {circle}"),
                "move what both need into one of them, or into a leaf",
            );
        }
    }
}

type Edges<'a, 'i> = BTreeMap<(&'a str, &'a str), &'i Import>;

/// Extends `way` from its last module to `goal`. Returns `false` if there is no way.
fn find_way<'a>(edges: &Edges<'a, '_>, way: &mut Vec<&'a str>, seen: &mut Vec<&'a str>, goal: &str) -> bool {
    let last = way[way.len() - 1];
    if last == goal {
        return true;
    }
    seen.push(last);
    for &(from, to) in edges.keys() {
        if from == last && !seen.contains(&to) {
            way.push(to);
            if find_way(edges, way, seen, goal) {
                return true;
            }
            way.pop();
        }
    }
    false
}

#[test]
fn paths_are_resolved() {
    let source = r"
        use super::link::stdio;
        use crate::{wire::{self, frame}, registry as table};
        use self::serve::Serve;
        pub(crate) fn f(x: &self::Inner) -> crate::error::Error { select! { super::super::origin::go() => crate::note!() } }
        mod inner { use super::super::scope::Scope; use super::super::super::name; use super::*; }
    ";
    let file = Source { path: format!("{FOLDER}node/serve.rs"), text: source.to_owned() };
    let reported: Vec<String> =
        imports(&file).into_iter().map(|import| format!("{}@{}", import.to, import.line)).collect();
    assert_eq!(reported, ["wire@3", "wire@3", "registry@3", "error@5", "origin@5", "name@6"]);
}

#[test]
fn circles_are_found() {
    let import = |from: &str, to: &str| Import { from: from.into(), to: to.into(), file: "x.rs".into(), line: 1 };
    let mut violations = Violations::default();
    add_cycles(
        &[import("name", "state"), import("state", "error"), import("error", "name"), import("error", "panic")],
        &mut violations,
    );
    assert_eq!(violations.count(), 3);
}
