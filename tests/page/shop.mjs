// Runs `zen-fabric dev` on loopback, with a namespace `shop` and a service that its Destinations send to. The second
// argument of the scenario is the program.

import assert from 'node:assert/strict';
import { exec, execFile, spawn } from 'node:child_process';
import { createHmac, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { cp, mkdtemp, readFile, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

export const program = process.argv[3] ?? '';
export const shell = promisify(exec);
const STRIPE_SECRET = 'whsec_of_this_test';

/**
 * Waits until `check` gives something, for at most two minutes.
 * @template T
 * @param {string} what
 * @param {() => Promise<T>} check
 */
export const until = async (what, check) => {
  for (let tries = 0; tries < 1200; tries += 1) {
    const found = await check().catch(() => null);
    if (found) return found;
    await sleep(100);
  }
  throw new Error(`${what} didn't come within two minutes`);
};

/**
 * @param {string} secret
 * @param {string} signed
 */
export const hmac = (secret, signed) => createHmac('sha256', secret).update(signed).digest('hex');

export class Shop {
  data = '';
  /** @type {import('node:child_process').ChildProcess[]} */
  processes = [];
  /** The requests that the service has accepted. @type {{ path: string, body: string, run: unknown, id: unknown }[]} */
  received = [];
  /** Returns the service's response. @type {(path: string, body: string) => [number, string, Record<string, string>?]} */
  answer = () => [200, '{"ok":true}'];

  service = createServer(async (incoming, outgoing) => {
    const [path, body] = [incoming.url ?? '', await text(incoming)];
    const [status, answer, headers] = this.answer(path, body);
    const { 'zen-resend': run, 'webhook-id': id } = incoming.headers;
    if (status < 300) this.received.push({ path, body, run, id });
    outgoing.writeHead(status, headers).end(answer);
  });

  /** The link to the admin port's page, and the URL and the secret of the sample Ingestor. */
  sample = { link: '', url: '', secret: '' };

  /** Waits for a pattern's group in the output of `dev`. @type {(pattern: RegExp) => Promise<string>} */
  printed = () => Promise.reject(new Error('dev has not started'));

  /**
   * Runs a scenario, and removes the processes and the data afterwards.
   * @param {(shop: Shop) => Promise<void>} scenario
   * @param {string[]} flags Further flags of `dev`
   */
  static async run(scenario, flags = []) {
    const shop = new Shop();
    shop.data = await mkdtemp(join(tmpdir(), 'zen-page-'));
    try {
      await shop.#start(flags);
      await scenario(shop);
    } finally {
      shop.service.close().closeAllConnections();
      for (const child of shop.processes) if (child.kill('SIGTERM')) await once(child, 'exit');
      await rm(shop.data, { recursive: true, force: true });
    }
  }

  /** @param {string[]} flags */
  async #start(flags) {
    await once(this.service.listen(0, '127.0.0.1'), 'listening');
    const ports = ['gateway', 'admin', 'api'].map(name => `--${name}-port=0`);
    const find = this.#spawn('dev', `--ready-file=${join(this.data, 'ready.json')}`, ...ports, ...flags);
    this.printed = find;
    const [link, url, secret] = [await find(/(http:\S+#\S+)/), await find(/--url (\S+)/), await find(/--secret (\S+)/)];
    this.sample = { link, url, secret };
    await this.kube('POST', '/api/v1/namespaces', { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } });
    await this.createSecret('stripe', STRIPE_SECRET);
  }

  /** The host and the port of the service. */
  get host() {
    return `127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (this.service.address()).port}`;
  }

  /**
   * @param {string} name
   * @param {string} secret
   */
  createSecret(name, secret) {
    const object = { apiVersion: 'v1', kind: 'Secret', metadata: { name }, stringData: { secret } };
    return this.kube('POST', '/api/v1/namespaces/shop/secrets', object);
  }

  /**
   * Returns an Ingestor's URL, once its endpoint is open. Until then it responds with 404, and then with 503.
   * @param {string} ingestor
   */
  async endpoint(ingestor) {
    const url = new URL(`/hooks/shop/${ingestor}`, this.sample.url);
    const refused = { method: 'POST', headers: { 'content-encoding': 'unknown' }, body: '{}' };
    await until(`the endpoint ${url}`, async () => (await fetch(url, refused)).status === 415);
    return url.href;
  }

  /**
   * Starts a command, and returns a function that waits for a pattern's group in its output.
   * @param {string[]} args
   */
  #spawn(...args) {
    const env = { ...process.env, ZEN_FABRIC_HOOK_HOSTS: '', ZEN_FABRIC_POD_NAME: 'gateway-0' };
    const where = args.some(it => it.startsWith('--kubeconfig')) ? [] : [`--data-dir=${this.data}`];
    const child = spawn(program, [...args, ...where], { stdio: ['ignore', 'pipe', 'inherit'], env });
    this.processes.push(child);
    let printed = '';
    child.stdout.on('data', part => (printed += part));
    return (/** @type {RegExp} */ pattern) => until(String(pattern), async () => pattern.exec(printed)?.[1]);
  }

  /**
   * Runs a command for the namespace `shop`, and returns what it prints.
   * @param {string[]} args
   */
  async command(...args) {
    return (await promisify(execFile)(program, [...args, '--namespace=shop', `--data-dir=${this.data}`])).stdout;
  }

  /** Starts `zen-fabric ui`, and returns its link. */
  ui() {
    return this.#spawn('ui', '--namespace=shop', '--also=demo', '--output=json')(/"link":"(.+)"/);
  }

  /** Starts a `zen-fabric ui` that reaches the API server, but no gateway, and returns its link. */
  async uiWithoutGateways() {
    // The command would find the gateway beside the original.
    const copy = join(this.data, 'elsewhere', 'config');
    await cp(join(this.data, 'kubeconfig'), copy);
    return this.#spawn('ui', '--namespace=shop', `--kubeconfig=${copy}`, '--output=json')(/"link":"(.+)"/);
  }

  /** @returns {Promise<{ name: string, pid: number }[]>} */
  async cores() {
    return JSON.parse(await readFile(join(this.data, 'ready.json'), 'utf8')).children;
  }

  /**
   * @param {string} method
   * @param {string} path
   * @param {object} [body]
   * @returns {Promise<any>}
   */
  async kube(method, path, body) {
    const config = await readFile(join(this.data, 'kubeconfig'), 'utf8');
    const value = (/** @type {string} */ key) => new RegExp(`${key}"?: "?([^\\s",]+)`).exec(config)?.[1] ?? '';
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const headers = { authorization: `Bearer ${value('token')}`, 'content-type': type };
    const ca = Buffer.from(value('certificate-authority-data'), 'base64');
    const sent = request(value('server') + path, { method, headers, ca }).end(JSON.stringify(body));
    const [answer] = await once(sent, 'response');
    const json = await text(answer);
    assert.ok(answer.statusCode < 300, `${method} ${path}: ${json}`);
    return JSON.parse(json);
  }

  /**
   * @param {string} kind
   * @param {string} name
   * @param {object} spec
   */
  create(kind, name, spec) {
    const object = { apiVersion: 'zen.watcher.io/v1', kind, metadata: { name }, spec };
    return this.kube('POST', `/apis/zen.watcher.io/v1/namespaces/shop/${kind.toLowerCase()}s`, object);
  }

  /**
   * Creates an Ingestor for Stripe's events, and its Destinations. The service gets each one's name as the path.
   * @param {string} name
   * @param {{ name: string, when?: string }[]} destinations
   * @param {{ http?: object, webhook?: object, output?: object }} more Further fields of these parts of the specs
   */
  async forward(name, destinations, { http, webhook, output } = {}) {
    for (const { name } of destinations) {
      await this.create('Destination', name, { http: { url: `http://${this.host}/${name}`, ...http } });
    }
    const source = { webhook: { auth: [{ stripe: { secretRef: { name: 'stripe' } } }], ...webhook } };
    await this.create('Ingestor', name, { source, output: { keepFor: '7d', destinations, ...output } });
  }

  /**
   * Sends an event as Stripe does, again until the answer has the expected status.
   * @param {string} ingestor
   * @param {object} event
   * @param {{ secret?: string, headers?: Record<string, string>, expected?: number }} options
   */
  async sendStripe(ingestor, event, { secret = STRIPE_SECRET, headers = {}, expected = 202 } = {}) {
    const [body, time] = [JSON.stringify(event), Math.floor(Date.now() / 1000)];
    const signature = `t=${time},v1=${hmac(secret, `${time}.${body}`)}`;
    const all = { 'content-type': 'application/json', 'stripe-signature': signature, ...headers };
    const url = new URL(`/hooks/shop/${ingestor}`, this.sample.url);
    await until(
      `${expected} from ${url}`,
      async () => (await fetch(url, { method: 'POST', headers: all, body })).status === expected,
    );
  }

  /** Runs the two commands that `dev` prints for the sample scan. They need kubectl, and the repository's root. */
  async sendSampleScan() {
    const env = { ...process.env, KUBECACHEDIR: join(this.data, 'kubectl') };
    await shell(await this.printed(/(kubectl .*objects\.yaml.*)\n/), { env });
    await shell(await this.printed(/(.*findings\.json)\n/));
  }

  /**
   * Sends a push to the sample Ingestor, as GitHub does.
   * @param {object} payload
   */
  async push(payload) {
    const body = JSON.stringify(payload);
    const headers = {
      'content-type': 'application/json',
      'x-github-event': 'push',
      'x-github-delivery': randomUUID(),
      'x-hub-signature-256': `sha256=${hmac(this.sample.secret, body)}`,
    };
    assert.equal((await fetch(this.sample.url, { method: 'POST', headers, body })).status, 202);
  }
}

/**
 * @param {string} id
 * @param {string} type
 * @param {object} object
 */
export const stripeEvent = (id, type, object) => ({ id, type, data: { object } });
