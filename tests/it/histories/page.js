// Runs in a page for page.rs, after tests/support/src/browser.js.
const ownText = element => element.firstChild.textContent;
const titleOf = element => element.querySelector("title").textContent;
const boxOf = element => element.getBoundingClientRect();
const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
const holds = (box, { x, y }, slack = 0) =>
  x >= box.left - slack && x <= box.right + slack && y >= box.top - slack && y <= box.bottom + slack;
/** The pairs of these elements that cover each other. */
const collisions = elements =>
  elements.flatMap((a, at) => elements.slice(0, at).filter(b => overlap(boxOf(a), boxOf(b))).map(b => [a.textContent, b.textContent]));

/** The time at a position of the timeline, as a reader takes it from the axis. */
function timeAt(x) {
  const [first, last] = [0, -1].map(at => all(".axis").at(at)).map(tick => [Number(tick.getAttribute("x")), parseFloat(tick.textContent)]);
  return first[1] + ((x - first[0]) / (last[0] - first[0])) * (last[1] - first[1]);
}
/** The beginning and the end of each separate part of a path, in whole seconds. */
const spansOf = path =>
  path.getAttribute("d").split("M").slice(1).map(part => {
    const xs = [parseFloat(part), ...[...part.matchAll(/H([\d.]+)/g)].map(match => Number(match[1]))];
    return [Math.min(...xs), Math.max(...xs)].map(x => Math.round(timeAt(x)));
  });
/** The value of the scale that is level with the top of a path. */
const peakOf = path => all(".scale").find(value => Math.abs(value.previousSibling.getBBox().y - path.getBBox().y) < 1.5)?.textContent;

const counterexample = () => ({
  heading: texts("#counterexample:not([hidden]) h2"),
  rows: all("#counterexample tr").map(row => [row.className, row.cells[0].textContent, row.querySelector("code").textContent]),
  marks: all("#output .bar:not(.fault)")
    .sort((a, b) => a.getBBox().x - b.getBBox().x)
    .map(bar => ({ title: titleOf(bar), red: isRed(bar), second: Math.round(timeAt(bar.getBBox().x)) })),
  headings: texts("#output .heading"),
  successes: all("#output .period").reduce((sum, period) => sum + Number(titleOf(period).match(/(\d+) succeeded/)[1]), 0),
});

function cycle() {
  const boxes = all("#cycle .transaction");
  const nameAt = (shape, point) =>
    boxes.find(box => holds(boxOf(box), DOMPoint.fromPoint(point).matrixTransform(shape.getScreenCTM()), 4))?.querySelector(".name").textContent;
  const arrows = all("#cycle g[data-kind]").map(arrow => {
    const [line, head, label] = arrow.children;
    return { from: nameAt(line, line.getPointAtLength(0)), to: nameAt(head, head.points[0]), kind: label.textContent, text: titleOf(arrow) };
  });
  return { ...counterexample(), arrows, sentences: texts("#cycle li span"), collisions: collisions([...boxes, ...all("#cycle [data-kind] > text")]) };
}

const faults = () => ({
  lanes: all("#output svg [role=button]:not(.mark, .error, .caption)").map(ownText),
  cards: texts("#nodes h3"),
  strips: all(".strip.fault").map(titleOf),
  captions: all(".caption.fault").map(ownText),
  titles: all(".bar.fault").map(titleOf),
  collisions: [...collisions(all(".caption")), ...collisions(all(".bar.fault"))],
});

function charts() {
  const series = selector => all(selector).map(path => ({ spans: spansOf(path), peak: peakOf(path) }))[0];
  const read = () => ({
    ok: series("path.of-ok"),
    fail: series("path.of-fail"),
    unknown: series("path.of-unknown"),
    median: series("path.of-median"),
    slowest: series("path.of-slowest"),
    shaded: all(".shade").filter(shade => overlap(boxOf(shade), boxOf(all("path.of-ok")[0]))).flatMap(spansOf),
  });
  const whole = read();
  all("#focus")[0].click();
  return { whole, zoomed: read() };
}

Object.assign(globalThis, { counterexample, cycle, faults, charts });
