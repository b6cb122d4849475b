//! Chooses the flags with which a build reuses what the run has compiled.
//!
//! Cargo compiles a package again if any of its dependencies has other features. A test run adds
//! the features that dev-dependencies ask for, and `cargo build --bin` does not. But it does if it
//! also selects examples. A test target would have the same effect, but cargo might compile that
//! with a `CARGO_BIN_EXE_` path into our target directory, and keep it for later runs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use peer_base::util::{name, setting};

use super::directories::workspace_root;
use super::query::{self, FOR_BUILD, Package, Target};
use super::runner::Runner;
use super::selection::{Selection, Used, members_in, named_features};
use super::{programs, test_target};

/// The workspace of the tested package.
pub(super) struct Workspace<'a> {
    runner: &'a Runner,
    /// The directory of the tested package, or else one in its workspace.
    package: PathBuf,
    members: Vec<Package>,
    /// The name of the tested package.
    pub(super) tested: String,
    /// Whether this executable is an integration test or a benchmark.
    is_integration_test: bool,
}

/// What the flags of a run mean for each package.
pub(super) struct Resolved<'a> {
    workspace: &'a Workspace<'a>,
    run: &'a Selection,
    /// The flag for the manifest to which the run's flags apply.
    manifest: String,
    /// The output of `cargo tree`.
    tree: String,
}

impl<'a> Workspace<'a> {
    /// Returns `None` if cargo does not answer, or does not know this executable.
    pub(super) fn read(runner: &'a Runner, package: &Path) -> Option<Self> {
        let json = query::output(runner.cargo(package).args(query::METADATA), FOR_BUILD)?;
        let members = query::members(json.as_bytes())?;

        let own = name::own_path();
        let sources = programs::sources(&own).unwrap_or_default();
        let tested = setting::text("CARGO_PKG_NAME").or_else(|| {
            let source = sources.first()?;
            let targets = members
                .iter()
                .flat_map(|member| member.targets.iter().map(move |target| (member, target)));
            // The source is relative to the root of the workspace, so the shortest match is right.
            let (member, _) = targets
                .filter(|(_, target)| Path::new(&target.src_path).ends_with(source))
                .min_by_key(|(_, target)| target.src_path.len())?;
            Some(member.name.clone())
        })?;
        let executable = name::of_program(&own);
        let targets = test_target::candidates(&members, &tested, &executable, sources.first());
        let is_integration_test =
            matches!(targets[..], [target] if target.kind == ["test"] || target.kind == ["bench"]);
        Some(Self {
            runner,
            package: package.to_owned(),
            members,
            tested,
            is_integration_test,
        })
    }

    /// Returns the package and the target of `binary`, unless several packages have one.
    fn owner(&self, binary: &str) -> Option<(&Package, &Target)> {
        let members = self.members.iter();
        let mut owners = members.filter_map(|member| Some((member, member.binary(binary)?)));
        owners.next().filter(|_| owners.next().is_none())
    }

    /// Whether cargo always builds `binary` together with this executable. `CARGO_BIN_EXE_` does
    /// not tell, because cargo also sets it for a binary whose required features are off.
    pub(super) fn builds_with_test(&self, binary: &str) -> bool {
        self.is_integration_test
            && self.owner(binary).is_some_and(|(owner, target)| {
                owner.name == self.tested && target.required_features.is_empty()
            })
    }

    /// Returns `None` if cargo does not answer.
    pub(super) fn resolve(&'a self, run: &'a Selection) -> Option<Resolved<'a>> {
        // Without flags for packages, cargo selects by its directory. That was in the tested
        // package, or else the root.
        let is_in_package = run.directory.as_ref().is_some_and(|directory| {
            let start = directory.join(run.manifest.as_deref().unwrap_or(Path::new("")));
            start
                .canonicalize()
                .is_ok_and(|start| start.starts_with(&self.package))
        });
        let mut directories = [workspace_root(), Some(self.package.clone())];
        directories.rotate_left(is_in_package.into());
        directories.into_iter().flatten().find_map(|directory| {
            let manifest = format!("--manifest-path={}", directory.join("Cargo.toml").display());
            let mut flags = [&run.packages[..], &run.features].concat();
            flags.push(manifest.clone());
            let tree = self.tree(run, &flags)?;
            let has_tested = members_in(&tree, &self.members, "")
                .iter()
                .any(|it| it.is_selected && it.name == self.tested);
            has_tested.then_some(Resolved {
                workspace: self,
                run,
                manifest,
                tree,
            })
        })
    }

    fn tree(&self, run: &Selection, flags: &[String]) -> Option<String> {
        let directory = run.directory.as_ref().unwrap_or(&self.package);
        let mut cargo = self.runner.cargo(directory);
        cargo.args(["tree", "--offline", "--prefix=depth", "--format=|{f}|{p}"]);
        query::output(cargo.args(&run.settings).args(flags), FOR_BUILD)
    }
}

impl Resolved<'_> {
    fn used(&self, binary: &str) -> Vec<Used<'_>> {
        members_in(&self.tree, &self.workspace.members, binary)
    }

    /// Returns the flags that give the members the features of the run, without dev-dependencies.
    /// `chosen` has the caller's own flags for packages.
    pub(super) fn plain_flags(&self, binary: &str, chosen: &[String]) -> Option<Vec<String>> {
        let used = self.used(binary);
        let mut flags = self.run.flags(&used, &self.workspace.tested, chosen)?;
        flags.push(self.manifest.clone());
        Some(flags)
    }

    /// Returns the flags that give every package of the run the features that it has there, or
    /// `None` if the plain flags already do that for `binary`, or if it needs others.
    pub(super) fn reusing_flags(&self, binary: &str) -> Option<Vec<String>> {
        let (owner, _) = self.workspace.owner(binary)?;
        let mut plain = self.plain_flags(binary, &[])?;
        plain.push("--edges=no-dev".to_owned());
        let plain = self.workspace.tree(self.run, &plain).unwrap_or_default();
        let needed = needed_by(&owner.name, &plain);
        let of_run = variants_in(&self.tree);
        if let Some(needed) = &needed
            && of_same_packages(needed, &of_run) == of_same_packages(&of_run, needed)
        {
            return None;
        }

        let mut selected = self.used(binary);
        selected.retain(|it| it.is_selected);

        let mut flags = vec![self.manifest.clone()];
        if selected.iter().any(|it| it.has_binary) {
            flags.extend_from_slice(&self.run.packages);
            flags.extend_from_slice(&self.run.features);
        } else {
            let names = selected.iter().map(|it| it.name).chain([&*owner.name]);
            flags.extend(names.map(|name| format!("--package={name}")));
            flags.extend(named_features(&selected));
            if !self.keeps_features(&flags, binary, needed.as_ref())? {
                return None;
            }
        }
        flags.push(self.example_flag(&selected, owner));
        // A broken example must not stop the build of the binary.
        flags.push("--keep-going".to_owned());
        Some(flags)
    }

    /// Returns a flag that selects examples, but as few as possible.
    fn example_flag(&self, selected: &[Used<'_>], owner: &Package) -> String {
        let mut packages = Vec::from_iter(&self.workspace.members);
        packages.retain(|member| selected.iter().any(|it| it.name == member.name));
        // An example links the dev-dependencies, so prefer those that the run has compiled.
        packages.sort_by_key(|member| member.name != self.workspace.tested);
        packages.push(owner);

        // Cargo refuses the name of an example whose required features are off, in any of these
        // packages. `--examples` skips such an example.
        let (free, gated): (Vec<_>, Vec<_>) = packages
            .into_iter()
            .flat_map(Package::examples)
            .partition(|example| example.required_features.is_empty());
        let example = free
            .iter()
            .find(|example| gated.iter().all(|it| it.name != example.name));
        match example {
            Some(example) => format!("--example={}", example.name),
            None => "--examples".to_owned(),
        }
    }

    /// Whether `flags`, which add the package of `binary` to the run, leave each package of the run
    /// as it is, and each other package of the binary as it is in `plain`.
    fn keeps_features(
        &self,
        flags: &[String],
        binary: &str,
        plain: Option<&Variants<'_>>,
    ) -> Option<bool> {
        let extended = self.workspace.tree(self.run, flags)?;
        let (before, after) = (variants_in(&self.tree), variants_in(&extended));
        if !before.is_subset(&after) {
            return Some(false);
        }
        // The run then has all packages of the binary.
        if self.used(binary).iter().any(|it| it.has_binary) {
            return Some(true);
        }

        let plain = plain?;
        let needed = of_same_packages(&after, plain);
        Some(needed.difference(&before).all(|it| plain.contains(it)))
    }
}

/// A package with its features. A build can have a second variant for build scripts and macros.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Variant<'a> {
    /// The name, the version and the source, separated by spaces.
    package: &'a str,
    features: &'a str,
}

type Variants<'a> = BTreeSet<Variant<'a>>;

/// Returns the depth and the variant of each line of `cargo tree`.
fn lines_of(tree: &str) -> impl Iterator<Item = (usize, Variant<'_>)> {
    tree.lines().filter_map(|line| {
        let (depth, rest) = line.trim_end_matches(" (*)").split_once('|')?;
        let (features, package) = rest.split_once('|')?;
        Some((depth.parse().ok()?, Variant { package, features }))
    })
}

fn variants_in(tree: &str) -> Variants<'_> {
    lines_of(tree).map(|(_, variant)| variant).collect()
}

/// Returns `member` and all that it depends on, or `None` if it is not a root of the tree.
fn needed_by<'a>(member: &str, tree: &'a str) -> Option<Variants<'a>> {
    // Cargo lists the dependencies of a package only once, perhaps below another root.
    let mut dependencies = BTreeMap::<_, Vec<_>>::new();
    let mut path = Vec::new();
    for (depth, variant) in lines_of(tree) {
        path.truncate(depth);
        if let Some(parent) = path.last() {
            dependencies.entry(*parent).or_default().push(variant);
        }
        path.push(variant);
    }

    let (_, root) = lines_of(tree)
        .find(|(depth, it)| *depth == 0 && it.package.split(' ').next() == Some(member))?;
    let mut needed = Variants::new();
    let mut pending = vec![root];
    while let Some(variant) = pending.pop() {
        needed.insert(variant);
        pending.extend(dependencies.remove(&variant).unwrap_or_default());
    }
    Some(needed)
}

/// Returns those of `variants` whose package is in `others`, with any features.
fn of_same_packages<'a>(variants: &Variants<'a>, others: &Variants<'_>) -> Variants<'a> {
    let packages = BTreeSet::from_iter(others.iter().map(|it| it.package));
    let mut same = variants.clone();
    same.retain(|it| packages.contains(it.package));
    same
}
