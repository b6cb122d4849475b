// Draws the dependency cycle of a counterexample, with a sentence for each edge. It follows counterexample.js in one
// script.

/**
 * An edge of `cycle` in summary.json. `from` and `to` are labels of operations.
 * @typedef {{from: string, to: string, kind: string, text: string}} Edge
 * @typedef {{x: number, y: number}} Point
 */

/** The size of the box of a transaction, and the distance between the centers of neighbors, in pixels. */
const BOX = { x: 96, y: 44 }, PITCH = { x: 210, y: 80 };
/** How far each of two opposite arrows lies from the middle of their boxes. */
const APART = 9;
const MEANINGS = new Map([
  ["ww", "the second wrote after the first wrote"],
  ["wr", "the second read what the first wrote"],
  ["rw", "the first did not see what the second wrote"],
  ["real-time", "the first ended before the second began"],
]);

/**
 * Returns the center of a box. The boxes stand clockwise in two columns, so that a cycle of any length fits a narrow page.
 * @param {number} index
 * @param {number} count
 * @returns {Point}
 */
function centerOf(index, count) {
  const isBottom = count % 2 === 1 && index === (count + 1) / 2, isRight = index > 0 && index <= count / 2;
  const [column, row] = isBottom ? [0.5, index - 1] : isRight ? [1, index - 1] : [0, (count - index) % count];
  return { x: column * PITCH.x, y: row * PITCH.y };
}

/**
 * Draws an arrow between the borders of two boxes, with its label on the outer side of the cycle.
 * @param {Element} parent
 * @param {Point} from
 * @param {Point} to
 * @param {string} label
 * @param {number} shift moves the arrow outwards
 */
function drawArrow(parent, from, to, label, shift) {
  const length = Math.hypot(to.x - from.x, to.y - from.y);
  const along = { x: (to.x - from.x) / length, y: (to.y - from.y) / length };
  /** @type {(distance: number, outwards?: number) => Point} */
  const point = (distance, outwards = 0) => ({
    x: from.x + along.x * distance + along.y * (shift + outwards),
    y: from.y + along.y * distance - along.x * (shift + outwards),
  });
  /** @param {Point[]} points */
  const list = points => points.map(({ x, y }) => `${x} ${y}`).join(" ");
  const inset = Math.min(BOX.x / 2 / Math.abs(along.x), BOX.y / 2 / Math.abs(along.y)) + 2, tip = length - inset;
  draw("path", { d: `M${list([point(inset), point(tip - 8)])}` }, "", parent);
  draw("polygon", { points: list([point(tip), point(tip - 10, 4.5), point(tip - 10, -4.5)]) }, "", parent);
  const { x, y } = point(length / 2, 10);
  draw("text", { x: x + Math.sign(along.y) * (widthOf(label) / 2 - PADDING), y: y + (along.x && along.y ? -2 : 4) }, label, parent);
}

/** @param {Edge[]} cycle */
function showCycle(cycle) {
  const graph = find("#cycle svg"), centers = cycle.map((_, index) => centerOf(index, cycle.length));
  for (const [index, { from, kind, text }] of cycle.entries()) {
    const operation = operations.find(operation => operation.label === from), { x, y } = centers[index];
    const box = draw("g", { class: `transaction is-${operation?.kind ?? "ok"}` }, "", graph);
    draw("rect", { x: x - BOX.x / 2, y: y - BOX.y / 2, width: BOX.x, height: BOX.y, rx: 6 }, "", box);
    draw("text", { x, y: y - 2, class: "name" }, clipped(from, 9), box);
    if (operation) {
      draw("text", { x, y: y + 14, class: "dim" }, `client ${operation.client}`, box);
      draw("title", {}, operation.text, box);
    }
    if (cycle.length > 1) {
      const arrow = draw("g", { "data-kind": kind }, "", graph);
      drawArrow(arrow, centers[index], centers[(index + 1) % cycle.length], kind, cycle.length === 2 ? APART : 0);
      draw("title", {}, text, arrow);
    }
    const sentence = add(find("#cycle ol"), "li");
    add(sentence, "code", kind, "badge").dataset.kind = kind;
    add(sentence, "span", text);
  }
  const kinds = [...MEANINGS].filter(([kind]) => cycle.some(edge => edge.kind === kind));
  for (const [kind, meaning] of kinds) add(find("#cycle p"), "small", `${kind}: ${meaning}`);
  find("#cycle").hidden = find("#counterexample").hidden = false;
  // The size of the labels is known only once they are displayed.
  const { x, y, width, height } = graph.getBBox();
  graph.setAttribute("viewBox", `${x - 1} ${y - 1} ${width + 2} ${height + 2}`);
  graph.setAttribute("width", width + 2);
}

if (data.cycle?.length) showCycle(data.cycle);
