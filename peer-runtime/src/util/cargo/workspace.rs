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
use super::query::{self, BUILD_QUERY_TIMEOUT, CargoPackage, CargoTarget};
use super::runner::RunnerInvocation;
use super::selection::{BuildSelection, BuiltMember, feature_flags, parse_built_members};
use super::{programs, test_target};

/// The workspace of the tested package.
pub(super) struct CargoWorkspace<'a> {
    runner: &'a RunnerInvocation,
    /// The directory of the tested package, or else one in its workspace.
    package_dir: PathBuf,
    members: Vec<CargoPackage>,
    /// The name of the tested package.
    pub(super) tested_package: String,
    /// Whether this executable is an integration test or a benchmark.
    is_integration_test: bool,
}

/// What the flags of a run mean for each package.
pub(super) struct ResolvedFeatures<'a> {
    workspace: &'a CargoWorkspace<'a>,
    run: &'a BuildSelection,
    /// The flag for the manifest to which the run's flags apply.
    manifest_flag: String,
    /// The output of `cargo tree`.
    tree: String,
}

impl<'a> CargoWorkspace<'a> {
    /// Returns `None` if cargo does not answer, or does not know this executable.
    pub(super) fn read(runner: &'a RunnerInvocation, package: &Path) -> Option<Self> {
        let json = query::capture_stdout(
            runner.cargo_command(package).args(query::METADATA_ARGS),
            BUILD_QUERY_TIMEOUT,
        )?;
        let members = query::parse_members(json.as_bytes())?;

        let own = name::own_executable_path();
        let sources = programs::read_dep_info(&own).unwrap_or_default();
        let tested = setting::read_text("CARGO_PKG_NAME").or_else(|| {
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
        let executable = name::from_program_path(&own);
        let targets =
            test_target::candidate_targets(&members, &tested, &executable, sources.first());
        let is_integration_test =
            matches!(targets[..], [target] if target.kind == ["test"] || target.kind == ["bench"]);
        Some(Self {
            runner,
            package_dir: package.to_owned(),
            members,
            tested_package: tested,
            is_integration_test,
        })
    }

    /// Returns the package and the target of `binary`, unless several packages have one.
    fn find_binary(&self, binary: &str) -> Option<(&CargoPackage, &CargoTarget)> {
        let members = self.members.iter();
        let mut owners = members.filter_map(|member| Some((member, member.binary(binary)?)));
        owners.next().filter(|_| owners.next().is_none())
    }

    /// Whether cargo always builds `binary` together with this executable. `CARGO_BIN_EXE_` does
    /// not tell, because cargo also sets it for a binary whose required features are off.
    pub(super) fn builds_with_test(&self, binary: &str) -> bool {
        self.is_integration_test
            && self.find_binary(binary).is_some_and(|(owner, target)| {
                owner.name == self.tested_package && target.required_features.is_empty()
            })
    }

    /// Returns `None` if cargo does not answer.
    pub(super) fn resolve(&'a self, run: &'a BuildSelection) -> Option<ResolvedFeatures<'a>> {
        // Without flags for packages, cargo selects by its directory. That was in the tested
        // package, or else the root.
        let is_in_package = run.directory.as_ref().is_some_and(|directory| {
            let start = directory.join(run.manifest.as_deref().unwrap_or(Path::new("")));
            start
                .canonicalize()
                .is_ok_and(|start| start.starts_with(&self.package_dir))
        });
        let mut directories = [workspace_root(), Some(self.package_dir.clone())];
        directories.rotate_left(is_in_package.into());
        directories.into_iter().flatten().find_map(|directory| {
            let manifest = format!("--manifest-path={}", directory.join("Cargo.toml").display());
            let mut flags = [&run.packages[..], &run.features].concat();
            flags.push(manifest.clone());
            let tree = self.run_cargo_tree(run, &flags)?;
            let has_tested = parse_built_members(&tree, &self.members, "")
                .iter()
                .any(|it| it.is_selected && it.name == self.tested_package);
            has_tested.then_some(ResolvedFeatures {
                workspace: self,
                run,
                manifest_flag: manifest,
                tree,
            })
        })
    }

    fn run_cargo_tree(&self, run: &BuildSelection, flags: &[String]) -> Option<String> {
        let directory = run.directory.as_ref().unwrap_or(&self.package_dir);
        let mut cargo = self.runner.cargo_command(directory);
        cargo.args(["tree", "--offline", "--prefix=depth", "--format=|{f}|{p}"]);
        query::capture_stdout(
            cargo.args(&run.config_flags).args(flags),
            BUILD_QUERY_TIMEOUT,
        )
    }
}

impl ResolvedFeatures<'_> {
    fn built_members(&self, binary: &str) -> Vec<BuiltMember<'_>> {
        parse_built_members(&self.tree, &self.workspace.members, binary)
    }

    /// Returns the flags that give the members the features of the run, without dev-dependencies.
    /// `chosen` has the caller's own flags for packages.
    pub(super) fn plain_flags(&self, binary: &str, chosen: &[String]) -> Option<Vec<String>> {
        let used = self.built_members(binary);
        let mut flags = self
            .run
            .flags_for_binary(&used, &self.workspace.tested_package, chosen)?;
        flags.push(self.manifest_flag.clone());
        Some(flags)
    }

    /// Returns the flags that give every package of the run the features that it has there, or
    /// `None` if the plain flags already do that for `binary`, or if it needs others.
    pub(super) fn reusing_flags(&self, binary: &str) -> Option<Vec<String>> {
        let (owner, _) = self.workspace.find_binary(binary)?;
        let mut plain = self.plain_flags(binary, &[])?;
        plain.push("--edges=no-dev".to_owned());
        let plain = self
            .workspace
            .run_cargo_tree(self.run, &plain)
            .unwrap_or_default();
        let needed = dependency_closure(&owner.name, &plain);
        let of_run = variants_in(&self.tree);
        if let Some(needed) = &needed
            && restrict_to_packages(needed, &of_run) == restrict_to_packages(&of_run, needed)
        {
            return None;
        }

        let mut selected = self.built_members(binary);
        selected.retain(|it| it.is_selected);

        let mut flags = vec![self.manifest_flag.clone()];
        if selected.iter().any(|it| it.has_binary) {
            flags.extend_from_slice(&self.run.packages);
            flags.extend_from_slice(&self.run.features);
        } else {
            let names = selected.iter().map(|it| it.name).chain([&*owner.name]);
            flags.extend(names.map(|name| format!("--package={name}")));
            flags.extend(feature_flags(&selected));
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
    fn example_flag(&self, selected: &[BuiltMember<'_>], owner: &CargoPackage) -> String {
        let mut packages = Vec::from_iter(&self.workspace.members);
        packages.retain(|member| selected.iter().any(|it| it.name == member.name));
        // An example links the dev-dependencies, so prefer those that the run has compiled.
        packages.sort_by_key(|member| member.name != self.workspace.tested_package);
        packages.push(owner);

        // Cargo refuses the name of an example whose required features are off, in any of these
        // packages. `--examples` skips such an example.
        let (free, gated): (Vec<_>, Vec<_>) = packages
            .into_iter()
            .flat_map(CargoPackage::examples)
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
        plain: Option<&PackageVariants<'_>>,
    ) -> Option<bool> {
        let extended = self.workspace.run_cargo_tree(self.run, flags)?;
        let (before, after) = (variants_in(&self.tree), variants_in(&extended));
        if !before.is_subset(&after) {
            return Some(false);
        }
        // The run then has all packages of the binary.
        if self.built_members(binary).iter().any(|it| it.has_binary) {
            return Some(true);
        }

        let plain = plain?;
        let needed = restrict_to_packages(&after, plain);
        Some(needed.difference(&before).all(|it| plain.contains(it)))
    }
}

/// A package with its features. A build can have a second variant for build scripts and macros.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PackageVariant<'a> {
    /// The name, the version and the source, separated by spaces.
    package: &'a str,
    features: &'a str,
}

type PackageVariants<'a> = BTreeSet<PackageVariant<'a>>;

/// Returns the depth and the variant of each line of `cargo tree`.
fn parse_tree_lines(tree: &str) -> impl Iterator<Item = (usize, PackageVariant<'_>)> {
    tree.lines().filter_map(|line| {
        let (depth, rest) = line.trim_end_matches(" (*)").split_once('|')?;
        let (features, package) = rest.split_once('|')?;
        Some((depth.parse().ok()?, PackageVariant { package, features }))
    })
}

fn variants_in(tree: &str) -> PackageVariants<'_> {
    parse_tree_lines(tree).map(|(_, variant)| variant).collect()
}

/// Returns `member` and all that it depends on, or `None` if it is not a root of the tree.
fn dependency_closure<'a>(member: &str, tree: &'a str) -> Option<PackageVariants<'a>> {
    // Cargo lists the dependencies of a package only once, perhaps below another root.
    let mut dependencies = BTreeMap::<_, Vec<_>>::new();
    let mut path = Vec::new();
    for (depth, variant) in parse_tree_lines(tree) {
        path.truncate(depth);
        if let Some(parent) = path.last() {
            dependencies.entry(*parent).or_default().push(variant);
        }
        path.push(variant);
    }

    let (_, root) = parse_tree_lines(tree)
        .find(|(depth, it)| *depth == 0 && it.package.split(' ').next() == Some(member))?;
    let mut needed = PackageVariants::new();
    let mut pending = vec![root];
    while let Some(variant) = pending.pop() {
        needed.insert(variant);
        pending.extend(dependencies.remove(&variant).unwrap_or_default());
    }
    Some(needed)
}

/// Returns those of `variants` whose package is in `others`, with any features.
fn restrict_to_packages<'a>(
    variants: &PackageVariants<'a>,
    others: &PackageVariants<'_>,
) -> PackageVariants<'a> {
    let packages = BTreeSet::from_iter(others.iter().map(|it| it.package));
    let mut same = variants.clone();
    same.retain(|it| packages.contains(it.package));
    same
}
