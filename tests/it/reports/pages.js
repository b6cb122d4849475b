// Runs in a page for pages.rs, after tests/support/src/browser.js.

function bundle() {
  const found = {
    cause: texts("#cause"),
    sources: texts("#sources .here"),
    red: distinct(all("#lines span").filter(isRed).map(span => span.parentNode.classList[0])),
    marks: distinct(all(".mark").map(mark => mark.classList[1])),
    blamed: texts(".blamed h3"),
    rerun: texts("#rerun code"),
    healthy: texts("#nodes .card")[0],
    end: parseFloat(texts(".axis").at(-1)),
  };
  all("#cause a")[0].click();
  found.opened = texts("dialog[open] .here");
  const [search] = all("[type=search]");
  search.value = "PAUSED";
  search.dispatchEvent(new Event("input"));
  found.filtered = texts("#lines span:last-child");
  for (const [type, clientX] of [["pointerdown", 300], ["pointerup", 600]]) {
    all("#output svg")[0].dispatchEvent(new PointerEvent(type, { clientX, bubbles: true }));
  }
  return { ...found, zoomed: parseFloat(texts(".axis").at(-1)) < found.end };
}

const lanes = () => ({
  lanes: all("svg [role=button]:not(.mark, .error, .warning)").map(label => label.firstChild.textContent),
  errors: all("#lines .error span:last-child").filter(isRed).map(span => span.textContent),
  connections: texts("#lines .connection span:last-child"),
  drawn: {
    errors: all("svg .error").length,
    connections: all("svg .connection").filter(path => path.getTotalLength() > 0).length,
  },
});

const visible = () => ({ text: document.body.innerText });

function repeats() {
  const shown = () => texts("#lines .warning span:last-child"), folded = shown();
  all("#fold")[0].click();
  return { folded, unfolded: shown().length, drawn: all("svg .warning").length > 0 };
}

const index = () => ({
  totals: texts(".badge"),
  facts: texts("p")[0],
  cut: all("#results pre").filter(text => text.scrollWidth > text.clientWidth).length,
  groups: texts(".same"),
  grouped: texts(".grouped a"),
  details: texts("#results pre:not(:empty)"),
});

Object.assign(globalThis, { bundle, lanes, visible, repeats, index });
