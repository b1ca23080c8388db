// A gate with its verdict, and its chart of canary against control.

import { h } from "./dom.js";
import { badge, time } from "./parts.js";

/** @import { GateView, Point } from "./types.js" */

const SERIES = /** @type {const} */ (["canary", "control", "bound"]);
const ACTIONS = { tell: "only warns", hold: "holds on failure", "roll-back": "rolls back on failure" };
const figure = new Intl.NumberFormat("en", { maximumSignificantDigits: 3, notation: "compact" }).format;

/** @param {GateView} gate */
export function gateCard(gate) {
  const action = h("span.muted", {}, ACTIONS[gate.action]);
  return h(
    "section.card.gate",
    { "data-key": gate.name, "aria-label": `Gate ${gate.name}` },
    h("header", {}, h("h2", {}, gate.name), action, badge(gate.verdict)),
    chart(gate),
    h("p.muted", {}, gate.text),
  );
}

/**
 * The lines stretch with the card. The labels are HTML, so that they keep their size.
 * @param {GateView} gate
 */
function chart({ points, unit }) {
  const series = SERIES.filter((name) => points.some((point) => point[name] !== null));
  const [first, last] = [points.at(0), points.at(-1)];
  if (!first || !last || series.length === 0) return h("p.empty", {}, "No measurements yet");
  const values = points.flatMap((point) => series.map((name) => point[name] ?? 0));
  const low = 0 - roundUp(-Math.min(...values));
  const high = roundUp(Math.max(...values)) || (low < 0 ? 0 : 1);
  const [start, end] = [Date.parse(first.at), Date.parse(last.at)];
  /** @type {(at: string, value: number) => string} */
  const place = (at, value) =>
    [(Date.parse(at) - start) / (end - start || 1), (high - value) / (high - low)]
      .map((share) => (100 * share).toFixed(2))
      .join(" ");
  // The result of a query need not be about the patched nodes.
  const names = {
    canary: series.includes("control") ? "canary" : "value",
    control: "control",
    bound: "bound",
  };
  const latest = series.map(
    (name) => `${names[name]} ${typeof last[name] === "number" ? figure(last[name]) : "–"}`,
  );
  const label = `Chart of ${unit || "the gate's value"}. Latest: ${latest.join(", ")}`;
  const ticks = [high, (high + low) / 2, low].map((value) => h("span", {}, figure(value)));
  const legend = series.map((name, index) => h(`span.${name}`, {}, latest[index]));
  return h(
    "div.chart",
    { role: "img", "aria-label": label },
    h("div.unit", {}, unit),
    h("div.values", {}, ticks),
    h(
      "svg",
      { viewBox: "0 0 100 100", preserveAspectRatio: "none" },
      h("path.grid", { d: "M0 0H100M0 50H100M0 100H100" }),
      series.toReversed().map((name) => h(`path.${name}`, { d: line(points, name, place) })),
    ),
    h("div.times", {}, time(first.at), time(last.at)),
    h("div.legend", {}, legend),
  );
}

/**
 * A missing value leaves a gap, and a lone value shows as a dot.
 * @type {(points: Point[], name: (typeof SERIES)[number], place: (at: string, value: number) => string) => string}
 */
function line(points, name, place) {
  const steps = points.map(({ at, [name]: value = null }, index) => {
    if (value === null) return "";
    return typeof points[index - 1]?.[name] === "number" ? `L${place(at, value)}` : `M${place(at, value)}h0`;
  });
  return steps.join("");
}

/**
 * The next round number, or 0 if `value` isn't positive.
 * @param {number} value
 */
function roundUp(value) {
  if (value <= 0) return 0;
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1.2, 1.6, 2, 3, 4, 6, 8].find((step) => step * power > value) ?? 10);
}
