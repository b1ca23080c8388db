// Generated from the OpenAPI document by tests/api/dashboard.rs.

export type Action = "tell" | "hold" | "roll-back";

export type Activation = {
  decided_by?: Decider;
  feature: string;
  group: string;
  threshold: number;
  unit: Unit;
  version: number;
  wait: number;
};

export type ActivationView = {
  activation: Activation;
  armed_percent?: number | null;
  at?: number | null;
  position?: number | null;
  progress?: Progress | null;
};

export type AdvisorySource = {
  count: number;
  ecosystem: string;
  fetched: string;
  newest?: string | null;
};

export type Approvals = {
  missing: Array<string>;
  present: Array<string>;
};

export type BandView = {
  from: number;
  meaning: string;
};

export type Basis = "derived" | "assumed" | "answered";

export type Class = "local" | "wire" | "replicated";

export type Counts = {
  exposed: number;
  fixed: number;
  patched: number;
  unknown: number;
};

export type Decider = "group" | "server";

export type Desired = "on" | "dark" | "off" | "removed";

export type ExposureView = {
  scan?: ScanSummary | null;
  unchecked?: Array<string> | null;
  vulnerabilities: Array<VulnerabilityView>;
  warnings?: Array<string>;
  workloads?: Record<string, OpenCounts>;
};

export type FleetView = {
  leader: string;
  nodes: Array<NodeView>;
  pools?: Array<PoolView>;
  position: Position;
  proposals?: Array<ProposalSummary>;
  rollouts: Array<RolloutSummary>;
  sources?: Array<Sources>;
};

export type GateVerdict = "pass" | "wait" | "unsure" | "fail";

export type GateView = {
  action: Action;
  name: string;
  points: Array<Point>;
  text: string;
  unit: string;
  verdict: GateVerdict;
};

export type GroupView = {
  away: number;
  bands: Array<BandView>;
  members: Array<VoterView>;
  name: string;
  patched: number;
  power: number;
  quorum: Quorum;
  timeout_ms?: number | null;
  tolerated: number;
};

export type Identity = {
  may: Array<string>;
  name: string;
  roles: Array<string>;
};

export type LogLine = {
  at: string;
  index: number;
  kind: string;
  rollout?: string | null;
  text: string;
};

export type MemberView = {
  desired: Desired;
  drained: boolean;
  exposed?: boolean;
  fixed?: boolean;
  gone?: boolean;
  name: string;
  observed?: Observed | null;
  problem?: string | null;
  skipped: boolean;
  stage?: number | null;
  unavailable: boolean;
};

export type MemoryAudit = {
  drift?: Array<string>;
  id?: string;
  processes?: number;
  unchecked?: Array<string>;
};

export type Method = "live" | "update" | "migration" | "update-at-point";

export type Node = {
  groups?: Array<string>;
  labels?: Record<string, string>;
  name: string;
  region?: string;
};

export type NodeState = "invited" | "online" | "silent" | "revoked" | "retired";

export type NodeView = Node & {
  audit?: MemoryAudit | null;
  carries_pods?: boolean;
  cloned?: string | null;
  machine?: string | null;
  member_of?: Array<string>;
  patches: Array<string>;
  place?: Place | null;
  state: NodeState;
  version?: string | null;
  workload?: string | null;
};

export type Observed = "on" | "dark" | "off" | "removed" | "partial";

export type OpenCounts = {
  exposed: number;
  unknown: number;
};

export type PatchEvidence = "not-protected" | "applied" | "tested" | "verified";

export type Place = {
  host?: string;
  image?: string;
  pod?: string;
};

export type Point = {
  at: string;
  bound?: number | null;
  canary?: number | null;
  control?: number | null;
};

export type PoolView = Node & {
  expires: string;
  left: number;
};

export type Position = {
  seal?: Array<number> | null;
  size: number;
  term: Term;
};

export type ProcessView = {
  build?: string | null;
  count: number;
  evidence?: PatchEvidence | null;
  name?: string | null;
  node: string;
  pids: Array<number>;
  since?: string | null;
  state: Protection;
  why?: string | null;
};

export type Progress = "arming" | "committed" | "decided" | "calling-off" | "called-off" | "active";

export type Proposal = {
  absent?: Array<string>;
  builds: Array<string>;
  closed?: Array<string>;
  follows?: Array<string> | null;
  is_answered?: boolean;
  name: string;
  progress: Readiness;
  skipped?: Record<string, Array<number>>;
  subject: string;
  title: string;
  vulnerabilities: Array<string>;
};

export type ProposalSummary = {
  at: string;
  by: string;
  is_open: boolean;
  proposal: Proposal;
};

export type Protection = "exposed" | "unknown" | "patched" | "fixed";

export type Quorum = "majority" | "bft";

export type Readiness = "building" | {
  ready: string;
} | {
  failed: string;
} | "not-needed";

export type ReviewPage = {
  diff: string;
  sections: Array<ReviewSection>;
  title: string;
};

export type ReviewRow = {
  basis: Basis;
  text: string;
};

export type ReviewSection = {
  rows: Array<ReviewRow>;
  title: string;
};

export type RolloutState = "planned" | "waiting-for-window" | "running" | "soaking" | "activating" | "paused" | "blocked" | "rolling-back" | "rolled-back" | "completed" | "aborted";

export type RolloutSummary = {
  created: string;
  dark?: number;
  fixed?: number;
  gone?: number;
  method?: Method;
  name: string;
  patched: number;
  retired?: boolean;
  stage: number;
  state: RolloutState;
  targets: number;
  title: string;
};

export type RolloutView = RolloutSummary & {
  activation?: ActivationView | null;
  alarms: Array<string>;
  approvals: Approvals;
  blockers: Array<string>;
  bundle: string;
  class?: Class;
  gates: Array<GateView>;
  groups?: Array<GroupView>;
  nodes: Array<MemberView>;
  on_rollback?: Array<string>;
  plan: string;
  soak_left?: number | null;
  stages: Array<StageView>;
  warnings?: Array<string>;
  watch_left?: number | null;
};

export type ScanSummary = {
  accepted: Array<string>;
  at: string;
  deferred: number;
  sources: Array<AdvisorySource>;
};

export type SignalKind = "unknown" | "gauge" | "counts" | {
  histogram: Array<number>;
};

export type Sources = {
  consensus?: Record<string, boolean>;
  groups: Array<string>;
  is_complete: boolean;
  nodes: Array<string>;
  signals: Record<string, SignalKind>;
};

export type StageView = {
  dark?: boolean;
  needs_approval: boolean;
  promoted_by?: string | null;
  scope: string;
  soak: number;
};

export type Term = {
  epoch: number;
  timeline: number;
};

export type Unit = "height" | "term" | "time";

export type VoterView = {
  away?: string | null;
  leads: boolean;
  name: string;
  power: number;
};

export type VulnerabilityView = Counts & {
  accepted?: Record<string, number>;
  aliases?: Array<string>;
  bundles: Array<string>;
  evidence?: Record<string, number>;
  id: string;
  next?: Array<string>;
  not_affected?: Record<string, number>;
  not_loaded?: number | null;
  processes: Array<ProcessView>;
  protected_images?: Array<string>;
  rollouts: Array<string>;
  severity?: string;
  title: string;
  unconfirmed?: number | null;
  unknown_state?: number | null;
};
