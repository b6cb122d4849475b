// Lists the files of a bundle, with each large directory folded.

/**
 * An entry of `files` in summary.json, with the parts of its path below the directory that is being listed.
 * @typedef {{parts: string[], bytes: number, path?: string, note?: string}} Listed
 */

const link = (parent, text, path) => add(parent, "a", text).href = path.split("/").map(encodeURIComponent).join("/");
const counted = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;

function folded(parent, title) {
  const details = add(parent, "details");
  add(details, "summary", title, "dim");
  return details;
}

/** A directory with more files than this is folded. */
const UNFOLDED = 8;

/** @type {(bytes: number) => string} */
const sizeOf = bytes =>
  bytes < 2 ** 10 ? `${bytes} B` : bytes < 2 ** 20 ? `${(bytes / 2 ** 10).toFixed(1)} KiB` : `${(bytes / 2 ** 20).toFixed(1)} MiB`;

/** @type {(table: HTMLElement, file: Listed) => void} */
function showFile(table, { parts, bytes, path, note }) {
  const row = add(table, "tr"), cell = add(add(row, "td"), "code");
  path ? link(cell, parts.join("/"), path) : cell.append(parts.join("/"));
  add(row, "td", path || bytes ? sizeOf(bytes) : "", "dim");
  add(row, "td", path ? note : `left out: ${note}`, "dim");
}

/** @type {(parent: HTMLElement, files: Listed[]) => void} */
function showDirectory(parent, files) {
  /** @type {Map<string, Listed[]>} */
  const entries = new Map(files.map(file => [file.parts[0], []]));
  for (const file of files) entries.get(file.parts[0]).push(file);
  const table = add(parent, "table");
  for (const inside of entries.values()) {
    const below = inside.filter(file => file.parts.length > 1), isFolded = below.length > UNFOLDED;
    for (const file of inside) if (!isFolded || file.parts.length === 1) showFile(table, file);
    if (!isFolded) continue;
    // A directory that has only one subdirectory is folded together with it.
    const { parts } = below[0], copied = below.filter(file => file.path);
    const depth = parts.findIndex((part, at) => below.some(file => file.parts[at] !== part || file.parts.length === at + 1));
    const size = sizeOf(copied.reduce((sum, file) => sum + file.bytes, 0));
    const leftOut = copied.length < below.length ? `, ${below.length - copied.length} left out` : "";
    const details = folded(parent, `${parts.slice(0, depth).join("/")}/ · ${counted(copied.length, "file")}, ${size}${leftOut}`);
    showDirectory(details, below.map(file => ({ ...file, parts: file.parts.slice(depth) })));
  }
}

// The static list has no directories.
find("#node-files").replaceChildren();
showDirectory(find("#node-files"), [...data.files].sort((a, b) => Number(!a.path) - Number(!b.path)).map(file => {
  const isInside = file.source.startsWith(`${data.directory}/`);
  return { ...file, parts: (isInside ? file.source.slice(data.directory.length + 1) : file.source).split("/") };
}));
