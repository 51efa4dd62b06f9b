// The view Observations: the findings and alerts of a namespace, with counts that filter them.

import { link, namespace, parameters } from './address.js';
import { button, facts, fill, icon, listHead, make, remark, shape, snippet, styled } from './dom.js';
import { ago, count, fullTime, number, sum } from './format.js';
import {
  ListView,
  clusterCommand,
  describeKind,
  drawEmpty,
  drawListProblem,
  drawPages,
  filterLink,
  filtered,
  objectRow,
  pauseFor,
  twoLines,
} from './listing.js';
import { drawText } from './payload.js';
import { ask } from './server.js';

/** @import { BySeverity, Facet, Listed, ObservationLine, Observations, OpenObservation, Severity } from './types.js' */

/** @type {Severity[]} */
const SEVERITIES = ['critical', 'high', 'medium', 'low', 'info'];

/** The label of each filter, by its parameter. */
const FILTERS = {
  severity: 'Severity',
  source: 'Source',
  resourceNamespace: 'Namespace',
  eventType: 'Type',
  finding: 'Finding',
  text: 'Text',
};

/**
 * The evidence behind each state.
 * @type {Record<string, string | undefined>}
 */
const EVIDENCE = {
  Fixed: 'a report has examined the same thing, and lacks this finding',
  Gone: 'its workload or container has vanished',
  Accepted: 'a filter drops it',
  Replaced: 'another Observation stands for it',
  Unreported: 'nothing reports it any more, which proves no fix',
  Resolved: 'the sender says that it has ended',
  Decided: 'it was approved or denied',
  Withdrawn: 'its cause has ended',
  Expired: 'nobody has decided in time',
};

const view = new ListView('observations', 'Observation');

/** @param {Severity} severity */
const drawSeverity = severity => styled('span', `severity ${severity}`, severity);

/** @param {BySeverity} counts */
const totalOf = counts => sum(Object.values(counts));

/**
 * Draws a bar with a part for each severity.
 * @param {BySeverity} counts
 * @param {number} largest The count that fills the whole width
 */
const drawBar = (counts, largest) => {
  const widths = SEVERITIES.map(severity => counts[severity] ?? 0);
  const parts = SEVERITIES.map((severity, index) =>
    shape('rect', { class: severity, x: sum(widths.slice(0, index)), width: widths[index], height: 1 }),
  );
  const label = SEVERITIES.filter(it => counts[it]).map(it => `${counts[it]} ${it}`);
  const attributes = { viewBox: `0 0 ${largest} 1`, preserveAspectRatio: 'none', 'aria-hidden': 'true' };
  return shape('svg', attributes, shape('title', {}, label.join(', ')), ...parts);
};

/**
 * @param {keyof typeof FILTERS} name
 * @param {Facet} facet
 */
const drawFacet = (name, { values, omitted }) => {
  const largest = Math.max(...values.map(([, counts]) => totalOf(counts)));
  const links = values.map(([value, counts]) =>
    filterLink(
      name,
      value,
      styled('span', 'cut', value),
      drawBar(counts, largest),
      styled('span', 'number', number(totalOf(counts))),
    ),
  );
  return make(
    'div',
    { class: 'facet', role: 'group', 'aria-label': FILTERS[name] },
    make('h2', {}, count(values.length + omitted, FILTERS[name].toLowerCase())),
    make('div', {}, ...links, omitted > 0 && remark(`The search finds the other ${number(omitted)}.`)),
  );
};

/** @param {Observations} found */
const drawCounts = ({ severities, sources, namespaces, types }) => {
  const tiles = SEVERITIES.map(severity => {
    const value = severities[severity] ?? 0;
    return filterLink('severity', severity, drawSeverity(severity), styled('b', value ? '' : 'soft', number(value)));
  });
  const facets = [
    drawFacet('source', sources),
    drawFacet('resourceNamespace', namespaces),
    drawFacet('eventType', types),
  ];
  return styled('div', 'card', styled('div', 'severities', ...tiles), styled('div', 'facets', ...facets));
};

/**
 * @param {string} name A parameter
 * @param {string} absent The label of its absence
 * @param {Record<string, string>} labels The label of each value
 */
const drawSwitch = (name, absent, labels) => {
  const choice = (/** @type {string} */ label, /** @type {string | undefined} */ value) => {
    const element = button('', () => location.assign(filtered({ [name]: value })), label);
    element.ariaPressed = String(parameters()[name] === value);
    return element;
  };
  const others = Object.entries(labels).map(([value, label]) => choice(label, value));
  return styled('div', 'switch', choice(absent, undefined), ...others);
};

const drawChosen = () =>
  Object.entries(FILTERS).map(([name, label]) => {
    const value = parameters()[name];
    const text = styled('span', 'cut', styled('span', 'unseen', 'Remove the filter '), `${label}: ${value}`);
    return value && filterLink(name, value, text, icon('close'));
  });

/** @param {ObservationLine} line */
const drawLine = ({ first, observations, resources }) => {
  const { name, severity, summary, finding, source, at } = first;
  const isGroup = observations > 1;
  const state = first.state !== 'Open' && first.state?.toLowerCase();
  const notes = isGroup ? [] : [first.count > 1 && count(first.count, 'event'), state];
  const [title, subtitle] = parameters().grouped || !summary ? [finding, summary] : [summary, finding];
  const cells = [
    drawSeverity(severity),
    twoLines(title, [source, subtitle, ...notes].filter(Boolean).join(' · ')),
    twoLines(
      resources > 1 ? count(resources, 'resource') : first.resource,
      isGroup ? count(observations, 'Observation') : describeKind(first),
    ),
    make('time', { class: 'soft', title: at && `${fullTime(at)} UTC` }, at && ago(at)),
  ];
  if (!isGroup) return objectRow(name, ...cells);
  return make('a', { class: 'line finding', href: filtered({ finding, grouped: undefined }) }, ...cells);
};

/** @param {Listed<Observations>} answer */
const drawList = ({ listing, found }) => {
  if (!found.total) {
    const advice = remark(
      'An Ingestor with a mapping creates them. This prints one for Falco, and likewise for trivy or kyverno:',
    );
    return drawEmpty(listing, 'Observations', advice, snippet('zen-fabric init falco'));
  }
  const head = listHead(['Severity', 'Finding', 'Resource', 'Detected'], 'finding');
  return styled(
    'div',
    'card',
    head,
    ...found.rows.map(drawLine),
    drawPages(found, parameters().grouped ? 'finding' : 'Observation'),
  );
};

/** @param {OpenObservation} observation */
const drawOpen = ({ row, category, createdAt, lifecycle, details }) => {
  const about = facts([
    ['Severity', drawSeverity(row.severity)],
    ['Resource', [row.resource, describeKind(row)].filter(Boolean).join(', ')],
    ['Source', row.source],
    ['Type', `${row.eventType} (${category})`],
    ['State', row.state && [row.state, EVIDENCE[row.state]].filter(Boolean).join(': ')],
    ['Opened', lifecycle && `${fullTime(lifecycle.openedAt)} UTC`],
    ['Ended', lifecycle?.endedAt && `${fullTime(lifecycle.endedAt)} UTC`],
    ['Ended by', lifecycle?.by],
    ['Events', row.count > 1 && number(row.count)],
    ['Detected', row.at && `${fullTime(row.at)} UTC`],
    ['Stored', `${fullTime(createdAt)} UTC`],
  ]);
  const everywhere = { class: 'button small', href: link('observations', { finding: row.finding }) };
  // The samples for scanners repeat the summary as a title or a message, and the head may have only its beginning.
  const summary = new Map(details).get('summary');
  const distinct = details.filter(([name, text]) => name === 'summary' || text !== summary);
  const further = distinct.filter(([, text]) => text && text !== row.summary);
  const fields = facts(further.map(([name, text]) => [name, drawText(text, parameters().text)]));
  return [
    view.drawHead(
      row.finding,
      make('p', {}, row.summary),
      about,
      make('a', everywhere, 'Show this finding everywhere'),
    ),
    further.length > 0 && styled('section', 'form', make('h3', {}, 'Details'), fields),
    make('section', {}, clusterCommand(['kubectl', '-n', namespace(), 'get', 'observation', row.name, '-o', 'yaml'])),
  ];
};

/** @type {import('./page.js').Show} */
export const showObservations = async visit => {
  const query = view.begin(visit);
  view.fill('switches', null, () => [
    drawSwitch('states', 'Not ended', { open: 'Open', all: 'All' }),
    drawSwitch('grouped', 'Each', { true: 'By finding' }),
    drawSwitch('newestFirst', 'Most severe', { true: 'Newest' }),
  ]);
  view.fill('chosen', null, drawChosen);
  const [answer] = await Promise.all([
    ask('/ui/observations', { query }),
    view.showOpen(query => ask('/ui/observation', { query }), drawOpen, visit.isCurrent),
  ]);
  if (!visit.isCurrent()) return 0;
  const { listing, found } = answer;
  const data = [found, listing.state, listing.listed, listing.problem];
  view.showProgress(listing);
  // The counts have no ages, and a needless drawing would scroll them back.
  fill(view.part('counts'), [data, filtered({})], () => [
    drawListProblem(listing, 'Observations'),
    listing.listed > 0 && drawCounts(found),
  ]);
  view.fill('list', data, () => [drawList(answer)]);
  return pauseFor(listing);
};
