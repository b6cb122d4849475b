//! Copies a test's output to the test's timeline. Stable Rust cannot read the output that libtest
//! captures, so the copy is made before libtest receives it.

use std::fmt;
use std::io;

use peer_base::text::secrets;

use super::current;

/// Returns a writer that prints as `print!` does, and adds the text to the timeline of the current
/// test.
///
/// Needs the feature `test`.
///
/// Give the writer to a logger, or use it with `writeln!`; the text of `println!` does not reach
/// the timeline. With `tracing`, write `tracing_subscriber::fmt().with_writer(peer::test_writer)`.
/// With `env_logger`, write `.target(Target::Pipe(Box::new(peer::test_writer())))`.
///
/// The text is attributed to the test that the writing thread belongs to, so one global logger
/// serves all tests. On a thread without a [scope](crate::Scope), the writer only prints.
///
/// ```
/// use std::io::Write;
/// fn log_request(key: &str) {
///     writeln!(peer::test_writer(), "get {key}").unwrap();
/// }
/// # log_request("k");
/// ```
pub fn test_writer() -> TestWriter {
    TestWriter(())
}

/// The writer that [`test_writer`] returns.
///
/// Needs the feature `test`.
///
/// ```
/// let writer: peer::TestWriter = peer::test_writer();
/// ```
#[derive(Clone, Copy, Debug)]
pub struct TestWriter(());

impl io::Write for TestWriter {
    #[expect(
        clippy::print_stdout,
        reason = "libtest captures this macro, but not direct writes to standard output"
    )]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(test) = current::test_scope() {
            test.activity_log().record_output(bytes);
        }
        print!("{}", secrets::mask(&String::from_utf8_lossy(bytes)));
        Ok(bytes.len())
    }

    /// Writes the formatted text in a single call, so that it cannot interleave with output from
    /// other threads.
    fn write_fmt(&mut self, arguments: fmt::Arguments<'_>) -> io::Result<()> {
        self.write_all(arguments.to_string().as_bytes())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stdout().flush()
    }
}
