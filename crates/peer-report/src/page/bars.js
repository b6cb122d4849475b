// Draws labelled bars in rows, for the strips of the timeline. It follows timeline.js in one script.

/**
 * @typedef {object} Bar
 * @property {number} at
 * @property {number} [took]
 * @property {string} style the class of the bar and of its label
 * @property {string[]} labels the longest first; the bar gets the first one that fits
 * @property {string} title
 * @property {object} [line] the event that a click shows in the list of lines
 */

/** The height of a row of bars, the least width of a bar, and the space around a label, in pixels. */
const BAR_ROW = 20, THINNEST = 3, PADDING = 4;

/**
 * Returns the text, or its beginning and an ellipsis if it has more than `most` characters.
 * @param {string} text
 * @param {number} most
 */
function clipped(text, most) {
  const characters = [...text];
  return characters.length > most ? `${characters.slice(0, most - 1).join("")}…` : text;
}
/** @param {string} label */
const widthOf = label => label.length * CHARACTER + 2 * PADDING;
/** @param {Bar} bar */
const rightOf = bar => Math.max(xOf(bar.at) + THINNEST, xOf(endOf(bar)));

/** A strip of the timeline: rows of bars under one name. Bars that overlap take different rows. */
// biome-ignore lint/correctness/noUnusedVariables: the files after this one use it
class Bars {
  /**
   * @param {Bar[]} bars
   * @param {object} options
   * @param {string} options.name
   * @param {string} options.style the class of the name
   * @param {number} options.mostRows further bars share the last row
   * @param {boolean} [options.isSolid] whether the bars are opaque: their labels stand beside them, and count as overlap
   */
  constructor(bars, options) {
    this.bars = [...bars].sort((a, b) => a.at - b.at);
    this.options = options;
    this.margin = Math.min(20, options.name.length);
  }

  /** Puts each bar of the visible range into the first row that has room for it. */
  rows() {
    const { mostRows, isSolid } = this.options;
    /** @type {Bar[][]} */
    const rows = [];
    /** @type {(last: Bar, next: Bar) => boolean} */
    const isClear = (last, next) =>
      isSolid ? rightOf(last) + widthOf(last.labels.at(-1)) <= xOf(next.at) : endOf(last) <= next.at;
    for (const bar of this.bars.filter(isInRange)) {
      const row = rows.find(row => isClear(row.at(-1), bar)) ?? rows[mostRows - 1];
      row ? row.push(bar) : rows.push([bar]);
    }
    return rows;
  }

  /**
   * A label may extend beyond its bar, up to the next bar.
   * @param {Bar[]} row
   * @param {number} y
   */
  drawRow(row, y) {
    const { isSolid } = this.options;
    let taken = left;
    for (const [index, bar] of row.entries()) {
      const x = xOf(bar.at), right = rightOf(bar), inset = isSolid ? 4 : 1;
      const show = () => showLines(bar.line ?? events.find(event => event.at >= bar.at));
      const box = { x, y: y + inset, width: right - x, height: BAR_ROW - 2 * inset, rx: 2 };
      draw("title", {}, bar.title, draw("rect", { ...box, class: `bar ${bar.style}` }));
      const next = row[index + 1], limit = next ? xOf(next.at) : left + width + MARGIN;
      /** @type {(label: string) => number | undefined} */
      const place = label => {
        const start = isSolid ? right : x;
        if (start >= taken && start + widthOf(label) <= limit) return start;
        // At the right edge of the page, the label stands before its bar.
        return !next && x - widthOf(label) >= taken ? x - widthOf(label) : undefined;
      };
      const label = bar.labels.find(label => place(label) !== undefined);
      if (label) {
        const start = place(label);
        button({ x: start + PADDING, y: y + 14, class: `caption ${bar.style}` }, label, bar.title, show);
        taken = start + widthOf(label);
      }
      taken = Math.max(taken, Math.min(right, limit));
    }
  }

  /** @param {number} top */
  draw(top) {
    const rows = this.rows(), { name, style } = this.options;
    if (!rows.length) return top;
    const shown = clipped(name, Math.round((left - MARGIN) / CHARACTER));
    draw("title", {}, name, draw("text", { y: top + 14, class: `strip ${style}` }, shown));
    for (const [index, row] of rows.entries()) this.drawRow(row, top + index * BAR_ROW);
    return top + rows.length * BAR_ROW + PADDING;
  }
}
