// What the page reads of the server's messages. `suture-fleet-api` defines them.

export type Identity = { name: string; roles: string[]; may: string[] };

export type Fleet = { leader: string; nodes: Machine[]; rollouts: Summary[] };

export type Machine = {
  name: string;
  region: string;
  labels: Record<string, string>;
  groups: string[];
  state: "invited" | "online" | "silent" | "revoked" | "retired";
  version: string | null;
  patches: string[];
  audit: { drift: string[] } | null;
};

export type State =
  | "planned"
  | "waiting-for-window"
  | "running"
  | "soaking"
  | "paused"
  | "blocked"
  | "rolling-back"
  | "rolled-back"
  | "completed"
  | "aborted";

export type Summary = {
  name: string;
  title: string;
  created: string;
  state: State;
  stage: number;
  patched: number;
  targets: number;
};

export type Rollout = Summary & {
  bundle: string;
  plan: string;
  soak_left: number | null;
  blockers: string[];
  alarms: string[];
  stages: Stage[];
  gates: Gate[];
  nodes: Member[];
  approvals: { present: string[]; missing: string[] };
};

export type Stage = { scope: string; soak: number; needs_approval: boolean; promoted_by: string | null };

export type Member = {
  name: string;
  stage: number | null;
  desired: "on" | "off" | "removed";
  observed: "on" | "off" | "removed" | "partial" | null;
  unavailable: boolean;
  skipped: boolean;
  drained: boolean;
  problem: string | null;
};

export type Gate = {
  name: string;
  action: "tell" | "hold" | "roll-back";
  verdict: "pass" | "wait" | "unsure" | "fail";
  text: string;
  unit: string;
  points: Point[];
};

export type Point = { at: string; canary: number | null; control: number | null; bound: number | null };

export type LogLine = { index: number; at: string; kind: string; rollout: string | null; text: string };

export type Update =
  { event: "fleet"; data: Fleet } | { event: "rollout"; data: Rollout } | { event: "log"; data: LogLine[] };
