//! Runs a subject of the catalogue, and takes its report apart.

use serde_json::Value;
use support::dumps::{bundles, dumping};
use support::{Folder, Harness, command, root, run};

/// The module of the subjects.
pub(super) const MODULE: &str = "reports::catalogue";

/// The `summary.json` of a failed test.
pub(super) struct Summary {
    pub(super) json: Value,
}

impl Summary {
    /// Runs a subject that must fail. Its name is relative to [`MODULE`].
    pub(super) fn of_failing(subject: &str) -> Self {
        let folder = Folder::new();
        let mut test = dumping(command(Harness::Libtest.executable()), &folder);
        test.args(["--exact", &format!("{MODULE}::{subject}")])
            .current_dir(root())
            .env_remove("RUST_BACKTRACE")
            // With a budget of its own, it does not wait for the slots of other runs.
            .env("XDG_RUNTIME_DIR", folder.path(""));
        run(&mut test).failed();

        let [(_, json)] = bundles(&folder);
        Self { json }
    }

    /// The first cause together with the failure.
    pub(super) fn report(&self) -> &str {
        string(&self.json["cause"])
    }

    pub(super) fn first_cause(&self) -> &Value {
        &self.json["first_cause"]
    }

    /// How certain the first cause is, if there is one.
    pub(super) fn class(&self) -> Option<&str> {
        self.first_cause()["class"].as_str()
    }

    /// The failure as the test saw it, without the first cause.
    pub(super) fn failure(&self) -> &str {
        let report = self.report();
        let first_cause = string(&self.first_cause()["text"]);
        // Only a proof precedes the failure.
        if self.class() == Some("proof") {
            report.strip_prefix(first_cause).unwrap()
        } else {
            &report[..report.rfind(first_cause).unwrap()]
        }
    }

    /// Splits the failure after its first line and the indented lines below that. The second part
    /// is about bystanders.
    pub(super) fn split_failure(&self) -> (&str, &str) {
        let failure = self.failure().trim_start();
        let end_of_block = failure
            .match_indices('\n')
            .map(|(position, _)| position)
            .find(|position| !failure[position + 1..].starts_with(' '));
        failure.split_at(end_of_block.unwrap_or(failure.len()))
    }

    /// The index of the node that `text` names first, by its name or its label.
    pub(super) fn first_node_in(&self, text: &str) -> Option<usize> {
        let nodes = self.json["nodes"].as_array().unwrap();
        text.split(['`', '@']).find_map(|word| {
            nodes.iter().position(|node| {
                let name_without_host = string(&node["name"]).split('@').next();
                node["label"] == word || name_without_host == Some(word)
            })
        })
    }
}

/// The text of a JSON string, or an empty text for any other value.
pub(super) fn string(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
