// Slack's requests reach a Bolt app directly, and through the objects that `zen-fabric init` writes. MODULES is the
// folder with the packages of tools/bolt.
//
//   node bolt.mjs MODULES PROGRAM

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { join } from 'node:path';

import { Shop, hmac, until } from './shop.mjs';

/** @typedef {{ ack: (answer: object) => Promise<void>, payload: Record<string, string> }} Interaction */

const [modules, program] = process.argv.slice(2);
const load = createRequire(join(modules, 'here.js'));
const { App } = load('@slack/bolt');
const { parseAllDocuments } = load('yaml');

const SECRET = 'signing-secret-of-this-test';

/** Number of times that the listener of `/throw` has done its work. */
let runs = 0;

/** @param {object} fields */
const interaction = fields => ({ payload: JSON.stringify({ team: { id: 'T1' }, user: { id: 'U1' }, ...fields }) });

/** @type {{ sender: string, form: Record<string, string>, expected: RegExp }[]} */
const REQUESTS = [
  {
    sender: 'slack-commands',
    form: { command: '/deploy', text: 'café & shop', team_id: 'T1', user_id: 'U1', channel_id: 'C1', trigger_id: '1' },
    expected: /Deploying café & shop/,
  },
  {
    sender: 'slack-interactions',
    form: interaction({ type: 'view_submission', trigger_id: '2', view: { callback_id: 'release', id: 'V1' } }),
    expected: /"errors".*V1 needs a version/,
  },
  {
    sender: 'slack-interactions',
    form: interaction({ type: 'block_suggestion', action_id: 'service', value: 'bill' }),
    expected: /"options".*billing/,
  },
];

/** @param {Shop} shop Its service stands in for Slack's API. */
const createApp = shop => {
  const app = new App({
    signingSecret: SECRET,
    // With `token`, Bolt would ask Slack's API whose it is.
    authorize: async () => ({ botToken: 'none', botId: 'B1', botUserId: 'U0' }),
    clientOptions: { slackApiUrl: `http://${shop.host}/` },
  });
  app.command('/deploy', (/** @type {Interaction} */ { ack, payload }) => ack({ text: `Deploying ${payload.text}` }));
  app.command('/throw', async () => {
    runs += 1;
    throw new Error('after its work');
  });
  app.view('release', (/** @type {Interaction} */ { ack, payload }) =>
    ack({ response_action: 'errors', errors: { version: `${payload.id} needs a version` } }),
  );
  app.options('service', (/** @type {Interaction} */ { ack, payload }) =>
    ack({ options: [{ text: { type: 'plain_text', text: `${payload.value}ing` }, value: '1' }] }),
  );
  return app;
};

/**
 * @param {Shop} shop
 * @param {string} sender
 * @param {string} url
 */
const applyRecipe = async (shop, sender, url) => {
  const manifest = execFileSync(program, ['init', '--sender', sender, '--to', url], { encoding: 'utf8' });
  const [ingestor, destination] = [...parseAllDocuments(manifest)].map(document => document.toJS().spec);
  // A busy machine may take longer than Slack would wait.
  ingestor.source.webhook.response.timeout = '10s';
  await shop.createSecret(`${sender}-webhook`, SECRET);
  await shop.create('Destination', sender, destination);
  await shop.create('Ingestor', sender, ingestor);
};

/**
 * Sends a form as Slack does.
 * @param {string} url
 * @param {Record<string, string>} form
 */
const send = async (url, form, secret = SECRET) => {
  const [body, time] = [new URLSearchParams(form), String(Math.floor(Date.now() / 1000))];
  const headers = {
    'content-type': 'application/x-www-form-urlencoded',
    'x-slack-request-timestamp': time,
    'x-slack-signature': `v0=${hmac(secret, `v0:${time}:${body}`)}`,
  };
  const answer = await fetch(url, { method: 'POST', headers, body });
  return { status: answer.status, type: answer.headers.get('content-type'), body: await answer.text() };
};

await Shop.run(async shop => {
  const app = createApp(shop);
  const server = await app.start({ host: '127.0.0.1', port: 0 });
  try {
    const url = `http://127.0.0.1:${server.address().port}/slack/events`;
    for (const sender of new Set(REQUESTS.map(request => request.sender))) await applyRecipe(shop, sender, url);
    for (const { sender, form, expected } of REQUESTS) {
      const endpoint = await shop.endpoint(sender);
      const refuses = async (/** @type {string} */ at) => (await send(at, form, 'another secret')).status === 401;
      assert.ok(await refuses(url), 'the app verifies signatures');
      await until(`the key of ${sender}`, () => refuses(endpoint));
      const direct = await send(url, form);
      assert.match(direct.body, expected);
      assert.deepEqual(await send(endpoint, form), direct);
    }
    const commands = await shop.endpoint('slack-commands');
    const sslCheck = await fetch(commands, {
      method: 'POST',
      body: new URLSearchParams({ ssl_check: '1', token: 'a' }),
    });
    assert.equal(sslCheck.status, 200);
    assert.equal((await send(commands, { ...REQUESTS[0].form, command: '/throw' })).status, 503);
    assert.match(await shop.command('get', 'events', '--failed'), /\/throw .*failed \(ReceiverFailed\)/);
    assert.equal(runs, 1);
    await shop.command('retry', '--type=/throw', '--yes');
    await until('the retry of the dead letter', async () => runs === 2);
    assert.deepEqual(shop.received, [], 'calls of Slack’s API');
  } finally {
    server.close().closeAllConnections();
  }
});
