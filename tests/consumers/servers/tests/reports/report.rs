//! Runs an ignored test, which must fail, and returns its report.

use std::fs;
use std::process::Command;

pub struct Report(pub String);

impl Report {
    /// Runs the test `run` in the module with this path.
    pub fn of(module: &str) -> Self {
        Self::with(module, &[])
    }

    pub fn with(module: &str, variables: &[(&str, &str)]) -> Self {
        let name = format!("{}::run", module.split_once("::").unwrap().1);
        let folder = format!("{}/{}", env!("CARGO_TARGET_TMPDIR"), module.replace("::", "-"));
        let _ = fs::remove_dir_all(&folder); // It is missing in the first run.
        fs::create_dir_all(&folder).unwrap();
        let mut command = Command::new(std::env::current_exe().unwrap());
        // With a budget of its own, it does not wait for the slots of other runs.
        command
            .env_clear()
            .envs(variables.iter().copied())
            .env("XDG_RUNTIME_DIR", &folder)
            .env("PEER_DUMP_DIR", &folder);
        let output = command.args(["--ignored", "--exact", &name]).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        println!("{text}{}", String::from_utf8_lossy(&output.stderr));
        Self(text.split_once(" stdout ----\n").expect("the test fails").1.to_owned())
    }

    #[track_caller]
    pub fn says(&self, text: &str) {
        assert!(self.0.contains(text), "the report lacks: {text}");
    }

    /// What it says before the failure that the test saw.
    pub fn first_block(&self) -> &str {
        let before = self.0.split_once("peer test `").expect("a report").0;
        // libtest prints the test's own panic first.
        before.rsplit("\n\n").next().unwrap().rsplit("to display a backtrace\n").next().unwrap()
    }

    /// Asserts that it blames the second node, for `cause`, at the line that is marked with `mark`. Candidates do not count.
    pub fn blames(&self, cause: &str, mark: &str) {
        let block = self.first_block().split("candidates:").next().unwrap();
        let node = block.strip_prefix('`').and_then(|rest| rest.split('`').next()).expect("a node is blamed");
        assert!(node.contains("-2-") || node.ends_with("[1]"), "another node is blamed");
        assert!(block.contains(cause), "the cause is not `{cause}`");
        let line = marked(mark);
        assert!([':', ' ', ',', '\n'].iter().any(|end| block.contains(&format!("{line}{end}"))), "no {line}");
    }
}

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
