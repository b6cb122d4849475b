//! The HTML pages of a bundle, a run and a campaign. Each page is self-contained: it needs no
//! network and no other file.
//!
//! Each page can also be read where a content security policy forbids scripts and inline styles, as
//! that of Jenkins does. It then gets its styles from a file in the directory of the run.
//!
//! The timeline of a bundle has a lane for each node, in the order of the labels, and one for the
//! test. The lane of the test shows its output, the attempts of `eventually` with equal results
//! folded, and its TCP connections to the nodes. A plain test has a lane from its first use of its
//! scope. Below the lanes are these rows:
//!
//! | rows | content |
//! |---|---|
//! | one for each kind of fault | a band for each fault that lasts; overlapping faults of one kind take up to five rows |
//! | successes per second | the throughput of each history; a history of fewer than 20 operations has no charts |
//! | failed and unknown per second | the other operations, on a scale of their own; missing if there were none |
//! | median and slowest latency | of the successful operations, on a logarithmic scale; a gap means that none succeeded |
//! | `operations`, `wrong` | the operations of the counterexample; a red line marks where a wrong one began |
//!
//! The charts divide a history into at most 200 periods, and count an operation in the period in
//! which it ended. A zoom fits the scales to the visible periods, but does not shorten the periods.
//! A fault shades the charts and the lanes of its nodes. A table above the timeline shows the
//! operations of the counterexample under the last faults before the wrong reply.
//!
//! Of similar lines that a node repeats, the page shows the first and the last between two faults,
//! unless the reader searches or switches that off. An ISO 8601 timestamp at the start of a line
//! becomes a tooltip, and so does a whole line of JSON or logfmt, of which the page shows the
//! level, the message and the fields.

mod bundle;
mod campaign;
mod html;
mod run;

pub use bundle::{BundleTexts, render_bundle_page};
pub use campaign::render_campaign_page;
pub use html::{FILE_NAME, STYLE, STYLESHEET_FILE, escape_html};
pub use run::{ROW_START, changes_run_totals, render_run_page};
