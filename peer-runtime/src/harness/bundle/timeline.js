// Shows timeline.jsonl as a lane for the test and for each node, and as lines. It follows page.js in one script.
const MOST = 2000; // lines in the page at once
const ROW = 24, MARGIN = 12;
const MARKS = { crash: "✖", panic: "✖", fault: "◆", down: "■", failure: "▼" };
/** The kinds that the checkbox hides. */
const WAITS = ["call", "cast", "barrier", "eventually", "connection"];
/** The wall-clock time with which loggers begin a line. The list has its own time. */
const TIMESTAMP = /^(\[?)\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-]\d\d:?\d\d)?(?:\] *| +)/;
const withoutTimestamp = text => text.replace(TIMESTAMP, (all, bracket) => all.includes("]") ? "" : bracket);
const svg = find("svg"), lanes = ["", ...names], hidden = new Set();
const longest = Math.min(24, Math.max(...lanes.map(name => short(name).length))), left = longest * 7.6 + 2 * MARGIN;
const endOf = event => event.at + (event.took ?? 0);
const end = events.reduce((end, event) => Math.max(end, endOf(event)), 0.001);
const failure = events.find(event => event.kind === "failure");
let range = [0, end], width = 0;
const isInRange = event => endOf(event) >= range[0] && event.at <= range[1];
const clamp = share => Math.min(1, Math.max(0, share));
const xOf = time => Math.round(left + clamp((time - range[0]) / (range[1] - range[0])) * width);
const timeOf = pointer => range[0] + clamp((pointer.clientX - svg.getBoundingClientRect().x - left) / width) * (range[1] - range[0]);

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
    else if (event.error) errors.set(x, errors.get(x) ?? event);
    else if (event.kind === "connection") connections.add(`M${x} ${y + 6}v3h${length}v-3`);
    else if (event.took) bars.add(`M${x} ${y}h${length}`);
    else ticks.add(`M${x} ${y - 6}v12`);
  }
  draw("path", { d: [...bars].join(""), style, "stroke-width": 8, opacity: .4 });
  draw("path", { d: [...ticks].join(""), style, "stroke-width": 2 });
  draw("path", { d: [...connections].join(""), class: "connection", fill: "none", "stroke-width": 1.5 });
  for (const [x, event] of errors) {
    button({ x, y: y + 4, class: "error" }, "▲", `${seconds(event.at)}: ${event.text}`, () => showLines(event));
  }
  // A fault covers the exit that it causes.
  for (const event of [...marks.values()].sort((a, b) => Number(b.kind === "down") - Number(a.kind === "down"))) {
    const title = `${seconds(event.at)}: ${event.text}`;
    button({ x: xOf(event.at), y: y + 5, class: `mark ${event.kind}` }, MARKS[event.kind], title, () => showLines(event));
  }
}

/** The most rows of bars. Further bands share the last row. */
const BAND_ROWS = 8;

/**
 * Draws each lasting fault as a bar in the first free row below the lanes, and shades the lanes of its nodes.
 * @returns {number} how many rows they take
 */
function drawBands() {
  /** @type {number[]} */
  const rowEnds = [];
  /** @param {number} opacity */
  const paint = opacity => ({ class: "fault", fill: "currentColor", opacity });
  for (const band of events.filter(event => event.kind === "band" && isInRange(event))) {
    const x = xOf(band.at);
    const length = Math.max(2, xOf(endOf(band)) - x);
    const free = rowEnds.findIndex(end => end <= x);
    const row = free < 0 ? Math.min(rowEnds.length, BAND_ROWS - 1) : free;
    rowEnds[row] = x + length;
    for (const [lane, name] of lanes.entries()) {
      const isAffected = band.nodes?.length ? band.nodes.includes(name) : name !== "";
      if (isAffected) draw("rect", { x, y: lane * ROW, width: length, height: ROW, ...paint(0.1) });
    }
    const y = (lanes.length + row) * ROW;
    const title = `${seconds(band.at)} to ${seconds(endOf(band))}: ${band.text}`;
    draw("title", {}, title, draw("rect", { x, y: y + 3, width: length, height: ROW - 6, rx: 3, ...paint(0.25) }));
    const room = Math.floor((length - 8) / 7.6);
    const label = band.text.length > room ? `${band.text.slice(0, room - 1)}…` : band.text;
    if (room > 3) button({ x: x + 4, y: y + 16 }, label, title, () => showLines(band));
  }
  if (rowEnds.length) draw("text", { y: lanes.length * ROW + 16, class: "fault" }, "faults");
  return rowEnds.length;
}

function drawLanes() {
  svg.replaceChildren();
  width = Math.max(1, svg.clientWidth - left - MARGIN);
  const height = (lanes.length + drawBands()) * ROW;
  svg.setAttribute("height", String(height + ROW));
  const steps = width < 500 ? 1 : 4;
  for (let step = 0; step <= steps; step++) {
    const time = range[0] + (range[1] - range[0]) * step / steps;
    const anchor = step === steps ? "end" : step ? "middle" : "start";
    draw("path", { d: `M${xOf(time)} 0v${height}`, opacity: .12 });
    draw("text", { x: xOf(time), y: height + 15, class: "dim axis", "text-anchor": anchor }, seconds(time));
  }
  if (isInRange(failure)) {
    const x = xOf(failure.at), isLeft = x < left + 80;
    draw("path", { d: `M${x} ${ROW / 2}V${height}`, class: "failure", "stroke-dasharray": "4 3" });
    draw("text", { x: x + (isLeft ? 10 : -10), y: 10, class: "failure", "text-anchor": isLeft ? "start" : "end" }, "failure");
  }
  lanes.forEach(drawLane);
}

// Shows the lines around `chosen`.
function showLines(chosen = failure) {
  const part = find("[type=search]").value.toLowerCase(), withCalls = find("[type=checkbox]").checked;
  const matching = events.filter(event => isInRange(event) && !hidden.has(event.node) &&
    (withCalls || !WAITS.includes(event.kind)) &&
    `${short(event.node)} ${event.text}`.toLowerCase().includes(part));
  const first = Math.max(0, Math.min(matching.indexOf(chosen) - MOST / 2, matching.length - MOST)), lines = find("#lines");
  lines.replaceChildren();
  for (const event of matching.slice(first, first + MOST)) {
    const row = add(lines, "div", "", event.kind.replace(/band|healed/, "fault"));
    row.classList.toggle("error", Boolean(event.error));
    row.classList.toggle("chosen", event === chosen);
    const took = !event.took ? "" : ` · ${event.took < 1 ? `${(event.took * 1000).toFixed(1)} ms` : seconds(event.took)}`;
    add(row, "span", seconds(event.at));
    add(row, "span", short(event.node)).style.color = color(event.node);
    const text = add(row, "span"), shown = withoutTimestamp(event.text);
    if (shown !== event.text) text.title = event.text;
    withSources(text, shown + took);
  }
  lines.scrollTop = (find(".chosen")?.offsetTop ?? 0) - lines.clientHeight * .7;
  find("#shown").textContent = (matching.length > MOST ? `${MOST} of ` : "") + counted(matching.length, "line");
}

function zoom(to) {
  range = to;
  find("#reset").hidden = to[0] === 0 && to[1] === end;
  showLines();
  drawLanes();
}
svg.onpointerdown = down => {
  if (down.target.closest("[role=button]")) return;
  const selected = draw("rect", { height: lanes.length * ROW, fill: "currentColor", opacity: .15 });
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
find("[type=search]").oninput = find("[type=checkbox]").onchange = () => showLines();
find("#reset").onclick = () => zoom([0, end]);
window.onresize = drawLanes;
zoom(range);
