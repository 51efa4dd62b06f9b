// Runs a company's login on loopback: an OpenID Connect provider, and oauth2-proxy in front of a hosted console.

import { spawn } from 'node:child_process';
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { get as getPlainly } from 'node:http';
import { createServer, get as getSecurely } from 'node:https';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';

/**
 * @typedef {object} Setup
 * @property {string} providerModules The folder `node_modules` with oidc-provider.
 * @property {string} proxyProgram
 * @property {string} certificate File with the certificate of the provider and of the proxy.
 * @property {string} key File with its key.
 * @property {string} issuer The provider's URL.
 * @property {string} url The proxy's URL.
 * @property {string} upstream The console's own URL.
 */

const CLIENT = { id: 'zen-fabric-ui', secret: randomBytes(16).toString('hex') };

/** Seconds for which an ID token is valid. */
export const TOKEN_SECONDS = 10;

const LOGIN_FORM =
  '<!doctype html><form method="post"><label>Address <input name="login"></label><button>Log in</button>';

/**
 * Starts the provider, whose page `/chat?link=URL` stands for a message with that link.
 * @param {Setup} setup
 * @param {Map<string, string[]>} people The groups of each address. It is read at each login and refresh.
 */
export const startProvider = async (setup, people) => {
  const library = createRequire(join(setup.providerModules, 'here.js')).resolve('oidc-provider');
  const { default: Provider } = await import(pathToFileURL(library).href);
  const provider = new Provider(setup.issuer, configuration(setup, people));
  const serveProtocol = provider.callback();
  const tls = { cert: readFileSync(setup.certificate), key: readFileSync(setup.key) };
  const server = createServer(tls, async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '', setup.issuer);
    const html = { 'content-type': 'text/html' };
    if (pathname === '/chat') {
      response.writeHead(200, html).end(`<!doctype html><a href="${searchParams.get('link')}">Open the proposal</a>`);
    } else if (!pathname.startsWith('/interaction/')) {
      await serveProtocol(request, response);
    } else if (request.method === 'GET') {
      response.writeHead(200, html).end(LOGIN_FORM);
    } else {
      const accountId = new URLSearchParams(await text(request)).get('login');
      const grant = new provider.Grant({ accountId, clientId: CLIENT.id });
      grant.addOIDCScope('openid email groups');
      const result = { login: { accountId }, consent: { grantId: await grant.save() } };
      await provider.interactionFinished(request, response, result);
    }
  });
  await once(server.listen(Number(new URL(setup.issuer).port), '127.0.0.1'), 'listening');
};

/**
 * @param {Setup} setup
 * @param {Map<string, string[]>} people
 */
const configuration = (setup, people) => ({
  clients: [
    {
      client_id: CLIENT.id,
      client_secret: CLIENT.secret,
      redirect_uris: [`${setup.url}/oauth2/callback`],
      grant_types: ['authorization_code', 'refresh_token'],
    },
  ],
  jwks: { keys: [generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })] },
  cookies: { keys: [randomBytes(16).toString('hex')] },
  claims: { email: ['email', 'email_verified'], groups: ['groups'] },
  // Otherwise the ID token has only `sub`.
  conformIdTokenClaims: false,
  // Its own form loads a font from the internet.
  features: { devInteractions: { enabled: false } },
  issueRefreshToken: () => true,
  rotateRefreshToken: false,
  ttl: { IdToken: TOKEN_SECONDS, AccessToken: 3600, RefreshToken: 3600, Grant: 3600, Interaction: 3600, Session: 3600 },
  findAccount: (/** @type {unknown} */ _context, /** @type {string} */ email) => {
    const groups = people.get(email);
    return groups && { accountId: email, claims: () => ({ sub: email, email, email_verified: true, groups }) };
  },
});

/**
 * Starts oauth2-proxy with the flags of docs/ui.md, and returns its process when it listens.
 * @param {Setup} setup
 */
export const startProxy = async setup => {
  const documented = [
    '--provider=oidc',
    `--oidc-issuer-url=${setup.issuer}`,
    `--client-id=${CLIENT.id}`,
    `--redirect-url=${setup.url}/oauth2/callback`,
    `--upstream=${setup.upstream}`,
    '--scope=openid email groups',
    '--email-domain=*',
    '--code-challenge-method=S256',
    '--skip-provider-button',
    '--pass-authorization-header',
    `--cookie-refresh=${TOKEN_SECONDS / 2}s`,
    '--cookie-samesite=lax',
    '--api-route=^/api/',
  ];
  const onLoopback = [
    '--http-address=-',
    `--https-address=${new URL(setup.url).host}`,
    `--tls-cert-file=${setup.certificate}`,
    `--tls-key-file=${setup.key}`,
    `--provider-ca-file=${setup.certificate}`,
  ];
  const env = {
    OAUTH2_PROXY_CLIENT_SECRET: CLIENT.secret,
    OAUTH2_PROXY_COOKIE_SECRET: randomBytes(16).toString('hex'),
  };
  const proxy = spawn(setup.proxyProgram, [...documented, ...onLoopback], { env, stdio: 'inherit' });
  await untilAnswered(`${setup.url}/ping`, readFileSync(setup.certificate));
  return proxy;
};

/**
 * Waits until a URL answers 200.
 * @param {string} url
 * @param {Buffer} [ca]
 */
export const untilAnswered = async (url, ca) => {
  const get = ca ? getSecurely : getPlainly;
  for (let tries = 0; tries < 600; tries++) {
    const [answer] = await once(get(url, { ca }), 'response').catch(() => []);
    if (answer?.resume().statusCode === 200) return;
    await setTimeout(200);
  }
  throw new Error(`${url} doesn't answer 200`);
};
