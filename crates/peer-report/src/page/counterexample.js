// Shows the operations of a counterexample, in a table under the faults and on the timeline. It follows faults.js in one
// script.

/**
 * An operation of `counterexample` in summary.json.
 * @typedef {{kind: string, at: number, took: number, text: string, client?: number, note?: string, label?: string}} Operation
 */

/** How many faults the table shows, the last ones before the wrong reply. */
const FAULTS_SHOWN = 4;
/** The most rows of operations on the timeline, and the most characters of their labels. */
const OPERATION_ROWS = 4, OPERATION_CHARACTERS = 40;

/** @type {Operation[]} */
const operations = data.counterexample;
const wrong = operations.filter(operation => operation.kind === "wrong");
/** @param {Operation[]} some */
const spanOf = some => [Math.min(...some.map(operation => operation.at)), Math.max(...some.map(endOf))];

/** Operations take milliseconds and faults take seconds. So each beginning or end has one column, whatever its time. */
function showOperations() {
  const [first] = spanOf(operations), [, last] = spanOf(wrong.length ? wrong : operations);
  const earlier = bands.filter(band => band.at <= last);
  const faults = earlier.filter(band => band === earlier.at(-1) || endOf(band) >= first).slice(-FAULTS_SHOWN);
  /** @type {Operation[]} */
  const rows = [...faults.map(band => ({ ...band, text: describeFault(band).whole })), ...operations];
  const times = [...new Set(rows.flatMap(row => [row.at, endOf(row)]))].sort((a, b) => a - b);
  for (const shown of rows) {
    const row = add(find("#counterexample table"), "tr", "", `is-${shown.kind}`), who = add(row, "td");
    if (shown.label) add(who, "b", `${shown.label} `);
    who.append(shown.kind === "band" ? "fault" : `client ${shown.client}`);
    const what = add(row, "td");
    add(what, "code", shown.text);
    add(what, "small", shown.note);
    // An operation without a reply can take effect at any later time.
    const from = times.indexOf(shown.at);
    const to = shown.kind === "unknown" ? times.length : times.indexOf(endOf(shown));
    const line = add(add(row, "td"), "div");
    line.style.marginLeft = `${(100 * from) / times.length}%`;
    line.style.width = `${(100 * (to - from)) / times.length}%`;
    add(row, "td", `${shown.at.toFixed(3)} to ${seconds(endOf(shown))}`, "dim");
  }
}

/**
 * @param {Operation} operation
 * @returns {Bar}
 */
function barOf(operation) {
  const { kind, at, took, text, client, note, label } = operation;
  const named = label ? `${label} ${text}` : text, who = [label, `client ${client}`].filter(Boolean).join(", ");
  return {
    at,
    took,
    style: `is-${kind}`,
    labels: [clipped(named, OPERATION_CHARACTERS), clipped(named, OPERATION_CHARACTERS / 2), label ?? clipped(text, 12)],
    title: [`${seconds(at)} to ${seconds(endOf(operation))}, ${who}: ${text}`, note].filter(Boolean).join("\n"),
  };
}

/** The wrong operations have a strip of their own, where no other one covers them, and a line across the timeline. */
function markOperations() {
  const options = { mostRows: OPERATION_ROWS, isSolid: true };
  const others = operations.filter(operation => !wrong.includes(operation));
  if (others.length) strips.push(new Bars(others.map(barOf), { ...options, name: "operations", style: "" }));
  /** @type {Strip["draw"]} */
  const drawLines = top => {
    const lines = wrong.filter(isInRange).map(operation => `M${xOf(operation.at) + 0.5} 0V${top + PADDING}`);
    draw("path", { d: lines.join(""), class: "is-wrong", opacity: 0.6, "pointer-events": "none" });
    return top;
  };
  strips.push({ margin: 0, draw: drawLines }, new Bars(wrong.map(barOf), { ...options, name: "wrong", style: "is-wrong" }));

  const [from, to] = spanOf(operations), around = Math.max((to - from) / 4, 1e-6);
  // The operations of a loaded history may lie beyond the end of the test.
  find("#focus").hidden = from >= end;
  find("#focus").onclick = () => zoom([Math.max(0, from - around), Math.min(end, to + around)]);
}

if (operations.length) {
  if (data.violation) find("#counterexample h2").append(`: ${data.violation}`);
  showOperations();
  markOperations();
  find("#counterexample").hidden = false;
}
