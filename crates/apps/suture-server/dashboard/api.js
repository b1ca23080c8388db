// Talks to the server. Events are read through fetch, because EventSource can't send a token.

/** @import { ExposureView, FleetView, LogLine, RolloutView } from "./types.js" */

/**
 * @typedef {{ event: "fleet", data: FleetView } | { event: "rollout", data: RolloutView }
 *   | { event: "exposure", data: ExposureView } | { event: "log", data: LogLine[] }} Update
 */

const ANSWER_MAX_MS = 30_000;
/** The server keeps an idle stream alive with comments. A longer silence means that it is gone. */
const SILENCE_MAX_MS = 15_000;
const RETRY_MIN_MS = 500;
const RETRY_MAX_MS = 8000;

/** An answer of the server that is not a success. */
export class Refusal extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** @param {unknown} error */
export const explain = (error) => (error instanceof Refusal ? error.message : "the server doesn't answer");

/** @type {(token: string, path: string, options: RequestInit) => Promise<Response>} */
async function request(token, path, options) {
  if (!/^[!-~]+$/.test(token)) throw new Refusal(401, "this is not a token; copy it again");
  const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
  const response = await fetch(`v1/${path}`, { ...options, headers, cache: "no-store" });
  if (response.ok) return response;
  const body = await response.json().catch(() => null);
  throw new Refusal(response.status, body?.message ?? `the server answered with status ${response.status}`);
}

/** @type {(token: string) => Promise<import("./types.js").Identity>} */
export async function identify(token) {
  return (await request(token, "identity", { signal: AbortSignal.timeout(ANSWER_MAX_MS) })).json();
}

/** @type {(token: string, name: string, signal: AbortSignal) => Promise<import("./types.js").ReviewPage>} */
export async function review(token, name, signal) {
  return (await request(token, `proposals/${encodeURIComponent(name)}`, { signal })).json();
}

/** @type {(token: string, act: object) => Promise<unknown>} */
export function send(token, act) {
  const signal = AbortSignal.timeout(ANSWER_MAX_MS);
  return request(token, "acts", { method: "POST", body: JSON.stringify(act), signal });
}

/**
 * Passes on the server's events until `signal` aborts, and reconnects after each loss.
 * @param {string} token
 * @param {string | null} rollout
 * @param {AbortSignal} signal
 * @param {{ updated: (update: Update) => void, lost: (error: unknown) => void }} listener
 */
export async function follow(token, rollout, signal, listener) {
  const path = rollout ? `events?${new URLSearchParams({ rollout })}` : "events";
  let delay = RETRY_MIN_MS;
  while (!signal.aborted) {
    let cause;
    try {
      for await (const update of events(token, path, signal)) {
        if (signal.aborted) return;
        listener.updated(update);
        delay = RETRY_MIN_MS;
      }
    } catch (error) {
      cause = error;
    }
    if (signal.aborted) return;
    listener.lost(cause);
    await new Promise((resolve) => setTimeout(resolve, delay * (0.5 + Math.random())));
    delay = Math.min(2 * delay, RETRY_MAX_MS);
  }
}

/** @type {(token: string, path: string, signal: AbortSignal) => AsyncGenerator<Update>} */
async function* events(token, path, signal) {
  const connection = new AbortController();
  const watch = () => setTimeout(() => connection.abort(), SILENCE_MAX_MS);
  let watchdog = watch();
  try {
    const response = await request(token, path, { signal: AbortSignal.any([signal, connection.signal]) });
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let chunk = await reader?.read(); chunk?.value; chunk = await reader?.read()) {
      clearTimeout(watchdog);
      watchdog = watch();
      const blocks = (rest + chunk.value).split("\n\n");
      rest = blocks.pop() ?? "";
      yield* blocks.flatMap(parse);
    }
  } finally {
    clearTimeout(watchdog);
    connection.abort();
  }
}

/** @type {(block: string) => Update[]} */
function parse(block) {
  const lines = block.split("\n");
  /** @param {string} name */
  const field = (name) => lines.flatMap((line) => (line.startsWith(name) ? line.slice(name.length) : []));
  const event = field("event:").join("").trim();
  const isKnown = event === "fleet" || event === "rollout" || event === "log" || event === "exposure";
  return isKnown ? [{ event, data: JSON.parse(field("data:").join("\n")) }] : [];
}
