// The types that all views share.

import type { Place } from './address.js';
import type { Me } from './me.js';

export type { Me };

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

/** What the frame gives to each view. */
export interface ViewProps extends Place {
  me: Me;
}

/** Red needs a person, amber waits by itself, green is done, blue is chosen, and grey is unknown or of no concern. */
export type Tone = 'red' | 'amber' | 'green' | 'blue' | 'grey';
