// The end of the audit log, the newest line first.

import { h } from "./dom.js";
import { address, card, time } from "./parts.js";

/** @import { LogLine } from "./types.js" */

const LINES_MAX = 500;
const TROUBLE = /\.(alarm|attempt-failed|cloned|pool-closed|refused|entries-lost|key-expires|rolling-back)$/;
const MILESTONE = /\.(stage|completed|rolled-back)$/;

/**
 * Adds lines. They replace known ones from their index on, which a new connection sends again.
 * @type {(known: LogLine[], lines: LogLine[]) => LogLine[]}
 */
export function extend(known, lines) {
  const first = lines[0]?.index ?? Number.POSITIVE_INFINITY;
  return [...known.filter((line) => line.index < first), ...lines].slice(-LINES_MAX);
}

/** @type {(lines: LogLine[], rollout: string | null) => Element} */
export function logCard(lines, rollout) {
  const items = lines.toReversed().map((line) => {
    const weight = TROUBLE.test(line.kind) ? "trouble" : MILESTONE.test(line.kind) && "milestone";
    const link = !rollout && line.rollout && [h("a", { href: address(line.rollout) }, line.rollout), ": "];
    return h("li", { "data-key": line.index, class: weight }, time(line.at), h("span", {}, link, line.text));
  });
  return card(
    "Log",
    h("ol.log.scroll", { tabindex: 0, "aria-label": "Entries, the newest first" }, items),
    lines.length === LINES_MAX &&
      h("p.muted", {}, "For older entries, run ", h("code", {}, "suture fleet log")),
  );
}
