// The types that all views share.

import type { ViewAddress } from './address.js';

/** A source whose part of an answer is lacking. */
export interface Missing {
  source: string;
  reason: string;
}

/** What every answer has, beside its own fields. */
export interface Envelope {
  /** When the oldest part was read, as Unix time in milliseconds. */
  asOf: number;
  missing: Missing[];
  notes: string[];
  /** The pause before the next request, in milliseconds. */
  pollAfter: number;
}

export type Answer<T> = T & Envelope;

/** Something that can be done to a row, or the reason why it can't. */
export interface Action {
  verb: string;
  unavailable?: string | null;
}

/** The answer of `/api/me`. */
export interface Me {
  name: string;
  kind: 'kubeconfig' | 'hosted' | 'dev' | 'gateway';
  /** The gateway whose own page this is. */
  gateway: string | null;
  /** Says that events and counts aren't those of all gateways. */
  scope: string | null;
  cluster: string | null;
  namespaces: string[];
  program: string;
  kubectlPrefix: string;
  /** This and the next two come with `?namespace=`. */
  level?: 'events' | 'payloads' | 'resend' | null;
  gateways?: { name: string; problem: string | null }[];
  /** Why the caller lacks a view, by its name. */
  unavailable?: Record<string, string>;
}

/** What the frame gives to each view. */
export interface ViewProps extends ViewAddress {
  me: Me;
}

/** Red needs a person, amber waits by itself, green is done, blue is chosen, and grey is unknown or of no concern. */
export type Tone = 'red' | 'amber' | 'green' | 'blue' | 'grey';
