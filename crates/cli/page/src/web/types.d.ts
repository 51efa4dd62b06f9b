// The JSON of the server. tests/page/types.mjs holds these types against real answers. Times are RFC 3339.

export type Level = 'events' | 'payloads' | 'resend';

export interface Context {
  user: string;
  namespaces: string[];
  level: Level;
  /** Takes the place of `level` in the namespaces that it has. */
  levels: Partial<Record<string, Level>>;
  maySuspendIn: string[];
  /** What the page asks for events: gateways, or with a store their journals. */
  gateways: string[];
  /** Those of `gateways` that are stored journals. */
  storedJournals: string[];
  storeProblem: string | null;
  /** Why `zen-fabric ui` has started without gateways. */
  gatewayProblem: string | null;
  /** The flags with which commands reach this cluster. Null: the server has no kubeconfig of the user's. */
  clusterFlags: string[] | null;
  isAdminPort: boolean;
}

// === objects ===

export type HealthState = 'failing' | 'warning' | 'working' | 'disabled';

export interface Health {
  state: HealthState;
  health: string;
  reason: string | null;
  problem: string | null;
}

/** Stands for the fields of a status that the page doesn't read. */
type OtherFields = Record<string, unknown>;

export interface Entry extends OtherFields {
  name: string;
  backlog: number;
  to?: string;
  reason?: string;
  message?: string;
  behindSince?: string;
  breakingEvent?: string;
}

export interface RefusedRequests {
  reason: string;
  count: number;
  lastTime: string;
  message: string;
  client: string;
  requestID: string;
  counted?: { id: string; count: number }[];
}

export interface DroppedRepeats {
  count: number;
  withOtherBody: number;
  lastID: string;
  lastTime: string;
}

export interface IngestorStatus extends OtherFields {
  endpoint?: string;
  lastEventTime?: string;
  destinations?: Entry[];
  unhandledDeadLetters?: number;
  refusedRequests?: RefusedRequests[];
  droppedRepeats?: DroppedRepeats;
}

export interface Ingestor extends Health {
  name: string;
  enabled: boolean;
  status: IngestorStatus;
  keepFor: string | null;
  scheme: string | null;
  hasMapping: boolean;
  hasPlacement: boolean;
  destinations: string[];
}

export interface Destination extends Health {
  name: string;
  enabled: boolean;
  status: OtherFields & { to?: string; subscribers?: string[]; awaySubscribers?: { name: string; since: string }[] };
}

export interface Objects {
  ingestors: Ingestor[];
  destinations: Destination[];
  incomplete: boolean;
}

// === traffic ===

export interface Requests {
  name: string;
  accepted: number[];
  refused: number[];
}

export interface Attempts {
  ingestor: string;
  name: string;
  sent: number[];
  failed: number[];
  waiting: number;
  deadLetters: number;
}

export interface Traffic {
  since: string;
  until: string;
  ingestors: Requests[];
  destinations: Attempts[];
  incomplete: boolean;
}

// === events ===

export type Outcome = 'sent' | 'waiting' | 'failed' | 'skipped' | 'unknown';

export interface Attempt {
  number: number;
  at: string;
  status?: number;
  millis: number;
  answer?: string;
  error?: string;
  webhookId: string;
  resent?: boolean;
  gaveUp?: boolean;
  sent?: boolean;
  reply?: 'passed' | 'missed' | 'withheld';
  fallback?: boolean;
  sharing?: string;
}

export interface Delivery {
  destination: string;
  outcome: Outcome;
  failures: number;
  lastStatus?: number;
  lastResponse?: string;
  attempts?: Attempt[];
  changes?: { at: string; action: string; user: string }[];
  result?: string;
  /** The state of each team of a shared event. */
  subscribers?: Record<string, string>;
}

export interface Payload {
  headers?: [string, string][];
  query?: string;
  body?: string;
  bodyBase64?: string;
}

export interface KeptEvent extends Payload {
  id: string;
  ingestor: string;
  gateway: string;
  eventId: string;
  requestId?: string;
  acceptedAt: string;
  bytes: number;
  type?: string;
  deliveries: Delivery[];
}

export interface Selection {
  ingestor?: string;
  since?: string;
  until?: string;
  where?: string;
  contains?: string;
  outcome?: string;
  ids?: string[];
  type?: string;
  destination?: string;
  anyId?: string[];
}

export interface Progress {
  next: number | null;
  reached: string | null;
  completeSince: string;
  damage: string[];
  failures: number;
  firstFailure: string | null;
  refusedRequests?: string[];
  incomplete?: boolean;
  unsearched?: number;
}

export interface Found {
  events: KeptEvent[];
  progress: Progress;
}

export interface Resent {
  waitsFor: string | null;
  queued: string[];
  unwanted: string[];
  progress: Progress;
}

// === waiting and failed events ===

export interface OpenDelivery extends Delivery {
  id: string;
  webhookId?: string;
  reason?: string;
  message?: string;
  nextAttemptAt?: string;
}

export interface UndeliveredEvent extends KeptEvent {
  deliveries: [OpenDelivery];
}

export interface UndeliveredRequest {
  selection: Selection;
  destination?: string;
  id?: string;
  payloads?: boolean;
}

export interface Undelivered {
  events: UndeliveredEvent[];
  next?: string;
  failures: number;
  searched?: number;
  firstFailure?: string;
}

export interface Retried {
  results: ('done' | 'gone' | 'notSelected' | { refused: string })[];
  warnings: string[];
}

// === dead letters ===

export interface Letter extends Payload {
  id: string;
  ingestor: { uid: string; name?: string };
  destination?: string;
  reason: string;
  message?: string;
  at: string;
  acceptedAt: string;
  eventId: string;
  replayed: boolean;
  bodyBytes: number;
}

export interface Letters {
  items: Letter[];
  next?: string;
}

export interface Replayed {
  record: string;
  eventId: string;
  warning?: string;
}

// === admin ports ===

export type MappingResult = 'works' | 'filtered' | 'drops items' | 'fails';

export interface Tried {
  inForce: string;
  letters: string[];
  isInForce: boolean;
  heading: string;
  losesEvents: boolean;
  observation: string;
  hasObservation: boolean;
  mistakes: { line: number | null; message: string }[];
  values: { line: number; text: string; isError: boolean }[];
  cases: { id: string; event: string; before: MappingResult; after: MappingResult }[];
}

export interface AllObjects {
  objects: (Health & { kind: string; name: string; activity: string })[];
  failures: number;
  warnings: number;
  omissions: string[];
}

export interface Core {
  name: string;
  state: string;
  zone: string;
  leads: boolean;
  owned: number[];
}

export interface StoredJournal {
  name: string;
  holder: string;
  epoch: number;
  format?: number;
  waiting: number;
  state: 'Own' | 'Adopted' | 'Restoring' | 'Elsewhere' | 'Unserved';
  problem?: string;
}

export interface Store {
  available: boolean;
  problem?: string;
  warnings?: string[];
  setAside?: { name: string; bytes: number; reason: string }[];
  external?: { name: string; state: 'Unusable' | 'Live' | 'Empty' | 'Stopped'; waiting: number; problem?: string }[];
  localWaiting: number;
  secondCopies?:
    | { state: 'Made'; peers: { gateway: string; isOnSameNode: boolean; problem?: string }[] }
    | { state: 'NotNeeded' | 'Draining' | 'NoRing' };
  journals: StoredJournal[];
}

export interface Fleet {
  buckets: number;
  cores: Core[];
  taken: number[];
  /** Unix time in milliseconds, and what happened. */
  takeovers: [number, string][];
  store: Store | null;
  /** URL of a store that the gateway runs without, and hasn't seen drained. Empty: it is unknown. */
  leftStore: string | null;
}

// === Observations and remediations ===

export interface Listing {
  state: 'reading' | 'complete' | 'incomplete' | 'forbidden';
  /** Unix time in milliseconds. */
  beganAt: number;
  listed: number;
  remaining: number | null;
  problem: string | null;
}

export interface Listed<Found> {
  listing: Listing;
  found: Found;
}

export type Severity = 'critical' | 'high' | 'medium' | 'low' | 'info';

export type BySeverity = Partial<Record<Severity, number>>;

export interface Facet {
  values: [string, BySeverity][];
  omitted: number;
}

/** What an Observation is about, or what a remediation changes. An absent part is empty. */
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
  /** `details.id`, or else the type. */
  finding: string;
  summary: string;
  at: string | null;
  count: number;
  /** `null`: a plain event. */
  state: string | null;
}

/** One Observation, or all of a finding. */
export interface ObservationLine {
  first: ObservationRow;
  observations: number;
  resources: number;
}

export interface Observations {
  severities: BySeverity;
  sources: Facet;
  namespaces: Facet;
  types: Facet;
  total: number;
  rows: ObservationLine[];
}

export interface OpenObservation {
  row: ObservationRow;
  category: string;
  createdAt: string;
  lifecycle: { id: string; state: string; openedAt: string; endedAt?: string; changedAt?: string; by?: string } | null;
  details: [string, string][];
}

export interface RemediationRow extends Subject {
  name: string;
  phase: string;
  change: string;
  rule: string;
  eventType: string;
  summary: string;
  createdAt: string;
  expiresAt: string | null;
}

export interface Remediations {
  phases: Partial<Record<string, number>>;
  total: number;
  rows: RemediationRow[];
}

export interface FieldChange {
  path: string;
  before?: string;
  after?: string;
}

export interface OpenRemediation {
  row: RemediationRow;
  changes: FieldChange[] | null;
  message: string | null;
  warning: string | null;
  approvedBy: string | null;
  endedAt: string | null;
  canUndo: boolean;
}

export interface Rule extends Health {
  name: string;
  made: number;
  failed: number;
  missed: number;
  /** The message of the reason LimitReached. */
  limit: string | null;
}

export interface Rules {
  total: number;
  rows: Rule[];
}

// === routes ===

/** The answers of the page's own server, by path. */
export interface LocalRoutes {
  '/ui/context': Context;
  '/ui/objects': Objects;
  '/ui/observations': Listed<Observations>;
  '/ui/observation': OpenObservation | null;
  '/ui/remediations': Listed<Remediations>;
  '/ui/remediation': OpenRemediation | null;
  '/ui/rules': Listed<Rules>;
  /** Warnings. */
  '/ui/enabled': string[];
  '/page/try': Tried;
  '/page/objects': AllObjects | null;
  '/page/fleet': Fleet;
}

/** The answers of a gateway, by the last part of the path. */
export interface GatewayRoutes {
  traffic: Traffic;
  search: Found;
  payloads: Found;
  resend: Resent;
  letters: Letters;
  payload: Letter;
  replay: Replayed;
  undelivered: Undelivered;
  retry: Retried;
  cancel: Retried;
}
