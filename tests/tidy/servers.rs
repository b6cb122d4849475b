//! Checks that `peer::servers` is written as a user could write it.

use crate::modules::paths;
use crate::source::{Violations, rust_in};

pub(crate) fn private_items() -> Violations {
    let mut violations = Violations::default();
    for file in rust_in("src/servers") {
        for path in paths(&file, Vec::new()) {
            if path
                .segments
                .iter()
                .any(|segment| segment.starts_with("peer_") || segment.starts_with("__"))
            {
                let what = format!("`{}` is private", path.segments.join("::"));
                violations.add(
                    &file.path,
                    path.line,
                    what,
                    "use what `peer` exports, or export what is missing",
                );
            }
        }
    }
    violations
}
