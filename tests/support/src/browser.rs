//! Opens the HTML pages of a run in headless Chromium.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::artifact_server::{self, PROBE_FILE};
use crate::dumps::text;
use crate::folder::Folder;
use crate::installed::installed;
use crate::process::{command, run};
use crate::ran::Ran;

pub struct Browser {
    /// The width of the window in pixels. Chromium makes it at least 500.
    pub width: u32,
    pub is_dark: bool,
}

impl Browser {
    pub const DESKTOP: Self = Self {
        width: 1280,
        is_dark: false,
    };

    /// Loads a page, and returns the object that `function` of `script` returns there. The script
    /// can use the functions of `browser.js`. Panics if the page is too wide, has a broken link, or
    /// has an element with the id `injected`.
    pub fn inspect(&self, page: &Path, script: &str, function: &str) -> Value {
        let probed_page = page.with_file_name("probed.html");
        let probe = format!(
            "<script type=module>{}{script}report({function});</script>",
            include_str!("browser.js")
        );
        fs::write(&probed_page, text(page) + &probe).unwrap();

        let profile = Folder::new();
        let ran = self.dump_dom(probed_page.as_os_str(), &profile);
        let found = parse_probe_result(&ran.stdout).unwrap_or_else(|| panic!("{}", ran.text()));

        assert!(
            found["dark"] == self.is_dark
                && found["injected"] == false
                && found["overflows"] == false,
            "{found:#}"
        );
        for link in found["links"].as_array().unwrap() {
            assert!(Path::new(link.as_str().unwrap()).is_file(), "{link}");
        }
        found
    }

    /// Loads a page in the directory of a `run` as Jenkins serves it, and returns its visible text.
    /// Panics if the page has no styles, has a broken link, or has an element with the id
    /// `injected`.
    pub fn read_without_scripts(&self, run: &Path, page: &Path) -> String {
        let probe = format!(
            "<script>{}</script><iframe src=\"{}\"></iframe>",
            include_str!("browser_frame.js"),
            page.strip_prefix(run).unwrap().display()
        );
        fs::write(run.join(PROBE_FILE), probe).unwrap();

        let url = format!("http://{}/{PROBE_FILE}", artifact_server::serve(run));
        let ran = self.dump_dom(url.as_ref(), &Folder::new());
        let found = parse_probe_result(&ran.stdout).unwrap_or_else(|| panic!("{}", ran.text()));

        assert!(
            found["is_styled"] == true && found["injected"] == false,
            "{found:#}"
        );
        for link in found["links"].as_array().unwrap() {
            assert!(run.join(link.as_str().unwrap()).is_file(), "{link}");
        }
        found["text"].as_str().unwrap().to_owned()
    }

    /// Runs Chromium, which prints the page after its scripts have run.
    fn dump_dom(&self, page: &OsStr, profile: &Folder) -> Ran {
        let mut chromium = command(installed("chromium", "chromium"));
        chromium.args([
            "--headless",
            "--disable-gpu",
            "--dump-dom",
            &format!("--window-size={},1000", self.width),
        ]);
        // The pages need no network beyond loopback.
        chromium.args([
            "--disable-background-networking",
            "--no-proxy-server",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        ]);
        // The sandbox refuses root, and needs user namespaces. The browser opens only our own page.
        chromium.arg("--no-sandbox");

        let color_scheme = if self.is_dark { 0 } else { 1 };
        chromium.arg(format!(
            "--blink-settings=preferredColorScheme={color_scheme}"
        ));
        chromium.arg(format!("--user-data-dir={}", profile.path("").display()));
        run(chromium.arg(page)).passed()
    }
}

/// Returns the JSON that `report` in `browser.js` has put between the last two `@@` of a page.
fn parse_probe_result(dom: &str) -> Option<Value> {
    let json = dom.rsplit("@@").nth(1)?;
    serde_json::from_str(json).ok()
}

/// Replaces the JSON of the script with this `id` in a page.
pub fn edit(page: &Path, id: &str, change: impl FnOnce(&str) -> String) {
    let html = text(page);
    let (_, after_start_tag) = html.split_once(&format!("id=\"{id}\">")).unwrap();
    let (old_json, _) = after_start_tag.split_once("</script>").unwrap();

    // A `<` could close the script element.
    let new_json = change(old_json).replace('<', "\\u003c");
    fs::write(page, html.replace(old_json, &new_json)).unwrap();
}
