//! Redirects a symbolic link to the copy of its target, so that no peer can reach the original
//! through it.

use std::path::{Component, Path, PathBuf};

/// Returns the target for the copy of the link `from`, which is at `to` in the peer's directory.
/// Returns `None` if the link leads outside of all `copied_paths`.
pub(super) fn target_of_copy(from: &Path, to: &Path, copied_paths: &[PathBuf]) -> Option<PathBuf> {
    let link_dir = from.parent()?;
    let written_target = from.read_link().ok()?;
    let target = link_dir.join(written_target);
    let copy_dir = to.parent()?;

    // Prefer the direct target, even if that is another link, because the peer may replace that
    // link.
    if let Some(direct_target) = canonicalize_parent(&target)
        && let Some(destination) = destination_of(&direct_target, to, copied_paths)
    {
        return Some(relative_path(copy_dir, &destination));
    }

    // The direct target is not copied, but it may be a link that leads back into the copied paths.
    let final_target = canonicalize_existing(&target)?;
    let destination = destination_of(&final_target, to, copied_paths)?;
    Some(relative_path(copy_dir, &destination))
}

/// Returns where the copy of `original` is in the peer's directory, or `None` if it is outside of
/// all `copied_paths`.
///
/// One copied directory may contain another, so there can be several copies. The copied directory
/// that also contains `link_destination` is preferred.
fn destination_of(
    original: &Path,
    link_destination: &Path,
    copied_paths: &[PathBuf],
) -> Option<PathBuf> {
    let preferred_roots = copied_paths
        .iter()
        .filter(|root| link_destination.starts_with(root.file_name().unwrap_or_default()));

    preferred_roots.chain(copied_paths).find_map(|root| {
        let canonical_root = root.canonicalize().ok()?;
        let below_root = original.strip_prefix(canonical_root).ok()?;
        Some(Path::new(root.file_name().unwrap_or_default()).join(below_root))
    })
}

/// Resolves the links in as much of `path` as exists.
fn canonicalize_existing(path: &Path) -> Option<PathBuf> {
    path.canonicalize()
        .ok()
        .or_else(|| canonicalize_parent(path))
}

/// Like [`canonicalize_existing`], but does not resolve the last component.
fn canonicalize_parent(path: &Path) -> Option<PathBuf> {
    Some(canonicalize_existing(path.parent()?)?.join(path.file_name()?))
}

/// Returns the path that leads from `directory` to `target`.
fn relative_path(directory: &Path, target: &Path) -> PathBuf {
    if directory == target {
        return ".".into();
    }

    let common_depth = directory
        .iter()
        .zip(target)
        .take_while(|(left, right)| left == right)
        .count();
    let steps_up = directory
        .components()
        .skip(common_depth)
        .map(|_| Component::ParentDir);
    let steps_down = target.components().skip(common_depth);
    steps_up.chain(steps_down).collect()
}
