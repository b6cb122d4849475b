// Shows the operations of a counterexample under the faults. It follows page.js in one script.

/**
 * An operation of `counterexample` in summary.json, or a band of timeline.jsonl.
 * @typedef {{kind: string, at: number, took?: number, text: string, client?: number, note?: string}} Bar
 */

/** How many faults are shown, the last ones before the wrong reply. */
const FAULTS_SHOWN = 4;

/**
 * Operations take milliseconds and faults take seconds. So each beginning or end has one column, whatever its time.
 * @param {Bar[]} operations
 */
function showCounterexample(operations) {
  /** @param {Bar} bar */
  const finish = bar => bar.at + (bar.took ?? 0);
  const wrong = operations.find(operation => operation.kind === "wrong");
  if (!wrong) return;
  const earlier = events.filter(event => event.kind === "band" && event.at <= finish(wrong));
  const faults = earlier.filter(band => band === earlier.at(-1) || finish(band) >= operations[0].at);
  /** @type {Bar[]} */
  const bars = [...faults.slice(-FAULTS_SHOWN), ...operations];
  const times = [...new Set(bars.flatMap(bar => [bar.at, finish(bar)]))].sort((a, b) => a - b);
  for (const bar of bars) {
    const row = add(find("#counterexample table"), "tr", "", `is-${bar.kind}`);
    add(row, "td", bar.client === undefined ? "fault" : `client ${bar.client}`);
    const label = add(row, "td");
    const shortened = bar.text.replace(/[^\s,:]+/g, word => (names.includes(word) ? short(word) : word));
    add(label, "code", bar.kind === "band" ? shortened : bar.text);
    add(label, "small", bar.note);
    // An operation without a reply can take effect at any later time.
    const from = times.indexOf(bar.at);
    const to = bar.kind === "unknown" ? times.length : times.indexOf(finish(bar));
    const line = add(add(row, "td"), "div");
    line.style.marginLeft = `${(100 * from) / times.length}%`;
    line.style.width = `${(100 * (to - from)) / times.length}%`;
    add(row, "td", `${bar.at.toFixed(3)} to ${seconds(finish(bar))}`, "dim");
  }
  find("#counterexample").hidden = false;
}

showCounterexample(data.counterexample);
