// Adds links, colors and the order of the timeline to the static parts of the page. Data enters the page only as text.
const find = selector => document.querySelector(selector);
const data = JSON.parse(find("#data").textContent);
const events = find("#timeline").textContent.split("\n").filter(Boolean).map(line => JSON.parse(line));
const add = (parent, tag, textContent = "", className = "") =>
  parent.appendChild(Object.assign(document.createElement(tag), { textContent, className }));
const local = name => name.split("@")[0];

// What the page calls each node: its label, or else its name.
const shortNames = new Map(data.nodes.map(node => {
  // Faults name the hosts of a network, unless their nodes have labels such as `nodes[1]`.
  const host = !node.label?.endsWith("]") && data.attachments.includes("network.txt") ? `@${node.name.split("@")[1]}` : "";
  return [local(node.name), node.short_name + host];
}));
const short = name => shortNames.get(name) ?? (name || "test");
const labelled = new Set(data.nodes.filter(node => node.label?.endsWith("]")).map(node => local(node.name)));
/** Compares numbers by value, so that `nodes[2]` comes before `nodes[10]`. */
const naturally = new Intl.Collator("en", { numeric: true }).compare;
/** The names of all nodes in the order of the page: those with an index first. */
const names = [...new Set([...data.nodes.map(node => local(node.name)), ...events.map(event => event.node)])]
  .filter(Boolean)
  .sort((a, b) => Number(labelled.has(b)) - Number(labelled.has(a)) || naturally(short(a), short(b)));
const color = name => name ? `var(--node${names.indexOf(name) % 4})` : "var(--text)";

const sources = new Map(data.sources.map(source => [source.location, source]));
const LOCATION = /(?<![^\s()`,;])([^\s()`,;:]+:\d+(?::\d+)?)/;
/** The directories before the crate in a path of the standard library or of a registry. */
const LIBRARIES = /(?<![^\s(`])\/(?:rustc\/[0-9a-f]{40}\/library|\S*?\/rustlib\/src\/rust\/library|\S*?\/registry\/src\/[^\s/]+)\//g;
const withShortPaths = text => text.replace(LIBRARIES, "");
function showSource(parent, title, source) {
  add(add(parent, "h3", `${title} `), "code", withShortPaths(source.location), "dim");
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
      parent.append(withShortPaths(part));
      continue;
    }
    Object.assign(add(parent, "a", withShortPaths(part)), { href: "#", onclick: event => {
      event.preventDefault();
      find("dialog div").replaceChildren();
      showSource(find("dialog div"), "Source", sources.get(part));
      find("dialog").showModal();
    } });
  }
}

find("#without-scripts").remove();
find("#with-scripts").hidden = false;
for (const element of document.querySelectorAll("#cause, #comments, .located")) {
  const text = element.textContent;
  element.replaceChildren();
  withSources(element, text);
}
for (const location of document.querySelectorAll("#sources h3 code")) location.textContent = withShortPaths(location.textContent);

const cards = /** @type {HTMLElement[]} */ ([...document.querySelectorAll("[data-node]")]);
for (const name of names) {
  for (const card of cards.filter(card => card.dataset.node === name)) {
    const heading = card.querySelector("h3");
    heading.textContent = short(name);
    heading.style.color = color(name);
    card.parentNode.append(card);
  }
}
