//! 2,000 plain tests. Each makes its directory, so its scope lives until the process exits.

mod ticks;

use std::sync::atomic::{AtomicUsize, Ordering};

/// The tests that print the CPU time of the process. They enclose the first 500 tests and the
/// last 500.
const PRINTING: [usize; 4] = [1, 501, 1500, 2000];

fn body() {
    static BEGUN: AtomicUsize = AtomicUsize::new(0);
    peer::priv_dir().unwrap();
    if PRINTING.contains(&(BEGUN.fetch_add(1, Ordering::Relaxed) + 1)) {
        eprintln!("ticks: {}", ticks::read()[0]);
    }
}

/// Repeats its items in a module for each name.
macro_rules! modules {
    ([$($module:ident)*] $items:tt) => { $(mod $module $items)* };
}

modules!([a b c d e f g h i j k l m n o p q r s t] {
    modules!([a b c d e f g h i j] {
        modules!([a b c d e f g h i j] { #[test] fn test() { crate::body() } });
    });
});
