//! A process of the same user and the same executable as the cells, with a peer of its own. The
//! cells must not affect it.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Stdio};

use support::{Harness, test_name, within};

pub(super) struct Bystander {
    process: Child,
    output: BufReader<ChildStdout>,
}

impl Bystander {
    pub(super) fn start() -> Self {
        let mut process = Harness::Libtest
            .subject_without_limit(&test_name(module_path!(), "bystander"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();

        let mut output = BufReader::new(process.stdout.take().unwrap());
        let output = within("the peer of the bystander", move || {
            let is_ready = (&mut output).lines().any(|line| line.unwrap() == "ready");
            assert!(is_ready, "the bystander has no peer");
            output
        });
        Self { process, output }
    }

    /// Checks that the process and its peer are alive, and ends both.
    pub(super) fn assert_unharmed(mut self) {
        let mut stdin = self.process.stdin.take().unwrap();
        stdin.write_all(b"go on\n").unwrap();

        let status = within("the end of the bystander", move || {
            // The process could block if its output were not read.
            io::copy(&mut self.output, &mut io::sink())?;
            self.process.wait()
        });
        assert!(
            status.unwrap().success(),
            "a cell has harmed the bystander or its peer"
        );
    }
}
