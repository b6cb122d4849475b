// Groups the rows, one for each attempt, into tests. The last attempt decides.
const ORDER = ["failed", "flaky", "skipped", "passed"];
const body = /** @type {HTMLTableSectionElement} */ (document.getElementById("results")), rows = [...body.rows];
const tests = [], newest = new Map();
for (const row of rows) {
  const key = `${row.cells[2].textContent} ${row.querySelector("a").textContent}`;
  if (row.dataset.retry !== "true" || !newest.has(key)) {
    newest.set(key, { rows: [] });
    tests.push(newest.get(key));
  }
  const test = newest.get(key), { verdict } = row.dataset;
  test.rows.unshift(row);
  test.result = ORDER.includes(verdict) ? verdict : "failed";
}
tests.sort((a, b) => ORDER.indexOf(a.result) - ORDER.indexOf(b.result));
// Failed tests with the same cause stand together, at the place of the first one.
const groups = new Map();
for (const test of tests) {
  const key = (test.result === "failed" && test.rows[0].dataset.cause) || test;
  groups.has(key) ? groups.get(key).push(test) : groups.set(key, [test]);
}
const headings = new Map();
for (const group of groups.values()) {
  if (group.length > 1) {
    const heading = Object.assign(body.insertRow(), { className: "same" });
    Object.assign(heading.insertCell(), { colSpan: 4, textContent: `${group.length} tests with the same cause` });
    body.append(heading);
    headings.set(heading, group);
  }
  for (const test of group) {
    test.rows.forEach((row, earlier) => {
      row.classList.toggle("grouped", group.length > 1);
      row.cells[0].textContent = (earlier ? "↳ " : "") + row.dataset.verdict.replace("_", " ");
      row.cells[0].className = earlier ? "dim" : test.result;
      // The name of the test is above its cause.
      const cause = row.querySelector("pre");
      cause.textContent = cause.textContent.replace(`peer test \`${row.querySelector("a").textContent}\` `, "");
      body.append(row);
    });
  }
}
document.getElementById("totals").replaceChildren();
for (const result of ORDER) {
  const count = tests.filter(test => test.result === result).length;
  const badge = document.getElementById("totals").appendChild(document.createElement("span"));
  badge.textContent = `${count} ${result}`;
  badge.className = `badge ${count ? result : "dim"}`;
}
const time = document.querySelector("time");
const ended = rows.reduce((last, row) => Math.max(last, Date.parse(row.dataset.ended)), 0);
const took = (ended - Date.parse(time.dateTime)) / 1000;
time.textContent = time.dateTime.replace("T", " ").replace("Z", " UTC");
time.after(` · ${tests.length} ${tests.length === 1 ? "test" : "tests"} · last result after ${Math.round(took)} s`);
const search = document.querySelector("input");
search.hidden = false;
search.oninput = () => {
  for (const test of tests) {
    const matches = test.rows.some(row => row.textContent.toLowerCase().includes(search.value.toLowerCase()));
    for (const row of test.rows) row.hidden = !matches;
  }
  for (const [heading, group] of headings) heading.hidden = group.every(test => test.rows[0].hidden);
};
