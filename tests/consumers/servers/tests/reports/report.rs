//! Runs an ignored test, which must fail, and returns its report.

use std::fs;
use std::process::Command;

/// Lets a run find its source code.
pub const PACKAGE: (&str, &str) = ("CARGO_MANIFEST_DIR", env!("CARGO_MANIFEST_DIR"));

pub struct Report(pub String);

impl Report {
    /// Runs the test `run` in the module with this path.
    pub fn of(module: &str) -> Self {
        Self::with(module, &[])
    }

    pub fn with(module: &str, variables: &[(&str, &str)]) -> Self {
        let report = Self::of_unknown_libraries(module, variables);
        assert!(!report.0.contains("does not recognise"), "a supported library is not recognised");
        report
    }

    /// Like [`with`](Self::with), but the report may say that it does not recognise a library.
    pub fn of_unknown_libraries(module: &str, variables: &[(&str, &str)]) -> Self {
        let name = format!("{}::run", module.split_once("::").unwrap().1);
        let folder = format!("{}/{}", env!("CARGO_TARGET_TMPDIR"), module.replace("::", "-"));
        let _ = fs::remove_dir_all(&folder); // It is missing in the first run.
        fs::create_dir_all(&folder).unwrap();
        let mut command = Command::new(std::env::current_exe().unwrap());
        // With a budget of its own, it does not wait for the slots of other runs.
        command
            .env_clear()
            .env("XDG_RUNTIME_DIR", &folder)
            .env("PEER_DUMP_DIR", &folder)
            .envs(variables.iter().copied());
        let output = command.args(["--ignored", "--exact", &name]).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        println!("{text}{}", String::from_utf8_lossy(&output.stderr));
        Self(text.split_once(" stdout ----\n").expect("the test fails").1.to_owned())
    }

    #[track_caller]
    pub fn says(&self, text: &str) {
        assert!(self.0.contains(text), "the report lacks: {text}");
    }

    /// How many lines it has, without the panic that libtest prints before it.
    pub fn lines(&self) -> usize {
        let before = self.0.split_once("\nrerun: ").expect("a report").0;
        before[before.find("the cause is unknown").or_else(|| before.find("peer test `")).unwrap()..].lines().count()
            + 1
    }

    /// Reads a file of its bundle.
    pub fn file(&self, name: &str) -> String {
        let page = self.0.lines().find_map(|line| line.strip_prefix("its bundle: ")).expect("a bundle");
        fs::read_to_string(std::path::Path::new(page).with_file_name(name)).unwrap()
    }

    /// What it says before the failure that the test saw.
    pub fn first_block(&self) -> &str {
        let before = self.0.split_once("peer test `").expect("a report").0;
        // libtest prints the test's own panic first.
        before.rsplit("\n\n").next().unwrap().rsplit("to display a backtrace\n").next().unwrap()
    }

    /// The first finding of the first block.
    fn head(&self) -> &str {
        let block = self.first_block();
        let next = block.match_indices('\n').find(|(at, _)| !block[at + 1..].starts_with(' '));
        &block[..next.map_or(block.len(), |(at, _)| at + 1)]
    }

    /// The first finding, which must begin with the node that it blames.
    pub fn proof(&self) -> &str {
        assert!(self.head().starts_with('`'), "no node is blamed");
        self.head()
    }

    /// The first finding, which must be the path of a request.
    pub fn path(&self) -> &str {
        assert!(self.head().starts_with("a request to `"), "it does not begin with a request");
        self.head()
    }

    /// Asserts that it blames the second node, for `cause`, at the line that is marked with `mark`. Only the first finding counts.
    pub fn blames(&self, cause: &str, mark: &str) {
        Self::check(self.proof(), cause, mark);
    }

    /// Like [`blames`](Self::blames), for a report that only follows a request to the second node.
    pub fn follows(&self, wait: &str, mark: &str) {
        Self::check(self.path(), wait, mark);
    }

    fn check(finding: &str, cause: &str, mark: &str) {
        let node = finding.split('`').nth(1).unwrap();
        assert!(node.contains("-2-") || node == "nodes[1]", "it begins with another node");
        assert!(finding.contains(cause), "the cause is not `{cause}`");
        assert!(Self::has_line(finding, mark), "no {}", marked(mark));
    }

    pub fn has_line(text: &str, mark: &str) -> bool {
        let line = marked(mark);
        text.match_indices(&line).any(|(at, _)| !text[at + line.len()..].starts_with(|c: char| c.is_ascii_digit()))
    }
}

/// A test that fails, and one that checks its report.
macro_rules! case {
    ($name:ident, $run:expr, $check:expr) => {
        mod $name {
            use super::*;

            #[peer_test]
            #[ignore = "fails; run by `holds`"]
            async fn run() -> peer::Result {
                $run.await
            }

            #[test]
            fn holds() {
                $check(Report::of(module_path!()));
            }
        }
    };
}
pub(crate) use case;

fn marked(mark: &str) -> String {
    let mut files =
        ["examples", "src/bin", "tests/reports"].into_iter().flat_map(|folder| fs::read_dir(folder).unwrap());
    let found = files.find_map(|file| {
        let path = file.unwrap().path();
        let line =
            fs::read_to_string(&path).unwrap().lines().position(|line| line.ends_with(&format!("// <- {mark}")))?;
        Some(format!("{}:{}", path.display(), line + 1))
    });
    found.expect("a marked line")
}
