//! Opens the HTML pages of a run in headless Chromium.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::dumps::text;
use crate::installed::installed;
use crate::process::{Folder, command, run};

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
        let (probed, profile) = (page.with_file_name("probed.html"), Folder::new());
        let script = format!(
            "<script type=module>{}{script}report({function});</script>",
            include_str!("browser.js")
        );
        fs::write(&probed, text(page) + &script).unwrap();
        let mut chromium = command(installed("chromium", "chromium"));
        chromium.args([
            "--headless",
            "--disable-gpu",
            "--dump-dom",
            &format!("--window-size={},1000", self.width),
        ]);
        // The pages need no network.
        chromium.args([
            "--disable-background-networking",
            "--no-proxy-server",
            "--host-resolver-rules=MAP * ~NOTFOUND",
        ]);
        // The sandbox refuses root, and needs user namespaces. The browser opens only our own page.
        chromium.arg("--no-sandbox");
        chromium.arg(format!(
            "--blink-settings=preferredColorScheme={}",
            u8::from(!self.is_dark)
        ));
        let ran = run(chromium
            .arg(format!("--user-data-dir={}", profile.path("").display()))
            .arg(probed))
        .passed();
        let found = ran
            .stdout
            .rsplit("@@")
            .nth(1)
            .and_then(|found| serde_json::from_str::<Value>(found).ok());
        let found = found.unwrap_or_else(|| panic!("{}", ran.text()));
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
}

/// Replaces the JSON of the script with this `id` in a page.
pub fn edit(page: &Path, id: &str, change: impl FnOnce(&str) -> String) {
    let old = text(page);
    let data = old
        .split_once(&format!("id=\"{id}\">"))
        .unwrap()
        .1
        .split_once("</script>")
        .unwrap()
        .0;
    fs::write(
        page,
        old.replace(data, &change(data).replace('<', "\\u003c")),
    )
    .unwrap();
}
