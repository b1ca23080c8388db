// The consensus groups of a rollout, and its activation.

import { h } from "./dom.js";
import { atMost, badge, count, tone } from "./parts.js";

/** @import { Child } from "./dom.js" */
/** @import { ActivationView, GroupView } from "./types.js" */

const GROUPS_MAX = 6;
/** A larger group shows only the members that lead or are away. */
const MEMBERS_MAX = 16;

/** @type {(title: string, state: Child, ...children: Child[]) => Element} */
const panel = (title, state, ...children) =>
  h(
    "section.card",
    { "data-key": title, "aria-label": title },
    h("header", {}, h("h2", {}, title), state),
    ...children,
  );

/** @param {ActivationView} view */
export function activationCard({ activation, at = null, progress, position = null, armed_percent }) {
  const { feature, version, unit, threshold } = activation;
  /** @param {number} value */
  const point = (value) =>
    unit === "time" ? new Date(value * 1000).toLocaleString("en") : `${unit} ${count(value)}`;
  const armed = armed_percent ?? 0;
  const isOpen = progress === "arming" || progress === "committed";
  return panel(
    "Activation",
    badge(progress ?? "no-point"),
    h("p", {}, `${feature} version ${version}${at === null ? "" : ` at ${point(at)}`}`),
    isOpen && h("progress", { value: armed / 100, "aria-label": "Armed voting power" }),
    isOpen && h("p.muted", {}, `${armed} % of the voting power is armed, and ${threshold} % must be.`),
    position !== null && h("p.muted", {}, `The group is at ${point(position)}.`),
  );
}

/**
 * The groups that miss a member come first.
 * @param {GroupView[]} groups
 * @param {string} done The word for a member that has the change.
 */
export function groupCards(groups, done) {
  const sorted = groups.toSorted((one, other) => Number(one.away === 0) - Number(other.away === 0));
  const rest = sorted.slice(GROUPS_MAX).map((group) => group.name);
  const more = rest.length > 0 && panel("More groups", false, h("p.muted", {}, atMost(12, rest).join(", ")));
  return [...sorted.slice(0, GROUPS_MAX).map((group) => groupCard(group, done)), ...(more ? [more] : [])];
}

/** @type {(group: GroupView, done: string) => Element} */
function groupCard({ name, quorum, power, tolerated, away, patched, members, bands }, done) {
  if (members.length === 0) return panel(`Group ${name}`, false, h("p", {}, "No member has answered yet."));
  const shown = members.filter((member) => members.length <= MEMBERS_MAX || member.leads || member.away);
  const chips = shown.slice(0, MEMBERS_MAX).map((member) => {
    const notes = [member.leads && "leads", member.away].filter(Boolean).join(", ");
    return h(`span.${tone(member.away ? "away" : "")}`, {}, member.name, notes && ` ${notes}`);
  });
  const reached = bands.findLast((band) => band.from <= patched);
  const items = bands.map((band) => {
    const text = `From ${count(band.from)} ${done}, ${band.meaning}`;
    return band === reached ? h("li", {}, h("strong", {}, text)) : h("li.muted", {}, text);
  });
  const numbers = `${count(patched)} ${done}, ${count(away)} away, can spare ${count(tolerated)}`;
  return panel(
    `Group ${name}`,
    h("span.muted", {}, quorum === "bft" ? "BFT" : "Majority"),
    h("p", {}, `Voting power ${count(power)}: ${numbers}`),
    chips.length > 0 && h("p.chips", {}, chips),
    items.length > 0 && h("ul", {}, items),
  );
}
