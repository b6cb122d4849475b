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
for (const test of tests) {
  test.rows.forEach((row, earlier) => {
    row.cells[0].textContent = (earlier ? "↳ " : "") + row.dataset.verdict.replace("_", " ");
    row.cells[0].className = earlier ? "dim" : test.result;
    // The cause takes one line until it is clicked.
    const cause = row.querySelector("pre");
    cause.title = cause.textContent;
    // The name of the test is above it.
    cause.textContent = cause.title.replace(`peer test \`${row.querySelector("a").textContent}\` `, "");
    cause.onclick = () => cause.classList.toggle("open");
    body.append(row);
  });
}
for (const result of ORDER) {
  const count = tests.filter(test => test.result === result).length;
  const badge = document.getElementById("totals").appendChild(document.createElement("span"));
  badge.textContent = `${count} ${result}`;
  badge.className = `badge ${count ? result : "dim"}`;
}
const time = document.querySelector("time");
const took = (Date.parse(rows.at(-1).dataset.ended) - Date.parse(time.dateTime)) / 1000;
time.textContent = time.dateTime.replace("T", " ").replace("Z", " UTC");
time.after(` · ${tests.length} ${tests.length === 1 ? "test" : "tests"} · last result after ${Math.round(took)} s`);
const search = document.querySelector("input");
search.oninput = () => {
  for (const test of tests) {
    const matches = test.rows.some(row => row.textContent.toLowerCase().includes(search.value.toLowerCase()));
    for (const row of test.rows) row.hidden = !matches;
  }
};
