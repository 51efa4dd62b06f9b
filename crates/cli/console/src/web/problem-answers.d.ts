// The answers of the routes `problems`, `overview` and `fleet`.

import type { Action, Answer } from './frame.js';

export type ProblemLink =
  | { to: 'fleet' }
  | {
      to:
        'ingestor' | 'destination' | 'lettersOfIngestor' | 'lettersOfDestination' | 'refusals' | 'rule' | 'remediation';
      namespace: string;
      name: string;
    };

export interface Problem {
  level: 'failure' | 'proposal' | 'warning' | 'updating' | 'note';
  title: string;
  reason: string | null;
  message: string;
  expiresAt: string | null;
  link: ProblemLink | null;
}

export type FirstPageAnswer = Answer<{
  /** Why statuses may be out of date. */
  doubt: string | null;
  /** Those that were asked. Null: all. */
  namespaces: string[] | null;
  objects: number;
  problems: Problem[];
}>;

export type State = 'Failing' | 'Missing' | 'Degraded' | 'Unknown' | 'Updating' | 'Ready' | 'Suspended' | 'Disabled';

/** A count is null if no journal has answered. */
export interface Totals {
  basis: 'journals' | 'someJournals' | 'oneGateway' | 'statuses';
  accepted: number | null;
  refused: number | null;
  waiting: number;
  deadLetters: number | null;
  waitingEverywhere: number | null;
}

/** Times are in milliseconds. The charts have no data before `since`. */
export interface Axis {
  start: number;
  step: number;
  length: number;
  since: number;
  late: { journal: string; since: string }[];
  outOfMemory: string[];
}

export interface Series {
  good: number[];
  bad: number[];
}

export interface Target {
  name: string;
  state: State;
  sent: number | null;
  failed: number | null;
  waiting: number;
  deadLetters: number | null;
  remarks: string[];
}

export interface Flow {
  /** Null for the events of deleted Ingestors whose names aren't known. */
  name: string | null;
  state: State;
  url: string | null;
  subscription: string | null;
  keepFor: string | null;
  accepted: number | null;
  refused: number | null;
  targets: Target[];
}

export interface DestinationRow {
  name: string;
  state: State;
  to: string | null;
  isNotified: boolean;
  isInFlow: boolean;
  sent: number;
  remarks: string[];
  subscribers: string[];
  awaySubscribers: { name: string; since: string }[];
  action: Action;
}

export interface RefusedRequests {
  ingestor: string;
  reason: string;
  count: number;
  lastTime: string;
  message: string;
  client: string;
  requestID: string;
}

export interface DroppedRepeats {
  ingestor: string;
  count: number;
  withOtherBody: number;
  lastID: string;
  lastTime: string;
}

export interface Start {
  title: string;
  steps: { title: string; text: string; snippets: string[]; problem: string | null }[];
  hasTraffic: boolean;
}

export type OverviewAnswer = Answer<{
  doubt: string | null;
  problems: Problem[];
  start: Start | null;
  noAccess: string | null;
  totals: Totals;
  charts: { axis: Axis; requests: Series; attempts: Series } | null;
  flows: Flow[];
  destinations: DestinationRow[];
  refusals: RefusedRequests[];
  repeats: DroppedRepeats[];
}>;

export interface GatewayRow {
  name: string;
  state: 'Ready' | 'Answers' | 'NotReady' | 'NoAnswer';
  waiting: number | null;
  deadLetters: number | null;
  copiesTo: string | null;
  remark: string;
}

export interface JournalRow {
  name: string;
  state: 'Served' | 'Adopted' | 'Elsewhere' | 'Restoring' | 'Unserved';
  holder: string;
  epoch: number;
  waiting: number | null;
  problem: string | null;
}

export interface Core {
  name: string;
  state: string;
  zone: string;
  build: string | null;
  leads: boolean;
  buckets: number;
  backlog: number | null;
  owned: number[];
}

export interface Buckets {
  count: number;
  taken: number[];
  takeovers: { at: number; text: string }[];
}

export type FleetAnswer = Answer<{
  leader: { isAlive: boolean | null; text: string };
  problems: Problem[];
  facts: [string, string][];
  gateways: GatewayRow[];
  journals: JournalRow[];
  cores: Core[];
  buckets: Buckets | null;
}>;
