// The table of vulnerabilities: in how many processes each is open, and why.

import { h } from "./dom.js";
import { address, atMost, badge, card, count, time } from "./parts.js";

/** @import { ExposureView, ProcessView, VulnerabilityView } from "./types.js" */

const COLUMNS = [
  "Vulnerability",
  "State",
  "Exposed",
  "Unknown",
  "Patched",
  "Fixed build",
  "Where it is open",
];
const REASONS_MAX = 3;

/** @param {ExposureView} exposure */
export function exposureCard({ vulnerabilities, unchecked }) {
  if (vulnerabilities.length === 0) {
    const text = unchecked
      ? "No security update waits for what was checked."
      : "Nobody has searched for updates yet, so holes may be open.";
    return card("Exposure", h("p.empty", {}, text));
  }
  const head = COLUMNS.map((column) => h("th", { scope: "col" }, column));
  return card(
    "Exposure",
    h(
      "div.scroll",
      { tabindex: 0, role: "group", "aria-label": "Table of vulnerabilities" },
      h("table", {}, h("thead", {}, h("tr", {}, head)), h("tbody", {}, vulnerabilities.map(row))),
    ),
  );
}

/** @param {VulnerabilityView} vulnerability */
function row({ id, title, bundles, rollouts, exposed, unknown, patched, fixed, processes }) {
  const rollout = rollouts.at(-1);
  const name = rollout ? h("a", { href: address(rollout) }, id) : id;
  const closed = patched + fixed > 0 ? "closed" : "not-seen";
  const state = exposed > 0 ? "open" : unknown > 0 ? "unknown" : closed;
  return h(
    "tr",
    { "data-key": `${id} ${bundles[0]}` },
    h("th", { scope: "row" }, name, h("p.muted", {}, title)),
    h("td", {}, badge(state)),
    [exposed, unknown, patched, fixed].map((number) => h("td", {}, count(number))),
    h("td", {}, reasons(processes)),
  );
}

/** @type {(processes: ProcessView[]) => Element[]} */
function reasons(processes) {
  const groups = [...Map.groupBy(processes, ({ why }) => why)].slice(0, REASONS_MAX);
  return groups.map(([why, group]) => {
    const nodes = atMost(4, [...new Set(group.map(({ node }) => node))]).join(", ");
    const since = group.flatMap((process) => process.since ?? []).sort()[0];
    return h("p", {}, nodes, since ? [" since ", time(since)] : [], why && `: ${why}`);
  });
}
