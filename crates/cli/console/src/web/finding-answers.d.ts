// The answers of the routes for Observations, remediations and rules.

import type { Answer } from './frame.js';

export type Severity = 'critical' | 'high' | 'medium' | 'low' | 'info';
export type BySeverity = Partial<Record<Severity, number>>;

export interface Listing {
  state: 'reading' | 'complete' | 'stale' | 'incomplete';
  listed: number;
  remaining: number | null;
}

export interface Page<Row> {
  rows: Row[];
  skipped: number;
  total: number;
  /** Cursors. That of the first page is empty. */
  newer: string | null;
  older: string | null;
}

export type Listed<Found> = Answer<{ listing: Listing; found: Found; lacksIngestors?: boolean }>;

/** What an Observation is about, or a remediation changes. */
export interface Subject {
  kind: string;
  resourceNamespace: string;
  resource: string;
}

export interface ObservationRow extends Subject {
  name: string;
  severity: Severity;
  source: string;
  eventType: string;
  finding: string;
  summary: string;
  place: string;
  /** Empty for a plain event. */
  state: string;
  hasEnded: boolean;
  detectedAt: string | null;
  lastSeen: string | null;
  count: number;
}

export interface ObservationLine {
  first: ObservationRow;
  observations: number;
  ended: number;
  resources: number;
}

export interface Facet {
  values: [string, BySeverity][];
  omitted: number;
}

export interface FoundObservations {
  severities: BySeverity;
  sources: Facet;
  namespaces: Facet;
  types: Facet;
  /** How many pass every filter but that of the state. */
  inOtherStates: number;
  /** How many are open findings whose source shows no fixes. */
  withoutFixes: number;
  page: Page<ObservationLine>;
}

export type ObservationList = Listed<FoundObservations>;

export type OpenObservation = Answer<{
  row: ObservationRow;
  category: string;
  createdAt: string;
  lifecycle: { id: string; state: string; openedAt: string; endedAt?: string; changedAt?: string; by?: string } | null;
  evidence: string | null;
  /** The remediation that it announces. */
  remediation: string | null;
  details: [string, string][];
}>;

export interface RemediationRow extends Subject {
  name: string;
  phase: string;
  change: string;
  rule: string;
  cause: string;
  obstacle: string;
  createdAt: string | null;
  expiresAt: string | null;
}

export type RemediationList = Listed<{ phases: Record<string, number | undefined>; page: Page<RemediationRow> }>;

export interface FieldChange {
  path: string;
  before?: string;
  after?: string;
}

export type Decision = 'Approve' | 'Deny' | 'Undo';

/** All that `zen-fabric approve` prints before it asks. */
export interface Plan {
  headline: string;
  changes: FieldChange[];
  hiddenPatch: { introduction: string; json: string } | null;
  rule: string | null;
  cause: string | null;
  note: string | null;
  warnings: string[];
}

export interface Offer {
  decision: Decision;
  unavailable: string | null;
  plan: Plan | null;
  command: string | null;
}

export type OpenRemediation = Answer<{
  row: RemediationRow;
  status: string;
  /** The YAML of a missing permission. */
  grant: string | null;
  changes: FieldChange[];
  warning: string | null;
  irreversible: string | null;
  causeFilter: Record<string, string> | null;
  approvedBy: string | null;
  endedAt: string | null;
  /** A decision on which no core has acted yet. */
  pending: { decision: Decision; by: string; plan: string } | null;
  /** What a decision sends back. */
  seen: { uid: string; digest: string; pending: number | null };
  offers: Offer[];
}>;

export type Decided = Answer<{ outcome: { result: 'done' | 'notDone' | 'continues'; text: string } }>;

export interface Rule {
  name: string;
  state: 'failing' | 'atLimit' | 'warning' | 'pending' | 'ready' | 'disabled';
  problem: string | null;
  made: number;
  failed: number;
  missed: number;
  /** Null if the rule has no `debounce`, and has superseded nothing. */
  superseded: number | null;
  waitingCount: number;
  /** The first few of the waiting Observations. */
  waiting: { observation: string; supersedes: number; waitsFor: string | null }[];
}

export type RuleList = Listed<{ page: Page<Rule> }>;
