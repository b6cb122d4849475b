//! Lists the migrations in a directory, in the order in which their tool applies them.

use std::path::{Path, PathBuf};

use crate::servers::error::{Error, Result};

const HELP: &str = "help: run your own tool and call `Database::into_template`, or pass each SQL \
                    file to `migrations` by itself";

pub(super) fn refusal(path: &Path, why: &str) -> Error {
    Error::new(format!(
        "cannot apply the migration `{}`: {why}",
        path.display()
    ))
}

pub(super) fn files(path: &Path) -> Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let (mut found, all) = (Vec::new(), names(path)?);
    for name in &all {
        let (entry, is_numbered) = (path.join(name), !number(name).is_empty());
        let refused = |why: &str| Err(refusal(&entry, &format!("{why}\n{HELP}")));
        if entry.is_dir() {
            let inner = names(&entry)?;
            match inner
                .iter()
                .find(|file| matches!(file.as_str(), "up.sql" | "migration.sql"))
            {
                Some(file) => found.push(format!("{name}/{file}")),
                None if (is_numbered && !inner.is_empty()) || has_sql(&entry)? => {
                    return refused("it has no `up.sql`");
                }
                None => {}
            }
        } else if is_up(name, &all) {
            if needs_flyway(name) {
                return refused("it is a baseline or a callback of Flyway");
            }
            found.push(name.clone());
        } else if is_numbered
            && !ends_with(
                name,
                &[".sql", ".md", ".txt", ".conf", ".bak", ".orig", "~"],
            )
        {
            return refused("it is not SQL");
        }
    }
    if found.is_empty() {
        return Err(Error::new(format!(
            "`{}` has no migrations: no `*.sql` and no `*/up.sql`",
            path.display()
        )));
    }
    Ok(ordered(&found)
        .into_iter()
        .map(|name| path.join(name))
        .collect())
}

/// The names in a directory, without the hidden ones.
fn names(directory: &Path) -> Result<Vec<String>> {
    let (mut names, unreadable) = (Vec::new(), |error| Error::file("read", directory, &error));
    for entry in directory.read_dir().map_err(unreadable)? {
        names.push(
            entry
                .map_err(unreadable)?
                .file_name()
                .to_string_lossy()
                .into_owned(),
        );
    }
    names.retain(|name| !name.starts_with('.'));
    Ok(names)
}

fn has_sql(directory: &Path) -> Result<bool> {
    for name in &names(directory)? {
        let entry = directory.join(name);
        if is_up(name, &[]) || (entry.is_dir() && has_sql(&entry)?) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn ends_with(name: &str, ends: &[&str]) -> bool {
    ends.iter()
        .any(|end| name.to_ascii_lowercase().ends_with(end))
}

fn is_up(name: &str, siblings: &[String]) -> bool {
    let name = name.to_ascii_lowercase();
    if let Some(stem) = name
        .strip_suffix("_down.sql")
        .or(name.strip_suffix("-down.sql"))
    {
        // By itself, `3_add_drop_down.sql` is a migration.
        let undoes = |other: &String| {
            matches!(
                other.to_ascii_lowercase().strip_prefix(stem),
                Some(".sql" | "_up.sql" | "-up.sql" | ".up.sql")
            )
        };
        return !siblings.iter().any(undoes);
    }
    let is_down = name == "down.sql"
        || name.contains(".undo.")
        || ends_with(&name, &[".down.sql", ".rollback.sql"]);
    ends_with(&name, &[".sql"]) && !is_down
}

fn needs_flyway(name: &str) -> bool {
    let event = name
        .strip_prefix("before")
        .or(name.strip_prefix("after"))
        .unwrap_or_default();
    matches!(event.as_bytes(), [b'A'..=b'Z', ..])
        || (matches!(name.as_bytes(), [b'B', b'0'..=b'9', ..]) && name.contains("__"))
}

fn ordered(names: &[String]) -> Vec<&str> {
    let mut keys = Vec::new();
    for name in names {
        let own = number(name);
        // `U1` undoes `V1` in Flyway. In refinery, it is a migration with a number of its own.
        if !name.starts_with('U')
            || own.is_empty()
            || !names
                .iter()
                .any(|it| it.starts_with('V') && number(it) == own)
        {
            let key = (own.is_empty(), own, name.as_str());
            keys.insert(keys.partition_point(|other| *other < key), key);
        }
    }
    keys.iter().map(|(.., name)| *name).collect()
}

/// The parts of the number with which a name begins.
fn number(name: &str) -> Vec<u128> {
    // diesel has written its time stamps with and without hyphens, and may add a counter.
    let is_stamp = name.contains('/') && name.split('-').map(str::len).take(3).eq([4, 2, 2]);
    let name = name.replacen('-', "", if is_stamp { 3 } else { 0 });
    let parts = name
        .strip_prefix(['V', 'U', 'v'])
        .unwrap_or(&name)
        .split(|c: char| !c.is_ascii_digit());
    parts.map_while(|part| part.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(names: &[&str]) -> Result<Vec<String>> {
        let root = crate::priv_dir()?.join(crate::random_name("migrations"));
        for path in names.iter().map(|name| root.join(name)) {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "").unwrap();
        }
        Ok(files(&root)?
            .iter()
            .map(|path| path.strip_prefix(&root).unwrap().display().to_string())
            .collect())
    }

    #[test]
    fn each_layout_has_its_order() {
        let layouts: [(&[&str], &[&str]); 5] = [
            (
                &["1_a_up.sql", "2-b.sql", "3_add_drop_down.sql"],
                &["1_a_down.sql", "2-b-down.sql", "2-b.md"],
            ),
            (
                &["002.do.x.sql", "3.sql"],
                &["002.undo.x.sql", "3.rollback.sql"],
            ),
            (
                &["2_b.up.sql", "10_a.sql", "seed.sql"],
                &["2_b.down.sql", "README.md", ".#3_c.sql", "meta/a.json"],
            ),
            (
                &[
                    "V1__2fa.sql",
                    "V1.1__a.sql",
                    "V1_10__a.sql",
                    "U2__a.sql",
                    "V10__a.sql",
                    "R__a.sql",
                ],
                &["U1__2fa.sql"],
            ),
            (
                &[
                    "20170101120000_a/up.sql",
                    "2024-01-01-120000-0000_a/up.sql",
                    "2024-02-01-120000_a/up.sql",
                ],
                &["20170101120000_a/down.sql", "mod.rs"],
            ),
        ];
        for (applied, others) in layouts {
            assert_eq!(listed(&[others, applied].concat()).unwrap(), applied);
        }
    }

    #[test]
    fn no_migration_is_skipped_in_silence() {
        for (name, expected) in [
            ("README.md", "no migrations"),
            ("V2__a.rs", "not SQL"),
            ("a/1.sql", "no `up.sql`"),
        ] {
            let error = listed(&[name]).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        for name in [
            "2_backfill.py",
            "2_x/mod.rs",
            "a/b/2.sql",
            "B5__a.sql",
            "beforeMigrate.sql",
        ] {
            assert!(
                listed(&["1.sql", name])
                    .unwrap_err()
                    .to_string()
                    .contains("into_template"),
                "{name}"
            );
        }
    }
}
