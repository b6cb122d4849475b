// Runs in a page for pages.rs, and replaces the page with what it finds.
const all = selector => [...document.querySelectorAll(selector)];
const texts = selector => all(selector).map(element => element.textContent);
const rgb = color => color.match(/\d+/g).map(Number);
const distinct = values => [...new Set(values)].sort();
const isRed = element => {
  const [red, green, blue] = rgb(getComputedStyle(element).color);
  return red > green + 80 && red > blue + 80;
};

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
    all("svg")[0].dispatchEvent(new PointerEvent(type, { clientX, bubbles: true }));
  }
  return { ...found, zoomed: parseFloat(texts(".axis").at(-1)) < found.end };
}

const lanes = () => ({
  lanes: all("svg [role=button]:not(.mark, .error)").map(label => label.firstChild.textContent),
  errors: all("#lines .error span:last-child").filter(isRed).map(span => span.textContent),
  connections: texts("#lines .connection span:last-child"),
  drawn: {
    errors: all("svg .error").length,
    connections: all("svg .connection").filter(path => path.getTotalLength() > 0).length,
  },
  cards: texts("#sources h3"),
  blamed: texts(".blamed h3"),
});

const linesOf = element => Math.round(element.clientHeight / parseFloat(getComputedStyle(element).lineHeight));
const index = () => ({
  totals: texts(".badge"),
  facts: texts("p")[0],
  lines: distinct(all("#results pre:not(:empty)").map(linesOf)),
});

function report(inspect) {
  const found = {
    dark: rgb(getComputedStyle(document.body).backgroundColor)[0] < 128,
    injected: all("#injected").length > 0,
    overflows: document.documentElement.scrollWidth > innerWidth,
    links: all("a[href]").map(link => decodeURIComponent(link.pathname)),
    ...inspect(),
  };
  const json = JSON.stringify(found).replace(/[<>&]/g, c => `\\u00${c.charCodeAt(0).toString(16)}`);
  document.body.textContent = `@@${json}@@`;
}

Object.assign(globalThis, { bundle, lanes, index, report });
