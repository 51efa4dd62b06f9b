// The answers of the routes that change events and Destinations, and that try a mapping.

import type { Action, Answer } from './frame.js';

/** The fields of a list's filter. The server reads them. */
export type Filter = object;

export interface Wish {
  namespace: string;
  verb: string;
  filter: Filter;
  /** The Destination that gets the copies of a resend, instead of the filter's. */
  to?: string;
  /** The id by which people know the event, if the change is that of one row. */
  event?: string;
}

export type Planned = Answer<{
  count: number;
  since: string | null;
  until: string | null;
  run: string;
  /** `name` has the service's host. `states` has the number of events in each state. */
  destinations: { name: string; states: Record<string, number> }[];
  consequence: string;
  needsConfirmation: boolean;
}>;

export interface Ended {
  state: 'ended';
  events: number;
  refused: number;
  isComplete: boolean;
  /** A gateway's answer is lost, so more events may have been changed. */
  isUncertain: boolean;
  problem: string | null;
}

export type Run = Answer<
  | { state: 'counting' }
  | { state: 'running'; done: number; count: number }
  | { state: 'refused'; problem: string }
  | Ended
>;

export type Enabled = Answer<{ enabled: boolean }>;

export type Mappings = Answer<{ ingestors: string[] }>;

export interface Case {
  id: string;
  name: string;
  eventType: string;
  before: string | null;
  after: string;
  isLost: boolean;
  isChosen: boolean;
}

export type Tried = Answer<{
  inForce: string;
  mistakes: { line: number | null; message: string }[];
  isInForce: boolean;
  cases: Case[];
  heading: string;
  losesEvents: boolean;
  values: { line: number; text: string; isError: boolean }[];
  observation: string;
  hasObservation: boolean;
  retry: { count: number; filter: Filter; action: Action } | null;
}>;
