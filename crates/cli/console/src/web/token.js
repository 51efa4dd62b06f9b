// Keeps the link's token for this tab, and passes it to further tabs of the same address and port. A hosted console
// has no token.
//
// A cookie would go to every port of 127.0.0.1, and `localStorage` would outlive the tabs.

import { here, place, settle } from './address.js';

const TOKEN = /^[\w-]{43}$/;

/** Time after the server's last answer for which a tab shares its token, in milliseconds. */
const SHARE_FOR = 60_000;

/** Longest wait for another tab's token, in milliseconds. One that comes later is still taken. */
const ASK_FOR = 1000;

const TOKEN_REQUEST = 'token?';
const TARGET_REQUEST = 'target?';

const tabs = new BroadcastChannel('token');

/** False in a tab that is known to come from another site, which has then chosen its address. */
const mayAsk = !document.referrer;

let acceptedAt = 0;

/** The address at which the printed link has left this tab, while another tab may still name a better one. */
let landedAt = '';

export const token = () => sessionStorage.getItem('token');

/** The address that this tab couldn't show, for want of a valid token. */
const target = () => sessionStorage.getItem('target');

/** Notes that the server has accepted the token. Long after that, another program may have the port. */
export const noteAccepted = () => {
  acceptedAt = Date.now();
  sessionStorage.removeItem('target');
};

/** Notes that the server wants another token, so that the printed link leads back here. */
export const noteRefused = () => sessionStorage.setItem('target', here());

tabs.addEventListener('message', ({ data }) => {
  if (data === TOKEN_REQUEST && Date.now() - acceptedAt < SHARE_FOR) tabs.postMessage(token());
  if (data === TARGET_REQUEST && mayAsk && target()) tabs.postMessage({ target: target() });
  if (mayAsk && !token() && TOKEN.test(data)) sessionStorage.setItem('token', data);
  if (data?.target && landedAt === here()) {
    landedAt = '';
    settle(data.target);
  }
});

/** Takes the token out of the address, and goes on to what this tab or another was waiting to show. */
export const takeToken = () => {
  if (!TOKEN.test(location.hash.slice(1))) return false;
  sessionStorage.setItem('token', location.hash.slice(1));
  const { view, name } = place();
  const hasOwnTarget = name !== '' || !['problems', 'overview'].includes(view);
  const wanted = hasOwnTarget ? null : target();
  history.replaceState(null, '', wanted ?? location.pathname);
  if (!hasOwnTarget && !wanted) {
    landedAt = here();
    tabs.postMessage(TARGET_REQUEST);
  }
  return true;
};

/** Asks the other tabs for their token if this one has none, and says whether one came. */
export const borrowToken = async () => {
  if (token() || !mayAsk) return false;
  tabs.postMessage(TOKEN_REQUEST);
  await new Promise(resolve => {
    const signal = AbortSignal.timeout(ASK_FOR);
    signal.addEventListener('abort', resolve);
    tabs.addEventListener('message', () => token() && resolve(null), { signal });
  });
  return token() !== null;
};
