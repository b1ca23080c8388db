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
  cloned?: string;
};

export type State =
  | "planned"
  | "waiting-for-window"
  | "running"
  | "soaking"
  | "activating"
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
  dark: number;
  targets: number;
  fixed: number;
  gone: number;
  retired: boolean;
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
  class: "local" | "wire" | "replicated";
  warnings: string[];
  on_rollback: string[];
  groups: Group[];
  activation: Activation | null;
};

export type Group = {
  name: string;
  quorum: "majority" | "bft";
  power: number;
  tolerated: number;
  away: number;
  patched: number;
  members: { name: string; power: number; leads: boolean; away: string | null }[];
  bands: { from: number; meaning: string }[];
};

export type Activation = {
  activation: { feature: string; version: number; unit: "height" | "term" | "time"; threshold: number };
  at: number | null;
  progress: "arming" | "committed" | "calling-off" | "called-off" | "active" | null;
  position: number | null;
  armed_percent: number | null;
};

export type Stage = {
  scope: string;
  soak: number;
  needs_approval: boolean;
  dark: boolean;
  promoted_by: string | null;
};

export type Member = {
  name: string;
  stage: number | null;
  desired: "on" | "dark" | "off" | "removed";
  observed: "on" | "dark" | "off" | "removed" | "partial" | null;
  unavailable: boolean;
  skipped: boolean;
  fixed: boolean;
  gone: boolean;
  exposed: boolean;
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

export type Vulnerability = {
  id: string;
  title: string;
  bundles: string[];
  rollouts: string[];
  exposed: number;
  unknown: number;
  patched: number;
  fixed: number;
  processes: Process[];
};

export type Process = { node: string; since: string | null; why: string | null };

export type LogLine = { index: number; at: string; kind: string; rollout: string | null; text: string };

export type Update =
  | { event: "fleet"; data: Fleet }
  | { event: "rollout"; data: Rollout }
  | { event: "exposure"; data: { vulnerabilities: Vulnerability[] } }
  | { event: "log"; data: LogLine[] };
