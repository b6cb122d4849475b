// Shows the throughput and the latency of each history on the timeline. It follows faults.js in one script.

/**
 * The operations that ended in a period. The latencies are those of its successes, in seconds.
 * @typedef {{at: number, took: number, ok: number, fail: number, unknown: number, median?: number, slowest?: number}} Period
 */
/**
 * @typedef {object} Chart
 * @property {number} height of the plot, in pixels
 * @property {string[][]} heading its parts: a text, and the class that gives it the color of its series
 * @property {(periods: Period[], top: number, height: number) => void} plot
 */

/** The characters of the longest value on a scale, such as `100 ms`. */
const SCALE_CHARACTERS = 6;
/** The height of the heading above a plot, in pixels. */
const HEADING = 32;
/** A logarithmic scale has no zero, so shorter latencies are drawn as this one. */
const SHORTEST_LATENCY = 1e-6;
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 }).format;

/** @param {number} time in seconds */
function latency(time) {
  const [factor, unit] = time >= 0.9995 ? [1, "s"] : time >= 0.0009995 ? [1e3, "ms"] : [1e6, "µs"];
  return `${Number((time * factor).toPrecision(3))} ${unit}`;
}

/**
 * @param {number} y
 * @param {string} value
 */
function drawLevel(y, value) {
  draw("path", { d: `M${left} ${Math.round(y) + 0.5}h${width}`, opacity: 0.12 });
  draw("text", { x: left - 6, y: y + 4, class: "scale" }, value);
}

/**
 * Stacks the rates of these outcomes on a linear scale that ends at a round number.
 * @param {("ok" | "fail" | "unknown")[]} outcomes
 * @returns {Chart["plot"]}
 */
const plotRates = outcomes => (periods, top, height) => {
  /** @type {(period: Period, count: number) => number} */
  const rateOfFirst = (period, count) => outcomes.slice(0, count).reduce((sum, outcome) => sum + period[outcome], 0) / period.took;
  const highest = Math.max(0, ...periods.map(period => rateOfFirst(period, outcomes.length))) || 1;
  const power = 10 ** Math.floor(Math.log10(highest));
  const most = power * ([1, 2, 3, 4, 6, 8].find(digit => digit * power >= highest) ?? 10);
  /** @param {number} rate */
  const yOf = rate => top + height * (1 - rate / most);
  for (const rate of height > 2 * ROW ? [0, most / 2, most] : [0, most]) drawLevel(yOf(rate), compact(rate));
  for (const [index, outcome] of outcomes.entries()) {
    const boxes = periods.filter(period => period[outcome]).map(period => {
      const x = xOf(period.at), bottom = yOf(rateOfFirst(period, index));
      // A single operation stays visible beside thousands.
      const y = Math.min(bottom - 1.5, yOf(rateOfFirst(period, index + 1)));
      return `M${x} ${bottom}V${y}H${Math.max(x + 1, xOf(endOf(period)))}V${bottom}z`;
    });
    draw("path", { d: boxes.join(""), class: `area of-${outcome}` });
  }
};

/**
 * Draws the latencies as steps on a logarithmic scale. A period without a success is a gap.
 * @type {Chart["plot"]}
 */
function plotLatencies(periods, top, height) {
  /** @param {number} time */
  const exponent = time => Math.log10(Math.max(SHORTEST_LATENCY, time));
  const measured = periods.filter(period => period.median !== undefined);
  if (!measured.length) {
    draw("text", { x: left + PADDING, y: top + height / 2, class: "dim" }, "no operation succeeded");
    return;
  }
  const low = Math.floor(Math.min(...measured.map(period => exponent(period.median))));
  const high = Math.max(low + 1, Math.ceil(Math.max(...measured.map(period => exponent(period.slowest)))));
  /** @param {number} power */
  const yOf = power => top + (height * (high - power)) / (high - low);
  for (let power = high; power >= low; power -= Math.ceil((high - low) / 5)) drawLevel(yOf(power), latency(10 ** power));
  for (const series of ["slowest", "median"]) {
    const steps = periods.map((period, index) => {
      if (period.median === undefined) return "";
      const x = xOf(period.at), y = yOf(exponent(period[series]));
      const start = periods[index - 1]?.median === undefined ? `M${x} ${y}` : `V${y}`;
      return `${start}H${Math.max(x + 1, xOf(endOf(period)))}`;
    });
    draw("path", { d: steps.join(""), class: `curve of-${series}` });
  }
}

/** @type {Chart} */
const SUCCESSES = { height: 60, heading: [["successes", "of-ok"], [" per second"]], plot: plotRates(["ok"]) };
/**
 * A node that is down refuses requests much faster than it serves them, so errors have a scale of their own.
 * @type {Chart}
 */
const ERRORS = {
  height: 32,
  heading: [["failed", "of-fail"], [" and "], ["unknown", "of-unknown"], [" per second"]],
  plot: plotRates(["fail", "unknown"]),
};
/** @type {Chart} */
const LATENCIES = {
  height: 72,
  heading: [["median", "of-median"], [" and "], ["slowest", "of-slowest"], [" latency"]],
  plot: plotLatencies,
};

/** @param {Period} period */
function describePeriod(period) {
  const { at, ok, fail, unknown, median, slowest } = period;
  const counts = `${seconds(at)} to ${seconds(endOf(period))}: ${ok} succeeded, ${fail} failed, ${unknown} unknown`;
  return median === undefined ? counts : `${counts}; median ${latency(median)}, slowest ${latency(slowest)}`;
}

/**
 * The scales fit the periods of the visible range.
 * @param {Period[]} all
 * @param {string} prefix of each heading
 * @param {number} top
 */
function drawWorkload(all, prefix, top) {
  const periods = all.filter(period => period.took > 0 && isInRange(period));
  const hasErrors = all.some(period => period.fail || period.unknown);
  const charts = hasErrors ? [SUCCESSES, ERRORS, LATENCIES] : [SUCCESSES, LATENCIES];
  const total = charts.reduce((sum, chart) => sum + HEADING + chart.height, 0);
  shade(bands, top, total);
  let y = top;
  for (const { height, heading, plot } of charts) {
    const title = draw("text", { x: width < 500 ? 0 : left, y: y + HEADING - 11, class: "heading" }, prefix);
    for (const [text, style] of heading) draw("tspan", style ? { class: style } : {}, style ? `■ ${text}` : text, title);
    plot(periods, y + HEADING, height);
    y += HEADING + height;
  }
  for (const period of periods) {
    const x = xOf(period.at), box = { x, y: top, width: xOf(endOf(period)) - x, height: total };
    draw("title", {}, describePeriod(period), draw("rect", { ...box, class: "period" }));
  }
  return top + total + 2 * PADDING;
}

for (const { history, periods } of data.workloads ?? []) {
  const prefix = data.workloads.length > 1 ? `${history}: ` : "";
  // A history of a few operations has one period, whose rate means nothing.
  if (periods.length > 1) strips.push({ margin: SCALE_CHARACTERS, draw: top => drawWorkload(periods, prefix, top) });
}
