//! Redirects a symbolic link to the copy of its target, so that no peer can reach the original
//! through it.

use std::path::{Component, Path, PathBuf};

/// Returns the target for the copy of the link `from`, which is at `to` in the peer's directory.
/// Returns `None` if the link leads outside of all `copied` paths.
pub(super) fn target_of_copy(from: &Path, to: &Path, copied: &[PathBuf]) -> Option<PathBuf> {
    let target = from.parent()?.join(from.read_link().ok()?);
    let in_copy = |target: PathBuf| {
        // One copied directory may contain another. Prefer the one that this copy of the link is
        // in.
        let own = copied
            .iter()
            .filter(|root| to.starts_with(root.file_name().unwrap_or_default()));
        own.chain(copied).find_map(|root| {
            let below = target.strip_prefix(root.canonicalize().ok()?).ok()?;
            Some(Path::new(root.file_name().unwrap_or_default()).join(below))
        })
    };
    // If the target is a link itself, keep the chain, because the peer may replace that link.
    let target = canonicalize_parent(&target)
        .and_then(in_copy)
        .or_else(|| canonicalize_existing(&target).and_then(in_copy))?;
    Some(relative_path(to.parent()?, &target))
}

/// Resolves the links in as much of `path` as exists.
fn canonicalize_existing(path: &Path) -> Option<PathBuf> {
    path.canonicalize()
        .ok()
        .or_else(|| canonicalize_parent(path))
}

fn canonicalize_parent(path: &Path) -> Option<PathBuf> {
    Some(canonicalize_existing(path.parent()?)?.join(path.file_name()?))
}

/// Returns the path that leads from `directory` to `target`.
fn relative_path(directory: &Path, target: &Path) -> PathBuf {
    let common = directory
        .iter()
        .zip(target)
        .take_while(|(one, other)| one == other)
        .count();
    let up = directory
        .components()
        .skip(common)
        .map(|_| Component::ParentDir);
    if directory == target {
        ".".into()
    } else {
        up.chain(target.components().skip(common)).collect()
    }
}
