// Measures what `split` costs, as ratios within one run, and fails if one misses its goal.
//
//   node batches.mjs ROUNDS PROGRAM
//
// Each round sends the same number of entries in three ways: as single events to an Ingestor without `split`, in
// batches of 1,000, and in one batch. Both Ingestors verify a signature, drop repeats by content, and forward to a
// Destination that signs.

import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

import { medianAndRange } from '../tests/page/rounds.mjs';
import { Shop, hmac, until } from '../tests/page/shop.mjs';

const ROUNDS = Number(process.argv[2]);
const ENTRIES = 10_000;
const SMALL_BATCH = 1_000;
const SECRET = 'a secret of this benchmark';

/** So many senders of single events let the journal share its syncs, as a batch does. */
const CONNECTIONS = 256;

/** Time in which the gateway records its last deliveries, which belongs to their cost. */
const AFTERMATH_MS = 300;

/** The unit of CPU times in /proc. */
const TICK_MS = 10;

const CPU_GOAL = 0.7;
const TIME_GOAL = 12;

/** Returns a new entry of 400 bytes, as SendGrid has them. */
const newEntry = () => ({
  email: `${randomUUID()}@example.com`,
  timestamp: 1_800_000_000,
  'smtp-id': `<${randomUUID()}@mail.example.com>`,
  event: 'delivered',
  category: ['receipts', 'shop'],
  sg_event_id: randomUUID(),
  sg_message_id: `${randomUUID()}.filter0001.16648.5515E0B88.0`,
  response: '250 2.0.0 OK: queued as 4F2B81C0',
});

/**
 * Returns a signed request with new entries, as bytes, so that sending it costs next to nothing.
 * @param {URL} url
 * @param {number} entries
 */
const newRequest = (url, entries) => {
  const body = JSON.stringify(Array.from({ length: entries }, newEntry));
  const head = [
    `POST ${url.pathname} HTTP/1.1`,
    `host: ${url.host}`,
    'content-type: application/json',
    `content-length: ${body.length}`,
    `x-hub-signature-256: sha256=${hmac(SECRET, body)}`,
  ];
  return Buffer.from(`${head.join('\r\n')}\r\n\r\n${body}`);
};

/**
 * Takes requests from the list until it is empty, and sends each when the last one is acknowledged.
 * @param {import('node:net').Socket} socket
 * @param {Buffer[]} requests
 */
const sendAll = (socket, requests) =>
  new Promise((resolve, reject) => {
    const onEnd = () => reject(new Error('the gateway has closed a connection'));
    const onData = (/** @type {Buffer} */ bytes) => {
      const status = /HTTP\/1\.1 (\d+)/.exec(String(bytes))?.[1];
      if (status === '202') sendNext();
      else if (status) reject(new Error(`a request was refused: ${bytes}`));
    };
    const sendNext = () => {
      const request = requests.pop();
      if (request) socket.write(request);
      else resolve(socket.off('data', onData).off('end', onEnd).off('error', reject));
    };
    socket.on('data', onData).on('end', onEnd).on('error', reject);
    sendNext();
  });

/** @param {Shop} shop */
const cpuMs = shop => {
  const stat = readFileSync(`/proc/${shop.processes[0]?.pid}/stat`, 'utf8');
  // Fields 14 and 15 of proc(5). The second field may hold spaces.
  const fields = stat.slice(stat.lastIndexOf(') ') + 2).split(' ');
  return TICK_MS * (Number(fields[11]) + Number(fields[12]));
};

/**
 * Sends requests, and returns the milliseconds until the last response, and until the service has all their entries.
 * @param {Shop} shop
 * @param {import('node:net').Socket[]} sockets
 * @param {Buffer[]} requests
 * @param {number} entries
 */
const deliver = async (shop, sockets, requests, entries) => {
  let [missing, deliveredAt] = [entries, 0];
  shop.answer = () => {
    if (--missing === 0) deliveredAt = performance.now();
    return [204, ''];
  };
  const beganAt = performance.now();
  await Promise.all(sockets.map(socket => sendAll(socket, requests)));
  const answerMs = performance.now() - beganAt;
  await until(`the delivery of ${entries} entries`, async () => deliveredAt);
  return { answerMs, deliveryMs: deliveredAt - beganAt };
};

/**
 * Sends ENTRIES in requests of one size. A batch is sent when the last one is delivered, and the times are those of
 * the average batch.
 * @param {Shop} shop
 * @param {URL} url
 * @param {number} size
 */
const measureTurn = async (shop, url, size) => {
  const requests = Array.from({ length: ENTRIES / size }, () => newRequest(url, size));
  const portions = size === 1 ? [requests] : requests.map(request => [request]);
  const sockets = Array.from({ length: size === 1 ? CONNECTIONS : 1 }, () =>
    connect({ host: url.hostname, port: Number(url.port), noDelay: true }),
  );
  await Promise.all(sockets.map(socket => once(socket, 'connect')));
  shop.received = [];
  const turn = { cpuMicros: 0, answerMs: 0, deliveryMs: 0 };
  const cpuBefore = cpuMs(shop);
  for (const portion of portions) {
    const { answerMs, deliveryMs } = await deliver(shop, sockets, portion, ENTRIES / portions.length);
    turn.answerMs += answerMs / portions.length;
    turn.deliveryMs += deliveryMs / portions.length;
  }
  await sleep(AFTERMATH_MS);
  turn.cpuMicros = (1000 * (cpuMs(shop) - cpuBefore)) / ENTRIES;
  sockets.forEach(socket => socket.destroy());
  const ids = new Set(shop.received.map(request => request.id));
  assert.deepEqual([shop.received.length, ids.size], [ENTRIES, ENTRIES], 'each entry must arrive once');
  return turn;
};

/**
 * @param {Shop} shop
 * @param {string} name
 * @param {object} more Further fields of the webhook
 */
const createEndpoint = async (shop, name, more) => {
  const github = { secretRef: { name: 'benchmark' } };
  const webhook = {
    auth: [{ github }],
    idempotency: { byContent: true },
    maxBodyBytes: 8 << 20,
    rateLimit: { requestsPerSecond: 1_000_000, burst: 1_000_000 },
    ...more,
  };
  await shop.forward(name, [{ name }], { http: { sign: { github } }, webhook, output: { keepFor: undefined } });
  return new URL(await shop.endpoint(name));
};

/**
 * Prints the ratios of the rounds with their goal, and the figures that they are of.
 * @param {string} what
 * @param {number} goal
 * @param {string} unit
 * @param {[number, number][]} pairs
 */
const report = (what, goal, unit, pairs) => {
  const ratios = pairs.map(([figure, base]) => figure / base);
  const isMet = ratios.filter(ratio => ratio <= goal).length > ratios.length / 2;
  const [figures, bases] = [pairs.map(([figure]) => figure), pairs.map(([, base]) => base)];
  console.log(`${what}: ${medianAndRange(ratios, 2)}; the goal of ${goal} is ${isMet ? 'met' : 'NOT MET'}`);
  console.log(`  ${medianAndRange(figures, 0)} ${unit} against ${medianAndRange(bases, 0)} ${unit}`);
  if (!isMet) process.exitCode = 1;
};

/** @param {Shop} shop */
const measure = async shop => {
  await shop.createSecret('benchmark', SECRET);
  const [whole, split] = [await createEndpoint(shop, 'whole', {}), await createEndpoint(shop, 'split', { split: {} })];
  const measureRound = async () => ({
    single: await measureTurn(shop, whole, 1),
    small: await measureTurn(shop, split, SMALL_BATCH),
    large: await measureTurn(shop, split, ENTRIES),
  });
  // The first round opens the connections to the service, and grows the buffers.
  await measureRound();
  const rounds = [];
  while (rounds.length < ROUNDS) rounds.push(await measureRound());

  console.log(`The median and the range of ${ROUNDS} rounds:`);
  report(
    'CPU for an entry of a batch of 1,000, against a single event',
    CPU_GOAL,
    'µs',
    rounds.map(({ small, single }) => [small.cpuMicros, single.cpuMicros]),
  );
  report(
    'time to the response for 10,000 entries, against 1,000',
    TIME_GOAL,
    'ms',
    rounds.map(({ large, small }) => [large.answerMs, small.answerMs]),
  );
  report(
    'time to their last delivery',
    TIME_GOAL,
    'ms',
    rounds.map(({ large, small }) => [large.deliveryMs, small.deliveryMs]),
  );
};

assert.ok(ROUNDS >= 1 && process.argv[3], 'usage: node batches.mjs ROUNDS PROGRAM');
await Shop.run(measure, ['--replicas=1', '--log-filter=warn', '--recent-bytes=0']);
