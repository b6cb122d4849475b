// Runs in a page for reports.rs, after tests/support/src/browser.js.

const service = () => ({
  lanes: all("svg [role=button]:not(.mark, .error, .warning)").map(label => label.firstChild.textContent),
  warnings: texts("#lines .warning span:last-child"),
  rows: all("#node-files > table tr, #node-files > details").length,
});

Object.assign(globalThis, { service });
