// Shows summary.json. Data enters the page only as text.
const find = selector => document.querySelector(selector);
const data = JSON.parse(find("#data").textContent);
const events = find("#timeline").textContent.split("\n").filter(Boolean).map(line => JSON.parse(line));
const add = (parent, tag, textContent = "", className = "") =>
  parent.appendChild(Object.assign(document.createElement(tag), { textContent, className }));
const link = (parent, text, path) => add(parent, "a", text).href = path.split("/").map(encodeURIComponent).join("/");
const local = name => name.split("@")[0];
const seconds = time => `${time.toFixed(3)} s`;
const counted = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;

const names = [...new Set([...data.nodes.map(node => local(node.name)), ...events.map(event => event.node)])].filter(Boolean);
// The part of each name that distinguishes it from the others.
const words = names.map(name => name.split("-"));
const common = words => words.length < 2 ? 0 :
  words[0].findIndex((word, at) => words.some(other => other[at] !== word || other.length === at + 1));
const [before, after] = [common(words), common(words.map(name => [...name].reverse()))];
const short = name => {
  const part = name.split("-").slice(before, after ? -after : undefined).join("-");
  // Faults name the hosts of a network.
  const host = data.attachments.includes("network.txt") && data.nodes.find(node => local(node.name) === name)?.name.split("@")[1];
  return (/^\d+$/.test(part) ? `node ${part}` : part || name || "test") + (host ? `@${host}` : "");
};
const color = name => name ? `var(--node${names.indexOf(name) % 4})` : "var(--text)";

const sources = new Map(data.sources.map(source => [source.location, source]));
const LOCATION = /(?<![^\s()`,;])([^\s()`,;:]+:\d+(?::\d+)?)/;
function showSource(parent, title, source) {
  add(add(parent, "h3", `${title} `), "code", source.location, "dim");
  const code = add(parent, "pre", "", "source");
  source.text.split("\n").forEach((text, at) => {
    const line = source.first_line + at;
    add(code, "div", text, line === source.line ? "here" : "").dataset.line = line;
  });
}
// Appends text in which each known location opens its source code.
function withSources(parent, text) {
  for (const part of text.split(LOCATION)) {
    if (!sources.has(part)) {
      parent.append(part);
      continue;
    }
    Object.assign(add(parent, "a", part), { href: "#", onclick: event => {
      event.preventDefault();
      find("dialog div").replaceChildren();
      showSource(find("dialog div"), "Source", sources.get(part));
      find("dialog").showModal();
    } });
  }
}

function showCause() {
  find("#verdict").textContent = data.verdict.replace("_", " ");
  find("#facts").textContent = [
    data.executable,
    `${data.started.slice(0, 19).replace("T", " ")} UTC`,
    `after ${seconds(data.failed_at)}`,
    (data.attempt > 1 || data.retried) && `attempt ${data.attempt}`,
    data.nextest_attempt && `nextest attempt ${data.nextest_attempt}`,
    data.rounds > 1 && `round ${data.round} of ${data.rounds}`,
  ].filter(Boolean).join(" · ");
  withSources(find("#cause"), data.cause);
  // Callers, weaker candidates and backtraces are only links.
  const named = text => text.split(/backtrace:$/m)[0].replace(/^ +from .*|^other candidates:(\n .*)*/gm, "")
    .split(LOCATION).filter(part => sources.has(part));
  const causes = data.first_cause?.node ? named(data.first_cause.text) : [];
  for (const location of new Set([...named(data.cause).slice(0, 3), data.location].filter(at => sources.has(at)))) {
    const title = causes.includes(location) ? "First cause" : location === data.location ? "Failure" : "Source";
    showSource(add(find("#sources"), "div", "", "card"), title, sources.get(location));
  }
  withSources(find("#comments"), [...data.barriers.map(at => `at barrier ${at}`), ...data.comments].join("\n"));
  data.earlier.forEach(({ bundle, headline }, at) => {
    const row = add(find("#earlier"), "pre"), title = `attempt ${at + 1}`;
    bundle ? link(row, title, `${bundle}/index.html`) : row.append(title);
    row.append(`: ${headline}`);
  });
}

function showStack(parent, { kind, count, evidence, frames }) {
  const stack = add(parent, "div", `${counted(count, kind)} `, "stack");
  add(stack, "span", evidence.join(", "), "suspect");
  if (!frames.length) add(stack, "span", "outside your code", "dim");
  for (const frame of frames) withSources(add(stack, "pre"), `${frame.function}  ${frame.location ?? ""}`);
}
function folded(parent, title) {
  const details = add(parent, "details");
  add(details, "summary", title, "dim");
  return details;
}
function showNode(node) {
  const name = local(node.name), isBlamed = node.crash || name === data.first_cause?.node;
  const card = add(find("#nodes .cards"), "div", "", isBlamed ? "card blamed" : "card"), head = add(card, "div", "", "row");
  add(head, "h3", short(name)).style.color = color(name);
  add(head, "span", node.state, node.crash ? "crash" : "");
  add(head, "small", node.name);
  const doing = [node.crash, ...(node.barriers ?? []).map(at => `at barrier ${at}`), ...(node.calls ?? []).map(call => `in call ${call}`)];
  withSources(add(card, "pre"), doing.filter(Boolean).join("\n"));
  if (node.crash_details) withSources(add(folded(card, "stack at the crash"), "pre"), node.crash_details);
  for (const stack of node.stacks.filter(stack => stack.evidence.length)) showStack(card, stack);
  for (const kind of ["thread", "task"]) {
    const idle = node.stacks.filter(stack => stack.kind === kind && !stack.evidence.length);
    if (!idle.length) continue;
    const details = folded(card, counted(idle.reduce((sum, stack) => sum + stack.count, 0), `idle ${kind}`));
    for (const stack of idle) showStack(details, stack);
  }
  add(card, "pre", node.notes.join("\n"), "dim");
  for (const core of data.cores.filter(core => core.node === name)) add(card, "pre", `core file: ${core.command ?? core.note}`, "dim");
  add(folded(card, "command line and options"), "pre", `${node.command_line}\n${node.options}`);
}

function showFiles() {
  for (const file of [...data.reports, ...data.attachments, "summary.json", "timeline.jsonl"]) link(find("#files p"), file, file);
  const size = bytes => bytes < 2 ** 10 ? `${bytes} B` : bytes < 2 ** 20 ? `${(bytes / 2 ** 10).toFixed(1)} KiB` : `${(bytes / 2 ** 20).toFixed(1)} MiB`;
  for (const { source, bytes, path, note } of data.files) {
    const row = add(find("#files table"), "tr"), cell = add(add(row, "td"), "code");
    const name = source.startsWith(`${data.directory}/`) ? source.slice(data.directory.length + 1) : source;
    path ? link(cell, name, path) : cell.append(name);
    add(row, "td", path || bytes ? size(bytes) : "", "dim");
    add(row, "td", path ? note : `left out: ${note}`, "dim");
  }
}

showCause();
data.nodes.forEach(showNode);
find("#nodes").hidden = !data.nodes.length;
showFiles();
