// The requests and answers of the routes of the view Events.

import type { Action, Answer } from './frame.js';

export type Outcome = 'sent' | 'waiting' | 'failed' | 'skipped' | 'unknown';

/** Each text is read like the commands' flag of that name. */
export interface EventFilter {
  id?: string;
  ingestor?: string;
  destination?: string;
  type?: string;
  since?: string;
  until?: string;
  where?: string;
  contains?: string;
  outcomes?: string[];
}

export interface DeliveryRow {
  destination: string;
  host: string | null;
  outcome: Outcome;
  state: Outcome | 'cancelled' | 'twin retried';
  /** That of the waiting event or the dead letter. */
  id: string | null;
  reason: string | null;
  cause: string | null;
  lastStatus: number | null;
  attemptCount: number;
  nextAttemptAt: string | null;
  actions: Action[];
}

export interface EventRow<Delivery = DeliveryRow> {
  key: string;
  /** The id that the sender shows. */
  id: string;
  eventId: string;
  recordId: string;
  ingestor: string;
  type: string | null;
  acceptedAt: string;
  gateway: string;
  deliveries: Delivery[];
}

export interface Choices {
  ingestors: string[];
  destinations: string[];
  searchesPayloads: boolean;
}

/** `POST events/search` */
export type EventList = Answer<{
  rows: EventRow[];
  older: string | null;
  /** Set if the search has paused before the page was full. */
  searchedBackTo: string | null;
  actions: Action[];
  choices: Choices;
}>;

export interface Attempt {
  number: number;
  at: string;
  result: string;
  millis: number | null;
  answer: string | null;
  reply: string | null;
  webhookId: string;
  sent: boolean;
  resent: boolean;
  gaveUp: boolean;
}

export interface DeliveryDetails extends DeliveryRow {
  attempts: Attempt[];
  changes: { at: string; action: string; user: string }[];
  teams: { label: string; outcome: Outcome; names: string[] }[];
  result: string | null;
  webhookIds: string[];
  /** Resends to the entries whose `when` is exactly `false`. */
  otherReceivers: (Action & { to: string })[];
}

export interface Payload {
  headers: [string, string][];
  query: string;
  body?: string;
  bodyBase64?: string;
}

export interface Acceptance extends EventRow<DeliveryDetails> {
  heading: string | null;
  requestId: string | null;
  /** True for an entry of a batch. The others have the same `requestId`. */
  isEntry: boolean;
  bytes: number;
  payload: Payload | null;
}

/** `GET events/{id}` */
export type EventDetails = Answer<{
  acceptances: Acceptance[];
  whyNotFound: string | null;
  whyNoPayloads: string | null;
}>;
