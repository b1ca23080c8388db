// The buttons that steer a rollout, and the dialog that confirms each with a reason.

import { explain, Refusal, send } from "./api.js";
import { find, h, part, show } from "./dom.js";
import { capital, restarts, words } from "./parts.js";

/** @import { RolloutView, RolloutState } from "./types.js" */

/** @type {RolloutState[]} */
const GOING = ["running", "soaking", "activating", "waiting-for-window", "blocked", "completed"];

/**
 * The commands by their names in `Identity.may`. `fits` only dims a button: the server decides.
 * @type {Record<string, { effect: string, ofUpdate?: string, fits: (rollout: RolloutView) => boolean }>}
 */
const COMMANDS = {
  start: {
    effect: "The nodes of the first stage get the patch.",
    ofUpdate: "The nodes of the first stage install the update, and their services restart in turn.",
    fits: ({ approvals }) => approvals.missing.length === 0,
  },
  pause: {
    effect: "No more nodes get the patch. Patched nodes keep it.",
    ofUpdate: "No more services restart. Updated nodes keep the new version.",
    fits: ({ state }) => GOING.includes(state),
  },
  resume: {
    effect: "This ends a pause or a hold, and acknowledges all alarms.",
    fits: ({ state, alarms, blockers }) =>
      state === "paused" || (GOING.includes(state) && alarms.length + blockers.length > 0),
  },
  promote: {
    effect: "The stage ends now, even if its soak isn't over or a gate has too little data.",
    fits: ({ state }) => state === "soaking" || state === "blocked",
  },
  "call-off": {
    effect: "The rule doesn't change at this point, if the group learns of it in time. Nodes keep the patch.",
    fits: ({ activation }) => activation?.progress === "arming" || activation?.progress === "committed",
  },
  "roll-back": {
    effect: "The nodes run the old code again. A vulnerability that the patch fixed is open again.",
    ofUpdate:
      "The nodes install the old version, and their services restart in turn. The vulnerability is open again.",
    fits: ({ state, activation, method }) =>
      state !== "planned" &&
      state !== "rolled-back" &&
      activation?.progress !== "active" &&
      method !== "migration" &&
      method !== "update-at-point",
  },
};

/**
 * Buttons stay while they don't fit, and Pause takes the place of Start. So the focus isn't lost.
 * @type {(rollout: RolloutView, may: string[]) => Element}
 */
export function controls(rollout, may) {
  const first = rollout.state === "planned" ? "start" : "pause";
  const names = [first, "resume", "promote", ...(rollout.activation ? ["call-off"] : []), "roll-back"];
  const buttons = names.map((name, slot) => {
    const look = name === "roll-back" ? "danger" : name === "start" && "primary";
    const state = { class: look, "aria-disabled": !COMMANDS[name]?.fits(rollout) };
    const button = h("button", { "data-key": slot, "data-command": name, ...state }, capital(words(name)));
    return may.includes(name) && button;
  });
  return h("div.buttons", {}, buttons);
}

/**
 * Asks before it sends. The act names the stage that the person saw, also if the rollout moves on.
 * @type {(token: string, rollout: RolloutView, name: string) => void}
 */
export function confirm(token, rollout, name) {
  const dialog = find("dialog", HTMLDialogElement);
  const form = find("act", HTMLFormElement);
  describe(rollout, name);
  form.reset();
  // An unchanged act keeps its id, so the server carries it out once however often it is sent.
  let id = crypto.randomUUID();
  form.oninput = () => {
    id = crypto.randomUUID();
  };
  /** @param {Event} event */
  const submit = async (event) => {
    event.preventDefault();
    const stage = { promote: rollout.stage, "roll-back": Number(find("from", HTMLSelectElement).value) }[
      name
    ];
    const command = { steer: { rollout: rollout.name, request: stage ? { [name]: stage } : name } };
    const reason = find("reason", HTMLInputElement).value.trim();
    show(part("act-error"), h("span.muted", {}, "Sending…"));
    show(part("cancel"), "Close");
    const failure = await send(token, { id, reason, command }).then(() => null, advice);
    if (form.onsubmit !== submit) return;
    if (failure) {
      show(part("act-error"), failure);
      dialog.showModal();
    } else dialog.close();
  };
  form.onsubmit = submit;
  part("cancel").onclick = () => dialog.close();
  dialog.showModal();
}

/** @param {unknown} error */
function advice(error) {
  const isRefused = error instanceof Refusal && error.status < 500;
  return `${capital(explain(error))}.${isRefused ? "" : " The request may have arrived. Sending it again is safe."}`;
}

/** @type {(rollout: RolloutView, name: string) => void} */
function describe(rollout, name) {
  const verb = capital(words(name));
  const scopes = Array.from({ length: Math.max(1, rollout.stage) }, (_, index) =>
    h(
      "option",
      { value: index + 1 },
      index ? `From stage ${index + 1} on, then pause` : "All, and end the rollout",
    ),
  );
  show(part("question"), `${verb} ${name === "promote" ? `stage ${rollout.stage} of ` : ""}${rollout.name}?`);
  show(part("effect"), (restarts(rollout.method) && COMMANDS[name]?.ofUpdate) || COMMANDS[name]?.effect);
  show(part("from"), scopes);
  show(part("act-error"));
  show(part("cancel"), "Cancel");
  show(part("confirm"), verb);
  part("scope").hidden = name !== "roll-back";
  part("confirm").className = name === "roll-back" ? "primary danger" : "primary";
}
