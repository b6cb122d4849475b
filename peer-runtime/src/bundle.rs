//! The bundle of a failed test: its report, a crash dump of each node that crashed, and a page that shows everything.
//!
//! It is in `<target>/peer-dumps/<run>/<executable>/<test>`.

mod page;
mod run;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::cargo;
use crate::name;
use crate::setting;

/// Names another directory than `peer-dumps`. A relative path is in cargo's target directory. An empty value turns
/// bundles off.
const DIRECTORY: &str = "PEER_DUMP_DIR";
/// In a job of GitHub Actions: the file whose Markdown is shown on the page of the job.
const GITHUB_SUMMARY: &str = "GITHUB_STEP_SUMMARY";
/// How many bytes of a test's or node's name a file name keeps. File systems allow 255 for a name.
const LONGEST: usize = 200;

/// What a test or a hook left when it failed.
pub(crate) struct Bundle<'a> {
    /// Its path within the crate.
    pub(crate) name: &'a str,
    /// What went wrong, in one line.
    pub(crate) headline: &'a str,
    /// The text report.
    pub(crate) report: String,
    /// Its result as a JSON object.
    pub(crate) json: String,
    /// Where the threads of its nodes were, if that is known.
    pub(crate) stacks: String,
    /// The name of each node that crashed, and its crash dump.
    pub(crate) crash_dumps: Vec<(String, String)>,
}

impl Bundle<'_> {
    /// Writes the bundle, and returns its page. Returns `None` if bundles are not wanted, or if cargo did not build this
    /// executable and no directory is named.
    pub(crate) fn write(self) -> Result<Option<PathBuf>, String> {
        let Some(directory) = directory() else { return Ok(None) };
        let page = self.write_below(&directory);
        page.map(Some).map_err(|error| {
            format!(
                "cannot write its bundle to `{}`: {error}; {DIRECTORY} names another directory",
                directory.display()
            )
        })
    }

    fn write_below(&self, directory: &Path) -> io::Result<PathBuf> {
        let run = run::directory(directory)?;
        let executable = run.join(executable());
        fs::create_dir_all(&executable)?;
        let test = fresh(&executable, &name::for_file(self.name, LONGEST))?;
        if let Err(error) = self.fill(&test) {
            // A part of a bundle is of no use. On a full disk it takes the space of the next one. If it cannot be removed,
            // the first error says why.
            let _ = fs::remove_dir_all(&test);
            return Err(error);
        }
        self.list(&run, &test);
        Ok(test.join(page::FILE))
    }

    fn fill(&self, test: &Path) -> io::Result<()> {
        let mut files = vec![("report.txt".to_owned(), &self.report)];
        if !self.stacks.is_empty() {
            files.push(("stacks.txt".to_owned(), &self.stacks));
        }
        for (number, (node, dump)) in (1..).zip(&self.crash_dumps) {
            files.push((format!("crash_dump.{number}.{}.txt", name::for_file(node, LONGEST)), dump));
        }
        for (file, text) in &files {
            fs::write(test.join(file), text)?;
        }
        fs::write(
            test.join(page::FILE),
            page::of_test(self.name, &self.json, files.iter().map(|(file, _)| file.as_str())),
        )
    }

    /// Adds the test to the list of its run, and to the summary of a GitHub job. The bundle is complete without them, so
    /// errors do not matter.
    fn list(&self, run: &Path, test: &Path) {
        let path = test.strip_prefix(run).unwrap_or(test).to_string_lossy();
        let _ = run::append(&run.join(page::FILE), page::LIST, &page::entry(&path, self.headline));
        if let Some(summary) = std::env::var_os(GITHUB_SUMMARY) {
            let headline = self.headline.replace('<', "&lt;");
            let _ = run::append(Path::new(&summary), "", &format!("- **{}** failed: {headline}\n", self.name));
        }
    }
}

/// The directory of all bundles.
fn directory() -> Option<PathBuf> {
    let chosen = match setting::text(DIRECTORY) {
        Some(text) if setting::is_off(&text) => return None,
        None if std::env::var_os(DIRECTORY).is_some() => return None,
        chosen => chosen.filter(|text| setting::switch(text).is_err()).map(PathBuf::from),
    };
    let Some(target) = cargo::output_dir() else { return std::path::absolute(chosen?).ok() };
    let chosen = chosen.unwrap_or_else(|| "peer-dumps".into());
    Some(target.join(["target", "./target"].iter().find_map(|own| chosen.strip_prefix(own).ok()).unwrap_or(&chosen)))
}

/// The name of this executable. With that of its package, as nextest does, because many packages have a `tests/it.rs`.
fn executable() -> String {
    let name = name::of_program(&name::own_path());
    let package = std::env::var("CARGO_PKG_NAME").ok().filter(|package| package.replace('-', "_") != name);
    name::for_file(&package.map_or_else(|| name.clone(), |package| format!("{package}::{name}")), LONGEST)
}

/// Makes the directory `name`, or, for another round of the same test, `name-2` and so on.
fn fresh(parent: &Path, name: &str) -> io::Result<PathBuf> {
    let mut path = parent.join(name);
    for n in 2_u32.. {
        match fs::create_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => path = parent.join(format!("{name}-{n}")),
            made => return made.map(|()| path),
        }
    }
    Err(io::ErrorKind::AlreadyExists.into())
}
