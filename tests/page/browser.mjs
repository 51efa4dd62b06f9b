// Drives the page in a browser, against a `dev` process of its own on loopback.
//
//   node browser.mjs MODULES PROGRAM [PICTURE]
//
// MODULES is the folder with playwright-core and axe-core, PROGRAM the zen-fabric binary. With PICTURE it writes the
// README's picture instead of testing. Ends with 0 when everything is right.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createHmac, randomUUID } from 'node:crypto';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { request } from 'node:https';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const [modules = '', program = '', picture] = process.argv.slice(2);
const require = createRequire(join(modules, 'here.js'));
/** @type {typeof import('playwright-core')} */
const { chromium } = require('playwright-core');
const axe = await readFile(require.resolve('axe-core/axe.min.js'), 'utf8');

/** What a hostile sender writes: markup, a direction override, a line that looks like another one. */
const HOSTILE = '<img src=x onerror=alert(1)>\u202Egpj.exe';

const data = await mkdtemp(join(tmpdir(), 'zen-page-'));
const ready = join(data, 'ready.json');
const ports = ['gateway', 'admin', 'api'].flatMap(name => [`--${name}-port`, '0']);
const dev = spawn(program, ['dev', '--data-dir', data, '--ready-file', ready, ...ports], { stdio: ['ignore', 'pipe', 'inherit'] });
let printed = '';
dev.stdout.on('data', text => { printed += text; });

/** Waits until `check` gives something, for at most a minute. @template T @param {string} what @param {() => Promise<T>} check */
const until = async (what, check) => {
  for (let tries = 0; tries < 600; tries += 1) {
    const found = await check().catch(() => null);
    if (found) return found;
    await sleep(100);
  }
  throw new Error(`${what} didn't come within a minute`);
};

/** Sends an event as GitHub does. @param {string} url @param {string} secret @param {object} payload */
const send = async (url, secret, payload) => {
  const body = JSON.stringify(payload);
  const signature = `sha256=${createHmac('sha256', secret).update(body).digest('hex')}`;
  const headers = { 'content-type': 'application/json', 'x-github-event': 'push', 'x-github-delivery': randomUUID(), 'x-hub-signature-256': signature };
  return (await fetch(url, { method: 'POST', headers, body })).status;
};

/** Sends a request to the Kubernetes API of `dev`. @param {string} method @param {string} path @param {object} body */
const kube = async (method, path, body) => {
  const config = await readFile(join(data, 'kubeconfig'), 'utf8');
  const [server, token, ca = ''] = ['server', 'token', 'certificate-authority-data'].map(key => new RegExp(`${key}"?: "?([^\\s",]+)`).exec(config)?.[1]);
  const headers = { authorization: `Bearer ${token}`, 'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json' };
  const url = `${server}/apis/zen.watcher.io/v1/namespaces/demo/${path}`;
  const status = await new Promise((answered, fail) => {
    request(url, { method, headers, ca: Buffer.from(ca, 'base64') }, answer => answered(answer.resume().statusCode)).on('error', fail).end(JSON.stringify(body));
  });
  assert.ok(status < 300, `${method} ${path}: ${status}`);
};

/** The header `zen-resend` of each request that the service has got. @type {unknown[]} */
const received = [];
const service = createServer((incoming, answer) => {
  received.push(incoming.headers['zen-resend']);
  incoming.resume().on('end', () => answer.end());
});
await new Promise(listening => service.listen(0, '127.0.0.1', () => listening(null)));

/** Keeps a history of the sample's events, finds one there, and sends it again.
 * @param {import('playwright-core').Page} page @param {(name: string) => Promise<number>} sendPush */
const useHistory = async (page, sendPush) => {
  await page.getByRole('link', { name: 'History', exact: true }).click();
  await page.getByText('No Ingestor keeps a history.').waitFor();
  const { port } = /** @type {import('node:net').AddressInfo} */ (service.address());
  await kube('POST', 'destinations', { apiVersion: 'zen.watcher.io/v1', kind: 'Destination', metadata: { name: 'billing' }, spec: { http: { url: `http://127.0.0.1:${port}/` } } });
  await kube('PATCH', 'ingestors/github', { spec: { source: { webhook: { maxBodyBytes: 1 << 20 } }, output: { keepFor: '1h', destinations: [{ name: 'billing' }] } } });
  await until('a forwarded event', async () => (await sendPush('octo/first'), received.length));
  await sendPush('octo/kept');
  await page.getByRole('textbox', { name: 'Where, in CEL' }).fill("body.repository.full_name == 'octo/kept'");
  await page.getByRole('button', { name: 'Search' }).click();
  await page.getByRole('heading', { name: '1 event.' }).waitFor();
  await page.getByText(/--where='body.repository.full_name == '\\''octo.kept'\\'{3} /).waitFor();
  await page.locator('#kept-rows .row').click();
  const event = page.locator('#kept-one');
  await event.getByRole('button', { name: 'Send again to billing' }).click();
  const run = /Queued as run (\w+)/.exec(await event.getByText('Queued as run').innerText())?.[1];
  await until('the event again', async () => received.includes(run));
  assert.equal(received.filter(Boolean).length, 1);
  assert.ok((await event.getByRole('region', { name: 'Payload' }).textContent())?.includes('<img src=x onerror=alert(1)>\\u202egpj.exe'));
  await isAccessible(page, 'history');

  await page.getByRole('link', { name: 'Try a mapping on these events' }).click();
  await page.getByRole('button', { name: 'Back to the mapping in force' }).click();
  await page.getByText('This mapping processes the event.').waitFor();
  await page.locator('#result').getByText('octo/kept').waitFor();

  await page.getByRole('link', { name: 'Objects' }).click();
  await page.locator('#objects li', { hasText: 'Destination demo/billing' }).getByText('Works').waitFor();
  await isAccessible(page, 'objects');
};

/** Fails where axe finds a fault or something is wider than the page. @param {import('playwright-core').Page} page @param {string} where */
const isAccessible = async (page, where) => {
  // The policy of the page forbids scripts in elements; the protocol of the browser may run them.
  await page.evaluate(axe);
  const found = await page.evaluate(() => /** @type {any} */ (window).axe.run());
  assert.deepEqual(found.violations.map((/** @type {any} */ v) => `${v.id}: ${v.nodes.map((/** @type {any} */ n) => n.target).join(', ')}`), [], where);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth > innerWidth), false, `${where}: scrolls sideways`);
};

const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--disable-background-networking', '--disable-component-update'] });
try {
  await until('the ready file', async () => JSON.parse(await readFile(ready, 'utf8')));
  const link = await until('the link', async () => /http:\S+\/#[\w-]{43}/.exec(printed)?.[0]);
  const url = await until('the endpoint', async () => /--url (\S+)/.exec(printed)?.[1]);
  const secret = /--secret (\S+)/.exec(printed)?.[1] ?? '';

  const page = await browser.newPage({ viewport: { width: 1440, height: picture ? 700 : 900 }, colorScheme: picture ? 'light' : 'dark' });
  /** @type {string[]} */
  const complaints = [];
  page.on('console', message => { if (message.type() === 'error') complaints.push(message.text()); });
  page.on('pageerror', error => complaints.push(String(error)));
  page.on('dialog', dialog => { complaints.push('a payload ran'); void dialog.dismiss(); });

  await page.goto(link);
  await page.getByText('Waiting for the first event.').waitFor();
  assert.equal(new URL(page.url()).hash, '', 'the token leaves the address');
  await page.getByText(url).waitFor();
  await isAccessible(page, 'first event');

  const push = (/** @type {string} */ name) => ({ ref: 'refs/heads/main', repository: { full_name: name }, sender: { login: 'mona' }, ...picture ? {} : { note: HOSTILE } });
  assert.equal(await send(url, secret, push('octo/hello')), 202);
  await page.locator('.row').getByText('Observation').first().waitFor();
  // The core that reports may be another than the one that has written, and counts again only after a minute.
  await page.getByText(/the cluster had [01] of at most 100,000 Observations/).waitFor();
  assert.equal(await send(url, 'another secret', push('octo/hello')), 401);
  await page.locator('.row').getByText('Refused').waitFor();
  if (picture) {
    for (const name of ['octo/site', 'octo/api', 'octo/hello']) await send(url, secret, push(name));
    await page.locator('.row', { hasText: 'octo/api' }).click();
    await page.getByRole('region', { name: 'Payload' }).waitFor();
    await page.screenshot({ path: picture });
  } else {
    // By keys alone: find the event, open it, read the hostile text as text.
    await page.keyboard.press('/');
    await page.keyboard.type('octo/hello');
    await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
    const payload = page.getByRole('region', { name: 'Payload' });
    await payload.waitFor();
    assert.equal(await page.evaluate(() => document.activeElement?.id), 'one', 'the focus goes to the event');
    assert.ok((await payload.textContent())?.includes('<img src=x onerror=alert(1)>\\u202egpj.exe'));
    await isAccessible(page, 'event');

    await page.getByRole('link', { name: 'Try another mapping' }).click();
    const text = page.getByRole('textbox', { name: 'Mapping as YAML' });
    await page.getByText('It is the mapping in force.').waitFor();
    const mapping = await text.inputValue();
    await text.fill(mapping.replace(/severity:\n[^]*?(?=\n  \w)/, 'severity:\n    value: high'));
    await page.locator('#result').getByText('severity: high').waitFor();
    await text.fill(`${mapping.replace(/^filters:.*\n(?:[ -].*\n)*/m, '')}filters: [{ name: none, keepIf: 'false' }]`);
    await page.locator('h1.red').getByText('This mapping drops the event.').waitFor();
    await text.fill(mapping.replace('severity:', 'severty:'));
    await page.getByText(/Line \d+: .*severty|severity/).first().waitFor();
    await isAccessible(page, 'mapping');

    await useHistory(page, name => send(url, secret, push(name)));

    await page.getByRole('link', { name: 'Fleet' }).click();
    await page.getByText('Every bucket has an owner.').waitFor();
    const core = JSON.parse(await readFile(ready, 'utf8')).children[0];
    process.kill(core.pid, 'SIGKILL');
    await page.locator('#happened').getByText(new RegExp(`${core.name}.* after \\d+ ms`)).waitFor();
    await isAccessible(page, 'fleet');

    await page.emulateMedia({ colorScheme: 'light' });
    await page.setViewportSize({ width: 420, height: 800 });
    for (const view of ['events', 'history', 'mapping', 'objects', 'fleet']) {
      await page.goto(`${new URL(page.url()).origin}/#${view}`);
      await sleep(600);
      await isAccessible(page, `${view}, narrow and light`);
    }
    assert.deepEqual(complaints, []);
    const stranger = await browser.newPage();
    await stranger.goto(new URL(link).origin);
    await stranger.getByText('zen-fabric page').first().waitFor();
  }
} finally {
  await browser.close();
  service.close();
  service.closeAllConnections();
  dev.kill('SIGTERM');
  await new Promise(end => { if (dev.exitCode === null) dev.once('exit', end); else end(null); });
  await rm(data, { recursive: true, force: true });
}
console.log('the page works');
