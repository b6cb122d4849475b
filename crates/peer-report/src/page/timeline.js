// Shows timeline.jsonl as a lane for the test and for each node, and as lines. It follows page.js in one script.
// The files after it add strips below the lanes.
const MOST = 2000; // lines in the page at once
const ROW = 24, MARGIN = 12;
/** The width of a character in a drawing, in pixels. */
const CHARACTER = 7.6;
const seconds = time => `${time.toFixed(3)} s`;
const MARKS = { crash: "✖", panic: "✖", fault: "◆", down: "■", failure: "▼" };
/** The kinds that the checkbox hides. */
const WAITS = ["call", "cast", "barrier", "eventually", "connection"];
/** The wall-clock time with which loggers begin a line. The list has its own time. */
const TIMESTAMP = /^(\[?)\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-]\d\d:?\d\d)?(?:\] *| +)/;
const withoutTimestamp = text => text.replace(TIMESTAMP, (all, bracket) => all.includes("]") ? "" : bracket);
const svg = find("#output svg"), lanes = ["", ...names], hidden = new Set();
const longest = Math.min(24, Math.max(...lanes.map(name => short(name).length)));
const endOf = event => event.at + (event.took ?? 0);
const end = events.reduce((end, event) => Math.max(end, endOf(event)), 0.001);
const failure = events.find(event => event.kind === "failure");
let range = [0, end], left = 0, width = 0;
const isInRange = event => endOf(event) >= range[0] && event.at <= range[1];
const clamp = share => Math.min(1, Math.max(0, share));
const xOf = time => Math.round(left + clamp((time - range[0]) / (range[1] - range[0])) * width);
const timeOf = pointer => range[0] + clamp((pointer.clientX - svg.getBoundingClientRect().x - left) / width) * (range[1] - range[0]);

/**
 * A part of the timeline below the lanes, on the same time axis.
 * @typedef {object} Strip
 * @property {number} margin how many characters it needs to the left of the axis
 * @property {(top: number) => number} draw draws the strip from `top` downwards, and returns its bottom
 */
/** @type {Strip[]} */
const strips = [];

function draw(tag, attributes, text = "", parent = svg) {
  const element = document.createElementNS(svg.namespaceURI, tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.textContent = text;
  return parent.appendChild(element);
}
function button(attributes, text, title, action) {
  const element = draw("text", { ...attributes, role: "button", tabindex: 0 }, text);
  draw("title", {}, title, element);
  element.onclick = () => action(element);
  element.onkeydown = ({ key }) => { if (key === "Enter") action(element); };
}

function drawLane(name, row) {
  const y = row * ROW + ROW / 2, style = `color:${color(name)}`;
  draw("path", { d: `M${left} ${y}h${width}`, opacity: .12 });
  button({ y: y + 4, style, class: hidden.has(name) ? "off" : "" }, short(name).slice(-longest), name, label => {
    label.classList.toggle("off") ? hidden.add(name) : hidden.delete(name);
    showLines();
  });
  // Many events may share a pixel.
  const bars = new Set(), connections = new Set(), ticks = new Set(), marks = new Map(), errors = new Map();
  for (const event of events.filter(event => event.node === name && isInRange(event))) {
    if (event.kind === "band" || event.kind === "healed") continue;
    const x = xOf(event.at), length = Math.max(1, xOf(endOf(event)) - x);
    if (event.kind in MARKS) marks.set(event.kind + x, event);
    else if (event.error || event.warning) errors.set(x, errors.get(x)?.error || !event.error ? errors.get(x) ?? event : event);
    else if (event.kind === "connection") connections.add(`M${x} ${y + 6}v3h${length}v-3`);
    else if (event.took) bars.add(`M${x} ${y}h${length}`);
    else ticks.add(`M${x} ${y - 6}v12`);
  }
  draw("path", { d: [...bars].join(""), style, "stroke-width": 8, opacity: .4 });
  draw("path", { d: [...ticks].join(""), style, "stroke-width": 2 });
  draw("path", { d: [...connections].join(""), class: "connection", fill: "none", "stroke-width": 1.5 });
  for (const [x, event] of errors) {
    button({ x, y: y + 4, class: event.error ? "error" : "warning" }, event.error ? "▲" : "△", `${seconds(event.at)}: ${event.message ?? event.text}`, () => showLines(event));
  }
  // A fault covers the exit that it causes.
  for (const event of [...marks.values()].sort((a, b) => Number(b.kind === "down") - Number(a.kind === "down"))) {
    const title = `${seconds(event.at)}: ${event.text}`;
    button({ x: xOf(event.at), y: y + 5, class: `mark ${event.kind}` }, MARKS[event.kind], title, () => showLines(event));
  }
}

function drawTimeline() {
  svg.replaceChildren();
  // The names of the strips get at most a quarter of a narrow page.
  const margin = Math.min(Math.floor(svg.clientWidth / 4 / CHARACTER), Math.max(0, ...strips.map(strip => strip.margin)));
  left = Math.max(longest, margin) * CHARACTER + MARGIN;
  width = Math.max(1, svg.clientWidth - left - MARGIN);
  const height = strips.reduce((top, strip) => strip.draw(top), lanes.length * ROW);
  svg.setAttribute("height", String(height + ROW));
  const steps = width < 500 ? 1 : 4;
  const digits = Math.min(9, Math.max(3, 1 - Math.floor(Math.log10(range[1] - range[0]))));
  for (let step = 0; step <= steps; step++) {
    const time = range[0] + (range[1] - range[0]) * step / steps;
    const anchor = step === steps ? "end" : step ? "middle" : "start";
    draw("path", { d: `M${xOf(time)} 0v${height}`, opacity: .12 });
    draw("text", { x: xOf(time), y: height + 15, class: "dim axis", "text-anchor": anchor }, `${time.toFixed(digits)} s`);
  }
  if (isInRange(failure)) {
    const x = xOf(failure.at), isLeft = x < left + 80;
    draw("path", { d: `M${x} ${ROW / 2}V${height}`, class: "failure", "stroke-dasharray": "4 3" });
    draw("text", { x: x + (isLeft ? 10 : -10), y: 10, class: "failure", "text-anchor": isLeft ? "start" : "end" }, "failure");
  }
  lanes.forEach(drawLane);
}

/** How often a node must repeat a line before the page folds it. */
const REPEATS = 4;
/**
 * Keeps the first and the last of the similar lines that a node has printed between two marks, such as faults.
 * Returns the kept events, and for each first line the number of those that are left out.
 */
function fold(all, chosen) {
  const runs = new Map(), omitted = new Set(), counts = new Map();
  let part = 0;
  for (const event of all) {
    if (event.kind in MARKS) part++;
    else if (event.group !== undefined) {
      const key = `${part} ${event.group} ${event.node}`;
      runs.has(key) ? runs.get(key).push(event) : runs.set(key, [event]);
    }
  }
  for (const run of [...runs.values()].filter(run => run.length >= REPEATS)) {
    const between = run.slice(1, -1).filter(event => event !== chosen);
    for (const event of between) omitted.add(event);
    counts.set(run[0], between.length);
  }
  return { kept: all.filter(event => !omitted.has(event)), counts };
}

// Shows the lines around `chosen`.
function showLines(chosen = failure) {
  const part = find("[type=search]").value.toLowerCase(), withCalls = find("#calls").checked;
  const all = events.filter(event => isInRange(event) && !hidden.has(event.node) &&
    (withCalls || !WAITS.includes(event.kind)) &&
    `${short(event.node)} ${event.text} ${event.message ?? ""}`.toLowerCase().includes(part));
  // A search shows every match.
  const { kept: matching, counts } = find("#fold").checked && !part ? fold(all, chosen) : { kept: all, counts: new Map() };
  const first = Math.max(0, Math.min(matching.indexOf(chosen) - MOST / 2, matching.length - MOST)), lines = find("#lines");
  lines.replaceChildren();
  for (const event of matching.slice(first, first + MOST)) {
    const row = add(lines, "div", "", event.kind.replace(/band|healed/, "fault"));
    row.classList.toggle("error", Boolean(event.error));
    row.classList.toggle("warning", Boolean(event.warning));
    row.classList.toggle("chosen", event === chosen);
    const took = !event.took ? "" : ` · ${event.took < 1 ? `${(event.took * 1000).toFixed(1)} ms` : seconds(event.took)}`;
    add(row, "span", seconds(event.at));
    add(row, "span", short(event.node)).style.color = color(event.node);
    const text = add(row, "span"), shown = event.message ?? withoutTimestamp(event.text);
    if (shown !== event.text) text.title = event.text;
    withSources(text, shown + took);
    if (counts.has(event)) add(text, "small", ` +${counts.get(event)} similar`, "repeats");
  }
  lines.scrollTop = (find(".chosen")?.offsetTop ?? 0) - lines.clientHeight * .7;
  const shown = Math.min(MOST, matching.length);
  find("#shown").textContent = (shown < all.length ? `${shown} of ` : "") + counted(all.length, "line");
}

function zoom(to) {
  range = to;
  find("#reset").hidden = to[0] === 0 && to[1] === end;
  showLines();
  drawTimeline();
}
svg.onpointerdown = down => {
  if (down.target.closest("[role=button]")) return;
  const selected = draw("rect", { height: svg.clientHeight - ROW, fill: "currentColor", opacity: .15 });
  const span = pointer => [timeOf(down), timeOf(pointer)].sort((a, b) => a - b);
  window.onpointermove = move => {
    const [from, to] = span(move).map(xOf);
    selected.setAttribute("x", from);
    selected.setAttribute("width", to - from);
  };
  window.onpointerup = up => {
    window.onpointermove = window.onpointerup = null;
    selected.remove();
    const [from, to] = span(up);
    xOf(to) - xOf(from) > 4 ? zoom([from, to]) : showLines(events.find(event => event.at >= from));
  };
};
find("#lines").style.setProperty("--names", `${longest}ch`);
find("[type=search]").oninput = find("#calls").onchange = find("#fold").onchange = () => showLines();
find("#reset").onclick = () => zoom([0, end]);
window.onresize = drawTimeline;
