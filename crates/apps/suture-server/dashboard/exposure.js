// The table of vulnerabilities: in how many processes each is open, why, and what to do next.

import { h } from "./dom.js";
import { address, atMost, badge, card, count, time } from "./parts.js";

/** @import { Child } from "./dom.js" */
/** @import { ExposureView, ProcessView, ScanSummary, VulnerabilityView } from "./types.js" */

const COLUMNS = ["Vulnerability", "Severity", "State", "Where it is open", "Next step"];
const EVIDENCE = new Map([
  ["verified", "verified by a probe"],
  ["applied", "applied, not verified"],
  ["not-protected", "not protected by the patch"],
]);
const REASONS_MAX = 3;
/** A longer reason is shown on request. */
const REASON_LENGTH_MAX = 120;
const ROWS_MAX = 200;

/** @typedef {Map<string, string | null | undefined>} Workloads The workload of each container, by its name as a node. */

/** @type {(exposure: ExposureView, workloads: Workloads) => Element} */
export function exposureCard({ vulnerabilities, scan }, workloads) {
  const rows = vulnerabilities.filter((each) => !["accepted", "not-affected"].includes(state(each)));
  const none = scan
    ? "No security update is pending for the software that was checked."
    : "The server has no scan of the fleet, so vulnerabilities may be open.";
  return card(
    "Exposure",
    scan && h("p.muted", {}, summary(scan)),
    rows.length > 0 ? table(rows.slice(0, ROWS_MAX), workloads) : h("p.empty", {}, none),
    rows.length > ROWS_MAX &&
      h("p.muted", {}, withCode(`\`suture exposure\` lists ${count(rows.length - ROWS_MAX)} more.`)),
  );
}

/**
 * One line for the vulnerabilities that don't count for the same reason.
 * @type {(exposure: ExposureView, kind: "accepted" | "not_affected") => string[]}
 */
export function exemptions({ vulnerabilities }, kind) {
  const all = vulnerabilities.flatMap((each) =>
    Object.keys(each[kind] ?? {}).map((why) => ({ ...each, why })),
  );
  return [...Map.groupBy(all, ({ why }) => why)].map(([why, group]) => {
    const ids = group.map(({ id }) => id);
    return `${atMost(6, ids).join(", ")}: ${why}`;
  });
}

/** @type {(scan: ScanSummary) => Child[]} */
function summary({ at, sources, deferred }) {
  const advisories = sources.flatMap((source) => [
    ` ${source.ecosystem}: ${count(source.count)} ${source.count === 1 ? "advisory" : "advisories"}, fetched `,
    time(source.fetched),
    ".",
  ]);
  const rest = deferred > 0 && ` Deferred by the distribution: ${count(deferred)}.`;
  return ["Scanned ", time(at), ".", ...advisories, rest];
}

/** @type {(rows: VulnerabilityView[], workloads: Workloads) => Element} */
function table(rows, workloads) {
  const body = rows.map((each) => row(each, workloads));
  const head = COLUMNS.map((column) => h("th", { scope: "col" }, column));
  return h(
    "div.scroll",
    { tabindex: 0, role: "group", "aria-label": "Table of vulnerabilities" },
    h("table.exposure", {}, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body)),
  );
}

/** @param {VulnerabilityView} vulnerability */
function state({ exposed, unknown, patched, fixed, accepted, not_affected }) {
  if (exposed + unknown > 0) return exposed > 0 ? "open" : "unknown";
  if (accepted) return "accepted";
  if (patched + fixed > 0) return "closed";
  return not_affected ? "not-affected" : "not-seen";
}

/** @type {(text: string) => Child[]} */
const withCode = (text) => text.split("`").map((part, index) => (index % 2 ? h("code", {}, part) : part));

/** @type {(vulnerability: VulnerabilityView, workloads: Workloads) => Element} */
function row(vulnerability, workloads) {
  const { id, title, severity, next = [], bundles, rollouts, processes } = vulnerability;
  const { exposed, unknown, patched, fixed } = vulnerability;
  const rollout = rollouts.at(-1);
  const name = rollout ? h("a", { href: address(rollout) }, id) : id;
  const counts = Object.entries({ exposed, unknown, patched, fixed }).map(
    ([word, number]) => number > 0 && h("p.muted", {}, `${count(number)} ${word}`),
  );
  const evidence = Object.entries(vulnerability.evidence ?? {}).map(([kind, number]) =>
    h("p.muted", {}, `${count(number)} ${EVIDENCE.get(kind) ?? kind}`),
  );
  if (vulnerability.not_loaded) {
    evidence.push(h("p.muted", {}, `${count(vulnerability.not_loaded)} not loaded`));
  }
  if (vulnerability.unconfirmed) {
    evidence.push(h("p.muted", {}, `${count(vulnerability.unconfirmed)} with an unconfirmed backport`));
  }
  if (vulnerability.unknown_state) {
    evidence.push(h("p.muted", {}, `${count(vulnerability.unknown_state)} with unknown old state`));
  }
  const steps = next.map((step) => h("p", {}, withCode(step)));
  return h(
    "tr",
    { "data-key": `${id} ${bundles[0]}` },
    h("th", { scope: "row" }, name, h("p.muted", {}, title)),
    h("td", {}, severity ? badge(severity) : h("span.muted", {}, "Not rated")),
    h("td", {}, badge(state(vulnerability)), counts, evidence),
    h("td", {}, reasons(processes, workloads)),
    h("td", {}, steps),
  );
}

/** @type {(processes: ProcessView[], workloads: Workloads) => Element[]} */
function reasons(processes, workloads) {
  const groups = [...Map.groupBy(processes, ({ why }) => why)].slice(0, REASONS_MAX);
  return groups.map(([why, group]) => {
    const places = new Set(
      group.map(({ node, name }) => (workloads.get(node) ?? node) + (name ? ` (${name})` : "")),
    );
    const since = group.flatMap((process) => process.since ?? []).sort()[0];
    const where = [atMost(3, [...places]).join(", "), ...(since ? [" since ", time(since)] : [])];
    return why && why.length > REASON_LENGTH_MAX
      ? h("details", {}, h("summary", {}, where), withCode(why))
      : h("p", {}, where, why && withCode(`: ${why}`));
  });
}
