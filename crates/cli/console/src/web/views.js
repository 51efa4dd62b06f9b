// The views, in the order of the navigation. A view's `name` is the one that address.js gives to its paths.

import { Events } from './events.js';
import { FirstPage } from './first-page.js';
import { Fleet } from './fleet.js';
import { Mapping } from './mapping.js';
import { Observations } from './observations.js';
import { Overview } from './overview.js';
import { Remediations } from './remediations.js';

/**
 * @typedef {object} ViewEntry
 * @property {string} name
 * @property {string} title
 * @property {string} icon
 * @property {boolean} [isGlobal] It belongs to no namespace.
 * @property {import('./vendor/preact.js').ComponentType<import('./frame.js').ViewProps>} component
 */

/** @type {ViewEntry[]} */
export const VIEWS = [
  { name: 'problems', title: 'Problems', icon: 'inbox', isGlobal: true, component: FirstPage },
  { name: 'fleet', title: 'Fleet', icon: 'fleet', isGlobal: true, component: Fleet },
  { name: 'overview', title: 'Overview', icon: 'chart', component: Overview },
  { name: 'events', title: 'Events', icon: 'list', component: Events },
  { name: 'observations', title: 'Observations', icon: 'eye', component: Observations },
  { name: 'remediations', title: 'Remediations', icon: 'shield', component: Remediations },
  { name: 'mapping', title: 'Mapping', icon: 'code', component: Mapping },
];
