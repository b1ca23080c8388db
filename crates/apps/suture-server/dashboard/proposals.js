// What waits for whom, and the page of one proposal.

import { h } from "./dom.js";
import { badge, card, time } from "./parts.js";

/** @import { Child } from "./dom.js" */
/** @import { ProposalSummary, ReviewPage } from "./types.js" */

/** A longer change is read in a terminal. */
const LINES_MAX = 5000;

/** @type {(name: string) => Element} */
const command = (name) => h("code", {}, `suture approve ${name}`);

/** @param {ProposalSummary[]} proposals */
export const waitingCard = (proposals) => card("Waiting", h("ul.entries", {}, proposals.map(entry)));

/** @param {ProposalSummary} summary */
function entry({ proposal: { name, title, progress }, by, at }) {
  /** @type {(state: string, head: Child, ...next: Child[]) => Element} */
  const item = (state, head, ...next) =>
    h(
      "li",
      { "data-key": name },
      badge(state),
      h("div", {}, h("strong", {}, head), h("p.muted", {}, next, " Since ", time(at), ".")),
    );
  if (typeof progress === "string") return item("building", title, `For the build of ${by}.`);
  if ("failed" in progress) return item("no-patch", title, `For an operator: ${progress.failed}.`);
  const link = h("a", { href: `#${new URLSearchParams({ proposal: name })}` }, title);
  return item("to-review", link, `For a reviewer other than ${by}: `, command(name), ".");
}

/** @type {(name: string, page: ReviewPage) => Child[]} */
export function proposalView(name, { title, sections, diff }) {
  const how = h("p.muted", {}, command(name), " builds it again, signs it and starts its rollout.");
  const cards = sections.map((section) => {
    const rows = section.rows.map(({ basis, text }) => h("li", {}, badge(basis), h("div", {}, text)));
    return card(section.title, h("ul.entries", {}, rows));
  });
  return [h("header", {}, h("h1", {}, title), how), ...cards, diff !== "" && change(diff)];
}

/** @param {string} diff */
function change(diff) {
  const lines = diff.split("\n");
  /** @param {string} line */
  const coloured = (line) =>
    h(line.startsWith("+") ? "span.good" : line.startsWith("-") ? "span.bad" : "span", {}, `${line}\n`);
  const place = { tabindex: 0, role: "group", "aria-label": "Diff" };
  return card(
    "Source change",
    h("pre.diff.scroll", place, lines.slice(0, LINES_MAX).map(coloured)),
    lines.length > LINES_MAX && h("p.muted", {}, "The change is longer. `suture approve` shows all of it."),
  );
}
