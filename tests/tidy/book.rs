//! Checks the pages in Markdown: links resolve, and the book has all of its pages.

use std::path::{Component, Path, PathBuf};

use crate::source::{Source, Violations, files, root};

pub(crate) const PAGES: &str = "docs/src/";

/// Finds links to files or headings that do not exist.
pub(crate) fn broken_links() -> Violations {
    let mut violations = Violations::default();
    for page in files("md") {
        for (line, link) in links(&page.text) {
            let (path, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = match path {
                _ if path.contains(':') => continue,
                // The documentation of a macro links to items, which rustdoc checks.
                _ if page.path.starts_with("peer-macros/src/") && path.starts_with("macro@") => {
                    continue;
                }
                "" => page.path.clone(),
                _ => beside(&page.path, path),
            };
            if !root().join(&target).exists() {
                violations.add(
                    &page.path,
                    line,
                    format_args!("`{target}` does not exist"),
                    "mend the link",
                );
            } else if !heading.is_empty()
                && !Source::read(&target)
                    .is_some_and(|target| anchors(&target.text).any(|anchor| anchor == heading))
            {
                violations.add(
                    &page.path,
                    line,
                    format_args!("`{target}` has no heading #{heading}"),
                    "mend the link",
                );
            }
            if page.path.starts_with(PAGES) && !target.starts_with(PAGES) {
                let remedy = "name the file without a link";
                violations.add(
                    &page.path,
                    line,
                    format_args!("`{target}` is not in the book"),
                    remedy,
                );
            }
        }
    }
    violations
}

/// Finds pages that SUMMARY.md does not name, which mdBook leaves out.
pub(crate) fn forgotten_pages() -> Violations {
    let mut violations = Violations::default();
    let summary = Source::read(&format!("{PAGES}SUMMARY.md")).expect("the book has a summary");
    let named: Vec<&str> = links(&summary.text)
        .into_iter()
        .map(|(_, link)| link)
        .collect();
    for page in files("md") {
        if let Some(name) = page.path.strip_prefix(PAGES)
            && name != "SUMMARY.md"
            && !named.contains(&name)
        {
            violations.add(
                &page.path,
                1,
                "the page is not in the book",
                format_args!("add it to {}", summary.path),
            );
        }
    }
    violations
}

/// Returns the path of `link` in a page, relative to the root of the repository.
fn beside(page: &str, link: &str) -> String {
    let mut path = PathBuf::from(page);
    path.pop();
    for part in Path::new(link).components() {
        match part {
            Component::ParentDir => drop(path.pop()),
            part => path.push(part),
        }
    }
    path.to_string_lossy().into_owned()
}

/// Returns the lines outside of code blocks, with their numbers.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut in_code = false;
    text.lines().enumerate().filter_map(move |(at, line)| {
        let is_fence = line.trim_start().starts_with("```");
        in_code ^= is_fence;
        (!in_code && !is_fence).then_some((at + 1, line))
    })
}

/// Returns the targets of all links, with their line numbers.
pub(crate) fn links(text: &str) -> Vec<(usize, &str)> {
    let ends = prose(text)
        .flat_map(|(number, line)| line.split("](").skip(1).map(move |end| (number, end)));
    ends.filter_map(|(number, end)| Some((number, end.split_once(')')?.0)))
        .collect()
}

/// Returns the anchors of all headings, as GitHub and mdBook generate them.
fn anchors(text: &str) -> impl Iterator<Item = String> {
    prose(text)
        .filter(|(_, line)| line.starts_with('#'))
        .map(|(_, line)| {
            let heading = line.trim_start_matches('#').trim().to_lowercase();
            let kept = heading
                .chars()
                .filter(|c| c.is_alphanumeric() || " -_".contains(*c));
            kept.map(|c| if c == ' ' { '-' } else { c }).collect()
        })
}

#[test]
fn links_and_headings_are_found() {
    let text = "# From `A b` on, c\n[a](b.md#c), `d` [`e`](f)\n```text\n# no\n[g](h)\n```\n";
    assert_eq!(links(text), [(2, "b.md#c"), (2, "f")]);
    assert_eq!(anchors(text).collect::<Vec<_>>(), ["from-a-b-on-c"]);
    assert_eq!(beside("docs/src/a.md", "../../b.md"), "b.md");
}
