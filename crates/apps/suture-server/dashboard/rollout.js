// The view of one rollout.

import { gateCard } from "./chart.js";
import { activationCard, groupCards } from "./consensus.js";
import { h } from "./dom.js";
import { logCard } from "./log.js";
import { nodesCard } from "./nodes.js";
import {
  atMost,
  badge,
  card,
  count,
  coverage,
  duration,
  notice,
  restarts,
  standing,
  steps,
  time,
  tone,
  words,
} from "./parts.js";
import { controls } from "./steering.js";

/** @import { Child } from "./dom.js" */
/** @import { Choice, Row } from "./nodes.js" */
/** @import { LogLine, MemberView, RolloutView, StageView } from "./types.js" */

/** A stage with more nodes shows their numbers in place of their names. */
const NAMES_MAX = 8;

/** @type {(rollout: RolloutView, log: LogLine[], choice: Choice, may: string[]) => Child[]} */
export function rolloutView(rollout, log, choice, may) {
  const stages = rollout.stages.map((stage, index) => stageCard(rollout, stage, index + 1));
  const rows = rollout.nodes.map((member) => row(rollout, member));
  const nodes = nodesCard(["Stage", "Notes"], rows, choice);
  const activation = rollout.activation ? [activationCard(rollout.activation)] : [];
  const consensus = [...activation, ...groupCards(rollout.groups ?? [], steps(rollout.method).after)];
  return [
    h("header.heading", {}, title(rollout), controls(rollout, may)),
    notice("bad", "Alarms", rollout.alarms),
    notice("warn", "The policy still needs", rollout.approvals.missing),
    h("ol.stages", { "aria-label": "Stages" }, stages),
    notice("warn", "Waiting", rollout.blockers),
    notice("warn", "Risks", rollout.warnings ?? []),
    notice(
      "warn",
      "A rollback affects other fixes",
      (rollout.on_rollback ?? []).filter((text) => !rollout.alarms.includes(text)),
    ),
    consensus.length > 0 && h("div.gates", {}, consensus),
    rollout.gates.length > 0 && h("div.gates", {}, rollout.gates.map(gateCard)),
    h("div.columns", {}, h("div.stack", {}, nodes, approvals(rollout)), logCard(log, rollout.name)),
  ];
}

/** @param {RolloutView} rollout */
function title(rollout) {
  const holders = rollout.nodes.filter((node) => node.unavailable).map((node) => node.name);
  const places = holders.length > 0 && ` · unavailable: ${atMost(3, holders).join(", ")}`;
  const kind = restarts(rollout.method) ? `full update, ${rollout.class}` : rollout.class;
  return h(
    "div",
    {},
    h("h1", {}, rollout.name, " ", badge(standing(rollout))),
    h("p", {}, rollout.title),
    h("p.muted", {}, `${coverage(rollout)} · ${kind} · planned `, time(rollout.created), places),
  );
}

/** @type {(rollout: RolloutView, stage: StageView, number: number) => Element} */
function stageCard(rollout, stage, number) {
  const members = rollout.nodes.filter((node) => node.stage === number);
  const state = stageState(rollout, number, members);
  const isCurrent = number === rollout.stage && state === rollout.state;
  const left = isCurrent ? (rollout.soak_left ?? null) : null;
  const soaked = left === null ? Number(state === "passed") : 1 - left / (stage.soak || 1);
  // The server doesn't say how far the soak of a halted stage has come.
  const isHalted = left === null && (state === "paused" || state === "blocked");
  const facts = [
    stage.dark && "Dark",
    stage.soak > 0 ? `Soak ${duration(stage.soak)}` : "No soak",
    left && `${duration(left)} left`,
    stage.promoted_by ? `promoted by ${stage.promoted_by}` : stage.needs_approval && "needs approval",
  ];
  return h(
    `li.card.${tone(state)}`,
    { "data-key": number, "aria-current": isCurrent && "step" },
    h("header", {}, h("h2", {}, `Stage ${number}`), h("span.muted", {}, stage.scope), badge(state)),
    h("progress", { value: !isHalted && soaked, "aria-label": `Soak of stage ${number}` }),
    h("p.muted", {}, facts.filter(Boolean).join(" · ")),
    members.length > 0 && h("p.chips", {}, chips(rollout, members)),
  );
}

/** @type {(rollout: RolloutView, number: number, members: MemberView[]) => string} */
function stageState({ state, stage }, number, members) {
  if (state === "completed" || number < stage) return "passed";
  if (state !== "planned" && number === stage) return state;
  if (members.length === 0) return "not-begun";
  return state === "rolling-back" ? state : "rolled-back";
}

/** @type {(rollout: RolloutView, members: MemberView[]) => Element[]} */
function chips(rollout, members) {
  return [...Map.groupBy(members, (member) => memberState(rollout, member))].flatMap(([state, group]) => {
    const [chip, text] = [`span.${tone(state)}`, words(state)];
    if (members.length > NAMES_MAX) return h(chip, {}, `${count(group.length)} ${text}`);
    return group.map(({ name }) => h(chip, { title: text }, name, h("span.unseen", {}, ` ${text}`)));
  });
}

/** @type {(rollout: RolloutView, member: MemberView) => string} */
function memberState({ method }, { desired, observed, skipped, fixed, gone, exposed }) {
  const { before, during, after } = steps(method);
  if (observed === null) return gone ? "gone" : "silent";
  if (fixed) return "fixed";
  if (exposed) return "exposed";
  if (observed === "partial") return observed;
  if (desired === "on") return observed === "on" ? after : during;
  if (desired === "dark") return observed === "dark" ? "dark" : during;
  if (observed !== "removed") return "reverting";
  return skipped ? "skipped" : before;
}

/** @type {(rollout: RolloutView, member: MemberView) => Row} */
function row(rollout, member) {
  const notes = [member.unavailable && "unavailable", member.drained && "drained", member.problem].filter(
    Boolean,
  );
  const cells = [String(member.stage ?? "–"), notes.join(", ")];
  return { name: member.name, state: memberState(rollout, member), cells, urgent: notes.length > 0 };
}

/** @param {RolloutView} rollout */
function approvals({ approvals: { present, missing }, bundle, plan }) {
  /** @type {(state: string, texts: string[]) => Element[]} */
  const items = (state, texts) => texts.map((text) => h("li", {}, badge(state), " ", text));
  /** @param {string} digest */
  const short = (digest) => h("code", { title: digest }, digest.slice(0, 12));
  return card(
    "Approvals",
    h("ul.approvals", {}, items("missing", missing), items("present", present)),
    h("p.muted", {}, "Bundle ", short(bundle), " · plan ", short(plan)),
  );
}
