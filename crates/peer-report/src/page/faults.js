// Shows the lasting faults on the timeline, with a strip for each kind. It follows bars.js in one script.

/**
 * A band of timeline.jsonl.
 * @typedef {{kind: string, at: number, took: number, text: string, nodes?: string[]}} Band
 */

/** The most rows of one kind of fault. */
const FAULT_ROWS = 5;
/** @type {Band[]} */
const bands = events.filter(event => event.kind === "band");
/** All that the text of a band may call a node. */
const nodeWords = new Set([...names, ...data.nodes.flatMap(node => [node.name, node.label])]);

/**
 * Describes a fault with its action first. The text of a band begins with the nodes, as in `nodes[1]: kill leader`, or
 * with the action, as in `isolate: nodes[1]` and `kill all`. The action may end with details in parentheses.
 * @param {Band} band
 * @returns {{action: string, brief: string, whole: string}} `brief` adds the nodes, and `whole` also the details
 */
function describeFault({ text }) {
  const [head, ...rest] = text.split(": "), tail = rest.join(": ");
  const hasNodesFirst = tail && head.split(", ").every(word => nodeWords.has(word));
  const [what, whom] = hasNodesFirst ? [tail, head] : [head, tail];
  const [, action, details] = what.match(/^(.*?)( \(.*\)|)$/s);
  const nodes = whom.replace(/[^\s,]+/g, word => (nodeWords.has(word) && names.includes(local(word)) ? short(local(word)) : word));
  const brief = nodes ? `${action}: ${nodes}` : action;
  return { action, brief, whole: brief + details };
}

/**
 * Returns the words with which all actions begin, up to the first number: `kill` for `kill leader` and `kill all`.
 * @param {string[]} actions
 */
function commonName(actions) {
  const [first, ...others] = [...new Set(actions)].map(action => action.split(" "));
  const differs = first.findIndex((word, at) => at > 0 && (/^\d/.test(word) || others.some(other => other[at] !== word)));
  return first.slice(0, differs < 0 ? first.length : differs).join(" ");
}

/**
 * Shades the times of these bands. Overlapping bands are no darker than one.
 * @param {Band[]} shaded
 * @param {number} top
 * @param {number} height
 */
function shade(shaded, top, height) {
  const boxes = shaded.filter(isInRange).map(band => `M${xOf(band.at)} ${top}H${Math.max(xOf(band.at) + 1, xOf(endOf(band)))}v${height}H${xOf(band.at)}z`);
  if (boxes.length) draw("path", { d: boxes.join(""), class: "shade" });
}

/** @type {Strip["draw"]} */
function shadeLanes(top) {
  for (const [lane, name] of lanes.entries()) {
    shade(bands.filter(band => (band.nodes?.length ? band.nodes.includes(name) : name !== "")), lane * ROW, ROW);
  }
  return top + PADDING;
}

/** The name of a strip identifies its faults also where a band has no room for a label. */
function addFaultStrips() {
  const faults = bands.map(band => ({ band, ...describeFault(band) }));
  /** @param {{action: string}} fault */
  const kindOf = fault => fault.action.split(" ")[0];
  for (const kind of [...new Set(faults.map(kindOf))].sort(naturally)) {
    const ofKind = faults.filter(fault => kindOf(fault) === kind), name = commonName(ofKind.map(fault => fault.action));
    const bars = ofKind.map(({ band, action, brief, whole }) => ({
      at: band.at,
      took: band.took,
      style: "fault",
      labels: [brief, action, name],
      title: `${seconds(band.at)} to ${seconds(endOf(band))}: ${whole}`,
      line: band,
    }));
    strips.push(new Bars(bars, { name, style: "fault", mostRows: FAULT_ROWS }));
  }
}

strips.push({ margin: 0, draw: shadeLanes });
addFaultStrips();
